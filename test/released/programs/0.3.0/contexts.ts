// Written against 0.3.0. Never changed: see the README of the folder above.
import type { ReminderSchedule, ReminderTime, SwarmContext, WorkerContext } from 'nestjs-swarm';

export function reschedule({ worker }: SwarmContext, pattern: string, data: unknown): void {
  worker.cancelReminder(pattern);
  worker.remind(pattern, { inMs: 0 }, data);
}

export function cancelAll(context: WorkerContext): void {
  for (const { pattern, key } of context.reminders()) context.cancelReminder(pattern, key);
}

export function fakeReminders(calls: unknown[]): Pick<WorkerContext, 'remind' | 'cancelReminder'> {
  return {
    remind(pattern: string, when: ReminderTime | ReminderSchedule, data?: unknown): void {
      calls.push([pattern, when, data]);
    },
    cancelReminder(pattern: string, key?: string): void {
      calls.push([pattern, key]);
    },
  };
}
