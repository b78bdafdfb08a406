// Written against 0.2.0. Never changed: see the README of the folder above.
import { Injectable } from '@nestjs/common';
import { SwarmCron, type SwarmCronOptions, SwarmSingleton, SwarmTick } from 'nestjs-swarm';

const nightly: SwarmCronOptions = {
  name: 'reports',
  timeZone: 'Europe/Berlin',
  disabled: false,
  rerun: true,
  lateMs: 60_000,
};

@Injectable()
export class Reports {
  @SwarmCron('0 3 * * *', nightly)
  async sendAll({ at, signal }: SwarmTick): Promise<string> {
    signal.throwIfAborted();
    return at.toISOString();
  }

  @SwarmCron('*/10 * * * * *')
  poll(): void {}

  @SwarmSingleton({ name: 'listener' })
  async listen(signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
  }

  @SwarmSingleton()
  watch(): void {}
}

/** A unit test calls the method with a tick of its own. */
export const sent = new Reports().sendAll({ at: new Date(), signal: new AbortController().signal });
