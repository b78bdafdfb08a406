// A second seed of the guarantee test. The quick suite has time for only the first.
import { it } from 'vitest';
import { GUARANTEES } from '../guarantees/plan.js';
import { expectGuarantee } from '../guarantees/sample.js';

it.each(GUARANTEES)('keeps the guarantee "%s"', (guarantee) => expectGuarantee(guarantee, 2));
