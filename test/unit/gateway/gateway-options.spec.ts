import { expect, it } from 'vitest';
import { resolveGatewayOptions } from '../../../lib/gateway/gateway-options.js';

const secret = 'a secret that is only for these tests';

it.each([
  [undefined, 'secret must have'],
  [{ secret: undefined }, 'secret must have'],
  [{ secret: [secret, 'short'] }, 'secret must have'],
  [{ secret: ' '.repeat(32) }, 'secret must have'],
  [{ secret, path: 'swarm' }, 'path must be'],
  [{ secret, origins: 'https://example.com' }, 'origins must be an array'],
  [{ secret, origins: ['*'] }, 'origins must have'],
  [{ secret, origins: ['https://example.com/'] }, 'origins must have'],
  [{ secret, ticketTtlMs: 2 ** 31 }, 'ticketTtlMs must be'],
  [{ secret, limits: { requests: NaN } }, 'limits.requests must be'],
  [{ secret, limits: { frameBytes: 0 } }, 'limits.frameBytes must be'],
  [{ secret, requests: 1 }, 'did you mean limits.requests?'],
])('rejects %j', (options, fault) => {
  expect(() => resolveGatewayOptions(options as never)).toThrow(fault);
});
