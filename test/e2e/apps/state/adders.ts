import { setTimeout as sleep } from 'node:timers/promises';
import { SwarmError, type SwarmRegistry } from 'nestjs-swarm';

/** The increments sent to one worker. */
export interface Additions {
  readonly name: string;
  answered: number;
  /** The number of failed calls, which may or may not have taken effect. */
  unanswered: number;
}

/** Concurrent callers that increment the workers round-robin, each with one call in flight. */
export class Adders {
  readonly additions: readonly Additions[];
  /** The first failure of each kind, keyed by error code or `lost`. */
  readonly faults: Record<string, string> = {};
  /** How long each caller waits between its calls. */
  pauseMs = 0;
  private readonly callers: Promise<unknown>;
  private next = 0;
  private goesOn = true;

  constructor(
    private readonly registry: SwarmRegistry,
    names: readonly string[],
    callers: number,
  ) {
    this.additions = names.map((name) => ({ name, answered: 0, unanswered: 0 }));
    this.callers = Promise.all(Array.from({ length: callers }, () => this.run()));
  }

  /** Stops the callers and waits for their pending calls to settle. */
  async stop(): Promise<void> {
    this.goesOn = false;
    await this.callers;
  }

  private async run(): Promise<void> {
    while (this.goesOn) {
      await this.add(this.additions[this.next++ % this.additions.length]!);
      if (this.pauseMs > 0) await sleep(this.pauseMs);
    }
  }

  private async add(to: Additions): Promise<void> {
    const { name, answered } = to;
    try {
      const total = await this.registry.call<number>(name, 'add', 1);
      to.answered++;
      if (total <= answered)
        this.faults['lost'] ??= `"${name}" was at ${total} after ${answered} acknowledged increments`;
    } catch (error) {
      const code = error instanceof SwarmError ? error.code : 'unknown';
      if (code !== 'ERR_SWARM_CALL_INTERRUPTED') to.unanswered++;
      this.faults[code] ??= `"${name}": ${String(error)}`;
    }
  }
}
