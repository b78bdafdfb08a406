import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { FrameKind } from '../../../lib/protocol/frame.js';

const PAGE = 'docs/internals/protocol.md';
const GUARANTEES = /^P\d+(, P\d+)*$/;

/** The frame table's rows, without backticks. */
const frames = readFileSync(PAGE, 'utf8')
  .split('\n')
  .filter((line) => /^\| `\w+` \| \d+ \|/.test(line))
  .map((line) => {
    const [name = '', number, responses = '', guarantees = ''] = line
      .slice(1, -1)
      .split('|')
      .map((cell) => cell.trim().replaceAll('`', ''));
    return { name, number: Number(number), responses, guarantees };
  });

describe(`the frame table in ${PAGE}`, () => {
  it('lists every frame with its wire number', () => {
    expect(Object.fromEntries(frames.map(({ name, number }) => [name, number]))).toEqual(FrameKind);
    expect(frames).toHaveLength(Object.keys(FrameKind).length);
  });

  it('lists only known frames as responses', () => {
    const responses = frames.flatMap(({ responses: all }) => (all === '' ? [] : all.split(', ')));
    expect(responses.filter((name) => !(name in FrameKind))).toEqual([]);
  });

  it('lists a guarantee for every frame', () => {
    expect(frames.filter(({ guarantees }) => !GUARANTEES.test(guarantees))).toEqual([]);
  });
});
