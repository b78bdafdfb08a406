import { expect, it } from 'vitest';
import { staticQuorumRing, type SwarmModuleOptions } from '../../../../lib/index.js';
import { linksProblems } from '../../../../lib/nest/options/links-problems.js';
import { optionProblems } from '../../../../lib/nest/options/validate-options.js';
import { postgresLinks } from '../../../../lib/stores/postgres/postgres-store.js';
import { memoryStore } from '../../../../lib/testing/index.js';

const connectionString = 'postgres://app:password@127.0.0.1/app';
const VALID = { links: postgresLinks({ connectionString }), store: memoryStore(), secret: 'secret' };
const strategy = staticQuorumRing({ size: 2 });

it.each<[string, SwarmModuleOptions]>([
  ['needs a store', { store: undefined }],
  ['needs a secret', { secret: undefined }],
  ['tls has no effect', { tls: {} }],
  ['quorum', { strategy }],
])('rejects a setup with "%s"', (problem, options) => {
  expect(linksProblems({ ...VALID, ...options }, [])).toEqual([expect.stringContaining(problem)]);
});

it("rejects a worker class's quorum", () => {
  expect(linksProblems(VALID, [{ type: 'Wallet', strategy }])).toEqual([expect.stringContaining('quorum')]);
});

it('rejects a class with replicas, and names it', () => {
  expect(linksProblems(VALID, [{ type: 'Wallet', isReplicated: true }])).toEqual([
    expect.stringMatching(/durability 'backup'.*Wallet/),
  ]);
});

it('rejects a URL without quoting it', () => {
  expect(optionProblems({ links: connectionString })).toEqual(['links must be created with postgresLinks()']);
});

it.each([undefined, connectionString, { connectionString: undefined }, { connectionString, ssl: true }])(
  'rejects postgresLinks(%j)',
  (source) => {
    expect(() => postgresLinks(source as never)).toThrow(/connection ?string/i);
  },
);
