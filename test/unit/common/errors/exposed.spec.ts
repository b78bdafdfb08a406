import { Logger, type ArgumentsHost, type HttpServer } from '@nestjs/common';
import { BaseExceptionFilter } from '@nestjs/core';
import { Test } from '@nestjs/testing';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import * as errors from '../../../../lib/common/errors/index.js';
import { SwarmModule } from '../../../../lib/index.js';
import type * as failures from '../../../../lib/kernel/workers/handlers/remote-failure.js';
import { toRemoteFailure } from '../../../../lib/kernel/workers/handlers/remote-failure.js';
import { releasedModule } from '../../../released/released-build.js';

const NODE = 'api-1@10.0.3.4:7946';

/** Returns the response body that Nest sends for an uncaught error. */
function answerTo(thrown: Error): { readonly statusCode: number; readonly message: string } {
  let answer: unknown;
  const server = { isHeadersSent: () => false, reply: (_: unknown, body: unknown) => (answer = body) };
  const host = { getArgByIndex: () => ({}) } as unknown as ArgumentsHost;
  new BaseExceptionFilter(server as unknown as HttpServer).catch(thrown, host);
  return answer as ReturnType<typeof answerTo>;
}

describe('the HTTP response to an uncaught swarm error', () => {
  // Importing SwarmModule patches the Nest versions that would expose every message.
  beforeAll(async () => {
    await Test.createTestingModule({ imports: [SwarmModule.forRoot()] }).compile();
    Logger.overrideLogger(false);
  });
  afterAll(() => Logger.overrideLogger(['log', 'warn', 'error']));

  it("hides the cause of a worker's start failure", () => {
    const cause = new Error('connect ECONNREFUSED 10.0.3.9:5432');
    const error = new errors.WorkerStartError('lamp', cause.message, { cause });
    expect(answerTo(error)).toEqual({ statusCode: 503, message: 'Service Unavailable' });
  });

  it('hides node IDs', () => {
    const naming = [
      new errors.CallTimeoutError(`the question to ${NODE}`, 250),
      new errors.LinkOverloadedError(NODE),
      new errors.NodeUnavailableError(NODE),
      new errors.NoNodeAvailableError(`"lamp" may still run on ${NODE}`),
      new errors.OperationTimeoutError('waiting for 2 node(s)', 250, `waiting for ${NODE}`),
      new errors.PayloadTooLargeError(`data for ${NODE}`, 20, 10),
    ];
    expect(naming.map((error) => answerTo(error))).toEqual([
      { statusCode: 504, message: 'Gateway Timeout' },
      { statusCode: 503, message: 'Service Unavailable' },
      { statusCode: 503, message: 'Service Unavailable' },
      { statusCode: 503, message: 'Service Unavailable' },
      { statusCode: 504, message: 'Gateway Timeout' },
      { statusCode: 413, message: 'Payload Too Large' },
    ]);
  });

  it.each([
    ['this version', async () => ({ ...errors, toRemoteFailure })],
    [
      '0.2.0',
      async () => ({
        ...(await releasedModule<typeof errors>('0.2.0', 'errors/index')),
        ...(await releasedModule<typeof failures>('0.2.0', 'workers/remote-failure')),
      }),
    ],
  ])('preserves only statuses 503 and 504 when a worker on %s rethrows the error', async (_, load) => {
    const { toRemoteFailure: describeThrown, SwarmError, RemoteError: _remote, ...others } = await load();
    const classes = Object.values(others).filter(
      (cls) => typeof cls === 'function' && cls.prototype instanceof SwarmError,
    ) as unknown as Array<new (...args: unknown[]) => errors.SwarmError>;
    const thrown = classes.map((cls) => new cls([NODE], 1, 1));
    const expected = thrown.map(({ status }) => (status === 503 || status === 504 ? status : 500));
    expect(new Set(expected)).toEqual(new Set([500, 503, 504]));
    const answers = thrown.map((error) => answerTo(new errors.RemoteError(describeThrown(error, false))));
    expect(answers.map(({ statusCode }) => statusCode)).toEqual(expected);
    expect(JSON.stringify(answers)).not.toContain(NODE);
  });

  it('includes the message of a client error', () => {
    const error = new errors.WorkerNotFoundError('lamp');
    expect(answerTo(error)).toEqual({ statusCode: 404, message: error.message });
  });
});
