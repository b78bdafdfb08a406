import { it } from 'vitest';
import { DELAYS, lateAttempts } from '../runs/late-attempts.run.js';
import {
  announcingTimers,
  fieldlessClasses,
  indexedState,
  lateBranches,
  refusalInEnding,
} from '../runs/rollbacks.run.js';
import { expectClean } from './expect-clean.js';

it("discards what a rolled-back handler's other branches do", () => expectClean(2, lateBranches));

it("keeps a worker's index after each kind of failure", () => expectClean(2, indexedState));

it("sends a timer's cast even if a rollback has undone its change", () => expectClean(2, announcingTimers));

it('rolls back a handler whose worker is being unregistered', () => expectClean(2, refusalInEnding));

it('undoes the refused calls of classes without state fields', () => expectClean(2, fieldlessClasses));

it.each(DELAYS)('never applies a delayed call after its refused %s', (delay) =>
  expectClean(4, (seed) => lateAttempts(seed, delay)),
);
