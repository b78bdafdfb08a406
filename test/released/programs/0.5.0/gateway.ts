// Written against 0.5.0. Never changed: see the README of the folder above.
import type { DynamicModule } from '@nestjs/common';
import {
  type ApiOf,
  type Grant,
  SwarmGateway,
  type SwarmGatewayLimits,
  SwarmGatewayModule,
  type SwarmGatewayOptions,
  type Ticket,
} from 'nestjs-swarm/gateway';
import { Room } from './workers.js';

const limits: SwarmGatewayLimits = {
  frameBytes: 4_096,
  framesPerSecond: 50,
  requests: 64,
  connectionsPerCaller: 4,
};
const options: SwarmGatewayOptions = {
  secret: ['new', 'old'],
  path: '/live',
  origins: ['https://example.com'],
  ticketTtlMs: 60_000,
  limits,
};

export const modules: DynamicModule[] = [
  SwarmGatewayModule.forRoot(options),
  SwarmGatewayModule.forRootAsync({
    imports: [],
    inject: ['SECRET'],
    useFactory: (secret: string) => ({ secret }),
  }),
];

const grant = {
  caller: { id: 'ada' },
  create: { args: { topic: 'tea' } },
  call: ['say'],
  cast: ['tidy'],
  live: ['recent', 'visitors'],
  stream: ['replay'],
  feed: { said: 'recent' },
  data: { tidy: 100 },
  presence: 'Ada',
  expiresAt: new Date(0),
} as const satisfies Grant<Room>;

export type RoomApi = ApiOf<Room, typeof grant>;

export function ticketFor(gateway: SwarmGateway, id: string): Ticket<RoomApi> {
  return gateway.ticket(`room:${id}`, Room, grant);
}

export const textOf = ({ ticket }: Ticket): string => ticket;

export function typesOf({ call, cast, live, stream, feed, presence }: RoomApi): unknown[] {
  return [
    [call.say.args[0], call.say.result] satisfies [string, number],
    cast.tidy.args satisfies [undefined?],
    [live.recent.args[0], live.recent.result] satisfies [number, string[]],
    [stream.replay.args[0], stream.replay.result] satisfies [number, string],
    [feed.said.snapshot, feed.said.event] satisfies [string[], string],
    [presence.data.x, presence.user] satisfies [number, string],
  ];
}
