import { expect, it } from 'vitest';

import { SwarmCluster, SwarmModule, type DiscoveryProvider } from '../../../../lib/index.js';
import { MulticastCodec, type MulticastMessage } from '../../../../lib/discovery/multicast-message.js';
import { bootApp } from '../../../support/boot-app.js';
import { QuietLogger } from '../../../support/quiet.logger.js';

const SECRET = 'a secret of more than sixteen characters';

/**
 * Starts an application with this secret. Returns its `SwarmCluster` and the secrets passed to its discovery
 * provider.
 */
async function boot(secret: string | readonly string[], peers: readonly number[] = []) {
  let secrets: readonly string[] = [];
  const discovery: DiscoveryProvider = {
    name: 'list',
    start: async (context) => void (secrets = context.secrets),
    candidates: async () => peers.map((port) => ({ host: '127.0.0.1', port })),
  };
  // The first node has no peers to wait for.
  const options = {
    cluster: 'shop',
    secret,
    discovery: [discovery],
    aloneAfterMs: peers.length === 0 ? 0 : 1_000,
  };
  const app = await bootApp({ imports: [SwarmModule.forRoot(options)] }, { logger: new QuietLogger() });
  return { cluster: app.get(SwarmCluster), secrets };
}

it.each([
  ['one secret ends with LF', `${SECRET}\n`, SECRET],
  ['one secret ends with CRLF', SECRET, `${SECRET}\r\n`],
  ['the secrets end with different line breaks', `${SECRET}\r\n`, `${SECRET}\n`],
  [
    'the line breaks differ during a secret rotation',
    [`${SECRET}\n`, 'the next one of them all'],
    ['the next one of them all\n', SECRET],
  ],
])('forms a cluster and accepts multicast messages if %s', async (_, first, second) => {
  const a = await boot(first);
  const b = await boot(second, [a.cluster.self.port]);
  await Promise.all([a, b].map(({ cluster }) => cluster.ready({ nodes: 2 })));
  const message: MulticastMessage = {
    cluster: 'shop',
    instance: '00000000-0000-4000-8000-000000000001',
    sequence: 1,
    kind: 'here',
    address: { host: '127.0.0.1', port: 7_100 },
  };
  const [one, other] = [new MulticastCodec(a.secrets), new MulticastCodec(b.secrets)];
  expect(other.decode(one.encode(message))).toEqual(message);
  expect(one.decode(other.encode(message))).toEqual(message);
});
