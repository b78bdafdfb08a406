// Real clients, gateways, and WebSockets in virtual time. A test can stall or slow down their wires, and pause a page's
// scripts. The two gateways share a node, but like those of two nodes, they know nothing of each other's connections.
import { AsyncLocalStorage } from 'node:async_hooks';
import { createServer, type Server } from 'node:http';
import { performance } from 'node:perf_hooks';
import { Duplex } from 'node:stream';
import { expect, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { createClient, type RemoteWorker, type SwarmClient } from '../../../../lib/client/index.js';
import { NodeRuntime } from '../../../../lib/common/runtime/node-runtime.js';
import { GatewayLifecycle } from '../../../../lib/gateway/gateway-lifecycle.js';
import { GatewayServer } from '../../../../lib/gateway/gateway-server.js';
import { SwarmRegistry } from '../../../../lib/index.js';
import { Site, type SiteOptions } from './site.js';
import { Books, Wallet } from './wallet.js';

const STEP_MS = 25;
/** The page whose script is running. */
const scripts = new AsyncLocalStorage<Tab>();

/** One direction of a connection, with an unlimited buffer. `null` is its end. */
class Wire {
  readonly chunks: Array<Buffer | null> = [];
  isStalled = false;
  bytesPerSecond = Infinity;
  /** Everything that has been written. */
  text = '';
  readonly sender: Duplex = new Duplex({
    allowHalfOpen: false,
    read() {},
    write: (chunk: Buffer, _, done) => {
      this.text += chunk.toString('latin1');
      done(void this.chunks.push(chunk));
    },
    final: (done) => done(void this.chunks.push(null)),
    destroy: (_, done) => done(void this.chunks.push(null)),
  });

  deliverTo(receiver: Duplex): void {
    for (
      let left = (this.bytesPerSecond * STEP_MS) / 1_000;
      left > 0 && !this.isStalled && this.chunks.length > 0;
    ) {
      const chunk = this.chunks.shift();
      if (chunk && chunk.length > left) this.chunks.unshift(chunk.subarray(left));
      receiver.push(chunk ? chunk.subarray(0, left) : null);
      left -= chunk?.length ?? 0;
    }
  }
}

export class Line {
  readonly up = new Wire();
  readonly down = new Wire();
  readonly socket: WebSocket;

  constructor(url: string, server: Server) {
    server.emit('connection', this.down.sender);
    this.socket = new WebSocket(url, { createConnection: () => this.up.sender as never });
  }

  stall(isStalled = true): void {
    this.up.isStalled = this.down.isStalled = isStalled;
  }
}

export class Tab {
  readonly client: SwarmClient;
  readonly wallet: RemoteWorker;
  readonly lines: Line[] = [];
  readonly window = new EventTarget();
  /** The tasks that wait while the page's scripts are paused. The browser still answers pings. */
  private held: Array<() => void> | undefined;

  constructor(
    web: VirtualWeb,
    public user: string,
  ) {
    const connect = (url: string): object => {
      const line = scripts.exit(() => new Line(url, web.servers[this.lines.length % 2]!));
      this.lines.push(line);
      return {
        send: (text: string) => line.socket.send(text),
        close: (code: number) => line.socket.close(code),
        addEventListener: (type: 'message', listener: (event: unknown) => void) =>
          line.socket.addEventListener(type, (event) => this.task(() => listener(event))),
      };
    };
    this.client = createClient({
      url: 'ws://127.0.0.1/swarm',
      fetch: async (name) => ({ status: 200, json: async () => web.ticket(name, this.user) }),
      WebSocket: function Socket(url: string) {
        return connect(url);
      } as never,
    });
    this.wallet = this.client.worker('wallet');
  }

  get line(): Line {
    return this.lines.at(-1)!;
  }

  get isPaused(): boolean {
    return this.held !== undefined;
  }

  /** Runs the page's code, so that its timers and listeners belong to the page. */
  run<T>(script: (wallet: RemoteWorker) => T): T {
    return scripts.run(this, script, this.wallet);
  }

  task(script: () => void): void {
    if (this.held) this.held.push(script);
    else this.run(script);
  }

  fire(type: string): void {
    this.task(() => this.window.dispatchEvent(new Event(type)));
  }

  pause(): void {
    this.held ??= [];
  }

  resume(): void {
    const { held = [] } = this;
    this.held = undefined;
    for (const script of held) this.run(script);
  }
}

export class VirtualWeb {
  readonly servers = [createServer(), createServer()];
  readonly tabs: Tab[] = [];
  readonly gateways: GatewayServer[] = [];
  site!: Site;

  static async start(options?: SiteOptions): Promise<VirtualWeb> {
    useVirtualTime();
    const web = new VirtualWeb();
    const site = (web.site = await web.settle(
      Site.start({ module: { providers: [Wallet, Books] }, ...options }),
    ));
    const { access, tickets, refreshes, options: resolved } = site.app.get(GatewayLifecycle);
    const services = {
      swarm: site.app.get(SwarmRegistry),
      access,
      tickets,
      refreshes,
      missed: { areKnownFor: () => true, catchingUp: undefined },
      isUnavailable: () => false,
    };
    const record = (line: string): void => void (site.logs as string[]).push(line);
    for (const server of web.servers) {
      web.gateways.push(new GatewayServer(resolved, services, { warn: record, error: record } as never));
      web.gateways.at(-1)!.attach(server);
    }
    onTestFinished(() => web.close());
    return web;
  }

  get books(): Books {
    return this.site.app.get(Books);
  }

  /** Calls the wallet from the server. */
  ask(method: string, data?: unknown): Promise<unknown> {
    return this.settle(this.site.app.get(SwarmRegistry).ref('wallet', 'Wallet').call(method, data));
  }

  ticket(name: string, user: string): unknown {
    const writes = ['pay', 'checkOut', 'note', 'ponder'] as const;
    return this.site.gateway.ticket(name, Wallet, {
      ...{ caller: { id: user }, create: true, call: [...writes, 'online'], cast: [...writes, 'peek'] },
      ...{ live: ['view', 'countAfter'], feed: { payments: true }, presence: user },
    });
  }

  newTab(user = 'ann'): Tab {
    this.tabs.push(new Tab(this, user));
    return this.tabs.at(-1)!;
  }

  /** Returns a page that is connected, and follows the members so that it stays so. */
  async open(user?: string): Promise<Tab> {
    const tab = this.newTab(user);
    tab.run((wallet) => wallet.members().subscribe({}));
    await this.settle(tab.run((wallet) => wallet.call('online')));
    return tab;
  }

  async advance(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += STEP_MS) {
      for (const { up, down } of this.tabs.flatMap(({ lines }) => lines)) {
        up.deliverTo(down.sender);
        down.deliverTo(up.sender);
      }
      // The node would take a step of time within its work for an overload.
      for (let ticks = 0; ticks < 4; ticks++) await new Promise(setImmediate);
      vi.advanceTimersByTime(STEP_MS);
    }
  }

  /** Lets time pass until the promise has settled. */
  async settle<T>(promise: Promise<T>, withinMs = Infinity): Promise<T> {
    const state = { isSettled: false };
    void Promise.allSettled([promise]).then(() => (state.isSettled = true));
    for (let passed = 0; !state.isSettled; passed += STEP_MS) {
      if (passed > withinMs) expect.fail(`not settled within ${withinMs} ms`);
      await this.advance(STEP_MS);
    }
    return promise;
  }

  close(): Promise<void> {
    for (const { client } of this.tabs) client.close();
    for (const gateway of this.gateways) gateway.close();
    return this.settle(this.site.close());
  }
}

