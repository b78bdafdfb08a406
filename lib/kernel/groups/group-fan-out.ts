// Sends one message to every member of a group. Each node gets a single frame that lists its members, and
// delivers the message to them. Only the sender decides who the members are, so a member that is moving gets
// the message exactly once (guarantee P5). If a member isn't running, its message waits on the sender, like one by name.
import type { OutgoingCall } from '../messaging/outgoing-call.js';
import { type Row, RowStatus } from '../registry/row.js';
import {
  FrameKind,
  type MultiAnswerFrame,
  type MultiCallFrame,
  type PublishFrame,
  type WireError,
} from '../../protocol/frame.js';
import { batched } from '../../protocol/batches.js';
import { wireErrorBytes } from '../../protocol/codec/field-codec.js';
import type { Envelope } from '../../protocol/envelope.js';
import type { NodeId } from '../../protocol/node-info.js';
import type { PayloadRules } from '../../common/payload/payload.interface.js';
import { CallTimeoutError } from '../../common/errors/index.js';
import { withWholeTimeout } from '../../common/errors/whole-timeout.js';
import { payloadSizeError } from '../../protocol/payload-limit.js';
import { scopeStorage, sendWhenSaved } from '../workers/handlers/call-scope.js';
import { type Body, Message, type ReplyTarget } from '../workers/mailbox/message.js';
import { NotHandledError } from '../workers/api/not-handled.error.js';
import { withProperties } from '../../common/collections/with-properties.js';
import { leaseExpiredError, validForMs } from '../messaging/reply-validity.js';
import { describeCycle } from '../messaging/call-cycles.js';
import { ReplyCodec, interruptedCallError, unsentReplyError } from '../messaging/reply-codec.js';
import { MultiCallRequest, memberTimeout } from './multi-call-request.js';
import {
  outcomesByRow,
  isExpired,
  earliestExpiry,
  type NodeOutcomes,
  type MemberReply,
  type MemberOutcome,
  type Outcome,
} from './member-outcome.js';
import { earlyReplyMs } from '../messaging/call-timeout.js';
import type { GroupMembers } from './group-members.js';
import { sleeperOf } from './sleeping-members.js';
import { PendingRequests } from '../messaging/pending-requests.js';
import { PublishReceipt } from './publish-receipt.js';
import type { Router, RouterParts } from '../messaging/router.js';
import { breakStartDeadlocks, isParked } from './start-deadlocks.js';
import { asSwarmError, toWireError } from '../messaging/wire-error.js';

/** Maximum number of names per frame, so that neither the frame nor its reply gets too large. */
const MAX_NAMES_PER_FRAME = 4096;
const MAY_BE_MISSING = "some of the group's members may be missing";
const NOT_RUNNING = "a starting worker can't wait for a member that isn't running";

type Result = MultiAnswerFrame['results'][number];
type Publication = Pick<PublishFrame, 'envelope' | 'pattern' | 'body'>;
type Call = Publication & Pick<MultiCallFrame, 'group' | 'chain' | 'timeoutMs'>;

interface Moves {
  isMovingAway(name: string): boolean;
  /** Sends the rows of the workers that are moving here, ahead of the next frame. */
  announce(): void;
}

export type GroupFanOutParts = Pick<
  RouterParts,
  | 'self'
  | 'runtime'
  | 'transport'
  | 'index'
  | 'host'
  | 'codec'
  | 'refs'
  | 'callTimeoutMs'
  | 'maxPayloadBytes'
  | 'maxPayloadBytesFor'
  | 'isReachable'
  | 'dropped'
  | 'observer'
  | 'forwardedCallsSettled'
>;

export class GroupFanOut {
  private readonly pending: PendingRequests<MultiAnswerFrame, MultiCallRequest | PublishReceipt>;
  private readonly dataRules: PayloadRules;
  private readonly replyCodec: ReplyCodec;

  constructor(
    private readonly parts: GroupFanOutParts,
    private readonly router: Pick<
      Router,
      'deliverToMember' | 'parked' | 'memberMessageSent' | 'hasEarlierMessages' | 'delaysMessages'
    >,
    private readonly members: GroupMembers,
    private readonly moves: Moves,
  ) {
    this.pending = new PendingRequests(parts.runtime);
    this.dataRules = { root: 'data', instances: 'flatten', maxBytes: parts.maxPayloadBytes };
    this.replyCodec = new ReplyCodec(parts.codec, parts.maxPayloadBytes);
  }

