// Written against 0.1.0. Never changed: see the README of the folder above.
import { readFileSync } from 'node:fs';
import { type DynamicModule, Module } from '@nestjs/common';
import {
  type Address,
  type DiscoveryContext,
  type DiscoveryProvider,
  type DistributionStrategy,
  dns,
  type DnsOptions,
  type DnsRecordType,
  kubernetes,
  type KubernetesOptions,
  localMachine,
  multicast,
  type MulticastOptions,
  type PeersFileOptions,
  type PlaceableNode,
  type Placement,
  ring,
  staticPeers,
  staticQuorumRing,
  type StaticQuorumRingOptions,
  type SwarmDrainOptions,
  type SwarmHandoffOptions,
  SwarmModule,
  type SwarmModuleOptions,
  type SwarmNodeOptions,
  type SwarmOptionsFactory,
  type SwarmTlsOptions,
} from 'nestjs-swarm';
import { Devices } from './services.js';
import { Device, Lamp, Ledger } from './workers.js';

class Consul implements DiscoveryProvider {
  readonly name = 'consul';
  private found: Address[] = [];

  async start({ cluster, self, secrets, changed }: DiscoveryContext): Promise<void> {
    this.found = [{ host: self.host, port: self.port }];
    if (cluster !== '' && secrets.length > 0) changed();
  }

  async candidates(): Promise<readonly Address[]> {
    return this.found;
  }

  async stop(): Promise<void> {
    this.found = [];
  }
}

const recordTypes: DnsRecordType[] = ['A', 'AAAA', 'SRV'];
const dnsOptions: DnsOptions = { name: 'api', type: recordTypes[0], port: 7946, servers: ['10.0.0.2'] };
const multicastOptions: MulticastOptions = { group: '239.255.79.46', port: 7947, interface: '10.0.0.5' };
const peersFile: PeersFileOptions = { file: 'peers' };
const inService: KubernetesOptions = {
  service: 'api',
  namespace: 'shop',
  port: 'swarm',
  apiServer: 'https://10.96.0.1:443',
  folder: '/var/run/secrets/kubernetes.io/serviceaccount',
};
const labelled: KubernetesOptions = { labelSelector: 'app=api', port: 7946 };

const discovery = (): DiscoveryProvider[] => [
  localMachine(),
  localMachine({ folder: '/tmp/swarm' }),
  staticPeers(['10.0.0.6:7946']),
  staticPeers(peersFile),
  dns(dnsOptions),
  dns({ name: 'api' }),
  kubernetes(inService),
  kubernetes(labelled),
  multicast(),
  multicast(multicastOptions),
  new Consul(),
];

/** The heaviest node of the zone hosts all. */
class HeaviestNode implements DistributionStrategy {
  readonly quorum = 2;

  place(nodes: readonly PlaceableNode[]): Placement {
    const near = nodes.filter(({ labels }) => labels['zone'] === 'a').toSorted((a, b) => b.weight - a.weight);
    return { nodeFor: (name: string): string | undefined => (name === '' ? undefined : near[0]?.id) };
  }
}

const quorum: StaticQuorumRingOptions = { size: process.env['SIZE'] ?? 2 };
export const strategies: DistributionStrategy[] = [
  ring(),
  staticQuorumRing(quorum),
  new HeaviestNode(),
  { place: () => ({ nodeFor: () => undefined }) },
];

const tls: SwarmTlsOptions = {
  key: readFileSync('node.key'),
  cert: readFileSync('node.crt'),
  ca: [readFileSync('ca.crt')],
  pfx: undefined,
  passphrase: 'x',
  crl: undefined,
  ciphers: undefined,
  minVersion: 'TLSv1.3',
  maxVersion: 'TLSv1.3',
  requestCert: true,
  servername: 'swarm.shop',
  checkServerIdentity: (hostname, certificate) =>
    certificate.subject.CN === hostname ? undefined : new Error('a stranger'),
};
const node: SwarmNodeOptions = {
  name: 'api-1',
  host: '10.0.0.5',
  listen: '0.0.0.0',
  port: 7946,
  weight: 2,
  hosting: true,
  labels: { zone: 'a' },
};
const handoff: SwarmHandoffOptions = { timeoutMs: 5_000, concurrency: 64, forwardMs: 10_000 };
const drain: SwarmDrainOptions = { timeoutMs: 25_000 };

const everything: SwarmModuleOptions = {
  cluster: 'shop',
  secret: ['new', 'old'],
  tls,
  node,
  discovery: discovery(),
  strategy: strategies[0],
  nodeWhitelist: ['api-1', /^api/],
  nodeBlacklist: ['job', /^job/],
  heartbeatMs: 1_000,
  suspectAfterMs: 3_000,
  pollMs: 500,
  leaseMs: 3_000,
  coalesceMs: 100,
  aloneAfterMs: 1_000,
  joinTimeoutMs: 5_000,
  acks: 1,
  callTimeoutMs: 5_000,
  registerTimeoutMs: 10_000,
  readyTimeoutMs: 30_000,
  settledTimeoutMs: 30_000,
  handoff,
  drain,
  mailboxLimit: 10_000,
  maxPayloadBytes: 1_024,
  maxArgsBytes: 1_024,
  inheritAppConfig: true,
  debug: true,
};

class Settings implements SwarmOptionsFactory {
  createSwarmOptions(): SwarmModuleOptions {
    return { cluster: 'shop', secret: 'x' };
  }
}

class LateSettings implements SwarmOptionsFactory {
  async createSwarmOptions(): Promise<SwarmModuleOptions> {
    return {};
  }
}

export const modules: DynamicModule[] = [
  SwarmModule.forRoot(),
  SwarmModule.forRoot({}),
  SwarmModule.forRoot(everything),
  SwarmModule.forRootAsync({
    useFactory: (cluster: string) => ({ cluster }),
    inject: ['CLUSTER'],
    imports: [],
  }),
  SwarmModule.forRootAsync({ useFactory: async () => everything }),
  SwarmModule.forRootAsync({ useClass: Settings }),
  SwarmModule.forRootAsync({ useExisting: LateSettings }),
];

@Module({ imports: [SwarmModule.forRoot({ node: {} })], providers: [Device, Ledger, Lamp, Devices] })
export class AppModule {
  static with(options: SwarmModuleOptions): DynamicModule {
    return { module: AppModule, imports: [SwarmModule.forRoot({ ...options, mailboxLimit: 10 })] };
  }
}
