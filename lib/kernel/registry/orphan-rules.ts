// Decides which live rows can supersede a dead node's orphans (guarantee P4).
import type { Members } from '../cluster/members.js';
import type { Placements } from '../distribution/placements.js';
import type { OrphanParts } from './orphan-parts.js';
import type { PeerRows } from './peer-rows.js';

export function orphanRules(
  members: Pick<Members, 'get' | 'isSynced'>,
  peerRows: Pick<PeerRows, 'isReleased'>,
  placements: Pick<Placements, 'quorumOf' | 'isProvided' | 'isStoredAnywhere'>,
): Pick<OrphanParts, 'isMember' | 'isCurrent' | 'isReleased' | 'isNewerRegistration' | 'mayBeStored'> {
  return {
    isMember: (node, incarnation) => members.get(node)?.info.incarnation === incarnation,
    isCurrent: (row) => members.isSynced(row.node) && !peerRows.isReleased(row),
    isReleased: (row) => peerRows.isReleased(row),
    isNewerRegistration: ({ type, registration, fence }, holder) =>
      registration !== holder.registration && fence > holder.fence && placements.quorumOf(type) !== undefined,
    mayBeStored: (type) => placements.isStoredAnywhere(type) || !placements.isProvided(type),
  };
}
