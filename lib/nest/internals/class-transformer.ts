// Reads which fields class-transformer hides. It has no public API for that, and `instanceToPlain` would also convert
// Maps and Sets, and rename fields. Nest's mapped types read the same storage.
import type { MetadataStorage } from 'class-transformer/types/MetadataStorage.js';
import type { HiddenFieldsSource } from '../../common/payload/hidden-fields.js';
import { type ClassRules, running } from '../../common/payload/json-trace.js';
import type { KernelLogger } from '../../common/runtime/runtime.interface.js';

const TO_PLAIN = 1; // TransformationType.CLASS_TO_PLAIN
const PACKAGES = ['class-transformer', '@nestjs/class-transformer'];
const NO_RULES: ClassRules = { getters: [], ruleOf: () => undefined, typeOf: () => undefined };
const observed = new WeakSet<MetadataStorage>();
/** The package has a storage for each module format. The one in use is the one that sees this class's decorator. */
class Probe {}

/** Returns the application's rules for hidden fields. Without class-transformer, only `toJSON()` hides any. */
export async function loadClassRules(logger: KernelLogger): Promise<HiddenFieldsSource> {
  const storages = (await Promise.all(PACKAGES.map((name) => findStorage(name, logger)))).flat();
  for (const storage of storages) if (!observed.has(storage)) observe(storage);
  const known = new WeakMap<object, ClassRules>();
  const rulesOf = (cls: unknown): ClassRules => {
    if (typeof cls !== 'function' || cls === Object || !cls.prototype?.constructor) return NO_RULES;
    return known.get(cls) ?? known.set(cls, rulesIn(storages, cls, rulesOf)).get(cls)!;
  };
  return {
    ...(storages.length > 0 && { rulesOf: (object) => rulesOf(Object.getPrototypeOf(object)?.constructor) }),
    exposed(subject, keys) {
      const problem = `An instance of ${subject} was copied to a plain object with the fields that its class hides (${keys.slice(0, 5).join(', ')}), so nothing hides them from users anymore`;
      const remedy = `If it's a reply for a user, call the worker through ref.as(caller). Otherwise, send only the fields that the receiver needs`;
      logger.advise?.({ id: 'hidden-fields', subject, problem, remedy });
    },
  };
}

/** Tells each running trace what its `toJSON()` has class-transformer mask or rename, so that it doesn't happen twice. */
function observe(storage: MetadataStorage): void {
  observed.add(storage);
  const find = storage.findTransformMetadatas.bind(storage);
  storage.findTransformMetadatas = (target, propertyName, type) => {
    const masks = find(target, propertyName, type);
    if (running.length === 0) return masks;
    const alias = storage.findExposeMetadata(target, propertyName)?.options?.name;
    const transformFn = ({ value, obj }: { value: unknown; obj: object }): unknown => {
      const key = alias ?? propertyName;
      for (const { converted } of running)
        converted.set(key, (converted.get(key) ?? new Set()).add(value).add(alias ? obj : value));
      return value;
    };
    return alias || masks[0] ? [...masks, { target, propertyName, options: {}, transformFn }] : masks;
  };
}

function rulesIn(all: MetadataStorage[], cls: Function, rulesOf: (cls: unknown) => ClassRules): ClassRules {
  const excluded = new Set(all.flatMap((storage) => storage.getExcludedProperties(cls, TO_PLAIN)));
  const exposed = new Set(all.flatMap((storage) => storage.getExposedProperties(cls, TO_PLAIN)));
  const hidesOthers = all.some((storage) => storage.getStrategy(cls) === 'excludeAll');
  const ruleOf: ClassRules['ruleOf'] = (key) => {
    const hasGroups = all.some((storage) => storage.findExposeMetadata(cls, key)?.options?.groups?.length);
    if (excluded.has(key) || (hidesOthers && !exposed.has(key)) || hasGroups) return 'hidden';
    const found = all.map((storage) => storage.findTransformMetadatas(cls, key, TO_PLAIN));
    const masks = found.reduce((a, b) => a.concat(b)).filter(({ options }) => !options?.groups?.length);
    if (masks.length === 0) return undefined;
    const field = { key, type: TO_PLAIN, options: {} };
    return (obj) => masks.reduce((value, mask) => mask.transformFn({ ...field, obj, value }), obj[key]);
  };
  const typeOf: ClassRules['typeOf'] = (property, object, item) => {
    const type = all.map((storage) => storage.findTypeMetadata(cls, property)).find(Boolean);
    if (!type) return undefined;
    const { subTypes = [], property: tag = '' } = type.options?.discriminator ?? {};
    const named = type.typeFunction?.({ newObject: {}, object, property }) ?? type.reflectedType;
    const rules = rulesOf(subTypes.find(({ name }) => name === item[tag])?.value ?? named);
    // A field that is declared as a Map may hold a plain object, whose values have the type.
    const isRecord = type.reflectedType === Map && !(object[property] instanceof Map);
    return isRecord ? { ...NO_RULES, typeOf: () => rules } : rules;
  };
  const keysOf = (one: object | null): string[] =>
    one ? [...Object.getOwnPropertyNames(one), ...keysOf(Object.getPrototypeOf(one))] : [];
  return { getters: keysOf(cls.prototype).filter(ruleOf), ruleOf, typeOf };
}

async function findStorage(name: string, logger: KernelLogger): Promise<MetadataStorage[]> {
  const transformer = await load(name);
  if (!transformer) return [];
  transformer.Exclude?.()(Probe.prototype, 'probe');
  for (const format of ['cjs', 'esm5']) {
    const storage = (await load(name, format))?.defaultMetadataStorage as MetadataStorage | undefined;
    if (storage?.getExcludedProperties(Probe, TO_PLAIN).length) return [storage];
  }
  const problem = `The decorators of ${name} can't be read in this build, so @Exclude() hides nothing in workers' replies`;
  const remedy = `Deploy all of the bundle's files, or leave ${name} out of it`;
  logger.advise?.({ id: 'hidden-fields', subject: name, problem, remedy });
  return [];
}

/**
 * Loads a package or its storage. Resolves to `undefined` if it isn't installed, and to `{}` if a bundle's chunk is missing.
 * Bundlers accept a missing package only if a literal import is directly inside `try`, and Jest may support only `require`.
 */
async function load(name: string, format?: string) {
  const isFork = name !== 'class-transformer';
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
