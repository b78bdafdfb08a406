import { runInNewContext } from 'node:vm';
import { ConflictException, NotFoundException } from '@nestjs/common';
import { RpcException } from '@nestjs/microservices';
import { describe, expect, it } from 'vitest';
import { RemoteError, WorkerNotFoundError } from '../../../../../lib/common/errors/index.js';
import { toRemoteFailure } from '../../../../../lib/kernel/workers/handlers/remote-failure.js';

describe('toRemoteFailure', () => {
  it("preserves an error's name, message, and code", () => {
    expect(toRemoteFailure(Object.assign(new TypeError('no'), { code: 'E_NO' }), false)).toEqual({
      name: 'TypeError',
      message: 'no',
      code: 'E_NO',
    });
    class OutOfPaper extends Error {}
    expect(toRemoteFailure(new OutOfPaper('a4'), false)).toEqual({ name: 'OutOfPaper', message: 'a4' });
    expect(toRemoteFailure(new WorkerNotFoundError('x'), false)).toMatchObject({
      code: 'ERR_SWARM_WORKER_NOT_FOUND',
    });
  });

  it('preserves the payload of an RpcException or HttpException', () => {
    expect(toRemoteFailure(new RpcException('no'), false)).toEqual({
      name: 'RpcException',
      message: 'no',
      payload: 'no',
    });
    expect(toRemoteFailure(new RpcException({ a: 1 }), false)).toMatchObject({ payload: { a: 1 } });
    expect(toRemoteFailure(new NotFoundException('gone'), false)).toEqual({
      name: 'NotFoundException',
      message: 'gone',
      statusCode: 404,
      payload: { message: 'gone', error: 'Not Found', statusCode: 404 },
    });
  });

  it("passes another worker's RemoteError through unchanged", () => {
    const first = toRemoteFailure(new ConflictException({ left: 0 }), false);
    expect(first).toMatchObject({ statusCode: 409, payload: { left: 0 } });
    expect(toRemoteFailure(new RemoteError(first), false)).toEqual(first);
  });

  it('describes an error from another realm', () => {
    const failure = toRemoteFailure(runInNewContext('new RangeError("far")'), false);
    expect(failure).toEqual({ name: 'RangeError', message: 'far' });
  });

  it('includes the stack only on request', () => {
    expect(toRemoteFailure(new Error('no'), false)).not.toHaveProperty('stack');
    expect(toRemoteFailure(new Error('no'), true).stack).toContain('remote-failure.spec');
  });

  it('describes primitives and plain objects', () => {
    expect(toRemoteFailure('no', false)).toEqual({ name: 'Error', message: 'no', payload: 'no' });
    expect(toRemoteFailure(undefined, false)).toEqual({
      name: 'Error',
      message: 'undefined',
      payload: undefined,
    });
    expect(toRemoteFailure({ message: 'm', code: 1 }, false)).toMatchObject({
      name: 'Object',
      message: 'm',
      code: 1,
    });
    expect(toRemoteFailure({ a: 1 }, false).message).toBe('{"a":1}');
    const cycle: Record<string, unknown> = {};
    cycle['self'] = cycle;
    expect(toRemoteFailure(cycle, false).message).toBe('[object Object]');
  });

  it("tolerates values that throw when they're inspected", () => {
    const hostile = new Proxy({}, { get: () => { throw new Error('do not touch'); } }); // prettier-ignore
    expect(toRemoteFailure(hostile, true).name).toBe('Error');
    const error = Object.assign(new Error('x'), { getError() { throw new Error('y'); } }); // prettier-ignore
    expect(toRemoteFailure(error, true).name).toBe('Error');
  });
});
