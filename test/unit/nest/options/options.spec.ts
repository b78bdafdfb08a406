import { afterEach, describe, expect, it, vi } from 'vitest';
import { IgnoreList } from '../../../../lib/kernel/cluster/ignore-list.js';
import { localMachine, ring, staticPeers, type SwarmModuleOptions } from '../../../../lib/index.js';
import { resolveOptions } from '../../../../lib/nest/options/resolve-options.js';
import { TEST_PARTS } from '../../../../lib/nest/module/test-parts.js';

const problemsOf = (options: unknown): readonly string[] =>
  resolveOptions(options as SwarmModuleOptions).problems;

afterEach(() => {
  vi.unstubAllEnvs();
});

describe('resolveOptions', () => {
  it('skips the search for peers only if localMachine() can prove that there are none', () => {
    const isExact = (options: SwarmModuleOptions) =>
      resolveOptions({ discovery: [localMachine()], ...options }).resolved!.kernel.isDiscoveryExact;
    expect(isExact({})).toBe(true);
    expect(isExact({ aloneAfterMs: 1_000 })).toBe(false);
    expect(isExact({ discovery: [localMachine(), staticPeers(['127.0.0.1:7946'])] })).toBe(false);
    expect(isExact({ node: { host: '192.0.2.1' }, secret: 'a secret of more than 16 characters' })).toBe(
      false,
    );
  });

  it('applies the documented defaults', () => {
    const { resolved, problems } = resolveOptions({});
    expect(problems).toEqual([]);
    expect(resolved).toMatchObject({
      kernel: {
        cluster: 'nestjs-swarm',
        node: { host: '127.0.0.1', weight: 1, labels: {}, hosting: true },
        heartbeatMs: 1000,
        suspectAfterMs: 3000,
        pollMs: 500,
        coalesceMs: 100,
        aloneAfterMs: 1000,
        joinTimeoutMs: 5000,
        acks: 1,
        callTimeoutMs: 15_000,
        registerTimeoutMs: 10_000,
        readyTimeoutMs: 30_000,
        settledTimeoutMs: 30_000,
        leaseMs: 3000,
        handoff: { timeoutMs: 5000, concurrency: 64, forwardMs: 10_000 },
        drain: { timeoutMs: 25_000 },
        debug: false,
        maxPayloadBytes: 67_108_864,
        maxArgsBytes: 65_536,
      },
      listen: '127.0.0.1',
      port: 0,
      mailboxLimit: 10_000,
      inheritAppConfig: false,
    });
    expect(resolved!.kernel.ignoreList).toEqual(new IgnoreList());
    expect(resolved!.kernel.node.name).toMatch(new RegExp(`^[^@\\s]+-${process.pid}$`));
    expect(resolved!.kernel.strategy.place([{ id: 'a', weight: 1, labels: {} }]).nodeFor('x')).toBe('a');
  });

  it('defaults to localMachine() discovery unless NODE_ENV is test', () => {
    vi.stubEnv('NODE_ENV', 'test');
    expect(resolveOptions({}).resolved!.discovery).toEqual([]);
    expect(resolveOptions({ discovery: [localMachine()] }).resolved!.discovery).toHaveLength(1);
    vi.stubEnv('NODE_ENV', 'production');
    expect(resolveOptions({}).resolved!.discovery.map(({ name }) => name)).toEqual([localMachine().name]);
  });

  it('defaults drain.noticeMs to a delay only on Kubernetes', () => {
    const noticeOf = (drain: SwarmModuleOptions['drain']): unknown =>
      resolveOptions({ drain }).resolved!.noticeMs;
    vi.stubEnv('KUBERNETES_SERVICE_HOST', undefined);
    expect([noticeOf(undefined), noticeOf({ noticeMs: 3_000 })]).toEqual([0, 3_000]);
    vi.stubEnv('KUBERNETES_SERVICE_HOST', '10.96.0.1');
    expect([noticeOf({}), noticeOf({ noticeMs: 0 }), noticeOf({ timeoutMs: 4_000 })]).toEqual([
      5_000, 0, 2_000,
    ]);
    // Some tests use a drain timeout this short.
    expect(noticeOf({ timeoutMs: 1 })).toBe(0);
  });

  it('overrides defaults with the given options, ignoring undefined', () => {
    const { resolved } = resolveOptions({
      cluster: 'shop',
      node: {
        name: 'a',
        host: 'localhost',
        listen: '127.0.0.1',
        port: 7946,
        weight: 2,
        zone: 'eu-west-1a',
        labels: { zone: 'a' },
        hosting: false,
      },
      acks: 0,
      coalesceMs: 0,
      leaseMs: 1001,
      settledTimeoutMs: 200,
      handoff: { concurrency: 1, timeoutMs: undefined as never, forwardMs: 0 },
      drain: {},
      debug: undefined as never,
    });
    expect(resolved).toMatchObject({ listen: '127.0.0.1', port: 7946 });
    expect(resolved!.kernel).toMatchObject({
      cluster: 'shop',
      acks: 0,
      coalesceMs: 0,
      leaseMs: 1001,
      settledTimeoutMs: 200,
      handoff: { concurrency: 1, timeoutMs: 5000, forwardMs: 0 },
      drain: { timeoutMs: 25_000 },
      debug: false,
    });
    expect(resolveOptions({ debug: true }).resolved!.kernel.debug).toBe(true);
    expect(resolveOptions({ drain: { timeoutMs: 1 } }).resolved!.kernel.drain).toEqual({ timeoutMs: 1 });
    expect(resolved!.kernel.node).toEqual({
      name: 'a',
      host: 'localhost',
      weight: 2,
      zone: 'eu-west-1a',
      labels: { zone: 'a' },
      hosting: false,
    });
    expect(resolveOptions({ node: { host: '::1' } }).resolved!.listen).toBe('::1');
    expect(resolveOptions({ node: { host: 'LOCALHOST' } }).resolved).toMatchObject({
      listen: 'localhost',
      port: 0,
    });
    expect(resolveOptions({ node: { host: '10.0.5' }, secret: 's' }).resolved).toMatchObject({
      kernel: { node: { host: '10.0.0.5' } },
      listen: '10.0.0.5',
      port: 7946,
    });
    for (const host of ['fe80::1%eth0', '::ffff:10.0.0.5'])
      expect(resolveOptions({ node: { host }, secret: 's' }).resolved!.listen).toBe(host);
  });

  it.each<[string, SwarmModuleOptions, string[]]>([
    ['the default blacklist', {}, ['api-1', 'db-1']],
    ['a custom blacklist', { nodeBlacklist: ['db-1'] }, ['api-1', 'remsh-1']],
    ['an empty blacklist', { nodeBlacklist: [] }, ['api-1', 'db-1', 'remsh-1']],
    ['a whitelist', { nodeWhitelist: [/^db/] }, ['db-1']],
    ['a whitelist and an empty blacklist', { nodeWhitelist: [/^db/], nodeBlacklist: [] }, ['db-1']],
  ])('selects the hosting nodes with %s', (_title, options, hosting) => {
    const { ignoreList } = resolveOptions(options).resolved!.kernel;
    const names = ['api-1', 'db-1', 'remsh-1'];
    const left = names.filter((name) => !ignoreList.reasonFor({ id: `${name}@127.0.0.1:7946`, name }));
    expect(left).toEqual(hosting);
  });
});

