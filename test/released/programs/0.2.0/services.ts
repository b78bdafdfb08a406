// Written against 0.2.0. Never changed: see the README of the folder above.
import type { RemoteFailure, SwarmCluster, SwarmEvent, SwarmRegistry, WorkerRef } from 'nestjs-swarm';
import { Cart, Counter } from './workers.js';

export async function useRefs(registry: SwarmRegistry): Promise<number> {
  const cart: WorkerRef<Cart> = registry.ref('cart', Cart, { customer: 'a' });
  const counter: WorkerRef<Counter> = registry.ref('counter', Counter);
  const untyped: WorkerRef[] = [registry.ref('a', 'Counter'), registry.ref('b', 'Cart', { customer: 'b' })];
  const local = await registry.registerLocal('socket', { id: 1 }, { replace: true });
  for (const ref of untyped) await registry.unregister(ref);
  const hasEnded: boolean = await registry.unregister(local);
  return (await cart.call('add', 'tea')) + (await counter.call('add')) + Number(hasEnded);
}

export function observe(cluster: SwarmCluster): [string, 'up' | 'down', number, string | undefined] {
  const { status, reason } = cluster.isHealthy().swarm;
  const { nodes } = cluster.isHealthy('actors').actors;
  const { lacking, held, bytes } = cluster.inspect().copies;
  return [cluster.metrics(), status, nodes + lacking + held + bytes, reason];
}

export function errorCodeOf(failure: RemoteFailure): unknown {
  return failure.errorCode;
}

export function fieldsOf(event: SwarmEvent): [string[], Array<number | undefined>] {
  switch (event.type) {
    case 'handoff-failed':
      return [[], [event.attempt, event.pauseMs]];
    case 'worker-failed':
      return [[], [event.attempt]];
    case 'worker-blocked':
      return [[event.name, event.workerType, event.reason], []];
    case 'state-lost':
      return [[event.name, event.workerType], []];
    case 'run-missed':
      return [[event.job, event.reason], [event.due]];
    default:
      return [[], []];
  }
}