  /** The number of pending requests to other nodes, and of messages that wait for unknown members. */
  get size(): number {
    return this.pending.size + this.members.size;
  }

  /** How many of the pending requests are publishes. */
  get openReceipts(): number {
    let count = 0;
    for (const request of this.pending.values()) if (request instanceof PublishReceipt) count++;
    return count;
  }

  /**
   * Returns a group's members. A call to a starting one deadlocks if its start calls the caller. So a starting worker gets only
   * the running members, and other workers don't get a new member until it runs.
   */
  membersOf(group: string): Row[] {
    const members = this.members.of(group);
    const scope = scopeStorage.getStore();
    if (this.isFromStart(scope?.chain ?? [])) return members.filter(({ isListed }) => isListed);
    if (!scope?.isRunning) return members;
    return members.filter(
      (row) => !row.lacksPredecessor || row.isPrepared || this.members.sleeping.has(row.name),
    );
  }

  /**
   * Casts a message to the members that this node knows now, and returns their number. A worker's message waits for
   * its save, so a handler can announce the end of a room, and then empty it.
   *
   * @param refusal if set, the message is dropped for this reason
   * @throws UnserializableError, PayloadTooLargeError
   */
  publish(group: string, pattern: string, data: unknown, refusal?: string, envelope?: Envelope): number {
    const { codec, dropped, index, callTimeoutMs } = this.parts;
    const { members } = this;
    const publication = { envelope, pattern, body: codec.encode(data, this.dataRules) };
    const { areKnown } = members;
    const known = members.of(group);
    let hasWaited = false;
    sendWhenSaved((whyUnsaved) => {
      const sendTo = (rows: readonly Row[]): void =>
        this.publishTo(group, rows, publication, refusal ?? whyUnsaved);
      if (areKnown)
        return sendTo(hasWaited ? known.map((row) => index.get(row.name) ?? sleeperOf(row)) : known);
      return members.hold(publication.body.length, callTimeoutMs, (whyIncomplete) => {
        sendTo(members.of(group));
        if (whyIncomplete) dropped(group, pattern, `${MAY_BE_MISSING}: ${whyIncomplete}`);
      });
    });
    hasWaited = true;
    return known.length;
  }

  private publishTo(
    group: string,
    all: readonly Row[],
    publication: Publication,
    refusal: string | undefined,
  ): void {
    const { self, dropped } = this.parts;
    for (const [node, members] of this.byNode(all)) {
      for (const rows of chunksOf(members)) {
        const names = rows.map(({ name }) => name);
        let reason = refusal;
        if (node !== self) reason ??= this.publishThere(node, group, names, publication);
        else if (reason === undefined) this.publishHere(names, self, publication);
        if (reason !== undefined) for (const name of names) dropped(name, publication.pattern, reason);
      }
    }
  }

  onPublish(from: NodeId, frame: PublishFrame): void {
    const { id } = frame;
    const confirm =
      id === undefined
        ? undefined
        : (results: Result[]) => this.sendAnswer(from, { id, parts: 1, results }, undefined);
    this.publishHere(frame.names, frame.from || from, frame, confirm);
  }

  async multiCall(group: string, outgoing: OutgoingCall): Promise<MemberOutcome[]> {
    const { runtime, codec, callTimeoutMs, observer } = this.parts;
    const { pattern, data, chain, envelope, timeoutMs = callTimeoutMs } = outgoing;
    const body = codec.encode(data, this.dataRules);
    const call: Call = { group, envelope, pattern, chain, timeoutMs, body };
    const { members } = this;
    const deadline = runtime.now() + timeoutMs;
    const callAll = (leftMs: number): Promise<NodeOutcomes[]> =>
      Promise.all(this.callAll(members.of(group), { ...call, timeoutMs: leftMs }));
    const callLater = (): Promise<NodeOutcomes[]> =>
      new Promise((resolve, reject) =>
        members.hold(body.length, timeoutMs, (why) => {
          const what = `the call "${pattern}" to "${group}"`;
          if (why) reject(new CallTimeoutError(what, timeoutMs, `${MAY_BE_MISSING}: ${why}`));
          else resolve(callAll(Math.max(1, Math.floor(deadline - runtime.now()))));
        }),
      );
    const all = (await (members.areKnown ? callAll(timeoutMs) : callLater())).flatMap(outcomesByRow);
    for (const outcome of all) {
      const { type, name } = outcome.row;
      observer?.callEnded(type, name, pattern, undefined, 'error' in outcome ? outcome.error : undefined);
    }
    return all;
  }

