import type { BenchCase, Row, Unit } from './bench-case.interface.js';
import type { Environment } from './environment.js';
import type { BenchOptions } from './options.js';

export function printEnvironment(env: Environment, { repeats }: BenchOptions): void {
  const versions = Object.entries(env.versions).map(([name, version]) => `${name} ${version}`);
  console.log(`${env.cpu}, ${env.cores} cores, ${env.memoryGiB} GiB, ${env.system}
load average at the start ${env.loadAverage.join(', ')}; commit ${env.commit}; ${env.at}
${versions.join(', ')}
Each node is a separate OS process, connected over loopback. ${repeats} samples per row.`);
}

/** Prints a case's table, followed by its notes. */
export function printCase({ id, title }: BenchCase, rows: readonly Row[]): void {
  console.log(`\n${id}: ${title}`);
  const width = Math.max(...rows.map((row) => row.title.length), 0);
  const notes: string[] = [];
  console.log(`  ${''.padEnd(width)}${['min', 'median', 'max'].map((head) => head.padStart(12)).join('')}`);
  for (const row of rows) {
    const mark = row.note === undefined ? '' : ` [${noteNumber(notes, row.note)}]`;
    console.log(`  ${row.title.padEnd(width)}${figures(row)}${mark}`);
  }
  notes.forEach((note, index) => console.log(`  [${index + 1}] ${note}`));
}

/** Serializes the results, including every sample. */
export function toJson(results: {
  before: Environment;
  after: Environment;
  tookS: number;
  repeats: number;
  rows: readonly Row[];
}): string {
  return `${JSON.stringify(results, undefined, 2)}\n`;
}

function figures({ summary, unit, ratio, beside, notMeasured }: Row): string {
  if (!summary) return `  not measured: ${notMeasured}`;
  const { min, median, max } = summary;
  const cells = [min, median, max].map((value) => formatted(value, unit).padStart(12)).join('');
  const share = ratio ? `   ${ratio.median.toFixed(2)} of ${beside}` : '';
  return `${cells} ${unit.padEnd(5)}${share}`;
}

function formatted(value: number, unit: Unit): string {
  const maximumFractionDigits = (unit === 'ms' || unit === 'µs') && value < 100 ? 2 : 0;
  return value.toLocaleString('en-US', { maximumFractionDigits, useGrouping: true });
}

function noteNumber(notes: string[], note: string): number {
  if (!notes.includes(note)) notes.push(note);
  return notes.indexOf(note) + 1;
}
