import type { Plugin } from 'vitest/config';

export const COMPILED_MODULES: RegExp;
export function compiledLibraryPlugin(): Plugin;
