import type { SwarmError } from '../../../common/errors/index.js';
import type { ActingWorker } from '../call-scope.js';
import type { DurableState } from '../durable-state.js';
import type { GateWaiter } from '../gate.js';
import type { HostedType } from '../hosted-type.js';
import type { Mailbox } from '../mailbox.js';
import type { Body, Message } from '../message.js';
import type { ActivationStatus } from '../stale-activation.js';
import type { ActivationFields } from '../activation-fields.js';
import type { WorkerContext } from '../worker-context.js';

/** What read-only calls, streams, and subscriptions need from their activation. */
export interface ReadersOwner extends ActingWorker, ActivationStatus, GateWaiter {
  readonly hosted: HostedType;
  readonly context: WorkerContext;
  readonly fence: number;
  readonly isEnded: boolean;
  /** The worker instance. It remains available after the activation stops, until the `die` hook finishes. */
  readonly instance: object | undefined;
  readonly fields: ActivationFields | undefined;
  readonly durable: DurableState | undefined;
  readonly mailbox: Pick<Mailbox, 'size' | 'isBusy' | 'schedule'>;
  readonly concurrency: number;
  readonly runsHandler: boolean;
  readonly isMidHandler: boolean;
  /** True while the worker is paused for a move. */
  readonly isPaused: boolean;
  /** The maximum number of messages that may wait. */
  readonly limit: number;
  /** True if a read-only handler may start. If it isn't, the activation calls `wake` when that changes. */
  mayRead(now: number): boolean;
  reply(message: Message, error: SwarmError | undefined, answer: Body | undefined): void;
  expired(message: Message): void;
  refusal(): SwarmError;
}
