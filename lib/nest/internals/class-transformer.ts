// Reads which fields class-transformer hides. It has no public API for that, and `instanceToPlain` would also convert
// Maps and Sets, and rename fields. Nest's mapped types read the same storage.
import type { MetadataStorage } from 'class-transformer/types/MetadataStorage.js';
import {
  type ClassRules,
  decorated,
  type FieldRule,
  NO_RULES,
  recordOf,
} from '../../common/payload/hidden/class-rules.js';
import type { HiddenFieldsSource } from '../../common/payload/hidden/hidden-fields.js';
import { readers } from '../../common/payload/hidden/watched-fields.js';

/** `TransformationType.CLASS_TO_PLAIN` */
const TO_PLAIN = 1;
/** The options that mark the transform that `observe` appends. */
const OBSERVER = {};
const storages: MetadataStorage[] = [];
let known = new WeakMap<object, ClassRules>();

/** Returns the application's rules for hidden fields. Without class-transformer, only `toJSON()` hides any. */
export async function loadClassRules(logger: HiddenFieldsSource['logger']): Promise<HiddenFieldsSource> {
  for (const name of ['class-transformer', '@nestjs/class-transformer']) await addStorageOf(name, logger);
  return { logger, rulesOf: storages[0] && ((one) => rulesOf(Object.getPrototypeOf(one)?.constructor)) };
}

/** Collects the decorated keys, and tells each running trace what class-transformer masks, so that it happens only once. */
function observe(storage: MetadataStorage): void {
  for (const kind of ['Exclude', 'Expose', 'Transform'] as const) {
    const [add, table] = [storage[`add${kind}Metadata`] as Function, `_${kind.toLowerCase()}Metadatas`];
    for (const [, fields] of Reflect.get(storage, table)) for (const [key] of fields) decorated.add(key);
    storage[`add${kind}Metadata`] = (one) => {
      decorated.add(one.propertyName);
      known = new WeakMap();
      add.call(storage, one);
    };
  }
  const find = storage.findTransformMetadatas.bind(storage);
  storage.findTransformMetadatas = (target, key, type) => {
    const masks = find(target, key, type);
    if (readers.length === 0 || !decorated.has(key)) return masks;
    const name = storage.findExposeMetadata(target, key)?.options?.name ?? key;
    const transformFn = ({ value, obj }: { value: unknown; obj: {} }): unknown => {
      for (const reader of readers) reader.transformed(obj, name, value, name !== key);
      return value;
    };
    return name !== key || masks[0] ? [...masks, { ...masks[0]!, options: OBSERVER, transformFn }] : masks;
  };
}

function rulesOf(cls: unknown): ClassRules {
  if (typeof cls !== 'function' || cls === Object || !cls.prototype?.constructor) return NO_RULES;
  if (known.has(cls)) return known.get(cls)!;
  const others = storages.some((storage) => storage.getStrategy(cls) === 'excludeAll') ? 'hidden' : undefined;
  const byKey = new Map<string, FieldRule>();
  const ruleOf = (key: string): FieldRule => {
    if (!decorated.has(key)) return others;
    if (!byKey.has(key)) byKey.set(key, isHidden(cls, key, others) ? 'hidden' : maskOf(cls, key));
    return byKey.get(key);
  };
  const typeOf: ClassRules['typeOf'] = (property, object, item) => {
    const field = storages.map((storage) => storage.findTypeMetadata(cls, property)).find(Boolean);
    if (!field) return ['dataValues', '_doc'].includes(property) ? rulesOf(cls) : undefined; // An ORM's columns
    const { subTypes = [], property: tag = '' } = field.options?.discriminator ?? {};
    const named = field.typeFunction?.({ newObject: {}, object, property }) ?? field.reflectedType;
    const rules = rulesOf(subTypes.find(({ name }) => name === item[tag])?.value ?? named);
    // A field that is declared as a Map may hold a plain object, whose values have the type.
    const isRecord = field.reflectedType === Map && !(object[property] instanceof Map);
    return isRecord ? recordOf(rules) : rules;
  };
  const keysOf = (one: object | null): string[] =>
    one ? [...Object.getOwnPropertyNames(one), ...keysOf(Object.getPrototypeOf(one))] : [];
  return known.set(cls, { getters: keysOf(cls.prototype).filter(ruleOf), ruleOf, typeOf }).get(cls)!;
}

function isHidden(cls: Function, key: string, others: FieldRule): boolean {
  if (storages.some((one) => one.getExcludedProperties(cls, TO_PLAIN).includes(key))) return true;
  if (storages.some((one) => one.findExposeMetadata(cls, key)?.options?.groups?.length)) return true;
  return (
    others === 'hidden' && !storages.some((one) => one.getExposedProperties(cls, TO_PLAIN).includes(key))
  );
}

function maskOf(cls: Function, key: string): FieldRule {
  const masks = storages
    .flatMap((storage) => storage.findTransformMetadatas(cls, key, TO_PLAIN))
    .filter(({ options }) => options !== OBSERVER && !options?.groups?.length);
  if (masks.length === 0) return undefined;
  return (obj, value) => {
    for (const mask of masks) value = mask.transformFn({ key, type: TO_PLAIN, options: {}, obj, value });
    for (const reader of readers) reader.transformed(obj, key, value, false);
    return value;
  };
}

/** A package has a storage for each module format. The one in use is the one that sees a decorator of ours. */
async function addStorageOf(name: string, logger: HiddenFieldsSource['logger']): Promise<void> {
  const transformer = await load(name);
  if (!transformer) return;
  transformer.Exclude?.()(class Probe {}.prototype, name);
  for (const format of ['cjs', 'esm5']) {
    const storage = (await load(name, format))?.defaultMetadataStorage as MetadataStorage | undefined;
    if (storage && !storages.includes(storage) && storages.push(storage)) observe(storage);
    if (decorated.has(name)) return;
  }
  const problem = `The decorators of ${name} can't be read in this build, so @Exclude() hides nothing in workers' replies`;
  const remedy = `Deploy all of the bundle's files, or leave ${name} out of it`;
  logger.advise?.({ id: 'hidden-fields', subject: name, problem, remedy });
}

/** Loads a package or its storage. Resolves to `undefined` if it isn't installed, and to `{}` if a bundle's chunk is missing. */
async function load(name: string, format?: string, isFork = name !== 'class-transformer') {
  // Bundlers accept a missing package only if a literal import is directly inside `try`. Jest may support only `require`.
  try {
    if (isFork && format === 'cjs') return await import('@nestjs/class-transformer/cjs/storage.js' as string);
    if (isFork && format) return await import('@nestjs/class-transformer/esm5/storage.js' as string);
    if (isFork) return await import('@nestjs/class-transformer' as string);
    if (format === 'cjs') return await import('class-transformer/cjs/storage.js' as string);
    if (format) return await import('class-transformer/esm5/storage.js' as string);
    return await import('class-transformer' as string);
  } catch (error) {
    try {
      if (!format) return isFork ? require('@nestjs/class-transformer') : require('class-transformer');
      if (isFork) return require('@nestjs/class-transformer/cjs/storage.js');
      return require('class-transformer/cjs/storage.js');
    } catch {
      return /Cannot find module '[^']+\.[cm]?js'/.test(String(error)) ? {} : undefined;
    }
  }
}
