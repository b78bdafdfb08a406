// Holds the items of a stream or a topic until the `ReleaseBarrier` lets them through. Only one batch waits at the
// barrier at a time, because entries in the output gate count toward the mailbox limit.
import type { StreamItem } from '../../../protocol/frame.js';
import type { Outgoing } from '../revisions/outgoing.interface.js';
import { bytesOfItem, MAX_BUFFER_BYTES } from '../handlers/channel.interface.js';

export interface HeldItemsOwner {
  /** Passes `outgoing` through the barrier. */
  release(outgoing: Outgoing): void;
  /** Called for each item that has passed the barrier, in order. */
  released(item: StreamItem): void;
  /** Called if items were dropped because the activation stopped before they were safe to send. */
  dropped(): void;
}

export class HeldItems implements Outgoing {
  /** Items that may expose changes of a handler that is still running. */
  private uncommitted: StreamItem[] = [];
  private committed: StreamItem[] = [];
  /** The batch that is waiting at the barrier. */
  private releasing: StreamItem[] | undefined;
  /** The total size of the items that haven't been released. */
  bytes = 0;
  /** The tasks that follow a batch, each with the number of batches that it still waits for. */
  declare private followers: Array<{ batches: number; readonly task: () => void }> | undefined;
  private afterLast: (() => void) | undefined;

  constructor(private readonly owner: HeldItemsOwner) {}

  /** The number of items that haven't been released. */
  get size(): number {
    return this.uncommitted.length + this.committed.length + (this.releasing?.length ?? 0);
  }

  /** Adds an item, which waits for `commit()`. Returns false if the buffer is full. */
  add(item: StreamItem): boolean {
    if (this.bytes >= MAX_BUFFER_BYTES) return false;
    this.bytes += bytesOfItem(item);
    this.uncommitted.push(item);
    return true;
  }

  /** Drops the items that haven't reached the barrier, because a newer item supersedes them. */
  dropCommitted(): void {
    for (const item of this.committed) this.bytes -= bytesOfItem(item);
    this.committed = [];
  }

  /** Sends the items added so far on to the barrier. */
  commit(): void {
    if (this.uncommitted.length === 0) return;
    for (const item of this.uncommitted) this.committed.push(item);
    this.uncommitted = [];
    if (!this.releasing) this.releaseNext();
  }

  /** Calls `task` once every committed item has been released or dropped. Replaces an earlier task. */
  whenEmpty(task: () => void): void {
    this.afterLast = task;
    if (!this.releasing) this.releaseNext();
  }

  /** Calls `task` after the items that are committed now, or those that supersede them. Later items don't delay it. */
  afterCommitted(task: () => void): void {
    if (this.releasing) (this.followers ??= []).push({ batches: this.committed.length > 0 ? 2 : 1, task });
    else task();
  }

  send(): void {
    for (const item of this.releasing ?? []) {
      this.bytes -= bytesOfItem(item);
      this.owner.released(item);
    }
    if (this.followers)
      for (const follower of this.followers.splice(0)) {
        if (--follower.batches > 0) this.followers.push(follower);
        else follower.task();
      }
    this.releaseNext();
  }

  fail(): void {
    this.committed = [];
    this.owner.dropped();
    this.releaseNext();
  }

  private releaseNext(): void {
    this.releasing = this.committed.length > 0 ? this.committed : undefined;
    this.committed = [];
    if (this.releasing) return this.owner.release(this);
    const task = this.afterLast;
    this.afterLast = undefined;
    return task?.();
  }
}
