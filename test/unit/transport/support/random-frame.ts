import { toStateBytes } from '../../../../lib/common/payload/state-bytes.js';
import { Envelope } from '../../../../lib/protocol/envelope.js';
import {
  FrameKind,
  type Frame,
  type LogEntry,
  type MessageFields,
  type SavedState,
  type WireError,
} from '../../../../lib/protocol/frame.js';
import { nodeIdOf, type Hello, type NodeInfo } from '../../../../lib/protocol/node-info.js';
import type { Random } from './random.js';
import type { RowContent } from '../../../../lib/protocol/row-content.js';

export function row(random: Random): RowContent {
  const hasCrashed = random.bool();
  return {
    ...(hasCrashed && {
      crashes: {
        count: 1 + random.below(3),
        at: random.below(2 ** 50),
        reason: random.name(),
        isBlocked: random.bool(),
      },
    }),
    name: random.name(),
    type: random.name(),
    args: random.bool() ? null : new Uint8Array(random.bytes(random.below(30))),
    fence: random.below(2 ** 50),
    registration: random.name(),
    groups: random.list(3, () => random.name()),
    status: random.below(5),
    flags: random.below(4),
  };
}

function envelope(random: Random): Envelope {
  const headers = random.list(3, () => [random.name(), random.bytes(random.pick([0, 5, 300]))] as const);
  return new Envelope(random.bool() ? null : random.name(), new Map(headers));
}

function error(random: Random): WireError {
  return random.bool()
    ? { code: 'E', message: random.name(), ...(random.bool() && { isNotHandled: true }) }
    : { code: 'E', message: 'm'.repeat(2000), details: { a: [1, { b: 'x' }], d: undefined } };
}

function rowOp(random: Random): LogEntry {
  return random.pick<() => LogEntry>([
    () => [0, row(random)],
    () => [1, random.name(), random.below(3)],
    () => [2, random.name(), random.below(5), random.list(3, () => random.name())],
    () => [3, random.name(), random.name(), random.bool()],
  ])();
}

