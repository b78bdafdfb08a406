// Relays keep their data in hidden state fields, so it's saved, moved, and rolled back with the class's own.
import { ENDING, INBOX, OUTBOX, PROJECTION, type SavedEnding } from '../../../common/entries/index.js';
import { PROJECTED } from '../../../protocol/relay-messages.js';
import { isThenable } from '../../../common/runtime/thenables.js';
import type { QueuedMessage, RelayDefinitions } from '../api/relay-definitions.interface.js';
import type { HandlerEntry, WorkerDefinition } from '../api/worker-definition.interface.js';
import { SwarmMap } from '../collections/swarm-map.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import type { CrashCount, Marker } from '../reminders/crash-count.js';
import type { TurnState } from '../reminders/turn-state.interface.js';

// A symbol's description is the field's saved name.
export const QUEUE = Symbol(OUTBOX);
export const SENDER = Symbol('@swarm.sender');
export const MARKS = Symbol(INBOX);
export const HORIZON = Symbol('@swarm.horizon');
export const SUSPECTS = Symbol('@swarm.suspects');
export const END = Symbol(ENDING);

/** A stamp is a time in these units, like a fencing token. */
export const STAMPS_PER_MS = 1024;

export interface RelayFields {
  /** The waiting messages by stamp, oldest first. */
  [QUEUE]: SwarmMap<number, QueuedMessage>;
  /** The sender's ID, its latest stamp, and whether a message is in doubt (doubts.ts). */
  [SENDER]?: { readonly id: string; readonly stamp: number; readonly hasDoubts?: true };
  /** The stamp of the last applied message by sender, least recently used first. */
  [MARKS]: SwarmMap<string, number>;
  /** The highest mark that may have been forgotten. Unset until the inbox has read its archive. */
  [HORIZON]?: number;
  /** The messages that may have crashed a process, by message ID. */
  [SUSPECTS]?: Map<string, CrashCount & { readonly isRunning?: Marker }> | undefined;
  [END]?: SavedEnding;
}

/** What all relays of an activation share. */
export interface RelayParts {
  readonly owner: OwningActivation;
  readonly state: TurnState;
  /** Holds the relays' own tasks, which outlive a restart. */
  readonly taskFields: object;
  /** The instance's state fields, without the checks for a task's code. */
  readonly fields: RelayFields;
  /** See `ActivationSpec.wasPaused`. */
  readonly wasPaused: boolean;
}

export function positionKeyOf(projection: string): symbol {
  return Symbol.for(PROJECTION + projection);
}

export function taskKeyOf(name: string): symbol {
  return Symbol.for(`${name} task`);
}

/** Handles the reminder that only wakes an ending worker. */
const WAKE: HandlerEntry = { accepts: 'event', invoke: () => undefined };

/** Adds the hidden fields and tasks of these relays to a definition. */
export function withRelays(base: WorkerDefinition, relays: RelayDefinitions): WorkerDefinition {
  const { hasInbox, bindOutbox, projections } = relays;
  const tasks = [
    ...(hasInbox ? [INBOX] : []),
    ...(bindOutbox ? [OUTBOX] : []),
    ...projections.map(({ name }) => PROJECTION + name),
  ];
  const keys = [
    ...(hasInbox ? [MARKS, HORIZON, SUSPECTS] : []),
    ...(bindOutbox ? [QUEUE, SENDER] : []),
    ...projections.map(({ name }) => positionKeyOf(name)),
    END,
  ];
  const withCollections = (instance: object): object =>
    Object.assign(
      instance,
      hasInbox && { [MARKS]: new SwarmMap() },
      bindOutbox && { [QUEUE]: new SwarmMap() },
    );
  const { readOnly = [], recorded = [] } = base.retryable ?? {};
  return {
    ...base,
    relays,
    fields: [...(base.fields ?? []), ...keys.map((key) => ({ key, name: key.description!, isHidden: true }))],
    create() {
      const made = base.create();
      return isThenable(made)
        ? Promise.resolve(made as Promise<object>).then(withCollections)
        : withCollections(made);
    },
    tasks: [...(base.tasks ?? []), ...tasks.map((name) => ({ key: taskKeyOf(name), name }))],
    retryable: { readOnly: [...readOnly, PROJECTED], recorded },
    handler: (pattern) => (pattern === ENDING ? WAKE : base.handler(pattern)),
  };
}
