// Written against 0.5.0. Never changed: see the README of the folder above.
import {
  type ClientOptions,
  createClient,
  type RemoteFeedItem,
  type RemoteMember,
  type RemoteSeat,
  type RemoteWorker,
  type Source,
  type SourceObserver,
  type SwarmClient,
  SwarmClientError,
} from 'nestjs-swarm/client';
import { type SourceState, useFeed, useLive, useSeat } from 'nestjs-swarm/react';
import { WebSocket } from 'ws';
import type { RoomApi, ticketFor } from './gateway.js';
import type { Cursor } from './workers.js';

const options: ClientOptions = { url: 'ws://localhost/live', fetch: (url) => fetch(url), WebSocket };
const client: SwarmClient = createClient(options);
const room: RemoteWorker<RoomApi> = client.worker<ReturnType<typeof ticketFor>>('/rooms/1/ticket');

export async function chat(signal: AbortSignal): Promise<string[]> {
  const lines: string[] = [];
  const observer: SourceObserver<RemoteFeedItem<string[], string>> = {
    next: (item) => void (item.type === 'snapshot' ? lines.push(...item.data) : lines.push(item.data)),
    error: ({ name, status, code, body }) =>
      void lines.push(`${name} ${status.toFixed()} ${code?.trim()} ${String(body)}`),
    complete: () => client.close(),
  };
  const unsubscribe: () => void = room.feed('said', 10).subscribe(observer);
  const count: number = await room.call('say', 'hello', { timeoutMs: 1_000 });
  room.cast('tidy');
  for await (const line of room.stream('replay', count, { signal })) lines.push(line);
  unsubscribe();
  return lines;
}

export async function visit(): Promise<boolean> {
  const seat: RemoteSeat<Cursor> = room.enter({ x: 0 });
  const members: Source<Array<RemoteMember<Cursor, string>>> = room.members();
  seat.update({ x: members.key.length });
  members.subscribe({ next: (all) => all.every(({ isSelf }) => isSelf) && seat.leave() });
  return (await seat.ended) instanceof SwarmClientError;
}

export function useRoom(): [string[] | undefined, number | undefined, boolean, (cursor: Cursor) => void] {
  const { data, error, isDone }: SourceState<string[]> = useFeed(room.feed('said', 10), (lines, line) => [
    ...lines,
    line,
  ]);
  const isConnected: boolean | undefined = useLive(client.connected).data;
  const recent = useLive(isConnected ? room.live('recent', 1) : undefined);
  return [data ?? recent.data, error?.status, isDone, useSeat(room, { x: 0 })];
}
