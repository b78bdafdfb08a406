import type { Socket } from 'node:net';

/** Parses each line that arrives on a socket. */
export function onJsonLine(socket: Socket, received: (value: unknown) => void): void {
  let rest = '';
  socket.setEncoding('utf8').on('data', (chunk: string) => {
    const lines = chunk.split('\n');
    lines[0] = rest + lines[0];
    rest = lines.pop()!;
    for (const line of lines) received(JSON.parse(line));
  });
}
