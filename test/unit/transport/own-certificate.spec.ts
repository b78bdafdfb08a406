import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { afterAll, expect, it } from 'vitest';
import { securityWarnings } from '../../../lib/nest/module/boot-log.js';
import { OwnCertificate } from '../../../lib/transport/tcp/own-certificate.js';
import { Authority } from '../../support/certificates.js';

const DAY = 24 * 60 * 60_000;
const [ours, brief] = [new Authority('ours'), new Authority('brief', 1)];
const valid = { ...ours.issue('IP:127.0.0.1'), ca: ours.cert };
const serverOnly = ours.issueFor('IP:127.0.0.1', 'serverAuth');
const otherKey = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' });
const warningsOf = (change: object) => securityWarnings({ secrets: [], tls: { ...valid, ...change } });

afterAll(() => {
  ours.remove();
  brief.remove();
});

it.each([
  ['empty settings', { key: '', cert: '', ca: '' }, 'is empty'],
  ['an empty key', { key: '' }, 'is empty'],
  ['a key of another type', { key: otherKey }, "don't match"],
  ['a path', { ca: 'ca.pem' }, 'contains no certificate'],
  ['escaped line breaks', { ca: ours.cert.replaceAll('\n', '\\n') }, 'contains no certificate'],
  ['a server-only certificate', serverOnly, 'set tls.requestCert to false'],
])('warns at boot about %s', (_, change, text) => {
  expect(warningsOf(change)).toEqual([expect.stringContaining(text)]);
});

it.each([
  ['bytes', { ca: [Buffer.from(brief.cert), new TextEncoder().encode(ours.cert)] }],
  ['a spare key', { key: [valid.key, otherKey] }],
  ['CRLF', { ca: ours.cert.replaceAll('\n', '\r\n') }],
  ['a combined file', { cert: valid.key + valid.cert + ours.cert }],
  ['a public authority', { ...serverOnly, ca: undefined, requestCert: false }],
])('accepts %s', (_, change) => {
  expect(warningsOf(change)).toEqual([]);
});

it.each([-DAY, 3 * DAY])('names the validity if the time is off by %d ms', (ms) => {
  expect(new OwnCertificate(valid).problemAt(Date.now() + ms)?.reason).toMatch(
    /^this node's .* only valid from/,
  );
});

it('expires with its issuer, but not with another trusted authority', () => {
  const ca = brief.cert + ours.cert;
  const ends = [brief, ours].map((one) => new OwnCertificate({ ...one.issue('IP:127.0.0.1'), ca }).expiresAt);
  expect(ends).toEqual([brief, ours].map(({ cert }) => Date.parse(new X509Certificate(cert).validTo)));
});
