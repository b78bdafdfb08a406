// The baseline for feeds: one Redis subscription per process, which an RxJS Subject fans out.
import { Redis } from 'ioredis';
import { startWith, Subject } from 'rxjs';
import { fanOutOperations } from './fan-out-operations.js';
import { serve } from './serve.js';

const CHANNEL = 'events';

const publisher = new Redis(Number(process.env['PORT']), '127.0.0.1');
const subscriber = publisher.duplicate();
const events = new Subject<{ type: string; data: unknown }>();
subscriber.on('message', (_channel, text) => events.next({ type: 'event', data: JSON.parse(text) }));
await subscriber.subscribe(CHANNEL);

serve(
  '',
  fanOutOperations(
    () => events.pipe(startWith({ type: 'snapshot', data: {} })),
    (event) => publisher.publish(CHANNEL, JSON.stringify(event)),
  ),
);
