import { describe, expect, it, vi } from 'vitest';
import { VirtualRuntime } from '../../../../lib/common/runtime/virtual-runtime.js';
import { FrameKind } from '../../../../lib/protocol/frame.js';
import { KernelSwarm, type KernelSwarmNode, workerType } from './support/kernel-swarm.js';

function call(at: KernelSwarmNode, name: string, data: unknown, timeoutMs?: number): Promise<unknown> {
  return at.kernel.call(name, { pattern: 'note', data, timeoutMs, chain: [] });
}

describe('messages to a worker that another node has just registered', () => {
  it("arrive in order, even if the worker's row reaches the sender between two messages", async () => {
    const swarm = new KernelSwarm();
    const seen: unknown[] = [];
    const type = workerType('Device', {
      handler: () => ({ accepts: 'message', invoke: (_, payload) => seen.push(payload) }),
    });
    const [caller, host] = await swarm.form(2, { types: [type] });
    const name = swarm.nameFor(host!);
    const registered = host!.kernel.register(name, 'Device', undefined, {});
    await swarm.until(() => host!.kernel.lookup(name) !== undefined);
    expect(caller!.kernel.lookup(name)).toBeUndefined();
    const calls = [call(caller!, name, 1), call(caller!, name, 2)];
    caller!.kernel.cast(name, { pattern: 'note', data: 3 });
    await swarm.until(() => caller!.kernel.lookup(name) !== undefined);
    calls.push(call(caller!, name, 4));
    caller!.kernel.cast(name, { pattern: 'note', data: 5 });
    await swarm.settle(Promise.all([registered, ...calls]));
    await swarm.until(() => seen.length === 5);
    expect(seen).toEqual([1, 2, 3, 4, 5]);
  });

  it("fail if the worker doesn't exist or the lookup times out", async () => {
    const swarm = new KernelSwarm();
    const [caller, other] = await swarm.form(2);
    const name = swarm.nameFor(other!);
    expect(await swarm.outcome(call(caller!, name, 1), 100)).toBe('ERR_SWARM_WORKER_NOT_FOUND');
    swarm.loses = () => true;
    const before = swarm.scheduler.now;
    expect(await swarm.outcome(call(caller!, name, 1, 300))).toBe('ERR_SWARM_CALL_TIMEOUT');
    expect(swarm.scheduler.now - before).toBeLessThan(310);
    expect(caller!.kernel.inspect().queues['parkedMessages']).toBe(0);
  });

  it('share one lookup for an unknown name, even if time passes between them', async () => {
    const swarm = new KernelSwarm();
    const [caller, other] = await swarm.form(2);
    let questions = 0;
    swarm.loses = ({ kind }) => {
      if (kind === FrameKind.Locate) questions++;
      return false;
    };
    const virtualNow = VirtualRuntime.prototype.now;
    let looks = 0;
    const now = vi.spyOn(VirtualRuntime.prototype, 'now').mockImplementation(function (this: VirtualRuntime) {
      return virtualNow.call(this) + ++looks * 1e-7;
    });
    try {
      const outcome = await swarm.outcome(call(caller!, swarm.nameFor(other!), 1));
      expect([outcome, questions]).toEqual(['ERR_SWARM_WORKER_NOT_FOUND', 1]);
    } finally {
      now.mockRestore();
    }
  });

  it("share one lookup, but later messages don't fail if that lookup finds nothing", async () => {
    const swarm = new KernelSwarm();
    const type = workerType('Device', { handler: () => ({ accepts: 'message', invoke: (_, data) => data }) });
    const [caller, host] = await swarm.form(2, { types: [type] });
    const name = swarm.nameFor(host!);
    const lost: string[] = [];
    caller!.kernel.onEvent((event) => event.type === 'message-dropped' && lost.push(event.pattern));
    let questions = 0;
    let isAnswered = false;
    swarm.loses = ({ kind }) => {
      if (kind === FrameKind.Locate) questions++;
      if (kind === FrameKind.RegistrationResponse) isAnswered = true;
      return false;
    };
    const early = Array.from({ length: 50 }, (_, index) => call(caller!, name, index));
    caller!.kernel.cast(name, { pattern: 'hint', data: 1 });
    await swarm.until(() => isAnswered);
    expect(questions).toBe(1);
    const registered = host!.kernel.register(name, 'Device', undefined, {});
    const later = call(caller!, name, 'later');
    const outcomes = await Promise.all(early.map((refused) => swarm.outcome(refused)));
    expect(new Set(outcomes)).toEqual(new Set(['ERR_SWARM_WORKER_NOT_FOUND']));
    expect(await swarm.outcome(later)).toBe('later');
    expect(lost).toEqual(['hint']);
    await registered;
  });
});
