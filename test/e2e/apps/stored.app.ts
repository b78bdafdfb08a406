// Like `state.app`, but persists state to a store.
import 'reflect-metadata';
import { Module } from '@nestjs/common';
import { SwarmModule } from 'nestjs-swarm';
import { serveTallies } from './state/serve-tallies.js';
import { Tally } from './state/tally.worker.js';
import { storeOfTest } from './support/store.js';
import { swarmOptions } from './support/swarm-options.js';
import { ItemizedTally } from './state/itemized-tally.worker.js';

@Module({
  imports: [SwarmModule.forRoot({ ...swarmOptions(), store: storeOfTest() })],
  providers: [process.env['COLLECTIONS'] === 'true' ? ItemizedTally : Tally],
})
class AppModule {}

await serveTallies(AppModule);