  onMultiCall(from: NodeId, frame: MultiCallFrame): void {
    const { runtime, maxPayloadBytes, maxPayloadBytesFor } = this.parts;
    const { id, names, timeoutMs } = frame;
    const maxBytes = Math.min(maxPayloadBytes, maxPayloadBytesFor(from));
    const receivedAt = runtime.now();
    const keep = (answer: Body): Body => ({ bytes: this.replyCodec.encode(answer) });
    const leftMs = timeoutMs - earlyReplyMs(timeoutMs);
    void this.callMembers(names, frame.from || from, frame, leftMs, keep).then((replies) => {
      const now = runtime.now();
      const validityMs = validForMs(earliestExpiry(replies, now), receivedAt);
      const results = replies.map((reply) => this.toWire(reply, now, from, maxBytes));
      const frames = [...batched(results, bytesOf, { bytes: maxBytes })];
      for (const part of frames)
        this.sendAnswer(from, { id, parts: frames.length, results: part }, validityMs);
    });
  }

  onMultiAnswer(from: NodeId, frame: MultiAnswerFrame): void {
    if (this.pending.requestOf(from, frame.id)?.frameReceived(frame))
      this.pending.answer(from, frame.id, frame);
    // A drain may be waiting for this.
    this.parts.forwardedCallsSettled?.();
  }

  nodeUnlinked(node: NodeId): void {
    this.pending.nodeUnlinked(node);
  }

  close(): void {
    this.members.releaseAll();
    this.pending.close(() => interruptedCallError(this.parts.self));
  }

  private sendAnswer(to: NodeId, part: Omit<MultiAnswerFrame, 'kind'>, validityMs: number | undefined): void {
    const { self, transport } = this.parts;
    const frame = { kind: FrameKind.MultiAnswer, ...part };
    let error: WireError;
    try {
      if (
        transport.send(to, validityMs === undefined ? frame : withProperties(frame, { validityMs })) !==
        'full'
      )
        return;
      error = unsentReplyError(self, to);
    } catch (failure) {
      error = toWireError(asSwarmError(failure, 'answers'));
    }
    // If the link has no room for this frame either, the caller times out.
    transport.send(to, { ...frame, results: part.results.map(([name]) => [name, null, error] as const) });
  }

  /** Sends the message to the members on another node. Returns the reason if that fails. */
  private publishThere(
    node: NodeId,
    group: string,
    names: readonly string[],
    publication: Publication,
  ): string | undefined {
    const { transport, maxPayloadBytesFor } = this.parts;
    const tooLarge = payloadSizeError(node, maxPayloadBytesFor(node), 'data', publication.body.length);
    if (tooLarge) return tooLarge.message;
    const id = this.pending.add(
      node,
      Infinity,
      new PublishReceipt(this.parts, node, group, publication.pattern),
    );
    const { envelope, pattern, body } = publication;
    const sent = transport.send(node, {
      kind: FrameKind.Publish,
      id,
      names,
      from: '',
      envelope,
      pattern,
      body,
    });
    if (sent !== 'queued') {
      this.pending.withdraw(id);
      return `the link to ${node} is overloaded or down`;
    }
    this.router.memberMessageSent(names, node);
    return undefined;
  }

