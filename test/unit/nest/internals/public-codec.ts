import { createPayloadCodec } from '../../../../lib/common/payload/payload-codec.js';
import type { PayloadRules } from '../../../../lib/common/payload/payload.interface.js';
import { loadClassSerializer } from '../../../../lib/nest/internals/class-transformer.js';

const refs = { describe: () => undefined, make: () => ({}) };
const codec = createPayloadCodec({ refs, serializer: await loadClassSerializer() });
const rulesFor = (instances: PayloadRules['instances']) => ({
  root: 'answer',
  instances,
  maxBytes: 8_000_000,
});

/** Copies a value with a codec that reads class-transformer's decorators, as for a receiver on the same node. */
export function copy(value: unknown, instances: PayloadRules['instances'] = 'public'): unknown {
  return codec.copy(value, rulesFor(instances));
}

/** Like `copy`, as for a receiver on another node. */
export function send(value: unknown, instances: PayloadRules['instances']): unknown {
  return codec.decode(codec.encode(value, rulesFor(instances)));
}
