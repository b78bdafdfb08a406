import { ConflictException } from '@nestjs/common';
import { MessagePattern, Payload } from '@nestjs/microservices';
import { context, type HrTime, propagation, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import { NodeTracerProvider, type ReadableSpan } from '@opentelemetry/sdk-trace-node';
import { firstValueFrom } from 'rxjs';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { promiseWithResolvers } from '../../../lib/common/runtime/promise-with-resolvers.js';
import { ReadOnly, SwarmGroups, SwarmState, SwarmWorker } from '../../../lib/index.js';
import { openTelemetry } from '../../../lib/opentelemetry/index.js';
import { PATIENCE_MS } from '../../e2e/support/patience.js';
import { eventually } from '../../support/eventually.js';
import { spanTree } from '../../support/span-tree.js';
import { collect, startCluster } from '../support/readers.js';

let spans: ReadableSpan[];
let openSpans: number;
/** The span processor's hook that throws. */
let brokenHook: 'onStart' | 'onEnd' | undefined;
let gate = promiseWithResolvers<void>();

beforeEach(() => {
  [spans, openSpans, brokenHook, gate] = [[], 0, undefined, promiseWithResolvers<void>()];
  const processor = {
    onStart() {
      if (brokenHook === 'onStart') throw new Error('broken');
      openSpans++;
    },
    onEnd(span: ReadableSpan) {
      if (brokenHook === 'onEnd') throw new Error('broken');
      openSpans--;
      spans.push(span);
    },
    forceFlush: async () => undefined,
    shutdown: async () => undefined,
  };
  new NodeTracerProvider({ spanProcessors: [processor] }).register();
});
afterEach(() => {
  for (const api of [trace, context, propagation]) api.disable();
});

@SwarmWorker()
class Till {
  @SwarmState() private count = 0;

  @MessagePattern('add')
  add() {
    trace.getTracer('app').startSpan('query').end();
    return ++this.count;
  }

  @ReadOnly()
  @MessagePattern('total')
  total() {
    return this.count;
  }

  @MessagePattern('hold')
  hold() {
    return gate.promise;
  }

  @MessagePattern('fail')
  fail(@Payload() isDeliberate: boolean) {
    throw isDeliberate ? new ConflictException('closed') : new RangeError('overflow');
  }

  @MessagePattern('receipts')
  async *receipts(@Payload() fails: boolean) {
    yield 1;
    await gate.promise;
    if (fails) throw new RangeError('jammed');
  }

  @MessagePattern('baggage')
  baggage() {
    const entries = propagation.getBaggage(context.active())?.getAllEntries() ?? [];
    return entries.map(([key]) => key);
  }
}

async function start(node = 1) {
  const started = await startCluster(node + 1, [Till], {
    callTimeoutMs: PATIENCE_MS,
    telemetry: openTelemetry(),
  });
  const till = await started.registry(0).register(started.nameOn(node), Till);
  return { ...started, till, groups: started.cluster.app(0).get(SwarmGroups, { strict: false }) };
}

/** Waits for all spans to end, and then takes them as a tree. */
async function takeTree(): Promise<string[]> {
  await eventually(() => expect(openSpans).toBe(0));
  return spanTree(
    spans.splice(0).map((span) => {
      const kind = span.kind === SpanKind.INTERNAL ? '' : ` ${SpanKind[span.kind]}`;
      const error =
        span.status.code === SpanStatusCode.ERROR ? ` ${String(span.attributes['error.type'])}` : '';
      return {
        id: span.spanContext().spanId,
        parent: span.parentSpanContext?.spanId,
        label: span.name + kind + error,
      };
    }),
  );
}

const callTree = (method: string, errors: { client?: string; server?: string } = {}) =>
  [
    `${method} CLIENT ${errors.client ?? ''}`,
    `  ${method} SERVER ${errors.server ?? ''}`,
    `    handler ${errors.server ?? ''}`,
    '    mailbox',
    '    save',
  ].map((line) => line.trimEnd());

const spanOf = (name: string, kind = SpanKind.INTERNAL) =>
  spans.findLast((span) => span.name === name && span.kind === kind)!;
const nanosOf = ([seconds, nanos]: HrTime) => BigInt(seconds) * 1_000_000_000n + BigInt(nanos);

it.each([
  ['local', 0],
  ['remote', 1],
])(
  "splits a %s call into the mailbox, the handler, and the save, below the caller's span",
  async (_, node) => {
    const { till, swarm } = await start(node);
    await trace
      .getTracer('app')
      .startActiveSpan('request', (span) => till.call('add').finally(() => span.end()));

    const [client, server] = [spanOf('Till/add', SpanKind.CLIENT), spanOf('Till/add', SpanKind.SERVER)];
    expect(client.instrumentationScope.name).toBe('nestjs-swarm');
    expect(client.attributes).toEqual({
      'rpc.system.name': 'nestjs-swarm',
      'rpc.method': 'Till/add',
      'nestjs_swarm.worker.name': till.name,
      'nestjs_swarm.worker.type': 'Till',
    });
    expect(server.attributes).toEqual({ ...client.attributes, 'nestjs_swarm.node.id': swarm(node).self.id });
    const phases = ['mailbox', 'handler', 'save'].map((name) => spanOf(name));
    expect([...phases.map(({ startTime }) => startTime), server.endTime]).toEqual([
      server.startTime,
      ...phases.map(({ endTime }) => endTime),
    ]);
    expect(await takeTree()).toEqual([
      'request',
      '  Till/add CLIENT',
      '    Till/add SERVER',
      '      handler',
      '        query',
      '      mailbox',
      '      save',
    ]);
  },
);

it('counts the wait behind another handler as time in the mailbox', async () => {
  const { till } = await start(0);
  const [held, queued] = [till.call('hold'), till.call('add')];
  await till.call('total');
  gate.resolve();
  await Promise.all([held, queued]);
  const phaseOf = (method: string, name: string) =>
    spans.find(
      (span) =>
        span.name === name &&
        span.parentSpanContext?.spanId === spanOf(method, SpanKind.SERVER).spanContext().spanId,
    )!;
  // The second message was queued before the first one's handler started, and left after it had ended.
  const [waited, ran] = [phaseOf('Till/add', 'mailbox'), phaseOf('Till/hold', 'handler')];
  expect(nanosOf(waited.duration)).toBeGreaterThan(nanosOf(ran.duration));
});

it('traces casts and group messages', async () => {
  const { till, groups } = await start();
  await groups.join('tills', till);
  const consumed = ['  process Till/total CONSUMER', '    handler', '    mailbox'];
  const consumer = () =>
    eventually(() => expect(spanOf('process Till/total', SpanKind.CONSUMER)).toBeDefined());

  till.cast('total');
  await consumer();
  const producer = spanOf('cast Till/total', SpanKind.PRODUCER);
  expect(producer.attributes).toMatchObject({
    'messaging.system.name': 'nestjs-swarm',
    'messaging.operation.name': 'cast',
    'messaging.operation.type': 'send',
    'messaging.destination.name': 'Till/total',
  });
  expect(spanOf('process Till/total', SpanKind.CONSUMER).links).toMatchObject([
    { context: { spanId: producer.spanContext().spanId } },
  ]);
  expect(await takeTree()).toEqual(['cast Till/total PRODUCER', ...consumed]);

  groups.publish('tills', 'total');
  await consumer();
  expect(await takeTree()).toEqual(['publish total PRODUCER', ...consumed]);

  await groups.multiCall('tills', 'total');
  expect(spanOf('total', SpanKind.CLIENT).attributes['nestjs_swarm.group.name']).toBe('tills');
  expect(await takeTree()).toEqual(['total CLIENT', ...callTree('Till/total').slice(1)]);
});

it('traces a stream until it is canceled, completes, or fails, and no subscription', async () => {
  const { till } = await start();
  await firstValueFrom(till.stream('receipts', false));
  gate.resolve();
  expect(await takeTree()).toEqual(callTree('Till/receipts'));
  await collect(till.stream('receipts', false));
  expect(await takeTree()).toEqual(callTree('Till/receipts'));
  await expect(collect(till.stream('receipts', true))).rejects.toThrow('jammed');
  expect(await takeTree()).toEqual(callTree('Till/receipts', { client: 'RangeError', server: 'RangeError' }));
  await firstValueFrom(till.live('total'));
  expect(await takeTree()).toEqual([]);
});

it('records errors, but an HttpException below 500 only for the caller', async () => {
  const { till, registry } = await start();
  await expect(till.call('fail', false)).rejects.toThrow('overflow');
  expect(spanOf('handler').events).toMatchObject([
    {
      name: 'exception',
      attributes: { 'exception.stacktrace': expect.stringContaining('Till.fail') as string },
    },
  ]);
  expect(await takeTree()).toEqual(callTree('Till/fail', { client: 'RangeError', server: 'RangeError' }));

  await expect(till.call('fail', true)).rejects.toThrow('closed');
  expect(await takeTree()).toEqual(callTree('Till/fail', { client: 'ConflictException' }));

  await expect(registry(0).call(till.name, 'invented')).rejects.toThrow('invented');
  expect(spans[0]?.attributes).toMatchObject({
    'rpc.method': '_OTHER',
    'rpc.method_original': 'Till/invented',
  });
  expect(await takeTree()).toEqual(['nestjs-swarm CLIENT UnknownPatternError']);

  expect(() => registry(0).cast(till.name, 'add', () => undefined)).toThrow('data');
  expect(await takeTree()).toEqual(['cast Till/add PRODUCER UnserializableError']);
});

it('ends the spans of a call that is canceled while its handler runs', async () => {
  const { till } = await start(0);
  const controller = new AbortController();
  const call = till.call('hold', undefined, { signal: controller.signal });
  await eventually(() => expect(openSpans).toBe(3));
  controller.abort(new TypeError('no longer needed'));
  await expect(call).rejects.toThrow('no longer needed');
  gate.resolve();
  expect(await takeTree()).toEqual(
    expect.arrayContaining(['Till/hold CLIENT TypeError', '    handler', '    mailbox']),
  );
});

it('passes baggage on, and drops it if it is too large', async () => {
  const { till } = await start();
  const callWith = (entries: Record<string, { value: string }>) =>
    context.with(propagation.setBaggage(context.active(), propagation.createBaggage(entries)), () =>
      till.call('baggage'),
    );
  const large = { value: 'x'.repeat(4_000) };
  expect(await callWith({ plan: { value: 'pro' } })).toEqual(['plan']);
  await takeTree();
  expect(await callWith({ one: large, two: large })).toEqual([]);
  expect(await takeTree()).toEqual(callTree('Till/baggage'));
});

it('delivers messages if the trace is not sampled, a span processor throws, or there is no SDK', async () => {
  const { till, errors } = await start();
  const unsampled = { traceId: '1'.repeat(32), spanId: '1'.repeat(16), traceFlags: 0 };
  expect(await context.with(trace.setSpanContext(context.active(), unsampled), () => till.call('add'))).toBe(
    1,
  );
  for (brokenHook of ['onStart', 'onEnd'] as const) expect(await till.call('total')).toBe(1);
  brokenHook = undefined;
  trace.disable();
  expect(await till.call('add')).toBe(2);
  expect([spans, errors]).toEqual([[], []]);
});
