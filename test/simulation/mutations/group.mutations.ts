// Mutations that make a group message miss a member, or reach it twice or out of order (guarantee P18).
import { StoredGroups } from '../../../lib/kernel/durability/store/stored-groups.js';
import { StoredMembers } from '../../../lib/kernel/durability/store/stored-members.js';
import { PublishReceipt } from '../../../lib/kernel/messaging/publish-receipt.js';
import { Router } from '../../../lib/kernel/messaging/router.js';
import { GroupMembers } from '../../../lib/kernel/groups/group-members.js';
import { MissedGroups } from '../../../lib/kernel/handoff/conflicts/missed-groups.js';
import type { Row } from '../../../lib/kernel/registry/row.js';
import { NAME, partsOf, startNotebook } from '../harness/notebook.js';
import type { SimulatedHistory } from './histories.js';
import { historyOf } from './guarantee.mutations.js';
import { type Mutation, replaceMethod } from './mutation.interface.js';

function misjudge(change: (members: Row[]) => Row[]): void {
  replaceMethod<GroupMembers, [string], Row[]>(GroupMembers, GroupMembers.prototype.of, (_, of, group) =>
    change(of(group)),
  );
}

const unseenJoin: SimulatedHistory = {
  name: 'a failover to a node that has missed the join of a suspended worker',
  async run() {
    const { swarm, host, successor, third } = await startNotebook({ isStored: true });
    const { supervisor, rows } = partsOf(host);
    swarm.network.cut(successor.key, host.key);
    supervisor.requestFailure(NAME, rows.get(NAME)!.fence, new Error('on request'));
    await swarm.advance(5);
    await swarm.settle(host.kernel.joinGroup('new', NAME));
    for (const node of [host, third]) swarm.crash(node);
    await swarm.advance(30_000);
    const isMember = swarm.visibleRow(successor, NAME)?.groups.includes('new');
    return { violations: isMember ? [] : ['lost: an acknowledged join'], story: swarm.story };
  },
};

const joinDuringPause: SimulatedHistory = {
  name: "a join on the successor of a paused host's worker",
  async run() {
    const { swarm, host, successor, third, until } = await startNotebook({});
    swarm.pause(host);
    await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
    await swarm.settle(third.kernel.joinGroup('new', NAME));
    swarm.resume(host);
    await swarm.advance(10_000);
    const isMember = swarm.visibleRow(third, NAME)?.groups.includes('new');
    return { violations: isMember ? [] : ['lost: an acknowledged join'], story: swarm.story };
  },
};

export const groupMutations: readonly Mutation[] = [
  {
    name: "ignores the group changes of a conflict's loser",
    promise: /^lost/,
    history: joinDuringPause,
    withinSeeds: 1,
    plant: () => replaceMethod(MissedGroups, MissedGroups.prototype['merge'], () => undefined),
  },
  {
    name: "acknowledges a suspended worker's group change without saving it",
    promise: /^lost/,
    history: unseenJoin,
    withinSeeds: 1,
    plant: () => replaceMethod(StoredGroups, StoredGroups.prototype.write, async () => true),
  },
  {
    name: "restarts a stored worker with the registry's groups",
    promise: /^lost/,
    history: unseenJoin,
    withinSeeds: 1,
    plant: () => replaceMethod(StoredGroups, StoredGroups.prototype.mayBeUnsaved, () => true),
  },
  {
    name: 'leaves restarting members out of their groups',
    promise: /^skipped/,
    history: historyOf('one', { groups: 'added', start: '800' }),
    withinSeeds: 5,
    plant: () => misjudge((members) => members.filter(({ isListed }) => isListed)),
  },
  {
    name: "sends a group message to both of a restarting member's rows",
    promise: /^doubled: .* group/,
    history: historyOf('one', { groups: 'added', start: '800' }),
    withinSeeds: 5,
    plant: () => misjudge((members) => [...members, ...members.filter(({ isListed }) => !isListed)]),
  },
  {
    name: 'leaves stored members out of their groups until they have woken',
    promise: /^skipped/,
    history: historyOf('store', { groups: 'added' }),
    withinSeeds: 15,
    plant: () => replaceMethod(StoredMembers, StoredMembers.prototype.among, async () => []),
  },
  {
    name: "doesn't report a publish that its host never confirms",
    promise: /^skipped/,
    history: historyOf('one', { groups: 'added', fault: 'powerLoss' }),
    withinSeeds: 10,
    plant: () => replaceMethod(PublishReceipt, PublishReceipt.prototype.settle, () => undefined),
  },
  {
    name: 'lets a group message overtake those that are following a moved member',
    promise: /^reordered: .* group/,
    history: historyOf('deploy', { groups: 'join', latencyMs: '40' }),
    withinSeeds: 30,
    plant: () => replaceMethod(Router, Router.prototype['mustWaitForOrder'], () => false),
  },
];
