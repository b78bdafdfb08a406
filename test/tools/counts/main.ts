// Prints the counts of all operations as JSON. `check.mjs` runs this with the V8 flags that it needs.
import 'reflect-metadata';
// This starts the coverage, which must happen before V8 compiles the library.
import './meter.js';

const { countMembershipChanges } = await import('./membership.js');
const { countMessages } = await import('./messages.js');
const { countTraffic } = await import('./traffic.js');
const { countWakes } = await import('./wakes.js');

const wakes = await countWakes();
const changes = await countMembershipChanges();
const counts = { ...(await countMessages()), ...changes, ...(await countTraffic()), ...wakes };
process.stdout.write(JSON.stringify(counts), () => process.exit(0));
