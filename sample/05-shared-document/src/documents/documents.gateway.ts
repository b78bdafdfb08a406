import type { Server } from 'node:http';
import { Injectable, Logger, type OnApplicationBootstrap } from '@nestjs/common';
import { HttpAdapterHost } from '@nestjs/core';
import { defer, fromEvent, ignoreElements, merge, mergeMap, type Observable, takeUntil } from 'rxjs';
import { type WebSocket, WebSocketServer } from 'ws';
import * as Y from 'yjs';
import { DocumentPipe } from './document.pipe.js';
import { isAwareness, QUERY_AWARENESS, syncMessage, updateIn } from './protocol.js';

/** The limit for one message from a client, and for the messages that a slow client hasn't read yet. */
const MAX_BYTES = 8 * 1024 * 1024;
const TRY_AGAIN_LATER = 1013;

/**
 * Connects `y-websocket` clients at `/documents/:id` to the document's worker, whichever node hosts it. Their messages are
 * binary, so this uses `ws` instead of a Nest adapter.
 */
@Injectable()
export class DocumentsGateway implements OnApplicationBootstrap {
  private readonly logger = new Logger(DocumentsGateway.name);
  private readonly sockets = new WebSocketServer({ noServer: true, maxPayload: MAX_BYTES });

  constructor(
    private readonly http: HttpAdapterHost,
    private readonly documents: DocumentPipe,
  ) {}

  onApplicationBootstrap(): void {
    const server: Server = this.http.httpAdapter.getHttpServer();
    server.on('upgrade', (request, connection, head) => {
      const [, id = ''] = /^\/documents\/([^?]*)/.exec(request.url ?? '') ?? [];
      this.sockets.handleUpgrade(request, connection, head, (socket) => this.serve(socket, id));
    });
  }

  private serve(socket: WebSocket, id: string): void {
    // After any failure, including this node's shutdown, the client reconnects and sends what the document lacks.
    const fail = (error: unknown) => {
      this.logger.warn(`Disconnecting an editor: ${String(error)}`);
      socket.close(TRY_AGAIN_LATER);
    };
    socket.on('error', fail);
    defer(() => this.exchange(socket, id))
      .pipe(takeUntil(fromEvent(socket, 'close')))
      .subscribe({
        next: (message) => (socket.bufferedAmount > MAX_BYTES ? socket.terminate() : socket.send(message)),
        error: fail,
      });
  }

  /** Passes a client's messages to the worker, and emits the messages for the client. */
  private exchange(socket: WebSocket, id: string): Observable<Uint8Array> {
    const document = this.documents.transform(id);

    const received = fromEvent(socket, 'message', ({ data }: { data: Buffer }) => Buffer.from(data)).pipe(
      mergeMap(async (message) => {
        const update = updateIn(message);
        if (update) await document.call('edit', update);
        else if (isAwareness(message)) document.cast('announce', message);
      }),
      ignoreElements(),
    );

    // A snapshot comes first, and again after a move or a crash. Yjs ignores the parts that a client already has.
    const edits = document.feed('edits', { snapshot: 'content' }).pipe(
      mergeMap(({ type, data }) => {
        if (type === 'event') return [syncMessage('update', data)];
        return [syncMessage('reply', data), syncMessage('request', Y.encodeStateVectorFromUpdate(data))];
      }),
    );

    const presence = document.feed('presence').pipe(
      mergeMap((item) => {
        if (item.type === 'event') return [item.data];
        document.cast('announce', QUERY_AWARENESS); // The worker doesn't keep cursors, so ask the other clients.
        return [];
      }),
    );

    return merge(received, edits, presence);
  }
}
