import { expect, it } from 'vitest';
import { durable, gentle, lossy, mixed, narrow, rough, roughMixed, upgrading } from '../model/models.js';
import { reportIfViolated, type Model, withoutStateLoad } from '../model/promises.js';

/**
 * Regression seeds, each with the bug that it found. A seed can stop reaching its bug when the kernel's timing
 * changes, so add a directed scenario for a new bug instead.
 */
const FOUND: ReadonlyArray<readonly [seed: number, model: Model, bug: string]> = [
  [477_862, durable, 'a partitioned node showed an unregistered name'],
  [
    6_117_240,
    roughMixed,
    'a worker kept running on a fenced node, because every node that knew about the fencing had been replaced',
  ],
  [
    8_003_112,
    rough,
    'a registration was reported as refused, even though its worker had started and stopped',
  ],
  [9_002_977, upgrading, 'a worker lost a group that it joined during a move, because the target crashed'],
  [
    17_211_180,
    gentle,
    'two nodes that started during a partition gave up on each other, even though a third could reach both',
  ],
  [15_004_365, mixed, 'a temporary worker resumed on its move target after its node crashed'],
  [
    30_063_865,
    mixed,
    'a temporary worker that stopped with its new host was shown on its old host for seconds',
  ],
  [
    61_055_788,
    gentle,
    'a late grant was accepted, even though another coordinator had granted the name since',
  ],
  [130_050_912, rough, 'a quorum worker waited forever on a node without a seat'],
  [
    140_008_768,
    rough,
    "a name was registered twice, because a node didn't have the rows of a peer that had rejoined",
  ],
  [160_085_940, gentle, 'an unregistered name was shown for seconds by a node that had missed its last move'],
  [
    170_028_641,
    lossy,
    'a group join timed out, because another node immediately removed the worker from the group',
  ],
  [
    210_049_793,
    narrow,
    'a worker lost a group that it joined after its source crashed, because its move then failed',
  ],
];

for (const [seed, model, bug] of FOUND) {
  it(`keeps all guarantees with seed ${seed} (regression: ${bug})`, async () => {
    expect(await reportIfViolated(withoutStateLoad(model), seed)).toBeUndefined();
  });
}
