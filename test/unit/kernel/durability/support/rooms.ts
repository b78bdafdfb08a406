// One worker with collections on simulated nodes, beside a model that gets the same changes.
import { expect } from 'vitest';
import type { WorkerDefinition } from '../../../../../lib/kernel/workers/api/worker-definition.interface.js';
import {
  type SimulatedNode,
  SimulatedSwarm,
  type SimulationOptions,
} from '../../../../simulation/harness/simulated-swarm.js';
import {
  applyChanges,
  type Change,
  contentsOf,
  newPlainRoom,
  type Room,
  ROOM_FIELDS,
} from '../../../../support/collection-changes.js';
import { workerType } from '../../assembly/support/kernel-swarm.js';

export const ROOM = 'lobby';

/** Nodes of a release without collections get the same class with a `Map` and an array. */
export async function startRoom(
  nodes: number,
  options: Partial<SimulationOptions> = {},
  more: Partial<WorkerDefinition> = {},
) {
  const swarm = new SimulatedSwarm({
    seed: 1,
    definitions: ({ build }) => {
      const { fieldClasses } = build;
      const definition = workerType('Room', {
        fields: ROOM_FIELDS,
        create: (): Room =>
          fieldClasses
            ? { map: new fieldClasses.SwarmMap(), list: new fieldClasses.SwarmList(), changes: 0 }
            : newPlainRoom(),
        isReplicated: !options.hasDatabase,
        isStored: options.hasDatabase === true,
        handler: (pattern) => ({
          accepts: 'message',
          invoke: (room, changes) =>
            pattern === 'read' ? contentsOf(room as Room) : applyChanges(room as Room, changes as Change[]),
        }),
        ...more,
      });
      return new Map([['Room', build.definition(definition)]]);
    },
    ...options,
  });
  await swarm.form(nodes);
  const model = newPlainRoom();
  const call = (pattern: string, data: unknown, from = swarm.alive[0]!) =>
    swarm.settle(from.kernel.call(ROOM, { pattern, data, timeoutMs: 30_000, chain: [] }));
  await swarm.settle(swarm.alive[0]!.kernel.register(ROOM, 'Room', undefined, {}));
  const settled = async (): Promise<void> => {
    await swarm.advance(500);
    await swarm.settle(Promise.all(swarm.alive.map(({ kernel }) => kernel.settled({}))));
  };
  return {
    swarm,
    call,
    settled,
    host: (): SimulatedNode =>
      swarm.alive.find(({ kernel }) => kernel.lookup(ROOM)?.node === kernel.self.id)!,
    replicaNode: (): SimulatedNode => swarm.alive.find(({ kernel }) => kernel.inspect().copies.held > 0)!,
    async change(changes: readonly Change[], from?: SimulatedNode): Promise<void> {
      await call('change', changes, from);
      applyChanges(model, changes);
    },
    async boot(): Promise<void> {
      await swarm.settle(swarm.boot().started);
      await settled();
    },
    async expectModel(): Promise<void> {
      expect(await call('read', undefined)).toBe(contentsOf(model));
    },
  };
}

/** Returns changes that append this many entries. */
export function pushes(count: number, textLength = 1): Change[] {
  return Array.from({ length: count }, (_, number) => ['push', number, textLength]);
}
