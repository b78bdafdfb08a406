import type { Counts } from './meter.js';

export function differencesOf(recorded: Record<string, Counts>, counted: Record<string, Counts>): string[];
