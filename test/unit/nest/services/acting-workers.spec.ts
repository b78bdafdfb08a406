import { afterEach, describe, expect, it } from 'vitest';
import { SwarmWorker } from '../../../../lib/nest/pipeline/index.js';
import { NodeUnavailableError, NotStartedError } from '../../../../lib/common/errors/index.js';
import {
  type ActingWorker,
  scopeStorage,
  CallScope,
} from '../../../../lib/kernel/workers/handlers/call-scope.js';
import type { Effect } from '../../../../lib/kernel/workers/leases/stale-activation.js';
import { row, servicesOver } from './fake-kernel.js';
import type { OutgoingCast } from '../../../../lib/kernel/messaging/outgoing-call.js';

@SwarmWorker()
class Device {}

/** Creates a worker that is allowed only the given effects, and records each permission check. */
function actor(...may: Effect[]): ActingWorker & { readonly asked: Array<readonly [Effect, boolean]> } {
  const asked: Array<readonly [Effect, boolean]> = [];
  return {
    name: 'lamp',
    asked,
    assertMayAct(act, isDying) {
      asked.push([act, isDying]);
      if (!may.includes(act)) throw new NodeUnavailableError('a@h:1', '"lamp" has no lease there now');
    },
    sendWhenSaved: (send) => send(),
  };
}

type Services = ReturnType<ReturnType<typeof servicesOver>['start']>;
type Operation = readonly [name: string, run: (services: Services) => unknown];

const CALLS: readonly Operation[] = [
  ['registry.call', ({ registry }) => registry.call('b', 'p')],
  ['ref.call', ({ refs }) => refs.of(row('b')).call('p')],
  ['groups.multiCall', ({ groups }) => groups.multiCall('g', 'p')],
  ['groups.multiCallSettled', ({ groups }) => groups.multiCallSettled('g', 'p')],
];
const CASTS: readonly Operation[] = [
  ['registry.cast', ({ registry }) => registry.cast('b', 'p')],
  ['ref.cast', ({ refs }) => refs.of(row('b')).cast('p')],
  ['groups.publish', ({ groups }) => groups.publish('g', 'p')],
];
const CHANGES: readonly Operation[] = [
  ['registry.register', ({ registry }) => registry.register('b', Device)],
  ['registry.registerOrGet', ({ registry }) => registry.registerOrGet('b', Device)],
  ['registry.registerLocal', ({ registry }) => registry.registerLocal('b', new Device())],
  ['registry.unregister', ({ registry }) => registry.unregister('b')],
  ['groups.join', ({ groups }) => groups.join('g', 'b')],
  ['groups.leave', ({ groups }) => groups.leave('g', 'b')],
];

function started(): Services {
  return servicesOver([row('b')], { multiCall: async () => [] }).start();
}

/** Calls `run` in the given scope. Returns its error message, or 'done' if it succeeds. */
async function outcomeOf(scope: CallScope | undefined, run: () => unknown): Promise<string> {
  try {
    await scopeStorage.run(scope, run);
    return 'done';
  } catch (error) {
    return (error as Error).message;
  }
}

