// Runs workers whose state must survive crashes, and callers that track the expected totals.
import 'reflect-metadata';
import { Module } from '@nestjs/common';
import { SwarmModule } from 'nestjs-swarm';
import { serveTallies } from './state/serve-tallies.js';
import { PackedTally, Tally } from './state/tally.worker.js';
import { swarmOptions } from './support/swarm-options.js';
import { ItemizedTally } from './state/itemized-tally.worker.js';

@Module({
  imports: [SwarmModule.forRoot(swarmOptions())],
  providers: [
    process.env['PACKS'] === 'true'
      ? PackedTally
      : process.env['COLLECTIONS'] === 'true'
        ? ItemizedTally
        : Tally,
  ],
})
class AppModule {}

await serveTallies(AppModule);
