// Runs the store contract against servers that are already running, such as the GitHub workflow's service containers.
import { beforeAll, describe } from 'vitest';
import { waitUntil } from '../../support/wait-until.js';
import { describeStore } from './support/contract.js';
import { MONGO_CLIENTS, skipEntries } from './support/mongo-clients.js';
import { describeMysqlContract, newPool } from './support/mysql-clients.js';

const { TEST_MYSQL_URL = '', TEST_MONGODB_URL = '' } = process.env;

describe.runIf(TEST_MYSQL_URL)('TEST_MYSQL_URL', () => {
  // A new container takes a while to initialize its files.
  beforeAll(async () => {
    const pool = newPool(TEST_MYSQL_URL);
    await waitUntil(
      () => pool.query('do 0').then(Boolean, () => false),
      'MySQL accepts connections',
      100_000,
    );
    await pool.end();
  });

  describeMysqlContract('MySQL', () => TEST_MYSQL_URL);
});

describe.runIf(TEST_MONGODB_URL)('TEST_MONGODB_URL', () => {
  if (!TEST_MONGODB_URL.includes('replicaSet=')) skipEntries();

  for (const [index, [client, open]] of Object.entries(MONGO_CLIENTS).entries())
    describeStore(`MongoDB with ${client}`, () => open(TEST_MONGODB_URL, `contract_${index}`));
});
