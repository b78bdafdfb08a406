import { BenchProcess } from './bench-process.js';

const BYTES = 50;
const IN_FLIGHT = 64;
const SAMPLE_MS = 300;
const WARM_UP_MS = 1_500;

/** Two processes that echo messages over bare sockets. Their rate is the machine's current speed. */
export class Echo {
  private constructor(
    private readonly server: BenchProcess,
    private readonly client: BenchProcess,
  ) {}

  /** Starts the processes, and warms up their JIT compilers. */
  static async start(): Promise<Echo> {
    const server = await BenchProcess.start('echo-server');
    const echo = new Echo(server, await BenchProcess.start('echo-client', { PORT: server.address }));
    await echo.rate(WARM_UP_MS);
    return echo;
  }

  /** Returns echoes per second. */
  rate(forMs = SAMPLE_MS): Promise<number> {
    return this.client.ask<number>('echoRate', BYTES, IN_FLIGHT, forMs);
  }

  async end(): Promise<void> {
    await this.client.end();
    await this.server.end();
  }
}
