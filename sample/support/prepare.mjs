// Installs and builds the samples that have their own dependencies, which also checks their types.
import { readdirSync } from 'node:fs';
import { ensureBuilt, isPackage } from './build.mjs';

for (const sample of readdirSync(new URL('..', import.meta.url)).filter(isPackage)) await ensureBuilt(sample);