describe('option validation', () => {
  it.each<[string, unknown, string]>([
    ['options that are a number', 7, 'the options must be an object, not 7'],
    ['options that are null', null, 'the options must be an object, not null'],
    ['a non-object node', { node: 'a' }, 'node must be an object'],
    ['an empty cluster name', { cluster: '' }, 'cluster must not be empty'],
    ['a null cluster name', { cluster: null }, 'cluster must be a string, not null'],
    ['a node name with @', { node: { name: 'a@b' } }, 'node.name must not contain "@" or whitespace'],
    [
      '0.0.0.0 as the host',
      { node: { host: '0.0.0.0' } },
      'node.host must be an address that other nodes can connect to',
    ],
    [
      'a non-loopback host without a secret',
      { node: { host: '10.0.0.5' } },
      "secret is required because 10.0.0.5 isn't a loopback address",
    ],
    [
      'a host name that starts with 127 without a secret',
      { node: { host: '127.evil.example' } },
      "secret is required because 127.evil.example isn't a loopback address",
    ],
    [
      'a non-loopback listen address without a secret',
      { node: { listen: '0.0.0.0' } },
      "secret is required because 0.0.0.0 isn't a loopback address",
    ],
    ['a host with a port', { node: { host: 'api-1:7946' } }, 'node.host must be an address or a host name'],
    [
      'a listen address with a port',
      { node: { listen: '0.0.0.0:7946' } },
      'node.listen must be an address or a host name',
    ],
    [
      'an IPv6 host with a port',
      { node: { host: '::1:7946' } },
      'without a port, such as 10.0.0.5, not "::1:7946"',
    ],
    ['an octal host', { node: { host: '010.0.0.5' } }, '"010.0.0.5" is interpreted as 8.0.0.5'],
    [
      'a port as the listen address',
      { node: { listen: '7946' } },
      'host name: "7946" is a port without a host',
    ],
    ['0 as the host', { node: { host: '0' } }, 'can connect to, not "0"'],
    ['a host with @', { node: { host: 'api-1:7946@x' } }, 'node.host must be an address or a host name'],
    ['an empty secret', { secret: '' }, 'secret must be a non-blank string'],
    ['a blank secret', { secret: ['x', ' \r\n'] }, 'non-blank string, or a non-empty array of them'],
    ['an empty array of secrets', { secret: [] }, 'secret must be a non-blank string'],
    ['a numeric secret', { secret: ['x', 17_171_717] }, 'secret must be a non-blank string'],
    [
      'tls: true',
      { tls: true },
      'tls must be an object of node:tls options, such as { key, cert, ca }, not true',
    ],
    ['tls without a key', { tls: { ca: 'x' } }, 'tls needs a key and a cert'],
    ['a TLS key that is not PEM', { tls: { key: 'x', cert: 'y' } }, 'tls is invalid'],
    [
      'a port above 65535',
      { node: { port: 65_536 } },
      'node.port must be a whole number from 0 to 65535, not 65536',
    ],
    ['a port that is a string', { node: { port: '1' } }, 'node.port must be a whole number'],
    [
      'a listenPort of 0',
      { node: { port: 7946, listenPort: 0 } },
      'node.listenPort must be a whole number from 1 to 65535, not 0',
    ],
    [
      'a listenPort without a port',
      { node: { listenPort: 7946 } },
      'node.listenPort (7946) requires node.port',
    ],
    [
      'a negative drain.noticeMs',
      { drain: { noticeMs: -1 } },
      'drain.noticeMs must be a whole number of milliseconds from 0',
    ],
    [
      'a drain.noticeMs equal to drain.timeoutMs',
      { drain: { noticeMs: 25_000 } },
      'drain.noticeMs (25000) must be less than drain.timeoutMs (25000)',
    ],
    ['a weight of 0', { node: { weight: 0 } }, 'node.weight must be a positive number up to 100, not 0'],
    ['an empty zone', { node: { zone: '' } }, 'node.zone must not be empty'],
    ['a zone that is a number', { node: { zone: 1 } }, 'node.zone must be a string, not number'],
    ['a weight above 100', { node: { weight: 1e6 } }, 'node.weight must be a positive number up to 100'],
    [
      'a non-boolean node.hosting',
      { node: { hosting: 'no' } },
      'node.hosting must be true or false, not "no"',
    ],
    [
      'a non-string label',
      { node: { labels: { zone: 1 } } },
      'node.labels must be an object with string values',
    ],
    ['addresses as discovery', { discovery: ['a:1'] }, 'not an array with other items'],
    ['a non-array discovery', { discovery: 'dns' }, 'discovery must be an array of discovery providers'],
    [
      'an uncalled discovery factory',
      { discovery: [localMachine] },
      'discovery must be an array of discovery providers',
    ],
    [
      'an uncalled strategy factory',
      { strategy: ring },
      'strategy must be a distribution strategy, such as ring(), not the function ring',
    ],
    [
      'a fractional quorum',
      { strategy: { quorum: 0.5, place: () => ({ nodeFor: () => undefined }) } },
      'strategy must have a quorum that is a positive integer or undefined, not 0.5',
    ],
    [
      'a whitelist that is a RegExp',
      { nodeWhitelist: /^api/ },
      'nodeWhitelist must be an array of strings and RegExps, such as [/^api-/], not /^api/',
    ],
    [
      'a whitelist that is a string',
      { nodeWhitelist: 'api-1' },
      'nodeWhitelist must be an array of strings and RegExps',
    ],
    [
      'an empty whitelist',
      { nodeWhitelist: [] },
      'nodeWhitelist must not be empty, which would exclude every node; list the nodes that may host workers, such as [/^api-/], or omit the option',
    ],
    [
      'invalid whitelist entries',
      { nodeWhitelist: ['api-1', 7, '', /^b/, null] },
      'such as [/^api-/]: entry 1 is 7, entry 2 is an empty string, entry 4 is null',
    ],
    ['a null blacklist', { nodeBlacklist: null }, 'nodeBlacklist must be an array of strings and RegExps'],
    [
      'invalid blacklist entries',
      { nodeBlacklist: [undefined] },
      "nodeBlacklist must contain only node names, node IDs, and RegExps, such as [/^batch-/, 'api-1']: entry 0 is undefined",
    ],
    ['a hole in a blacklist', { nodeBlacklist: Array.from({ length: 1 }) }, 'entry 0 is undefined'],
    [
      'a whitelist combined with a blacklist',
      { nodeWhitelist: ['api-1'], nodeBlacklist: ['db-1'] },
      "nodeBlacklist can't be combined with nodeWhitelist; remove one of them",
    ],
    [
      'a non-object handoff',
      { handoff: 5000 },
      'handoff must be an object, such as { timeoutMs: 5000 }, not 5000',
    ],
    [
      'a handoff.timeoutMs of 0',
      { handoff: { timeoutMs: 0 } },
      'handoff.timeoutMs must be a whole number of millisec',
    ],
    [
      'a negative handoff.forwardMs',
      { handoff: { forwardMs: -1 } },
      'handoff.forwardMs must be a whole number',
    ],
    [
      'a handoff.concurrency of 0',
      { handoff: { concurrency: 0 } },
      'handoff.concurrency must be a whole number from 1',
    ],
    [
      'a non-object drain',
      { drain: null },
      'drain must be an object, such as { timeoutMs: 25000 }, not null',
    ],
    [
      'a drain.timeoutMs that is a string',
      { drain: { timeoutMs: '25s' } },
      'drain.timeoutMs must be a whole number of milliseconds',
    ],
    ['a leaseMs of 0', { leaseMs: 0 }, 'leaseMs must be a whole number of milliseconds from 1'],
    [
      'a fractional settledTimeoutMs',
      { settledTimeoutMs: 1.5 },
      'settledTimeoutMs must be a whole number of milliseconds',
    ],
    ['a heartbeatMs of 0', { heartbeatMs: 0 }, 'heartbeatMs must be a whole number of milliseconds from 1'],
    [
      'a callTimeoutMs that is a string',
      { callTimeoutMs: '5s' },
      'callTimeoutMs must be a whole number of milliseconds',
    ],
    [
      'an infinite callTimeoutMs',
      { callTimeoutMs: Number.POSITIVE_INFINITY },
      'callTimeoutMs must be a whole number of milliseconds',
    ],
    ['negative acks', { acks: -1 }, 'acks must be a whole number from 0'],
    ['a mailboxLimit of 0', { mailboxLimit: 0 }, 'mailboxLimit must be a whole number from 1'],
    [
      'a memoryLimitBytes in MiB',
      { memoryLimitBytes: 512 },
      'memoryLimitBytes must be false or a number of bytes',
    ],
    [
      'a maxPayloadBytes above 1 GiB',
      { maxPayloadBytes: 2 ** 40 },
      'maxPayloadBytes must be a whole number of bytes',
    ],
    ['a non-boolean debug', { debug: 1 }, 'debug must be true or false, not 1'],
    [
      'a suspectAfterMs equal to heartbeatMs',
      { heartbeatMs: 3000, leaseMs: 4000 },
      'suspectAfterMs (3000) must be greater than heartbeatMs (3000)',
    ],
    [
      'a leaseMs equal to heartbeatMs',
      { leaseMs: 1000 },
      'leaseMs (1000) must be greater than heartbeatMs (1000), or leases will expire between pings',
    ],
    [
      'a maxArgsBytes above maxPayloadBytes',
      { maxPayloadBytes: 10 },
      'maxArgsBytes (65536) must not exceed maxPayloadBytes (10)',
    ],
    [
      'a maxArgsBytes above 8 MiB',
      { maxArgsBytes: 9 << 20 },
      "maxArgsBytes (9437184) must not exceed 8388608 (8 MiB), because every node stores every worker's start arguments",
    ],
    ['a misspelled option', { hartbeatMs: 1 }, 'hartbeatMs is not a known option; did you mean heartbeatMs?'],
    [
      'an option with the wrong case',
      { Cluster: 'a' },
      'Cluster is not a known option; did you mean cluster?',
    ],
    [
      'a misspelled node option',
      { node: { hots: 'a' } },
      'node.hots is not a known option; did you mean node.host?',
    ],
    [
      'a misspelled handoff option',
      { handoff: { timeout: 1 } },
      'handoff.timeout is not a known option; did you mean handoff.timeoutMs?',
    ],
    ['a misspelled group', { handof: {} }, 'handof is not a known option; did you mean handoff?'],
    ['a node option at the top level', { port: 7946 }, 'port is not a known option; did you mean node.port?'],
    [
      'a misspelled node option at the top level',
      { wieght: 2 },
      'wieght is not a known option; did you mean node.weight?',
    ],
    [
      'a top-level option under node',
      { node: { cluster: 'a' } },
      'node.cluster is not a known option; did you mean cluster?',
    ],
    [
      'a handoff option under drain',
      { drain: { forwardMs: 1 } },
      'drain.forwardMs is not a known option; did you mean handoff.forwardMs?',
    ],
    [
      'a top-level option that exists in two groups',
      { timeoutMs: 1 },
      'timeoutMs is not a known option; did you mean handoff.timeoutMs or drain.timeoutMs?',
    ],
    [
      'a worker option passed to the module',
      { restart: 'permanent' },
      'restart is not a known option; did you mean @SwarmWorker({ restart })?',
    ],
    ['an option that resembles no other', { colour: 'red' }, 'colour is not a known option'],
    [
      'an option named after an Object.prototype member',
      { constructor: 1 },
      'constructor is not a known option',
    ],
  ])('rejects %s', (_title, options, problem) => {
    const problems = problemsOf(options);
    expect(problems).toHaveLength(1);
    expect(problems[0]).toContain(problem);
  });

  it('reports all errors together', () => {
    expect(problemsOf({ a: 1, cluster: 7, node: { port: -1, x: 1 }, heartbeatMs: 0 })).toHaveLength(5);
    expect(problemsOf({ a: 1, nodeWhitelist: [], nodeBlacklist: ['b', 7], heartbeatMs: 0 })).toHaveLength(5);
    expect(problemsOf({ heartbeatMs: 3000 })).toHaveLength(2);
  });

  it('accepts test parts after the options are spread', () => {
    const options = { ...({ [TEST_PARTS]: {} } as SwarmModuleOptions), cluster: 'a' };
    expect(problemsOf(options)).toEqual([]);
  });
});
