// Builds whatever is out of date, and runs the benchmarks: `npm run bench -- [--only calls] [--repeats 5]
// [--json file] [--profile folder]`.
import { buildApplications } from '../build.mjs';

await buildApplications();
await import(new URL('../../../build/test/tools/bench/main.js', import.meta.url).href);
