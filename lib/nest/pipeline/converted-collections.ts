// Finds collections with `pack` or `unpack` at bootstrap. Only an instance shows that a field is a collection, but a
// constructor may have side effects. So an instance is created only if the class's source code suggests the mistake.
// If the source hides it, for example behind a factory function, each start reports it instead.
import type { Type } from '@nestjs/common';
import type { StateField, WorkerDefinition } from '../../kernel/workers/api/worker-definition.interface.js';
import { CONVERTED_COLLECTION } from '../../kernel/workers/collections/declared-collections.js';
import { tableOf } from '../../kernel/workers/collections/entry-table.js';
import { placeOf, prototypesOf } from './state-fields.js';

/** Matches `key = new SwarmMap`, and what compilers make of it, such as `"key", new (0, swarm.SwarmMap)`. */
const INITIALIZER = /([\p{ID_Continue}$]+)["']?\s*[=,]\s*new\s+(?:\(0,\s*)?[\w$.]*Swarm(?:Map|List)\b/gu;

/** Returns an error message for each collection that has `pack` or `unpack`. */
export async function convertedCollectionProblems(
  cls: Type<object>,
  fields: readonly StateField[],
  create: WorkerDefinition['create'],
): Promise<string[]> {
  const converted = fields.filter(({ unpack }) => unpack);
  if (converted.length === 0) return [];
  const source = prototypesOf(cls)
    .map(({ constructor }) => Function.prototype.toString.call(constructor))
    .join();
  const suspects = new Set<unknown>(Array.from(source.matchAll(INITIALIZER), ([, key]) => key));
  if (!converted.some(({ key }) => suspects.has(key))) return [];
  const instance = (await create()) as Record<PropertyKey, unknown>;
  return converted
    .filter(({ key }) => tableOf(instance[key]))
    .map(({ key }) => `${placeOf(cls, key)} ${CONVERTED_COLLECTION}`);
}
