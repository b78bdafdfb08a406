import { expect, it } from 'vitest';
import { RemoteError } from '../../../../../lib/common/errors/index.js';
import { createPayloadCodec } from '../../../../../lib/common/payload/payload-codec.js';
import { decodeOutcome, encodeOutcome } from '../../../../../lib/kernel/workers/revisions/record-format.js';

const codec = createPayloadCodec({ refs: { describe: () => undefined, make: () => ({}) } });

it.each([{}, { balance: 5n }])("restores a recorded error with the handler's fields", (fields) => {
  const remote = { name: 'Error', message: 'no' };
  const saved = encodeOutcome(codec, new RemoteError(remote, fields), undefined);
  const { error } = decodeOutcome(codec, saved) as { error: RemoteError };
  expect([error.remote, error.fields]).toEqual([remote, fields]);
});
