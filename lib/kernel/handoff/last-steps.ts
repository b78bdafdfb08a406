// Lets the running steps of a leaving node finish, so that a deploy doesn't repeat them. No new step starts.
import type { HandoffParts } from './handoff-parts.js';

/** How long a drain waits for steps before it says so. */
const EXPLAIN_AFTER_MS = 1_000;
const SHOWN_STEPS = 5;
const INTERRUPTIBLE_HINT =
  '. If a step ends only when its signal is aborted, give it { interruptible: true }';

export type LastStepsParts = Pick<HandoffParts, 'runtime' | 'host' | 'idleWaiters' | 'logger'>;

export class LastSteps {
  private isClosed = false;

  /**
   * @param until the monotonic time at which the running steps are aborted
   * @param survives returns true if the state of a worker of this type outlives this node
   */
  constructor(
    private readonly parts: LastStepsParts,
    private readonly until: number,
    private readonly survives: (type: string) => boolean,
  ) {}

  /** True while a step is running whose result would outlive this node. */
  get areRunning(): boolean {
    for (const { type } of this.parts.host.awaitedSteps()) if (this.survives(type)) return true;
    return false;
  }

  /** Lets no more steps start. Later calls do nothing. */
  close(): void {
    const { runtime, host, idleWaiters, logger } = this.parts;
    if (this.isClosed) return;
    this.isClosed = true;
    // The last step ends in the middle of a turn.
    host.closeSteps(() => runtime.defer(() => idleWaiters.recheck()));
    if (host.awaitedSteps().size === 0) return;
    const leftMs = (): number => Math.max(0, this.until - runtime.now());
    runtime.after(EXPLAIN_AFTER_MS, () => {
      if (!this.areRunning) return;
      const hint = [...host.awaitedSteps()].every(({ isRelay }) => isRelay) ? '' : INTERRUPTIBLE_HINT;
      logger.log(
        `The shutdown waits up to ${Math.ceil(leftMs() / 1_000)} s more for ${this.describe()}${hint}`,
      );
    });
    runtime.after(leftMs(), () => {
      if (!this.areRunning) return;
      logger.warn(
        `The shutdown interrupted ${this.describe()}. They run again. To let them finish, raise drain.timeoutMs`,
      );
      host.interruptTasks();
    });
  }

  private describe(): string {
    const steps = [...this.parts.host.awaitedSteps()];
    const shown = steps.slice(0, SHOWN_STEPS).map(({ label }) => label);
    const noun = steps.some(({ isRelay }) => isRelay) ? 'operation' : 'step';
    return `${steps.length} running ${noun}(s): ${shown.join(', ')}${steps.length > SHOWN_STEPS ? ', …' : ''}`;
  }
}
