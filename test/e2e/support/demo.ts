// Runs a sample's demo as a user would, and checks its page.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'vitest';
import { waitUntil } from '../../support/wait-until.js';
import type { Page } from '../dashboard/support/browser.js';

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

export interface DemoNode {
  readonly name: string;
  readonly url: string;
  readonly pid: number;
  readonly isHost: boolean;
}

/** A demo that is built on `sample/support/serve.mjs`. */
export class Demo {
  /** The demo's temporary folder. */
  readonly folder: string;
  private readonly process: ChildProcess;
  private readonly exit: Promise<unknown>;
  private printed = '';

  constructor(sample: string) {
    const script = fileURLToPath(new URL(`../../../sample/${sample}/demo.mjs`, import.meta.url));
    this.folder = mkdtempSync(join(tmpdir(), 'demo-'));
    this.process = spawn(process.execPath, [script], { env: { ...process.env, TMPDIR: this.folder } });
    this.exit = once(this.process, 'exit');
    for (const stream of [this.process.stdout, this.process.stderr])
      stream?.on('data', (chunk) => (this.printed += String(chunk)));
  }

  /** Waits until the demo has printed its instructions for `count` running nodes, and returns those nodes. */
  async nodes(count: number): Promise<{ host: DemoNode; others: DemoNode[] }> {
    const listed = () =>
      this.printed
        .split('Press Ctrl+C')
        .slice(0, -1)
        .map(nodesIn)
        .find(({ length }) => length === count);
    const isDone = () => listed() !== undefined || this.process.exitCode !== null;
    await waitUntil(isDone, `the demo lists ${count} nodes`, 110_000);
    const nodes = listed() ?? [];
    const host = nodes.find(({ isHost }) => isHost);
    if (!host) throw new Error(`The demo named no host:\n${this.printed}`);
    return { host, others: nodes.filter((node) => node !== host) };
  }

  /** Presses Ctrl+C, and waits for the demo to exit. */
  async interrupt(): Promise<void> {
    this.process.kill('SIGINT');
    await this.exit;
  }

  async close(): Promise<void> {
    await this.interrupt();
    rmSync(this.folder, { recursive: true, force: true });
  }
}

function nodesIn(instructions: string): DemoNode[] {
  const lines = instructions.matchAll(/(node-\d) +(http:\S+) +PID (\d+)( +\(hosts)?/g);
  return Array.from(lines, ([, name = '', url = '', pid, hosts]) => ({
    name,
    url,
    pid: Number(pid),
    isHost: hosts !== undefined,
  }));
}

export const post = (url: string, body: unknown): Promise<Response> =>
  fetch(url, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) });

/** Waits until the element with this ID has exactly this text. */
export const shows = (page: Page, id: string, text: string): Promise<void> =>
  page.until(`document.getElementById('${id}').innerText === ${JSON.stringify(text)}`);

/** Checks that a page is accessible and fits the screen, on a dark phone and on a light desktop. */
export async function expectAccessible(page: Page): Promise<void> {
  await page.evaluate(AXE);
  for (const [width, scheme] of [
    [360, 'dark'],
    [1_200, 'light'],
  ] as const) {
    await page.size(width, 800, scheme);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(width);
    expect(await page.evaluate('axe.run().then(({ violations }) => violations)')).toEqual([]);
  }
}
