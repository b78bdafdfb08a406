// Tells the router where a message can be sent and how large it can be, based on membership and the registry.
import type { NodeId } from '../../protocol/node-info.js';
import type { RelayTransport } from '../../transport/relay/relay-transport.js';
import type { Members } from '../cluster/members.js';
import type { Membership } from '../cluster/membership.js';
import type { Placements } from '../distribution/placements.js';
import type { PeerRows } from '../registry/peer-rows.js';
import type { Row } from '../registry/row.js';

interface RoutingParts {
  readonly members: Pick<Members, 'self' | 'get' | 'maxPayloadBytesOf'>;
  readonly peerRows: Pick<PeerRows, 'isReleasedByGone'>;
  readonly placements: Pick<Placements, 'ownerOf' | 'coordinatorOf' | 'quorumOf' | 'eligible'>;
  readonly membership: { readonly detector: Pick<Membership['detector'], 'isQuiet'> };
  readonly transport: Pick<RelayTransport, 'viaOf'>;
}

export function routingRules({ members, membership, peerRows, placements, transport }: RoutingParts) {
  return {
    isMember: (node: NodeId): boolean => members.get(node) !== undefined,
    isReachable: (row: Row): boolean =>
      members.get(row.node)?.linked === true && !peerRows.isReleasedByGone(row),
    isPlaceable: ({ name, type }: Row): boolean => placements.ownerOf(name, type) !== undefined,
    lacksQuorum: (type: string): boolean => {
      const quorum = placements.quorumOf(type);
      if (quorum === undefined) return false;
      // The other side of a partition may continue before this node has declared anyone down.
      const heard = placements.eligible(type).filter(({ id }) => {
        const member = members.get(id);
        return member === members.self || (member && !membership.detector.isQuiet(member));
      });
      return heard.length < quorum;
    },
    coordinatorWithStore: (name: string): NodeId | undefined => {
      const node = placements.coordinatorOf(name);
      const member = node === undefined ? undefined : members.get(node);
      return member !== members.self && member?.linked && member.info.hasStore ? node : undefined;
    },
    /** Returns the payload limit for a node. If the link is relayed, the relay's limit applies too. */
    maxPayloadBytesFor: (node: NodeId): number => {
      const via = transport.viaOf(node);
      const most = members.maxPayloadBytesOf(node);
      return via === undefined ? most : Math.min(most, members.maxPayloadBytesOf(via));
    },
  };
}
