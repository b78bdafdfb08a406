// Counts the statements that a node has given up on, but that the server is still running. A commit that waits for a replica keeps its
// server connection even after the client has closed it, so replacing such statements would use up all of the server's connections.
import type { Runtime } from '../common/runtime/runtime.interface.js';

const RECHECK_MS = 250;
/** How long the server has to confirm the count. A silent connection must not delay the recovery from a failover. */
const CONFIRM_MS = 1_000;

/** See `StoreBackend.countStalled`. */
type CountOnServer = (ageMs: number) => Promise<number>;

export class StalledStatements {
  /** The statements that are presumed to be running. */
  private presumed = 0;
  /** When the latest of them failed. Statements that started after that are healthy. */
  private addedAt = 0;
  /** False while the server hasn't replied to a check in time. */
  private isConfirmed = true;
  private isChecking = false;

  /** @param countFell called when `count` may have decreased */
  constructor(
    private readonly runtime: Runtime,
    private readonly countOnServer: CountOnServer | undefined,
    private readonly countFell: () => void,
  ) {}

  get count(): number {
    return this.isConfirmed ? this.presumed : 0;
  }

  /** Counts a statement until the server no longer runs it. */
  add(): void {
    if (!this.countOnServer) return;
    this.presumed++;
    this.addedAt = this.runtime.now();
    if (!this.isChecking) void this.check(this.countOnServer);
  }

  private async check(countOnServer: CountOnServer): Promise<void> {
    const { runtime } = this;
    this.isChecking = true;
    const checked = this.presumed;
    const timer = runtime.after(CONFIRM_MS, () => {
      this.isConfirmed = false;
      this.countFell();
    });
    // If the check fails, the statements that it lets through report why.
    const running = await countOnServer(runtime.now() - this.addedAt).catch(() => 0);
    timer.cancel();
    this.isConfirmed = true;
    if (running < checked) this.presumed -= checked - running;
    this.isChecking = this.presumed > 0;
    if (this.isChecking) runtime.after(RECHECK_MS, () => void this.check(countOnServer));
    this.countFell();
  }
}
