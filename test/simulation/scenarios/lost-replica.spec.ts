import { expect, it } from 'vitest';
import { lostReplica, UNCONFIRMED_WRITES } from '../runs/lost-replica.run.js';

it.each(UNCONFIRMED_WRITES)("doesn't acknowledge %s that the database's replica lacks", async (write) => {
  const { violations, story } = await lostReplica(1, write);
  expect(violations, story.join('\n')).toEqual([]);
});
