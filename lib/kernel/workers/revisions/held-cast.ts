// A cast or publish that waits in `DurableState`. It's either sent, or reported as dropped if the state that it could
// expose may not survive.

/** Sends a cast or publish. If `refusal` is set, reports it as dropped for that reason instead. */
export type SendCast = (refusal?: string) => void;

export class HeldCast {
  private isRolledBack = false;

  constructor(
    private readonly sendCast: SendCast,
    private readonly state: { readonly isRejected: boolean },
    private readonly sender: string,
  ) {}

  send(): void {
    if (this.isRolledBack) this.drop("couldn't be serialized, and was rolled back");
    else if (this.state.isRejected) this.fail();
    else this.sendCast();
  }

  fail(): void {
    if (this.state.isRejected) this.drop('was rejected by the store, or replaced by another activation');
    else this.drop("wasn't confirmed as saved before the worker stopped");
  }

  /** Called before `send` if the changes that this cast waited for were undone. */
  revoke(): void {
    this.isRolledBack = true;
  }

  private drop(what: string): void {
    this.sendCast(`the state of its sender "${this.sender}" ${what}`);
  }
}
