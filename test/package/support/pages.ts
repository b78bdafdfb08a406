import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './run.js';

export const QUICK_START = 'docs/start/quick-start.md';
export const SKILL = 'skills/nestjs-swarm/SKILL.md';

/** The README, the skill, and the pages of the manual, relative to the repository root. */
export const PAGES: readonly string[] = pagesIn(root).filter((page) => !isInternal(page));

/** The pages for contributors, which the package and the site leave out. */
export const INTERNAL_PAGES: readonly string[] = pagesIn(root).filter(isInternal);

function isInternal(page: string): boolean {
  return page.startsWith('docs/internals/');
}

/** Returns the pages of a package, relative to its folder. */
export function pagesIn(folder: string): string[] {
  const docs = readdirSync(join(folder, 'docs'), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.md'))
    .map((file) => `docs/${file.replaceAll('\\', '/')}`);
  return ['README.md', SKILL, ...docs];
}

/** These need the real database clients, so test/e2e/delivery/tables.spec.ts compiles them. */
export const TABLE_PAGES = [
  'guides/tables',
  'guides/outbox',
  'recipes/projection-tables',
  'recipes/outbox',
].map((page) => `docs/${page}.md`);

export const CONTEXT_RECIPES = ['cls', 'opentelemetry', 'sentry'].map((name) => `docs/recipes/${name}.md`);

/** Type stubs for packages that the docs import, but that a fresh application doesn't install. */
const OTHER_PACKAGES = `
declare module '@nestjs/bullmq' {
  export function Processor(queue: string, options: { concurrency: number }): ClassDecorator;
  export abstract class WorkerHost {
    worker: { close(): Promise<void> };
    abstract process(job: import('bullmq').Job): Promise<unknown>;
  }
}
declare module 'bullmq' {
  export class Job<T = any> {
    id?: string;
    timestamp: number;
    data: T;
  }
}
declare module '@nestjs/config' {
  export class ConfigModule {}
  export class ConfigService {
    get<T>(name: string): T | undefined;
    getOrThrow<T>(name: string): T;
  }
}
declare module 'ioredis' {
  export class Redis {
    constructor(url: string, options?: { reconnectOnError?(error: Error): boolean });
    call(command: string, ...args: string[]): Promise<unknown>;
    on(event: 'error', listener: (error: Error) => void): this;
    disconnect(): void;
  }
}
declare module 'redis' {
  export interface RedisClientType {
    readonly isReady: boolean;
    sendCommand(command: string[]): Promise<unknown>;
    connect(): Promise<unknown>;
    destroy(): void;
  }
}
declare module 'pg' {
  export class Pool {
    query(sql: string, values?: unknown[]): Promise<unknown>;
  }
}
declare module 'typeorm' {
  export interface QueryRunner {
    query(sql: string): Promise<unknown>;
  }
  export class DataSource {
    readonly options: { readonly type: string };
    readonly driver: { obtainMasterConnection(): Promise<unknown> };
  }
}
declare module '@nestjs/mongoose' {
  export function getConnectionToken(name?: string): string;
}
declare module 'mongoose' {
  export class Connection {
    readonly db: { databaseName: string; command(command: object): Promise<object> } | undefined;
    getClient(): object;
  }
}
declare module 'better-sqlite3' {
  export default class Database {
    constructor(file: string);
    exec(sql: string): this;
    prepare(sql: string): { all(...values: unknown[]): unknown[]; run(...values: unknown[]): unknown };
    close(): this;
  }
}
`;

/** The first example in docs/guides/workers.md injects this service, but the page doesn't show it. */
export const READINGS_SERVICE = `
import { Injectable } from '@nestjs/common';

@Injectable()
export class ReadingsService {
  async save(device: string, value: number): Promise<number> {
    return device.length + value;
  }
}
`;

/** The same for docs/recipes/projection-tables.md. `test/support/clients/install.mjs` generates the client. */
export const PRISMA_SERVICE = `import prisma from '../../../clients/prisma-client/index.js';
export class PrismaService extends prisma.PrismaClient {}`;

/** The same for docs/recipes/connected-devices.md. The device "gone" is authenticated only once its socket has closed. */
export const AUTHENTICATE = `import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
export async function authenticate({ headers, socket }: IncomingMessage) {
  if (!headers.authorization) throw new Error('unknown device');
  if (headers.authorization === 'gone') await once(socket, 'close');
  return headers.authorization;
}`;

/** A fenced code block in a Markdown page. */
export interface CodeBlock {
  readonly language: string;
  readonly code: string;
  /** The text between the previous block, or the heading, and this block. */
  readonly introduction: string;
}

export function textOf(page: string): string {
  return readFileSync(`${root}${page}`, 'utf8');
}

/** Returns the code blocks between `heading` and the next heading, in order. */
export function codeBelow(page: string, heading: string): CodeBlock[] {
  const [, below] = `\n${textOf(page)}`.split(`\n${heading}\n`);
  if (below === undefined) throw new Error(`${page} has no heading "${heading}"`);
  const [section = ''] = below.split(/^##+ /m);
  const blocks = section.matchAll(/(.*?)^```(\w+)\n(.*?)^```$/gms);
  return Array.from(blocks, ([, introduction = '', language = '', code = '']) => {
    return { language, code, introduction };
  });
}

/**
 * Returns the pages' TypeScript blocks by file name, plus the type stubs that they need. Each block must
 * start with its file name in a comment.
 */
export function codeFiles(pages = PAGES, language: 'ts' | 'tsx' = 'ts'): Map<string, string> {
  const files = new Map([['src/other-packages.d.ts', OTHER_PACKAGES]]);
  for (const page of pages) {
    for (const [, code = ''] of textOf(page).matchAll(new RegExp(`^\`{3}${language}\n(.*?)^\`{3}$`, 'gms'))) {
      const name = /^\/\/ (\S+\.tsx?)\n/.exec(code)?.[1];
      if (name === undefined)
        throw new Error(`a code block in ${page} doesn't start with a file name:\n${code}`);
      if (files.has(name)) throw new Error(`a code block in ${page} reuses the file name ${name}`);
      files.set(name, code);
    }
  }
  return files;
}

/**
 * Returns the rows of every table whose first header cell equals `head`, ignoring case. Backticks are removed
 * from the cells.
 */
export function tableRows(page: string, head: string): string[][] {
  const rows: string[][] = [];
  let isInTable = false;
  for (const line of textOf(page).split('\n')) {
    const row = cells(line);
    if (row[0]?.toLowerCase() === head.toLowerCase()) isInTable = true;
    else if (row.length === 0) isInTable = false;
    else if (isInTable && !/^-+$/.test(row[0] ?? '')) rows.push(row);
  }
  if (rows.length === 0) throw new Error(`${page} has no table with the header "${head}"`);
  return rows;
}

function cells(line: string): string[] {
  if (!line.startsWith('|')) return [];
  return line
    .split('|')
    .slice(1, -1)
    .map((cell) => cell.trim().replaceAll('`', ''));
}
