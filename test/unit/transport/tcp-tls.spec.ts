import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { afterAll, afterEach, describe, expect, it, vi } from 'vitest';

import { FrameKind } from '../../../lib/protocol/frame.js';
import type { SwarmTlsOptions } from '../../../lib/transport/tcp/tls-options.js';
import { Authority } from '../../support/certificates.js';
import { TestNode, until } from './support/test-node.js';

const [ours, theirs] = [new Authority('ours'), new Authority('theirs')];
const here = { ...ours.issue('IP:127.0.0.1'), ca: ours.cert };
const nodes: TestNode[] = [];

async function open(name: string, tls?: SwarmTlsOptions): Promise<TestNode> {
  const node = await TestNode.open(name, { secrets: ['a secret of all of them'], ...(tls && { tls }) });
  nodes.push(node);
  return node;
}

async function linked(a: TestNode, b: TestNode): Promise<void> {
  a.dial(b);
  await until(() => a.opened.length === 1 && b.opened.length === 1, 'linked');
}

/** Dials, expects the attempt to fail, and returns the reason. */
async function refused(a: TestNode, b: TestNode): Promise<string> {
  a.dial(b);
  await until(() => a.outcomes.length === 1, 'an outcome');
  expect([a.opened, b.opened]).toEqual([[], []]);
  const { outcome } = a.outcomes[0]!;
  expect(outcome.kind).toBe('unreachable');
  return 'message' in outcome ? outcome.message : '';
}

afterEach(async () => {
  await Promise.all(nodes.splice(0).map(({ transport }) => transport.close()));
});
afterAll(() => {
  for (const authority of [ours, theirs]) authority.remove();
});

