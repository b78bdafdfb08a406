// A message is _in doubt_ if an attempt may have reached its handler without a reply. Its sender notes since when, so
// that a receiver that has been running for longer knows that the message hasn't crashed it (suspects.ts).

interface Doubt {
  /** The doubt covers the messages after those of the previous one, up to this stamp. */
  readonly stamp: number;
  /** Monotonic time. */
  readonly since: number;
}

export class Doubts {
  private byReceiver: Map<string, Doubt[]> | undefined;

  get isEmpty(): boolean {
    return !this.byReceiver?.size;
  }

  /** Puts the messages up to this stamp in doubt, unless they already are. */
  add(receiver: string, stamp: number, since: number): void {
    if (this.since(receiver, stamp) !== undefined) return;
    const earlier = this.byReceiver?.get(receiver)?.filter((one) => one.since !== since) ?? [];
    (this.byReceiver ??= new Map()).set(receiver, [...earlier, { stamp, since }]);
  }

  since(receiver: string, stamp: number): number | undefined {
    return this.byReceiver?.get(receiver)?.find((one) => stamp <= one.stamp)?.since;
  }

  /** Forgets the doubts that end before this stamp. */
  drop(receiver: string, before = Infinity): void {
    const left = this.byReceiver?.get(receiver)?.filter(({ stamp }) => stamp >= before);
    if (left?.length) this.byReceiver!.set(receiver, left);
    else this.byReceiver?.delete(receiver);
  }
}
