import type { Server } from 'node:http';
import type { INestApplication } from '@nestjs/common';

/**
 * Closes an application without waiting for its clients. When an unread response is garbage-collected, `fetch` opens a
 * connection that sends nothing, and an HTTP server waits for that.
 */
export function closeApp(app: INestApplication): Promise<void> {
  const server = app.getHttpServer() as Server;
  server.on('connection', (socket) => socket.destroy()).closeAllConnections();
  return app.close();
}
