import type { DynamicModule } from '@nestjs/common';
import { vi } from 'vitest';
import { staticPeers, SwarmModule } from '../../../lib/index.js';
import type { AppSwarm } from './app-swarm.js';

/** Returns a module that joins the cluster as a client-only node. */
export function observerOf({ apps, cluster }: AppSwarm): DynamicModule {
  // The processes have this value, and a node in a test links only to others that are.
  vi.stubEnv('NODE_ENV', 'e2e');
  const peers = apps.map(({ node }) => node.slice(node.lastIndexOf('@') + 1));
  return SwarmModule.forRoot({
    cluster,
    node: { name: 'observer', hosting: false },
    discovery: [staticPeers(peers)],
  });
}
