import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { FailureDetector } from '../../../../lib/kernel/cluster/failure-detector.js';
import type { Phase, ScaleResult } from './scale-result.js';
import { studyRollingStart, studyStart } from './scale-study.js';

/** Log batches per name and peer level off near two. Five nodes send about one, so they are no baseline. */
const SIZES = [10, 20, 40];
/** Maximum growth in a node's per-peer cost when the cluster is four times as large. */
const GROWTH = 1.25;

const options = { names: 10, seed: 1, budgetSeconds: 600, collectGarbage: undefined };

type PhaseName = 'start' | 'rest' | 'register' | 'failover';

/**
 * Returns a phase's cost per node and peer. It's constant if a node's work grows linearly with the cluster
 * size.
 */
function perPeer({ nodes, ...result }: ScaleResult, phase: PhaseName, unit: 'frames' | 'bytes'): number {
  const { traffic } = result[phase] as Phase;
  // After the failover, one node is missing.
  const alive = phase === 'failover' ? nodes - 1 : nodes;
  return traffic[unit] / alive / (alive - 1);
}

/** Returns the ratio of a figure in the largest cluster to the same figure in the smallest. */
function growth(results: readonly ScaleResult[], figure: (result: ScaleResult) => number): number {
  return figure(results.at(-1)!) / figure(results[0]!);
}

describe('clusters of 10, 20, and 40 nodes with 10 names per node', () => {
  let results: ScaleResult[] = [];

  beforeAll(async () => {
    results = [];
    for (const nodes of SIZES) results.push(await studyStart({ nodes, ...options }));
  });

  it('finish all phases', () => {
    expect(results.map(({ nodes, unfinished }) => [nodes, unfinished])).toEqual(
      SIZES.map((nodes) => [nodes, undefined]),
    );
  });

  it("start, register names, and fail over within time limits that don't depend on their size", () => {
    for (const { nodes, start, register, crash, failover } of results) {
      expect(start!.tookMs, `start of ${nodes}`).toBeLessThanOrEqual(100);
      expect(register!.tookMs, `names of ${nodes}`).toBeLessThanOrEqual(100);
      expect(crash!.tookMs, `crash of one of ${nodes}`).toBeLessThanOrEqual(100);
      expect(failover!.tookMs, `failover of one of ${nodes}`).toBeLessThanOrEqual(200);
    }
  });

  it('exchange one ping, pong, and acknowledgment per link, direction, and heartbeat when idle', () => {
    for (const result of results) {
      const heartbeats = result.rest!.traffic.ms / 1_000;
      expect(perPeer(result, 'rest', 'frames') / heartbeats).toBeCloseTo(3, 1);
      expect(perPeer(result, 'rest', 'bytes') / heartbeats).toBeLessThanOrEqual(64);
    }
  });

  it.each(['start', 'rest', 'register', 'failover'] as const)(
    'keep per-node traffic linear in the cluster size: %s',
    (phase) => {
      expect(growth(results, (result) => perPeer(result, phase, 'frames'))).toBeLessThan(GROWTH);
      expect(growth(results, (result) => perPeer(result, phase, 'bytes'))).toBeLessThan(GROWTH);
    },
  );

  it('add a node during a rolling start within 100 ms', async () => {
    const { unfinished, lastJoin } = await studyRollingStart({ nodes: 10, ...options });
    expect(unfinished).toBeUndefined();
    expect(lastJoin!.tookMs).toBeLessThanOrEqual(100);
  });
});

describe('the scale study', () => {
  afterEach(() => {
    vi.restoreAllMocks();
  });

  it('detects quadratic traffic per node', async () => {
    const ping = FailureDetector.prototype.pingAll;
    vi.spyOn(FailureDetector.prototype, 'pingAll').mockImplementation(function (this: FailureDetector) {
      for (let i = 0; i < nodes; i++) ping.call(this);
    });
    const results: ScaleResult[] = [];
    let nodes = 0;
    for (nodes of [5, 10]) results.push(await studyStart({ nodes, ...options, names: 0 }));
    expect(growth(results, (result) => perPeer(result, 'rest', 'bytes'))).toBeGreaterThan(GROWTH);
  });

  it('prints a table when it is run from the command line', async () => {
    const command = ['test/simulation/studies/scale/scale.mjs', '--nodes', '3', '--rolling', '0'];
    const { stdout } = await promisify(execFile)(process.execPath, command);
    expect(stdout).toMatch(/^\| Total frames per name \| [\d.]+ \|$/m);
  });

  it('reports a case that runs out of CPU budget', async () => {
    const { unfinished, failover } = await studyStart({ nodes: 20, ...options, budgetSeconds: 0 });
    expect(unfinished).toMatch(
      /^start: not done after .* of 20 × 20 pairs of nodes \d+ are linked, and \d+ up/,
    );
    expect(failover).toBeUndefined();
  });
});
