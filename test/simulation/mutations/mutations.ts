import { busyMutations } from './busy.mutations.js';
import { castMutations } from './cast.mutations.js';
import { clockMutations } from './clock.mutations.js';
import { collectionMutations } from './collection.mutations.js';
import { crashWaitMutations } from './crash-wait.mutations.js';
import { endingMutations } from './ending.mutations.js';
import { groupMutations } from './group.mutations.js';
import { guaranteeMutations } from './guarantee.mutations.js';
import { handlerMutations } from './handler.mutations.js';
import { handoffMutations } from './handoff.mutations.js';
import { linearizableMutations } from './linearizable.mutations.js';
import { messageMutations } from './message.mutations.js';
import type { Mutation } from './mutation.interface.js';
import { platformMutations } from './platform.mutations.js';
import { poisonMutations } from './poison.mutations.js';
import { quorumMutations } from './quorum.mutations.js';
import { quorumStateMutations } from './quorum-state.mutations.js';
import { refusalMutations } from './refusal.mutations.js';
import { registryMutations } from './registry.mutations.js';
import { retryMutations } from './retry.mutations.js';
import { rivalMutations } from './rival.mutations.js';
import { startMutations } from './starts.mutations.js';
import { stateMutations } from './state.mutations.js';
import { storedMutations } from './stored.mutations.js';
import { subscriptionMutations } from './subscription.mutations.js';
import { taskMutations } from './task.mutations.js';
import { unfitMutations } from './unfit.mutations.js';
import { upgradeMutations } from './upgrade.mutations.js';
import { versionMutations } from './version.mutations.js';

/** All mutations. The simulation must detect every one of them. */
export const mutations: readonly Mutation[] = [
  ...startMutations,
  ...registryMutations,
  ...handoffMutations,
  ...messageMutations,
  ...quorumMutations,
  ...poisonMutations,
  ...crashWaitMutations,
  ...stateMutations,
  ...castMutations,
  ...rivalMutations,
  ...quorumStateMutations,
  ...handlerMutations,
  ...storedMutations,
  ...linearizableMutations,
  ...endingMutations,
  ...subscriptionMutations,
  ...retryMutations,
  ...refusalMutations,
  ...taskMutations,
  ...collectionMutations,
  ...unfitMutations,
  ...platformMutations,
  ...clockMutations,
  ...versionMutations,
  ...upgradeMutations,
  ...busyMutations,
  ...guaranteeMutations,
  ...groupMutations,
];