describe('TLS links', () => {
  it('delivers a large frame', async () => {
    const [a, b] = [await open('a', here), await open('b', here)];
    await linked(a, b);
    const body = new Uint8Array(3_000_000).fill(7);
    a.send(b, { kind: FrameKind.Cast, name: 'n', pattern: 'p', from: '', hops: 0, body });
    await until(() => b.frames.length === 1, 'a frame');
  });

  it('treats an undefined option as missing', async () => {
    const names = ['passphrase', 'pfx', 'crl', 'ciphers', 'minVersion', 'maxVersion'] as const;
    const others = ['requestCert', 'servername', 'checkServerIdentity'] as const;
    const unset = Object.fromEntries([...names, ...others].map((name) => [name, undefined]));
    await linked(await open('a', { ...here, ...unset }), await open('b', { ...here, ...unset }));
  });

  it("sends no plaintext to a client that doesn't use TLS", async () => {
    const b = await open('b', here);
    const socket = connect(b.info.port, '127.0.0.1');
    const chunks: Buffer[] = [];
    socket.on('data', (chunk: Buffer) => chunks.push(chunk));
    let closed = false;
    socket.on('close', () => (closed = true));
    socket.write('SWARM');
    await until(() => closed, 'closed');
    expect(Buffer.concat(chunks).includes('SWARM')).toBe(false);
    expect(b.transport.inspect().counters['handshake-tls']).toBe(1);
  });

  it('rejects a dialer with an untrusted or missing certificate', async () => {
    const b = await open('b', here);
    const stranger = { ...theirs.issue('IP:127.0.0.1'), ca: ours.cert };
    expect(await refused(await open('a', stranger), b)).not.toBe('');
    expect(await refused(await open('c'), b)).not.toBe('');
  });

  it('rejects an acceptor whose certificate has the wrong address or an untrusted issuer', async () => {
    const elsewhere = { ...ours.issue('IP:10.9.8.7'), ca: ours.cert };
    expect(await refused(await open('a', here), await open('b', elsewhere))).toMatch(/altnames|IP/);
    const stranger = { ...theirs.issue('IP:127.0.0.1'), ca: theirs.cert };
    const c = await open('c', here);
    expect(await refused(c, await open('d', stranger))).toMatch(/certificate|signature/);
    expect(c.lines.join()).toContain('warn failed to link with 127.0.0.1');
  });

  it('logs the reason and a fix when it rejects a client certificate', async () => {
    const b = await open('b', here);
    const a = await open('a', { ...theirs.issue('IP:127.0.0.1'), ca: ours.cert });
    await refused(a, b);
    await until(() => b.lines.length > 0, 'told');
    const [line = ''] = b.lines;
    expect(line).toMatch(
      /^warn failed to link with an unknown address: its certificate was rejected: UNABLE_TO_/,
    );
    expect(line).toContain('set tls on every node, each with a valid certificate');
    expect(b.transport.inspect().counters['handshake-tls']).toBeGreaterThan(0);
  });

  describe('with server-only certificates', () => {
    const forServers = { ...ours.issueFor('IP:127.0.0.1', 'serverAuth'), ca: ours.cert };

    it.each([{}, { maxVersion: 'TLSv1.2' as const }])('logs the fix on both sides: %j', async (version) => {
      const tls = { ...forServers, ...version };
      const [a, b] = [await open('a', tls), await open('b', tls)];
      expect(await refused(a, b)).toBe("this node's certificate is not valid for client authentication");
      await until(() => a.lines.length > 0 && b.lines.length > 0, 'told');
      expect(a.lines.join()).toContain(
        `warn failed to link with 127.0.0.1:${b.info.port}: this node's certificate`,
      );
      expect(b.lines.join()).toContain(
        'its certificate is not valid for client authentication (INVALID_PURPOSE); public',
      );
      for (const { lines } of [a, b]) {
        expect(lines.join()).toContain('set tls.requestCert to false on every node');
        expect(lines.join()).not.toContain('from an authority that all nodes list in ca');
      }
    });

    it('links if requestCert is false on both nodes', async () => {
      const tls = { ...forServers, requestCert: false };
      await linked(await open('a', tls), await open('b', tls));
    });

    it("doesn't blame the certificate for a dropped connection if requestCert is false", async () => {
      const a = await open('a', { ...forServers, requestCert: false });
      const ending = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
      await once(ending, 'listening');
      a.dial({ host: '127.0.0.1', port: (ending.address() as AddressInfo).port });
      await until(() => a.outcomes.length === 1, 'an outcome');
      expect(a.lines).toEqual([]);
      ending.close();
    });
  });

  it('rejects an acceptor with a client-only certificate, and logs why', async () => {
    const forClients = { ...ours.issueFor('IP:127.0.0.1', 'clientAuth'), ca: ours.cert };
    const a = await open('a', here);
    expect(await refused(a, await open('b', forClients))).toBe(
      'its certificate is not valid for server authentication (INVALID_PURPOSE)',
    );
    expect(a.lines.join()).toContain('with the extended key usage serverAuth');
  });

  // This happens while TLS is being rolled out to a running cluster.
  it('logs the mismatch on both sides if only one node uses TLS', async () => {
    const plainly = 'only one of the two nodes uses tls';
    const [a, b] = [await open('a', here), await open('b')];
    expect(await refused(a, b)).toBe(plainly);
    await until(() => b.lines.length > 0, 'told');
    expect(a.lines.join()).toContain(
      `failed to link with 127.0.0.1:${b.info.port}: ${plainly}; set tls on every node`,
    );
    expect(b.lines.join()).toContain(plainly);
    const [c, d] = [await open('c'), await open('d', here)];
    await refused(c, d);
    await until(() => d.lines.length > 0, 'told');
    expect(d.lines.join()).toContain(plainly);
  });

  it('verifies certificates even with NODE_TLS_REJECT_UNAUTHORIZED=0', async () => {
    const stranger = { ...theirs.issue('IP:127.0.0.1'), ca: theirs.cert, requestCert: false };
    vi.stubEnv('NODE_TLS_REJECT_UNAUTHORIZED', '0');
    try {
      expect(await refused(await open('a', here), await open('b', stranger))).toMatch(
        /certificate|signature/,
      );
    } finally {
      vi.unstubAllEnvs();
    }
  });

  it('closes connections that are still in their TLS handshake on shutdown', async () => {
    // Longer than the test's own timeout.
    const limits = { handshakeTimeoutMs: 600_000 };
    const b = await TestNode.open('b', { secrets: ['a secret of all of them'], tls: here, limits });
    const sockets = Array.from({ length: 3 }, () => connect(b.info.port, '127.0.0.1'));
    for (const socket of sockets) socket.on('error', () => undefined);
    const { unclosed } = b.transport as unknown as { readonly unclosed: ReadonlySet<unknown> };
    await until(() => unclosed.size === sockets.length, 'connected');
    await b.transport.close();
    expect(unclosed.size, 'close() destroyed the pending connections').toBe(0);
  });

  it('links at every step of a rolling certificate authority rotation', async () => {
    const [old, fresh] = [ours.issue('IP:127.0.0.1'), theirs.issue('IP:127.0.0.1')];
    const both = [ours.cert, theirs.cert];
    const rounds = [
      { ...old, ca: [ours.cert] },
      { ...old, ca: both },
      { ...fresh, ca: both },
      { ...fresh, ca: [theirs.cert] },
    ];
    for (const [index, before] of rounds.slice(0, -1).entries()) {
      const after = rounds[index + 1];
      await linked(await open(`a${index}`, before), await open(`b${index}`, after));
      await linked(await open(`c${index}`, after), await open(`d${index}`, before));
    }
  });

  it('supports a shared servername, and disabling client certificates', async () => {
    const shared = { ...ours.issue('DNS:swarm.test'), ca: ours.cert, servername: 'swarm.test' };
    await linked(await open('a', shared), await open('b', shared));
    const oneWay = { ...here, requestCert: false };
    const stranger = { ...theirs.issue('IP:127.0.0.1'), ca: ours.cert, requestCert: false };
    await linked(await open('c', stranger), await open('d', oneWay));
  });
});
