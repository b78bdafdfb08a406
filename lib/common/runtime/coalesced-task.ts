/** A task that runs once, however often it's scheduled before it starts. It may schedule itself again. */
export class CoalescedTask {
  isScheduled = false;

  /** @param runLater passes `run` to a timer or a queue. It's called once per run. */
  constructor(
    private readonly runLater: (run: () => void) => void,
    private readonly task: () => void,
  ) {}

  schedule(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    this.runLater(this.run);
  }

  private readonly run = (): void => {
    this.isScheduled = false;
    this.task();
  };
}
