// Written against 0.5.0. Never changed: see the README of the folder above.
import {
  AlreadyRegisteredError,
  type FailingTask,
  MailboxFullError,
  type Member,
  type OutputItem,
  OutputReplacedError,
  type OutputsOf,
  type PresenceDataOf,
  type PresenceUserOf,
  type Seat,
  type SwarmEvent,
  type SwarmRegistry,
  type TaskAddress,
  type WorkerRef,
} from 'nestjs-swarm';
import type { Agent } from './tasks.js';
import type { Cursor, Room } from './workers.js';

export async function readAnswer(agent: WorkerRef<Agent>): Promise<string[]> {
  const output: OutputsOf<Agent> = 'answer';
  const items: Array<OutputItem<Agent, 'answer'>> = [];
  for await (const item of agent.follow(output)) items.push(item);
  return items;
}

export async function visit(room: WorkerRef<Room>, user: PresenceUserOf<Room>): Promise<Error | undefined> {
  const start: PresenceDataOf<Room> = { x: 0 };
  const seat: Seat<Cursor> = room.enter(user, start);
  seat.update({ x: 1 });
  room.members().subscribe((members: Member<Cursor, string>[]) => {
    if (members.every(({ id }) => id === seat.id)) seat.leave();
  });
  return seat.ended;
}

export async function repairTasks(registry: SwarmRegistry): Promise<boolean[]> {
  const { tasks, isComplete } = await registry.failingTasks();
  const failing: readonly FailingTask[] = tasks.filter(({ type }) => type === 'Agent');
  const addresses = failing.map(({ name, task, key }): TaskAddress => ({ name, task, key }));
  const [first, second] = addresses;
  if (!first || !second) return [isComplete];
  return [
    await registry.retryTask(first),
    await registry.retryTask(first, { repeat: true }),
    await registry.cancelTask(second),
  ];
}

export function detailsOf(error: unknown): unknown {
  if (error instanceof MailboxFullError) return error.retryAfterMs satisfies number;
  if (error instanceof OutputReplacedError)
    return [error.workerName, error.output, error.code] satisfies [
      string,
      string,
      'ERR_SWARM_OUTPUT_REPLACED',
    ];
  if (error instanceof AlreadyRegisteredError)
    return [error.ref.follow('answer'), error.ref.enter('ada').id, error.ref.members()];
  return undefined;
}

export function urgencyOf(event: SwarmEvent): boolean | undefined | ['store' | 'clock', string?] {
  if (event.type === 'state-lost') return event.certain;
  if (event.type === 'task-failed') return event.isStuck;
  if (event.type === 'node-unfit') return [event.fault, event.reason];
  if (event.type === 'node-fit') return [event.fault];
  return false;
}