/** Returns one random frame of every kind. */
export function frames(random: Random): Frame[] {
  const whole = (): number =>
    random.pick([0, 1, 127, 128, 2 ** 31, 2 ** 32 + 5, Number.MAX_SAFE_INTEGER, random.below(1000)]);
  const names = (): string[] => random.list(3, () => random.name());
  const request = (): { id: number; timeoutMs: number; name: string } => ({
    id: whole(),
    timeoutMs: random.next() * 1e4,
    name: random.name(),
  });
  const message = (): MessageFields => ({
    envelope: random.bool() ? undefined : envelope(random),
    pattern: random.name(),
    from: random.bool() ? '' : random.name(),
    body: random.bytes(random.pick([0, 5, 300])),
  });
  const rows = { rows: random.list(3, () => row(random)), first: random.bool(), last: random.bool() };
  const bytes = (): Buffer | null => (random.bool() ? null : random.bytes(9));
  /**
   * Returns no state, an empty one, one small enough to be copied into the frame's head, or one too large for
   * that.
   */
  const state = (): Buffer | null =>
    random.bool() ? null : Buffer.alloc(random.pick([0, 5, 17_000]), random.below(256));
  const savedState = (): SavedState => {
    const content = Buffer.alloc(random.pick([0, 5, 17_000]), random.below(256));
    return [random.name(), random.name(), whole(), whole(), toStateBytes(content)];
  };
  const errorOrNone = (): WireError | null => (random.bool() ? null : error(random));
  return [
    {
      kind: FrameKind.Ping,
      id: whole(),
      stamp: whole(),
      incarnation: whole(),
      seq: random.bool() ? null : whole(),
      digest: -5,
      eventLoopDelayMs: random.below(5_000),
      clock: random.bool() ? null : [whole(), random.below(5_000), random.bool()],
    },
    { kind: FrameKind.Pong, id: whole(), viewVersion: whole() },
    {
      kind: FrameKind.StatusChange,
      status: random.pick(['joining', 'up', 'leaving', 'left'] as const),
      memberDigest: whole(),
      isStalled: random.bool(),
      grantees: names(),
      awaitsStore: random.pick([false, true]),
      faults: random.pick([[], ['store'], ['store', 'clock']] as const),
    },
    { kind: FrameKind.LogRequest, incarnation: whole(), seq: whole() },
    {
      kind: FrameKind.LogBatch,
      incarnation: whole(),
      firstSeq: whole(),
      needsAck: random.bool(),
      entries: random.list(4, () => rowOp(random)),
    },
    { kind: FrameKind.LogAck, seq: whole() },
    { kind: FrameKind.Snapshot, incarnation: whole(), seq: whole(), ...rows },
    {
      kind: FrameKind.JoinAccepted,
      memberDigest: whole(),
      isVoter: random.bool(),
      fenced: random.list(3, () => [random.name(), whole()] as const),
      unreachable: random.list(2, () => nodeInfo(random)),
    },
    {
      kind: FrameKind.MemberList,
      memberDigest: whole(),
      asks: random.pick(['nothing', 'digest', 'members'] as const),
      members: random.list(3, () => nodeInfo(random)),
    },
    {
      kind: FrameKind.QuorumView,
      version: whole(),
      members: random.list(3, () => [random.name(), whole()] as const),
      unreachable: random.list(2, () => [random.name(), whole()] as const),
      nodeInfos: random.list(2, () => nodeInfo(random)),
    },
    { kind: FrameKind.LogPosition, node: random.name(), incarnation: whole(), seq: whole() },
    {
      kind: FrameKind.Orphans,
      node: random.name(),
      incarnation: whole(),
      seq: whole(),
      purpose: random.pick(['all', 'gossip', 'query', 'ended'] as const),
      ...rows,
    },
    {
      kind: FrameKind.Tombstones,
      registrations: random.list(3, () => [random.name(), random.name()] as const),
      areExpired: random.bool(),
    },
    {
      kind: FrameKind.Register,
      ...request(),
      type: random.name(),
      args: bytes(),
      registration: random.name(),
      isAsleep: random.bool(),
      isDetour: random.bool(),
      isOnDemand: random.bool(),
    },
    { kind: FrameKind.Claim, ...request(), registration: random.name(), countsUnreachable: random.bool() },
    {
      kind: FrameKind.Unregister,
      ...request(),
      registration: random.name(),
      isAwaited: random.below(2) === 1,
      isForced: random.below(2) === 1,
    },
    { kind: FrameKind.Locate, ...request() },
    { kind: FrameKind.TombstoneQuery, ...request(), registration: random.name() },
    {
      kind: FrameKind.EndRegistration,
      ...request(),
      registration: random.name(),
      fence: whole(),
      hasStopped: random.bool(),
    },
    {
      kind: FrameKind.ChangeGroup,
      ...request(),
      group: random.name(),
      joins: random.bool(),
      registration: random.name(),
    },
    {
      kind: FrameKind.RegistrationResponse,
      id: whole(),
      outcome: random.pick(['ok', 'error', 'elsewhere'] as const),
      node: random.bool() ? null : random.name(),
      row: random.bool() ? null : row(random),
      error: errorOrNone(),
    },
    {
      kind: FrameKind.Call,
      ...request(),
      ...message(),
      hops: random.below(4),
      chain: names(),
      sentFor: random.bool() ? undefined : random.below(2 ** 27),
    },
    {
      kind: FrameKind.Marker,
      id: whole(),
      timeoutMs: random.next() * 1e4,
      name: random.name(),
      hops: whole(),
      mayWait: random.bool(),
    },
    { kind: FrameKind.Cancel, id: whole() },
    {
      kind: FrameKind.StreamItems,
      channel: whole(),
      registration: random.below(2) === 0 ? null : random.name(),
      items: Array.from({ length: random.below(4) }, () => [whole(), whole(), random.bytes(20)] as const),
      end: ([null, 'completed', 'failed', 'interrupted', 'restarting', 'yielded'] as const)[random.below(6)]!,
      error: errorOrNone(),
    },
    { kind: FrameKind.StreamCredit, channel: whole(), weight: whole(), isClosed: random.below(2) === 0 },
    {
      kind: FrameKind.Cast,
      id: random.bool() ? undefined : random.below(2 ** 27),
      name: random.name(),
      ...message(),
      hops: random.below(4),
    },
    {
      kind: FrameKind.Answer,
      id: whole(),
      body: random.bytes(20),
      error: errorOrNone(),
      ...(random.bool() && { validityMs: random.below(3_000) }),
    },
    {
      kind: FrameKind.Publish,
      id: random.bool() ? undefined : random.below(2 ** 27),
      names: names(),
      ...message(),
    },
    {
      kind: FrameKind.MultiCall,
      id: whole(),
      timeoutMs: 5.5,
      group: random.name(),
      names: names(),
      ...message(),
      chain: names(),
    },
    {
      kind: FrameKind.MultiAnswer,
      id: whole(),
      parts: whole(),
      results: random.list(3, () => [random.name(), bytes(), errorOrNone()] as const),
      ...(random.bool() && { validityMs: random.below(3_000) }),
    },
    {
      kind: FrameKind.PrepareMove,
      timeoutMs: random.next() * 1e4,
      workers: random.list(4, () =>
        random.bool()
          ? ([row(random), state()] as const)
          : ([row(random), state(), random.bool(), true] as const),
      ),
    },
    {
      kind: FrameKind.MovePrepared,
      results: random.list(
        3,
        () =>
          [
            random.name(),
            whole(),
            random.pick(['ready', 'refused', 'failed'] as const),
            `${random.name()} threw`,
            whole(),
          ] as const,
      ),
    },
    {
      kind: FrameKind.MoveDecision,
      decisions: random.list(3, () => [random.name(), whole(), random.below(2), names()] as const),
    },
    {
      kind: FrameKind.MoveDecisionRequest,
      workers: random.list(3, () => [random.name(), whole()] as const),
    },
    {
      kind: FrameKind.StateOffer,
      offers: random.list(
        4,
        () => [random.name(), whole(), whole(), state() ?? random.bytes(0), whole()] as const,
      ),
    },
    {
      kind: FrameKind.StateOfferResult,
      results: random.list(3, () => [random.name(), whole(), random.below(2)] as const),
    },
    {
      kind: FrameKind.SaveStates,
      id: whole(),
      seq: whole(),
      states: random.list(3, savedState),
    },
    { kind: FrameKind.ReplicaOffer, states: random.list(3, savedState) },
    {
      kind: FrameKind.StatesSaved,
      id: whole(),
      refused: names(),
      mismatched: names(),
      lacksMemory: random.below(2) === 1,
    },
    {
      kind: FrameKind.FindStates,
      workers: random.list(3, () => [random.name(), random.name()] as const),
    },
    {
      kind: FrameKind.FoundStates,
      states: random.list(3, savedState),
      doubts: {
        registrations: random.list(2, () => random.name()),
        silentNodes: random.list(2, () => random.name()),
        failedNodes: random.list(2, () => [random.name(), whole(), whole(), whole()] as const),
      },
    },
    { kind: FrameKind.Query, id: whole(), topic: random.name(), body: random.bytes(7) },
    { kind: FrameKind.QueryAnswer, id: whole(), body: random.bytes(20), error: errorOrNone() },
    { kind: FrameKind.Leave },
    { kind: FrameKind.LeaveAck },
    { kind: FrameKind.SuspicionPoll, node: random.name(), incarnation: whole(), fence: random.bool() },
    {
      kind: FrameKind.SuspicionVote,
      node: random.name(),
      incarnation: whole(),
      fence: random.bool(),
      vote: random.pick(['hears', 'silent', 'fenced', 'abstains'] as const),
      ackedAgoMs: random.below(10_000),
      seq: whole(),
      confirmedStopped: random.bool(),
    },
    {
      kind: FrameKind.Relay,
      from: random.name(),
      to: random.name(),
      linkId: whole(),
      frame: random.pick([
        { kind: FrameKind.Leave } as const,
        { kind: FrameKind.LogPosition, node: random.name(), incarnation: whole(), seq: whole() } as const,
        { kind: FrameKind.Call, ...request(), ...message(), hops: random.below(4), chain: names() } as const,
        { kind: FrameKind.Answer, id: whole(), body: random.bytes(20_000), error: null } as const,
      ]),
    },
    {
      kind: FrameKind.RelayControl,
      from: random.name(),
      to: random.name(),
      linkId: whole(),
      step: random.pick(['open', 'accept', 'confirm', 'close'] as const),
      hello: random.bool() ? null : hello(random),
      refusal: random.bool() ? null : { code: 'fenced', message: random.name(), incarnation: whole() },
    },
  ];
}