function useVirtualTime(): void {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'Date'] });
  const { now } = performance;
  const offset = Math.ceil(performance.now()) - Date.now();
  performance.now = () => Date.now() + offset;
  const { setTimeout: set, clearTimeout: clear } = globalThis;
  const timers = vi.spyOn(NodeRuntime.prototype, 'after').mockImplementation((ms, task) => {
    const timer = set(task, ms);
    return { cancel: () => clear(timer) };
  });
  const cleared = new Set<unknown>();
  vi.stubGlobal('setTimeout', (task: (...args: unknown[]) => void, ms: number, ...args: unknown[]) => {
    const tab = scripts.getStore();
    const timer: unknown = set(
      tab ? () => tab.task(() => cleared.has(timer) || task(...args)) : task,
      ms,
      ...args,
    );
    return timer;
  });
  vi.stubGlobal('clearTimeout', (timer: NodeJS.Timeout) => {
    cleared.add(timer);
    clear(timer);
  });
  for (const method of ['addEventListener', 'removeEventListener'] as const)
    vi.stubGlobal(method, (type: string, listener: () => void) =>
      scripts.getStore()?.window[method](type, listener),
    );
  onTestFinished(() => {
    performance.now = now;
    timers.mockRestore();
    vi.unstubAllGlobals();
    vi.useRealTimers();
  });
}
