import type { DiscoveryProvider } from './discovery-provider.interface.js';

/** A placeholder, which the node replaces with a provider that reads its roster. */
class StorePeers implements DiscoveryProvider {
  readonly name = 'storePeers';

  candidates(): Promise<never> {
    return Promise.reject(
      new Error(
        "storePeers() can't be wrapped in another provider; pass it directly in the discovery option",
      ),
    );
  }
}

/**
 * Discovers nodes through the module's `store`, so that a cluster needs no DNS or Kubernetes setup. The oldest node
 * keeps the addresses of the hosting nodes in one row, and a starting node dials them once it has seen that row
 * change. Joining therefore takes about one `heartbeatMs`, and a restored backup never leads to another environment.
 *
 * Set `node.host` to an address that the other nodes can reach. Without a store, bootstrap fails.
 */
export function storePeers(): DiscoveryProvider {
  return new StorePeers();
}

/** True if the provider was created by `storePeers()`. */
export function isStorePeers(provider: DiscoveryProvider): boolean {
  return provider instanceof StorePeers;
}
