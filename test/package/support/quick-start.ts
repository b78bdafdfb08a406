import { waitUntil } from '../../support/wait-until.js';
import type { FreshApp } from './fresh-app.js';
import { codeBelow, type CodeBlock, QUICK_START, textOf } from './pages.js';
import { ServerProcess } from './server-process.js';

/** A response from the quick start's controller. */
export interface Counted {
  readonly name: string;
  readonly total: number;
  readonly node: string;
}

/** The documented (`told`) and actual (`given`) responses to one of the page's requests. */
export interface Answer {
  readonly told: Counted;
  readonly given: Counted;
}

/** Follows the quick start in a fresh application, block by block. */
export class QuickStart {
  readonly answers: Answer[] = [];
  /** The page's live query: its documented first event, and the text that it has received so far. */
  readonly live = { told: '', given: '' };
  /** The started processes, keyed by their port on the page, in start order. */
  private readonly started = new Map<string, ServerProcess>();

  constructor(private readonly app: FreshApp) {}

  get processes(): ServerProcess[] {
    return [...this.started.values()];
  }

  async follow(): Promise<void> {
    // The first block of "Installation" packs the library, which FreshApp has already done.
    const [, ...blocks] = textOf(QUICK_START)
      .match(/^## .*/gm)!
      .flatMap((heading) => codeBelow(QUICK_START, heading));
    for (const block of blocks) {
      // Ctrl+C appears only in the prose.
      if (/^Stop the first process with Ctrl\+C\./m.test(block.introduction))
        await this.processes[0]?.end('SIGINT');
      await this.do(block);
    }
  }

  private async do({ language, code }: CodeBlock): Promise<void> {
    if (language === 'ts' || language === 'diff') return this.app.edit(language, code);
    if (language !== 'bash') throw new Error(`unsupported code block language "${language}":\n${code}`);
    const lines = code.trimEnd().split('\n');
    const servers = lines.filter((line) => line.startsWith('PORT='));
    for (const line of lines) if (!servers.includes(line)) await this.command(line);
    await Promise.all(servers.map((line) => this.start(line)));
    for (const server of this.processes) await server.printed(new RegExp(`\\b${this.processes.length} node`));
  }

  private async command(line: string): Promise<void> {
    // FreshApp pins this package, and install.spec.ts runs the command.
    if (line.includes('@nestjs/microservices@')) return;
    if (line.startsWith('curl -N ')) return this.subscribe(line);
    const [, port = '', path = '', told] =
      /^curl -X POST localhost:(\d+)\/(\S+) +# (\{.*\})/.exec(line) ?? [];
    if (told === undefined) return void (await this.app.command(line));
    const server = this.started.get(port);
    if (server === undefined) throw new Error(`no process was started for "${line}"`);
    this.answers.push({ told: JSON.parse(told) as Counted, given: await server.post<Counted>(path) });
  }

  /** Opens an SSE stream, and resolves once its first event has arrived. */
  private async subscribe(line: string): Promise<void> {
    const [, port = '', path = '', told = ''] = /^curl -N localhost:(\d+)\/(\S+) +# (.*)/.exec(line) ?? [];
    const response = await this.started.get(port)?.request('GET', path);
    if (!response?.body) throw new Error(`no process responded to "${line}"`);
    this.live.told = told;
    void response.body
      .pipeThrough(new TextDecoderStream())
      .pipeTo(new WritableStream({ write: (text) => void (this.live.given += text) }))
      .catch((error: unknown) => (this.live.given += String(error)));
    await waitUntil(() => this.live.given.includes('data:'), `"${line}" prints an event`);
  }

  /** Starts a process on a free port, because the page's port may be in use. */
  private async start(line: string): Promise<void> {
    const [, port, script] = /^PORT=(\d+) node (\S+)/.exec(line) ?? [];
    if (port === undefined || script === undefined)
      throw new Error(`not a command that starts a process: ${line}`);
    const server = await ServerProcess.start(script, this.app.path);
    this.started.set(port, server);
    await server.printed(/Nest application successfully started/);
  }
}
