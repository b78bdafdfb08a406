// Decides what a client learns about an error: the status and body that a controller would send, and a code.
import { STATUS_CODES } from 'node:http';
import { HttpException } from '@nestjs/common';
import { encode, MAX_REPLY_DEPTH } from '../client/codec.js';
import { type Failure, OUTCOME_UNKNOWN } from '../client/protocol.js';
import { httpResponseOf } from '../common/errors/http-exception.js';
import { RemoteError, SwarmError } from '../common/errors/index.js';
import type { GatewayRefusal } from '../nest/monitoring/gateway-meter.js';

/** Thrown when the gateway itself fails a request. */
export class Refusal extends Error {
  constructor(
    readonly failure: Failure,
    readonly reason?: GatewayRefusal,
  ) {
    super(failure.message);
  }
}

export function notAllowed(): Refusal {
  const message = "the ticket doesn't allow this request";
  return new Refusal({ status: 403, code: 'ERR_SWARM_NOT_ALLOWED', message }, 'forbidden');
}

export function originRefused(): Refusal {
  const message =
    "the gateway refuses this page's origin; add it to the gateway's origins, or make your proxy forward the Host header";
  return new Refusal({ status: 403, code: 'ERR_SWARM_NOT_ALLOWED', message });
}

export function tooMany(what: string, limit: number): Refusal {
  const message = `the limit of ${limit} ${what} has been reached`;
  return new Refusal({ status: 429, code: 'ERR_SWARM_TOO_MANY_REQUESTS', message }, 'limit');
}

/** For a subscription that is resuming. Every released client retries a 503, but gives up after a 429. */
export function overloaded({ code }: SwarmError): Refusal {
  return new Refusal({ status: 503, code, message: statusText(503) });
}

export function invalidPayload(): Refusal {
  const message = 'the payload is malformed or nested too deeply';
  return new Refusal({ status: 400, code: 'ERR_SWARM_INVALID_PAYLOAD', message }, 'malformed');
}

export function outcomeUnknown(): Refusal {
  return new Refusal(OUTCOME_UNKNOWN);
}

/** True if Nest would log the error of a controller. */
export function isUnexpected(error: unknown): boolean {
  return !(error instanceof Refusal || error instanceof HttpException);
}

/** @throws if the error is an `HttpException` whose response isn't JSON */
export function encodeFailure(error: unknown): string {
  // The detour through JSON leaves out what an HTTP response wouldn't have.
  return encode(JSON.parse(JSON.stringify(failureOf(error))), MAX_REPLY_DEPTH);
}

function failureOf(error: unknown): Failure {
  if (error instanceof Refusal) return error.failure;
  const http = httpResponseOf(error);
  if (http) {
    const { status, response, errorCode: code } = http;
    const body: { readonly message?: unknown; readonly statusCode?: number } | null =
      typeof response === 'object' ? response : { statusCode: status, message: response };
    return {
      status,
      code,
      message: typeof body?.message === 'string' ? body.message : statusText(status),
      body,
    };
  }
  if (!(error instanceof SwarmError)) return { status: 500, message: statusText(500) };
  const { status, code, message, expose } = error;
  if (expose) return { status, code, message };
  // The code of a 503 or a 504 is always one of the swarm's, and tells a timeout from an outage.
  const cause = error instanceof RemoteError ? String(error.remote.code) : code;
  return { status, code: status > 500 ? cause : undefined, message: statusText(status) };
}

function statusText(status: number): string {
  return STATUS_CODES[status] ?? 'Error';
}
