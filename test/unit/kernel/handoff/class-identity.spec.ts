import { describe, expect, it } from 'vitest';
import { patternHashes, isDifferentClass } from '../../../../lib/kernel/handoff/class-identity.js';
import type { NodeInfo } from '../../../../lib/protocol/node-info.js';
import { resume } from '../../../../lib/kernel/workers/api/handoff-decision.js';
import type { WorkerDefinition } from '../../../../lib/kernel/workers/api/worker-definition.interface.js';
import { KernelSwarm, type KernelSwarmNode, workerType } from '../assembly/support/kernel-swarm.js';

const CALL = { data: undefined, timeoutMs: 2_000, chain: [] };

/** A class that a minifier has named `l`. It counts the messages in `patterns` and replies with the count. */
function minified(
  patterns: readonly string[],
  taken: unknown[] = [],
  told: readonly string[] | undefined = patterns,
): WorkerDefinition {
  return workerType('l', {
    patterns: told,
    create: () => ({ total: 0 }),
    begin: (instance) => resume((instance as { total: number }).total),
    end: (instance, total) => {
      taken.push(total);
      (instance as { total: number }).total = total as number;
    },
    conflict: (_, total) => void taken.push(total),
    handler: (pattern) =>
      patterns.includes(pattern)
        ? { accepts: 'message', invoke: (instance) => ++(instance as { total: number }).total }
        : undefined,
  });
}

/** Boots a node with ten workers, each with a count of 1, and then a second node. */
async function deploy(before: WorkerDefinition, after: WorkerDefinition) {
  const swarm = new KernelSwarm();
  const [old] = await swarm.form(1, { types: [before] });
  const names = Array.from({ length: 10 }, (_, index) => `n${index}`);
  for (const name of names) {
    await swarm.settle(old!.kernel.register(name, 'l', undefined, {}));
    await swarm.settle(old!.kernel.call(name, { ...CALL, pattern: 'add' }));
  }
  const fresh = swarm.boot({ types: [after] });
  await swarm.settle(fresh.kernel.ready({ nodes: 2 }));
  await swarm.scheduler.advance(5_000);
  const hostedBy = ({ kernel }: KernelSwarmNode): number =>
    [...kernel.rows({})].filter(({ node }) => node === kernel.self.id).length;
  return { swarm, old: old!, fresh, names, hostedBy };
}

const errors = ({ logger }: KernelSwarmNode): string[] =>
  logger.lines.filter((line) => line.includes('ERROR'));

describe('a worker with a minified type name', () => {
  it("doesn't move to a class that has the same name but no patterns in common", async () => {
    const taken: unknown[] = [];
    const { swarm, old, fresh, names, hostedBy } = await deploy(
      minified(['add', 'total']),
      minified(['pay'], taken),
    );
    expect([hostedBy(old), hostedBy(fresh), taken]).toEqual([10, 0, []]);
    for (const name of names)
      expect(await swarm.outcome(fresh.kernel.call(name, { ...CALL, pattern: 'add' }))).toBe(2);
    for (const node of [old, fresh])
      expect(errors(node)).toEqual([expect.stringContaining('Workers of "l" won\'t move to')]);
    const report = await swarm.settle(old.kernel.drain({}));
    expect(report.left.map(({ reason }) => reason)).toEqual(
      names.map(() => 'l is a different class on the target'),
    );
    expect(taken).toEqual([]);
  });

  it.each([
    ['that handles an additional pattern', minified(['add']), minified(['pay', 'add'])],
    ['when the source advertises no patterns', minified(['add'], [], undefined), minified(['add'])],
    ['when the target advertises no patterns', minified(['add']), minified(['add'], [], undefined)],
    ['when the source class has no patterns', minified(['add'], [], []), minified(['add'])],
  ])('moves with its state to a class %s', async (_, before, after) => {
    const { swarm, old, fresh, names, hostedBy } = await deploy(before, after);
    expect(hostedBy(fresh)).toBeGreaterThan(0);
    for (const name of names)
      expect(await swarm.outcome(fresh.kernel.call(name, { ...CALL, pattern: 'add' }))).toBe(2);
    expect(errors(old)).toEqual([]);
  });

  it("doesn't pass its state to a different class when it loses a name conflict", async () => {
    const taken: unknown[] = [];
    const swarm = new KernelSwarm();
    const boot = (patterns: string[]): KernelSwarmNode =>
      swarm.boot({ types: [minified(patterns, taken)], discovery: [] });
    const nodes = [boot(['add']), boot(['pay'])];
    await swarm.settle(Promise.all(nodes.map(({ kernel }) => kernel.ready({ nodes: 1 }))));
    for (const { kernel } of nodes) await swarm.settle(kernel.register('both', 'l', undefined, {}));
    const meeting = swarm.boot({ hosting: false });
    await swarm.settle(meeting.kernel.ready({ nodes: 3 }));
    await swarm.until(() => nodes.every(({ kernel }) => [...kernel.rows({})].length === 1));
    await swarm.settle(Promise.all(nodes.map(({ kernel }) => kernel.settled({}))));
    const counts = nodes.map(({ kernel }) => kernel.inspect().counters['conflict-resolved'] ?? 0);
    expect(counts.reduce((sum, count) => sum + count)).toBe(1);
    expect(taken).toEqual([]);
  });
});

describe('advertised pattern hashes', () => {
  const info = (patterns?: Record<string, readonly string[]>): NodeInfo =>
    ({
      ...(patterns && {
        patterns: Object.fromEntries(
          Object.entries(patterns).map(([type, list]) => [type, patternHashes(list)]),
        ),
      }),
    }) as NodeInfo;

  it('are capped at 32, but still identify classes with hundreds of patterns', () => {
    const many = Array.from({ length: 500 }, (_, index) => `pattern-${index}`);
    expect(patternHashes(many)).toHaveLength(32);
    expect(isDifferentClass('l', info({ l: many }), info({ l: many.slice(100) }))).toBe(false);
    expect(isDifferentClass('l', info({ l: many }), info({ l: many.map((name) => `${name}!`) }))).toBe(true);
  });

  it("aren't compared for types that aren't minified, whatever their name", () => {
    for (const type of ['Lamp', 'constructor', 'toString'])
      expect(isDifferentClass(type, info({ l: ['add'] }), info({ l: ['pay'] }))).toBe(false);
    expect(isDifferentClass('l', info({ l: ['add'] }), undefined)).toBe(false);
  });
});
