// The dashboard's page imports this type, and is compiled without the types of Node.js.

/**
 * A worker's state fields as text, or the reason why they can't be shown. `text` is `null` if there are none.
 * `tasks` has the values of its tasks, `outbox` its waiting messages, and `internals` the swarm's own fields.
 */
export type StateText =
  | {
      readonly text: string | null;
      readonly tasks?: string;
      /** `tasks` without those of outboxes, inboxes, and projections. Absent if that's the same. */
      readonly ownTasks?: string;
      readonly outbox?: string;
      readonly internals?: string;
    }
  | { readonly fault: string };
