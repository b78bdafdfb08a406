import { decoratedMethod, type Runs } from './job-metadata.js';
import type { SwarmTick } from './swarm-tick.js';

/** Options for `@SwarmCron`. All except `disabled` should be the same on every node. */
export interface SwarmCronOptions {
  /**
   * The job's name, which must be the same on every node and in every version.
   *
   * @default `<class>.<method>`
   */
  readonly name?: string | undefined;
  /**
   * The time zone of the expression, such as `'Europe/Berlin'`.
   *
   * @default the process's time zone
   */
  readonly timeZone?: string | undefined;
  /**
   * If true, this node doesn't run the job.
   *
   * @default false
   */
  readonly disabled?: boolean | undefined;
  /**
   * If true, an interrupted run gets another attempt on another node, so the method must be idempotent. A run
   * is interrupted if its node goes down, or if the node aborts the run's signal before the method finishes.
   * After node failures, each scheduled run gets at most two more attempts.
   *
   * @default false
   */
  readonly rerun?: boolean | undefined;
  /**
   * How late a scheduled run can start, in milliseconds. Runs delayed by a failover or deploy start in order.
   * After a full cluster restart, only the latest delayed run starts, and only if the module has a `store`.
   *
   * @default 60_000
   */
  readonly lateMs?: number | undefined;
  /**
   * The time limit for a run, in milliseconds. When it expires, the run's signal is aborted, and the run is
   * reported as failed and isn't attempted again. A minute later, the next run may start, even if the method hasn't returned.
   *
   * @default the job's period, but at least an hour
   */
  readonly timeoutMs?: number | undefined;
}

/**
 * Runs a provider's method on a schedule, on one node of the cluster. A scheduled run is skipped if the
 * previous run is still in progress. In a worker class, use `worker.remind()` instead.
 *
 * An invalid expression or option throws a `SwarmConfigurationError` at bootstrap.
 *
 * @param expression a cron expression with five, six, or seven fields. If there are six or seven, the first
 * field is seconds. The seventh field is the year.
 * @example
 * ```ts
 * @SwarmCron('0 3 * * *', { timeZone: 'Europe/Berlin' })
 * async sendReports({ at, signal }: SwarmTick) {
 *   await this.reports.send(at, { signal });
 * }
 * ```
 */
export function SwarmCron(expression: string, options?: SwarmCronOptions): Runs<SwarmTick> {
  return decoratedMethod({ decorator: '@SwarmCron', expression, options });
}