describe('service calls from a worker that may have been replaced', () => {
  it.each(CALLS)('rejects %s if the worker may not send messages', async (_, run) => {
    const services = started();
    const lamp = actor('change');
    const scope = new CallScope([], lamp);
    expect(await outcomeOf(scope, () => run(services))).toBe('a@h:1: "lamp" has no lease there now');
    expect(lamp.asked).toEqual([['message', false]]);
    expect(await outcomeOf(new CallScope([], actor('message')), () => run(services))).toBe('done');
    expect(await outcomeOf(undefined, () => run(services))).toBe('done');
    // Async methods reject instead of throwing.
    await expect(scopeStorage.run(scope, () => run(services))).rejects.toBeInstanceOf(NodeUnavailableError);
  });

  it.each(CASTS)('drops %s without an error if the worker may not cast', (_, run) => {
    const services = started();
    const { cast, publish } = services.kernel;
    const refusalOf = (scope: CallScope | undefined): unknown => {
      scopeStorage.run(scope, () => run(services));
      const [, pattern, data, refusal]: unknown[] = publish.mock.lastCall ?? [];
      const sent = ((cast.mock.lastCall as unknown[] | undefined)?.[1] ?? {
        pattern,
        data,
        refusal,
      }) as OutgoingCast;
      expect([sent.pattern, sent.data]).toEqual(['p', undefined]);
      return sent.refusal;
    };
    expect(refusalOf(new CallScope([], actor('change', 'message')))).toBe(
      'a@h:1: "lamp" has no lease there now',
    );
    expect(refusalOf(new CallScope([], actor('cast')))).toBeUndefined();
    expect(refusalOf(undefined)).toBeUndefined();
  });

  it.each(CHANGES)('rejects %s if the worker may not change the registry', async (_, run) => {
    const services = started();
    const lamp = actor('message');
    const scope = new CallScope([], lamp, 'die');
    await expect(scopeStorage.run(scope, () => run(services))).rejects.toBeInstanceOf(NodeUnavailableError);
    expect(lamp.asked).toEqual([['change', true]]);
    expect(await outcomeOf(new CallScope([], actor('change')), () => run(services))).toBe('done');
    expect(await outcomeOf(undefined, () => run(services))).toBe('done');
  });

  it('rejects calls and changes before they reach the kernel', async () => {
    const services = started();
    for (const [, run] of [...CALLS, ...CHANGES]) {
      expect(await outcomeOf(new CallScope([], actor()), () => run(services))).toContain('no lease');
    }
    const { kernel } = services;
    for (const name of ['call', 'register', 'registerLocal', 'unregister'] as const)
      expect(kernel[name]).not.toHaveBeenCalled();
    for (const name of ['joinGroup', 'leaveGroup'] as const) expect(kernel[name]).not.toHaveBeenCalled();
  });

  it('allows read-only methods', async () => {
    const { registry, groups, cluster } = started();
    const scope = new CallScope([], actor());
    const questions = [
      () => registry.whereis('b'),
      () => registry.locate('b'),
      () => [...registry.registered()],
      () => registry.count(),
      () => groups.members('g'),
      () => groups.groups(),
      () => cluster.ownerOf('b'),
      () => cluster.explain('b'),
    ];
    for (const question of questions) expect(await outcomeOf(scope, question)).toBe('done');
  });

  it("throws NotStartedError if the node hasn't started", async () => {
    const { registry } = servicesOver([]);
    const scope = new CallScope([], actor());
    await expect(scopeStorage.run(scope, () => registry.call('b', 'p'))).rejects.toThrow(NotStartedError);
    expect(() => scopeStorage.run(scope, () => registry.cast('b', 'p'))).toThrow(NotStartedError);
  });
});

describe("a subscriber's call scope", () => {
  const subscriptions: Array<{ unsubscribe(): void }> = [];
  afterEach(() => {
    for (const subscription of subscriptions.splice(0)) subscription.unsubscribe();
  });

  it('comes from the subscriber, not from the worker that caused the event', () => {
    const { registry, cluster, tell } = started();
    const seen: unknown[] = [];
    const note = (): void => void seen.push(scopeStorage.getStore()?.chain);
    const subscribe = (): void => {
      subscriptions.push(cluster.events$.subscribe(note), registry.watch({ group: 'g' }).subscribe(note));
    };
    const cause = (): void => {
      tell.event?.({ type: 'node-up', node: 'n', at: 1 });
      const { type: workerType, ...fields } = row('b', 'Device', { groups: ['g'] });
      tell.change?.({ type: 'registered', workerType, ...fields });
    };
    const worker = new CallScope(['outer'], actor());
    subscribe();
    scopeStorage.run(worker, cause);
    expect(seen).toEqual([undefined, undefined]);
    seen.length = 0;
    for (const subscription of subscriptions.splice(0)) subscription.unsubscribe();
    scopeStorage.run(worker, subscribe);
    cause();
    expect(seen).toEqual([
      ['outer', 'lamp'],
      ['outer', 'lamp'],
    ]);
  });

  it('also applies when the stream completes', () => {
    const { holder, cluster } = started();
    let names: readonly string[] | undefined;
    const complete = (): void => void (names = scopeStorage.getStore()?.chain);
    scopeStorage.run(new CallScope([], actor()), () => cluster.events$.subscribe({ complete }));
    holder.complete();
    expect(names).toEqual(['lamp']);
  });
});
