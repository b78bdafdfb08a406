import { describe } from 'vitest';
import { RUNS_ALL_COMBINATIONS } from '../../support/combinations.js';
import { testRealtimePage } from './support/suite.js';

describe.runIf(RUNS_ALL_COMBINATIONS)('on Fastify', () => testRealtimePage('fastify'));
