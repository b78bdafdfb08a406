import type { BenchCase } from '../harness/bench-case.interface.js';
import { registerCase } from './b1-register.case.js';
import { whereisCase } from './b2-whereis.case.js';
import { callCase } from './b3-call.case.js';
import { groupCase } from './b4-group.case.js';
import { convergenceCase } from './b5-convergence.case.js';
import { failoverCase } from './b6-failover.case.js';
import { joinCase } from './b7-join.case.js';
import { memoryCase } from './b8-memory.case.js';
import { drainCase } from './b9-drain.case.js';
import { healCase } from './b10-heal.case.js';
import { loopDelayCase } from './b11-loop-delay.case.js';
import { growthCase } from './b12-growth.case.js';
import { largeBodyCase } from './b13-large-body.case.js';
import { keptStateCase } from './b14-kept-state.case.js';
import { storeCase } from './b15-store.case.js';
import { readOnlyCase } from './b16-read-only.case.js';
import { streamCase } from './b17-stream.case.js';
import { feedCase } from './b18-feed.case.js';
import { retriesCase } from './b19-retries.case.js';
import { collectionsCase } from './b20-collections.case.js';
import { otherStoresCase } from './b21-other-stores.case.js';
import { overloadCase } from './b22-overload.case.js';
import { storedSizesCase } from './b23-stored-sizes.case.js';
import { gatewayCase } from './b24-gateway.case.js';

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
  overloadCase,
  storedSizesCase,
  gatewayCase,
];
