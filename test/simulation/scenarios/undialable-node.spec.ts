import { it } from 'vitest';
import { hiddenNode } from '../runs/undialable-node.run.js';
import { expectClean } from './expect-clean.js';

it("keeps a node that its peers can't dial from starting alone, even in a cold start", () =>
  expectClean(20, hiddenNode));