/** Returns a call, a cast, a publish, and a multi-call with the given envelope. */
export function messageFrames(sent: Envelope | undefined): Frame[] {
  const message = { envelope: sent, pattern: 'on', from: 'a@h:1', body: Buffer.from('body') };
  const call = { ...message, id: 7, timeoutMs: 250, chain: ['outer'] };
  return [
    { kind: FrameKind.Call, name: 'lamp', hops: 1, ...call },
    { kind: FrameKind.Cast, name: 'lamp', hops: 1, ...message },
    { kind: FrameKind.Publish, names: ['lamp'], ...message },
    { kind: FrameKind.MultiCall, group: 'lights', names: ['lamp'], ...call },
  ];
}

export function nodeInfo(random: Random): NodeInfo {
  const address = { host: 'h', port: random.below(65_536) };
  const name = random.name();
  return {
    ...address,
    id: nodeIdOf(name, address),
    name,
    incarnation: random.below(1_000_000),
    firstIncarnation: random.below(1_000),
    leaseMs: random.below(10_000),
    ...(random.bool() && { maxPayloadBytes: random.below(1_000_000) }),
    weight: 1 + random.below(9),
    labels: random.bool() ? {} : { zone: random.name() },
    ...(random.bool() && { zone: random.name() }),
    hosting: random.bool(),
    types: random.list(3, () => random.name()),
    quorums: random.bool() ? {} : { Once: 1 + random.below(4) },
    ...(random.bool() && { patterns: { t: random.list(3, () => random.below(2 ** 32)) } }),
    ...(random.bool() && { entry: { hashes: [random.name()], end: 'dist/main.js' } }),
  };
}

export function hello(random: Random): Hello {
  const node = nodeInfo(random);
  return {
    cluster: 'c',
    protocol: { min: 1, max: 1 },
    node,
    status: random.pick(['joining', 'up']),
    roll: random.below(2 ** 31),
  };
}
