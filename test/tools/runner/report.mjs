// Collects the results and durations of a run, and prints them at its end, because CI systems show only the tail of a log.
import { relative } from 'node:path';

const SLOWEST_SPECS = 20;
const MESSAGE_CHARS = 1_000;

export class Report {
  passed = 0;
  /** A description of each failure. */
  failures = [];
  #steps = [];
  #specs = [];

  addStep(title, ms) {
    this.#steps.push({ title, ms });
  }

  /** Counts a command as one test. */
  addCheck(title, ok) {
    if (ok) this.passed++;
    else this.failures.push(title);
  }

  /** Counts each test in the output of Vitest's JSON reporter. */
  addTests(title, ok, { numPassedTests, numFailedTests, testResults }) {
    this.passed += numPassedTests;
    this.failures.push(...testResults.flatMap(failedTestsOf));
    for (const { name, startTime, endTime } of testResults)
      this.#specs.push({ title: relative('.', name), ms: endTime - startTime });
    if (ok || numFailedTests > 0) return;
    // A file that fails to load, or an error outside a test, fails the run without failing any test.
    const failed = testResults.filter(({ status }) => status === 'failed');
    const causes = failed.map(({ name, message }) => `${relative('.', name)}: ${message || 'a hook failed'}`);
    this.failures.push([`${title}: an error outside a test`, ...causes].join('\n'));
  }

  /** The last line is "N passed, N failed". */
  print() {
    const slowest = this.#specs.toSorted((a, b) => b.ms - a.ms).slice(0, SLOWEST_SPECS);
    printDurations(`The ${slowest.length} slowest specs:`, slowest);
    printDurations('Steps, some of which overlap:', [
      ...this.#steps,
      { title: 'total', ms: performance.now() },
    ]);
    for (const failure of this.failures) console.log(`\nFAILED ${failure}`);
    console.log(`\n${this.passed} passed, ${this.failures.length} failed`);
  }
}

function failedTestsOf({ name, assertionResults }) {
  return assertionResults
    .filter(({ status }) => status === 'failed')
    .map(({ fullName, failureMessages }) => {
      const message = failureMessages.join('\n').slice(0, MESSAGE_CHARS);
      return `${relative('.', name)}: ${fullName}\n${message}`;
    });
}

function printDurations(heading, rows) {
  console.log(`\n${heading}`);
  for (const { title, ms } of rows) console.log(`${(ms / 1_000).toFixed(1).padStart(8)} s  ${title}`);
}
