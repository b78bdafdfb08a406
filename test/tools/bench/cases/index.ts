import type { BenchCase } from '../harness/bench-case.interface.js';
import { registerCase } from './register.case.js';
import { whereisCase } from './whereis.case.js';
import { callCase } from './calls.case.js';
import { groupCase } from './groups.case.js';
import { convergenceCase } from './convergence.case.js';
import { failoverCase } from './failover.case.js';
import { joinCase } from './join.case.js';
import { memoryCase } from './memory.case.js';
import { drainCase } from './drain.case.js';
import { healCase } from './heal.case.js';
import { loopDelayCase } from './loop-delay.case.js';
import { growthCase } from './growth.case.js';
import { largeBodyCase } from './large-body.case.js';
import { keptStateCase } from './replication.case.js';
import { storeCase } from './postgres.case.js';
import { readOnlyCase } from './read-only.case.js';
import { streamCase } from './streams.case.js';
import { feedCase } from './feeds.case.js';
import { retriesCase } from './retries.case.js';
import { collectionsCase } from './collections.case.js';
import { otherStoresCase } from './other-stores.case.js';
import { checkedReadsCase } from './checked-reads.case.js';
import { overloadCase } from './overload.case.js';
import { storedSizesCase } from './stored-sizes.case.js';
import { gatewayCase } from './gateway.case.js';

/** All cases, in the order in which they run. */
export const cases: readonly BenchCase[] = [
  registerCase,
  whereisCase,
  callCase,
  groupCase,
  convergenceCase,
  failoverCase,
  joinCase,
  memoryCase,
  drainCase,
  healCase,
  loopDelayCase,
  growthCase,
  largeBodyCase,
  keptStateCase,
  storeCase,
  readOnlyCase,
  streamCase,
  feedCase,
  retriesCase,
  collectionsCase,
  otherStoresCase,
  checkedReadsCase,
  overloadCase,
  storedSizesCase,
  gatewayCase,
];