  /**
   * Delivers the message to the members on this node.
   *
   * @param confirm called once: with the first failure, or with none when all members have handled the message
   */
  private publishHere(
    names: readonly string[],
    from: NodeId,
    publication: Publication,
    confirm?: (failures: Result[]) => void,
  ): void {
    const { runtime, callTimeoutMs: timeoutMs, dropped, observer, index } = this.parts;
    const { envelope, pattern } = publication;
    let unconfirmed = names.length;
    const publisher: ReplyTarget = {
      needsReceipt: true,
      replied({ name }, error) {
        if (!error) {
          if (--unconfirmed === 0) confirm?.([]);
          return;
        }
        if (unconfirmed > 0) confirm?.([[name, null, toWireError(error)]]);
        unconfirmed = 0;
        observer?.callEnded(index.get(name)?.type, name, pattern, undefined, error);
        dropped(name, pattern, error.message);
      },
    };
    const body: Body = { bytes: publication.body, isShared: true };
    const delivery = { hops: 0, deadline: runtime.now() + timeoutMs, timeoutMs, replyTo: publisher };
    for (const name of names)
      this.router.deliverToMember(Message.cast({ name, pattern, body, envelope, from }, delivery));
  }

  private *callAll(all: readonly Row[], call: Call): IterableIterator<Promise<NodeOutcomes>> {
    const { self } = this.parts;
    let called = all;
    const mover = this.movingCallerOf(call, self);
    if (mover !== undefined) this.moves.announce();
    // Members that call their group from `onWorkerStart` would wait for themselves and for each other.
    if (mover !== undefined || this.isFromStart(call.chain)) {
      called = all.filter(({ name, isListed }) => isListed && name !== mover);
      const rows = all.filter(({ name, isListed }) => !isListed && !call.chain.includes(name));
      const error = new NotHandledError(self, NOT_RUNNING);
      yield Promise.resolve({ rows, outcomes: new Map(rows.map(({ name }) => [name, { error }])) });
    }
    for (const [node, members] of this.byNode(called))
      for (const rows of chunksOf(members))
        yield node === self ? this.callHere(rows, call) : this.callThere(node, rows, call);
  }

  private isFromStart(chain: readonly string[]): boolean {
    return chain.some((name) => this.parts.index.get(name)?.status === RowStatus.starting);
  }

  /** Returns the caller's name if it's a member that is starting on the target of its move. */
  private movingCallerOf({ chain, group }: Call, from: NodeId): string | undefined {
    const isTarget = (row: Row): boolean => row.isPrepared && row.node === from && row.groups.includes(group);
    // Earlier callers may not be waiting anymore.
    return chain.slice(-1).find((name) => this.parts.index.rowsOf(name).some(isTarget));
  }

  private callThere(node: NodeId, rows: readonly Row[], call: Call): Promise<NodeOutcomes> {
    const { transport, maxPayloadBytesFor } = this.parts;
    return new Promise((resolve) => {
      const request = new MultiCallRequest(node, rows, call, this.parts, resolve);
      const tooLarge = payloadSizeError(node, maxPayloadBytesFor(node), 'data', call.body.length);
      if (tooLarge) return request.settle(tooLarge);
      const id = this.pending.add(node, call.timeoutMs, request);
      const names = rows.map(({ name }) => name);
      const sent = transport.send(node, { kind: FrameKind.MultiCall, id, from: '', names, ...call });
      if (sent === 'queued') {
        this.router.memberMessageSent(names, node);
        return undefined;
      }
      this.pending.withdraw(id);
      const why = sent === 'full' ? 'its link is overloaded' : 'there is no link to it';
      return request.settle(new NotHandledError(node, why));
    });
  }

  private async callHere(rows: readonly Row[], call: Call): Promise<NodeOutcomes> {
    const names = rows.map(({ name }) => name);
    const outcomes = new Map<string, Outcome>();
    const keep = (answer: Body): unknown => this.replyCodec.toValue(answer);
    const replies = await this.callMembers(names, this.parts.self, call, call.timeoutMs, keep);
    for (const { name, error, answer } of replies) outcomes.set(name, error ? { error } : { value: answer });
    return { rows, outcomes };
  }

