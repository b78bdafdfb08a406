// Checks that no activation contradicts an earlier activation's replies (guarantees P9 and P10). A simulated
// worker's state is the list of messages it has handled, and every reply includes that list. Histories go by name, so
// that an empty second registration can't hide a loss. Only a caller that ends the worker allows a new history.

import { isUp, type SimulatedSwarm } from './simulated-swarm.js';

/** The token that an asynchronous handler keeps in the state while it's suspended. */
export const UNFINISHED = 'unfinished';

/** A reply from a worker with durable state. */
export interface ShownState {
  readonly name: string;
  readonly registration: string;
  readonly tokens: readonly string[];
}

/** A caller's request to end a worker. */
interface Ending {
  readonly name: string;
}

interface History {
  /** The longest list that any caller has seen. */
  shown: readonly string[];
  /** The registrations that have served it, whose replies can still arrive after it has ended. */
  readonly registrations: Set<string>;
  /** The requests that may have ended it. */
  readonly endings: Set<Ending>;
}

export class StateHistories {
  readonly violations: string[] = [];
  /** Each name's histories, oldest first. */
  private readonly histories = new Map<string, History[]>();
  private readonly pendingEndings = new Set<Ending>();

  /**
   * True if workers may handle messages on the losing side of a partition, where their replies are then
   * discarded.
   */
  mayReadOld = false;

  constructor(private readonly now: () => number) {}

  /** Records an `unregister()` that a caller has just sent, and returns its promise. */
  ending(name: string, request: Promise<boolean>): Promise<boolean> {
    const ending = { name };
    this.pendingEndings.add(ending);
    this.histories.get(name)?.at(-1)?.endings.add(ending);
    const settled = (mayHaveEnded: boolean): void => {
      this.pendingEndings.delete(ending);
      if (!mayHaveEnded) for (const { endings } of this.histories.get(name) ?? []) endings.delete(ending);
    };
    request.then(settled, () => settled(true));
    return request;
  }

  /** Records a reply and checks that it's consistent with earlier replies. */
  answered(answer: unknown): void {
    if (!isShownState(answer)) return;
    const { name, tokens } = answer;
    const history = this.historyOf(answer);
    const before = history.shown;
    const [short, long] = before.length < tokens.length ? [before, tokens] : [tokens, before];
    if (!continues(long, short))
      this.violations.push(
        `P10: at ${this.now().toFixed(0)} callers of "${name}" saw ${describe(tokens)} beside ${describe(before)}`,
      );
    history.shown = long;
  }

  /** Checks a worker's state just before it handles a message. */
  handling(node: string, state: ShownState): void {
    const { name, tokens } = state;
    if (tokens.includes(UNFINISHED))
      this.violations.push(
        `P9: at ${this.now().toFixed(0)} "${name}" on ${node} has half of a handler's changes`,
      );
    const before = this.historyOf(state).shown;
    if (!this.mayReadOld && !continues(tokens, before))
      this.violations.push(
        `P9: at ${this.now().toFixed(0)} "${name}" on ${node} has ${describe(tokens)} after callers had seen ${describe(before)}`,
      );
  }

  private historyOf({ name, registration }: ShownState): History {
    const all = this.histories.get(name) ?? [];
    const known = all.find(({ registrations }) => registrations.has(registration));
    if (known) return known;
    let history = all.at(-1);
    if (!history || history.endings.size > 0) {
      const endings = new Set([...this.pendingEndings].filter((ending) => ending.name === name));
      history = { shown: [], registrations: new Set(), endings };
      this.histories.set(name, [...all, history]);
    }
    history.registrations.add(registration);
    return history;
  }
}

/** Returns the number of messages that a counter has counted, given its reply. */
export function countIn(answer: unknown): number {
  return isShownState(answer) ? answer.tokens.length : Number(answer);
}

/** Returns true if every node knows about the last node loss and every worker's state is fully replicated. */
export function areStatesReplicated({ alive }: SimulatedSwarm): boolean {
  const living = new Set(
    alive.flatMap(({ kernel }) => (isUp(kernel) ? [`${kernel.self.id} ${kernel.self.incarnation}`] : [])),
  );
  return alive.every(({ kernel }) => {
    if (!isUp(kernel)) return false;
    const { copies, nodes } = kernel.inspect();
    return copies.lacking === 0 && nodes.every(({ id, incarnation }) => living.has(`${id} ${incarnation}`));
  });
}

function isShownState(answer: unknown): answer is ShownState {
  return typeof answer === 'object' && answer !== null && 'registration' in answer && 'tokens' in answer;
}

function continues(long: readonly string[], short: readonly string[]): boolean {
  return short.length <= long.length && short.every((token, index) => token === long[index]);
}

function describe(tokens: readonly string[]): string {
  return `${tokens.length} messages${tokens.length > 0 ? ` up to "${tokens.at(-1)}"` : ''}`;
}
