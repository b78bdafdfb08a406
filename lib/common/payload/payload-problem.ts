import { UnserializableError } from '../errors/index.js';
import { messageOf } from '../errors/thrown.js';
import type { PayloadRules, RefFactory } from './payload.interface.js';
import { classNameOf, kindOf, losesItsClass, whyUnserializable } from './payload-kind.js';
import { MAX_DEPTH, PROTO } from './payload-tag.js';
import type { InstanceForms } from './instance-forms.js';
import { isPrimitive } from './payload-error.js';
import { isUnmatchableRef } from './saved-refs.js';

/**
 * Aborts the fast pass when a value can't be serialized. `explainPayloadProblem` then finds the path and the reason.
 */
export class PayloadProblem extends Error {}

interface FinderRules extends PayloadRules {
  /** True to find the problems of `findSharing`, too. */
  readonly isKept?: boolean;
}

const UNMATCHABLE_REF =
  "is a ref, which has() and delete() wouldn't find once it's copied: use the worker's name as the key";
const KEPT_GETTER = "is a getter, which would be saved as a fixed value: move it to the worker's class";

/** Returns the error for a value that failed to serialize, with the path of the first offending part. */
export function explainPayloadProblem(
  value: unknown,
  rules: FinderRules,
  refs: RefFactory,
  forms: InstanceForms,
  thrown: unknown,
): UnserializableError {
  try {
    const problem = new Finder(rules, refs, forms).find(value, rules.root);
    if (problem !== undefined) return problem;
  } catch {
    // A proxy or getter threw again. `thrown` has the original error.
  }
  const reason =
    thrown instanceof Error && !(thrown instanceof PayloadProblem) ? thrown.message : 'cannot be serialized';
  return new UnserializableError(rules.root, reason);
}

/**
 * Searches a value for the first part that can't be serialized. It tracks the current path, detects cycles,
 * and checks each shared object only once.
 */
class Finder {
  private readonly ancestors = new Set<object>();
  private readonly good = new Set<object>();

  constructor(
    private readonly rules: FinderRules,
    private readonly refs: RefFactory,
    private readonly forms: InstanceForms,
  ) {}

  find(value: unknown, path: string): UnserializableError | undefined {
    if (typeof value === 'function') return new UnserializableError(path, 'a function cannot be serialized');
    if (typeof value === 'symbol') return new UnserializableError(path, 'a symbol cannot be serialized');
    if (typeof value !== 'object' || value === null || this.good.has(value)) return undefined;
    if (this.ancestors.has(value)) return new UnserializableError(path, 'is a circular reference');
    if (this.ancestors.size >= MAX_DEPTH)
      return new UnserializableError(path, `is nested more than ${MAX_DEPTH} levels deep`);
    this.ancestors.add(value);
    const problem = this.inside(value, path);
    this.ancestors.delete(value);
    this.good.add(value);
    return problem;
  }

  private inside(value: object, path: string): UnserializableError | undefined {
    const kind = kindOf(value, this.refs);
    let form: unknown;
    try {
      form = this.forms.formOf(value, kind, this.rules.instances);
    } catch (error) {
      return new UnserializableError(path, messageOf(error));
    }
    if (form !== value) return this.find(form, path);
    if (kind === 'refused')
      return new UnserializableError(path, whyUnserializable(value) ?? 'cannot be serialized');
    if (this.rules.instances === 'refuse' && losesItsClass(value, kind))
      return new UnserializableError(
        path,
        `is an instance of ${classNameOf(value)} and would lose its methods: use a plain object`,
      );
    switch (kind) {
      case 'array':
        return first((value as unknown[]).keys(), (index) =>
          this.find((value as unknown[])[index], `${path}[${index}]`),
        );
      case 'map':
        return this.inMap(value as Map<unknown, unknown>, path);
      case 'set':
        return first([...(value as Set<unknown>)].entries(), ([index, item]) =>
          this.inKey(item, `${path}.values()[${index}]`),
        );
      case 'plain':
      case 'instance':
        return first(Object.keys(value), (key) => this.inField(value as Record<string, unknown>, key, path));
      default:
        return undefined;
    }
  }

  private inMap(map: Map<unknown, unknown>, path: string): UnserializableError | undefined {
    return first([...map].entries(), ([index, [key, item]]) => {
      const shown =
        typeof key === 'string' ? JSON.stringify(key) : isPrimitive(key) ? String(key) : `key ${index}`;
      return this.inKey(key, `${path}.keys()[${index}]`) ?? this.find(item, `${path}(${shown})`);
    });
  }

  private inKey(key: unknown, path: string): UnserializableError | undefined {
    const isRefused = this.rules.isKept && isUnmatchableRef(key, this.refs);
    return isRefused ? new UnserializableError(path, UNMATCHABLE_REF) : this.find(key, path);
  }

  private inField(
    value: Record<string, unknown>,
    key: string,
    path: string,
  ): UnserializableError | undefined {
    const below = /^[\p{ID_Start}$_][\p{ID_Continue}$]*$/u.test(key)
      ? `${path}.${key}`
      : `${path}[${JSON.stringify(key)}]`;
    if (key === PROTO) return new UnserializableError(below, 'a field with this name cannot be serialized');
    if (this.rules.isKept && Object.getOwnPropertyDescriptor(value, key)?.writable === undefined)
      return new UnserializableError(below, KEPT_GETTER);
    let item: unknown;
    try {
      item = value[key];
    } catch (error) {
      return new UnserializableError(below, `its getter threw: ${messageOf(error)}`);
    }
    return this.find(item, below);
  }
}

function first<T>(
  items: Iterable<T>,
  find: (item: T) => UnserializableError | undefined,
): UnserializableError | undefined {
  for (const item of items) {
    const problem = find(item);
    if (problem !== undefined) return problem;
  }
  return undefined;
}
