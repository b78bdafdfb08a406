// Overrides Nest's hook order, because the node must start before all other modules, even global ones, but must
// also stop before them, while the application's databases are still open.
//
// Nest starts modules in descending order of `hooksPriority` (since 12.8) and then of `distance`, and destroys them
// in the reverse order. Call these functions in a constructor, because Nest sorts the modules before `onModuleInit`.
import type { Type } from '@nestjs/common';
import type { ModulesContainer } from '@nestjs/core';

/** Above the distance of global modules, which is `Number.MAX_VALUE`. */
const FIRST_TO_START = Number.POSITIVE_INFINITY;
/** Below the root module's distance and the default priority. */
const FIRST_TO_STOP = -1;

/** Makes a module's bootstrap hooks run before those of all other modules. */
export function startFirst(modules: ModulesContainer, module: Type<unknown>): void {
  setRank(modules, module, FIRST_TO_START);
}

/** Makes a module's destroy hooks run before those of all other modules. */
export function stopFirst(modules: ModulesContainer, module: Type<unknown>): void {
  setRank(modules, module, FIRST_TO_STOP);
}

function setRank(modules: ModulesContainer, metatype: Type<unknown>, rank: number): void {
  for (const module of modules.values()) {
    if (module.metatype !== metatype) continue;
    module.distance = rank;
    // Just before it sorts, Nest assigns a priority to each global module and to the modules that it injects from.
    Object.defineProperty(module, 'hooksPriority', { configurable: true, get: () => rank, set: () => {} });
  }
}
