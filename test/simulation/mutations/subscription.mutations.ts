// Mutations in feeds, live queries, and outputs (guarantee P11).
import { ChannelReader } from '../../../lib/kernel/streams/channel-readers.js';
import { OutputFollower } from '../../../lib/kernel/streams/output-follower.js';
import { Subscriber } from '../../../lib/kernel/streams/subscriber.js';
import type { Outgoing } from '../../../lib/kernel/workers/revisions/outgoing.interface.js';
import { LiveTopic } from '../../../lib/kernel/workers/readers/live-topic.js';
import type { OutputBatch } from '../../../lib/kernel/workers/collections/output-log.js';
import { Topics } from '../../../lib/kernel/workers/readers/topics.js';
import { Topic } from '../../../lib/kernel/workers/readers/topic.js';
import type { SimulatedHistory } from './histories.js';
import { replaceMethod, type Mutation } from './mutation.interface.js';
import {
  outputs,
  subscriptions,
  type SubscriptionDisruption,
  type SubscriptionSetup,
} from '../runs/subscriptions.run.js';

const BEHIND = /^P11: .* entries at rest/;
const OUT_OF_ORDER = /^P11: .* doesn't follow its entry/;
const LOST = /^P11: .* has lost .*delivered entr/;

function under(setup: SubscriptionSetup, disruption: SubscriptionDisruption): SimulatedHistory {
  return {
    name: `subscriptions with ${setup} and ${disruption}`,
    run: (seed) => subscriptions(seed, setup, [disruption]),
  };
}

function outputsUnder(setup: SubscriptionSetup, disruption: SubscriptionDisruption): SimulatedHistory {
  return {
    name: `outputs with ${setup} and ${disruption}`,
    run: (seed) => outputs(seed, setup, [disruption]),
  };
}

/** Lets a mutation change a follower just before it gets a snapshot. */
function beforeSnapshot(change: (follower: OutputFollower, batches: OutputBatch[]) => void): void {
  replaceMethod<OutputFollower, [{ type: string; data: OutputBatch[] }, number], boolean>(
    OutputFollower,
    OutputFollower.prototype['next'],
    (follower, original, value, weight) => {
      if (value.type === 'snapshot') change(follower, value.data);
      return original(value, weight);
    },
  );
}

function skipSave(): void {
  replaceMethod<Topic, [Outgoing], void>(Topic, Topic.prototype['release'], (_topic, _original, outgoing) =>
    outgoing.send(),
  );
}

export const subscriptionMutations: readonly Mutation[] = [
  {
    name: "doesn't subscribe again after a lost link",
    promise: BEHIND,
    history: under('replicas under ring()', 'breakLinks'),
    withinSeeds: 5,
    plant: () => replaceMethod(ChannelReader, ChannelReader.prototype['nodeUnlinked'], () => undefined),
  },
  {
    name: "doesn't tell subscribers that their worker has moved",
    promise: BEHIND,
    history: under('replicas under ring()', 'join'),
    withinSeeds: 10,
    plant: () => replaceMethod(Topic, Topic.prototype['end'], () => undefined),
  },
  {
    name: 'sends events before the state is replicated',
    promise: LOST,
    history: under('replicas under ring()', 'crash'),
    withinSeeds: 20,
    plant: skipSave,
  },
  {
    name: 'sends events before the state is stored',
    promise: LOST,
    history: under('a store under a quorum', 'crashWithoutDatabase'),
    withinSeeds: 5,
    plant: skipSave,
  },
  {
    name: 'delivers the events that a snapshot already includes',
    promise: /^P11: .* got entry \d+ again/,
    history: under('replicas under ring()', 'breakLinks'),
    withinSeeds: 10,
    plant: () =>
      replaceMethod(
        Subscriber,
        Subscriber.prototype['snapshot'],
        (subscriber: Subscriber, original, ...args: unknown[]) => {
          original(...args);
          subscriber.position = 0;
        },
      ),
  },
  {
    name: "doesn't evaluate a live query again after a change",
    promise: /^P11: .* live query .* entries at rest/,
    history: under('replicas under ring()', 'breakLinks'),
    withinSeeds: 2,
    plant: () => replaceMethod(LiveTopic, LiveTopic.prototype['stateSettled'], () => undefined),
  },
  {
    name: "sends an output's items before they're saved",
    promise: LOST,
    history: outputsUnder('a store under a quorum', 'crashWithoutDatabase'),
    withinSeeds: 5,
    plant: skipSave,
  },
  {
    name: "includes an unfinished handler's items in an output's snapshot",
    promise: LOST,
    history: outputsUnder('replicas under ring()', 'breakLinks'),
    firstSeed: 4,
    withinSeeds: 10,
    plant: () =>
      replaceMethod(Topics, Topics.prototype['follow'], (topics: Topics, original, ...args: unknown[]) => {
        topics['uncommitted'].clear();
        original(...args);
      }),
  },
  {
    name: 'repeats an output from its start after a gap',
    promise: OUT_OF_ORDER,
    history: outputsUnder('replicas under ring()', 'breakLinks'),
    withinSeeds: 3,
    plant: () => beforeSnapshot((follower) => Object.assign(follower, { count: 0, lastId: undefined })),
  },
  {
    name: 'continues an output with the items of another history',
    promise: OUT_OF_ORDER,
    history: outputsUnder('partitions under ring()', 'partition'),
    firstSeed: 4,
    withinSeeds: 10,
    plant: () =>
      beforeSnapshot((follower, batches) => (follower['lastId'] = batches[follower['count'] - 1]?.id)),
  },
];