  /**
   * Calls the members on this node. Resolves within `leftMs` with one reply per member.
   *
   * @param keep copies or serializes a reply immediately, because replies wait for the slowest member, and a
   * worker could mutate the object in the meantime
   */
  private callMembers<A>(
    names: readonly string[],
    from: NodeId,
    call: Call,
    leftMs: number,
    keep: (answer: Body) => A,
  ): Promise<MemberReply<A>[]> {
    const { runtime } = this.parts;
    const { envelope, pattern, chain, timeoutMs } = call;
    const body: Body = { bytes: call.body, isShared: true };
    const deadline = runtime.now() + leftMs;
    return new Promise((resolve) => {
      const open = new Set(names);
      const replies: MemberReply<A>[] = [];
      const finish = (): void => {
        timer.cancel();
        for (const name of open) {
          replies.push({
            name,
            error: memberTimeout(call, timeoutMs, describeCycle(chain, name)),
            answer: undefined,
            goodUntil: undefined,
          });
        }
        open.clear();
        resolve(replies);
      };
      // Use one timer for all members, because there may be thousands.
      const timer = runtime.after(Math.max(0, leftMs), finish);
      const caller: ReplyTarget = {
        replied({ name }, error, answer, goodUntil) {
          if (!open.delete(name)) return;
          try {
            replies.push({
              name,
              error: error && withWholeTimeout(error, timeoutMs),
              answer: answer && keep(answer),
              goodUntil,
            });
          } catch (failure) {
            replies.push({ name, error: asSwarmError(failure, 'answer'), answer: undefined, goodUntil });
          }
          if (open.size === 0) finish();
        },
      };
      const delivery = { hops: 0, deadline, timeoutMs: leftMs, replyTo: caller };
      const isFromMover = this.movingCallerOf(call, from) !== undefined;
      const parked: Message[] = [];
      for (const name of [...open]) {
        const message = Message.call({ name, pattern, body, envelope, from, chain }, delivery);
        if (isFromMover && this.isMoving(name))
          message.reply(new NotHandledError(this.parts.self, NOT_RUNNING));
        else this.router.deliverToMember(message);
        if (chain.length > 0 && isParked(message)) parked.push(message);
      }
      breakStartDeadlocks(this.parts, this.router.parked, parked);
      if (names.length === 0) finish();
    });
  }

  private isMoving(name: string): boolean {
    return this.moves.isMovingAway(name) || this.parts.index.rowsOf(name).some((row) => row.isPrepared);
  }

  private toWire(reply: MemberReply, now: number, to: NodeId, maxBytes: number): Result {
    const { name, error, answer } = reply;
    if (isExpired(reply, now)) return [name, null, toWireError(leaseExpiredError(this.parts.self, name))];
    try {
      if (!error) return [name, this.replyCodec.encodeFor(answer, to, maxBytes), null];
    } catch (failure) {
      return [name, null, toWireError(asSwarmError(failure, 'answer'))];
    }
    return [name, null, toWireError(error)];
  }

  /**
   * Partitions members by their host or, for moving members, by the move's target node. A member is assigned to this node if
   * the router has to decide when and where to send its message, for example behind earlier ones.
   */
  private byNode(members: readonly Row[]): Map<NodeId, Row[]> {
    const { index, self, isReachable } = this.parts;
    const byNode = new Map<NodeId, Row[]>();
    const mayWait = this.router.delaysMessages || index.hasShadowedRows;
    for (const row of members) {
      const { name } = row;
      const isDirect =
        row.node !== self &&
        (row.isRunning || (row.isPrepared && !row.lacksPredecessor)) &&
        (byNode.has(row.node) || isReachable(row)) &&
        !(mayWait && (index.hasSeveralRows(name) || this.router.hasEarlierMessages(name)));
      const node = isDirect ? row.node : self;
      const rows = byNode.get(node);
      if (rows) rows.push(row);
      else byNode.set(node, [row]);
    }
    return byNode;
  }
}

/**
 * Returns a result's size. Errors count too, because thousands of error payloads can be as large as replies.
 */
function bytesOf([, body, error]: Result): number {
  return error ? wireErrorBytes(error) : (body?.length ?? 0);
}

function* chunksOf(rows: readonly Row[]): IterableIterator<readonly Row[]> {
  for (let at = 0; at < rows.length; at += MAX_NAMES_PER_FRAME)
    yield rows.slice(at, at + MAX_NAMES_PER_FRAME);
}
