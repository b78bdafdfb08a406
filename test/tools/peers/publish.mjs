// Generates the docs' tables and charts from saved results, without measuring: `node test/tools/peers/publish.mjs results.json`.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from './harness/install.mjs';
import { headlinesOf, ratiosOf } from './report/headlines.mjs';
import { writeReport, writeSection } from './report/write-report.mjs';

const [file] = process.argv.slice(2);
if (file === undefined) throw new Error('pass a results file');
const results = JSON.parse(readFileSync(file, 'utf8'));
writeSection(join(ROOT, 'README.md'), headlinesOf(results));
writeReport(results, join(ROOT, 'docs/reference/performance.md'), ratiosOf(results));
