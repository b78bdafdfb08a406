// Builds an application from the code blocks in docs/guides/realtime.md and docs/recipes/endpoints.md, plus the files that they don't show.
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'rolldown';
import { compilePage } from '../../../package/support/compiled-page.js';
import { codeFiles } from '../../../package/support/pages.js';

/** A stand-in for a model. It echoes the conversation, and never finishes a reply to "endless". */
const LANGUAGE_MODEL = `
import { setTimeout as sleep } from 'node:timers/promises';

export class LanguageModel {
  async *complete(conversation: string[], signal: AbortSignal) {
    yield* conversation;
    while (conversation.at(-1) === 'endless') yield await sleep(20, '.', { signal });
  }
}
`;

/** A stream that changes its worker's state. */
const ASSISTANT = `
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import { SwarmContext, SwarmState, SwarmWorker } from 'nestjs-swarm';
import { LanguageModel } from './language-model.js';

@SwarmWorker()
export class Assistant {
  @SwarmState() private conversation: string[] = [];

  constructor(private readonly model: LanguageModel) {}

  @MessagePattern('ask')
  async *ask(@Payload() question: string, @Ctx() ctx: SwarmContext) {
    let reply = '';
    try {
      for await (const token of this.model.complete([...this.conversation, question], ctx.signal)) {
        reply += token;
        yield token;
      }
    } finally {
      this.conversation.push(question, reply); // Also runs if the reader cancels.
    }
  }
}
`;

const ANSWER_CONTROLLER = `
import { Controller, Param, Query, Sse } from '@nestjs/common';
import { SwarmRegistry } from 'nestjs-swarm';
import { endWith, map } from 'rxjs';
import { Assistant } from './assistant.worker.js';

@Controller('rooms/:id')
export class AnswerController {
  constructor(private readonly swarm: SwarmRegistry) {}

  @Sse('answer')
  answer(@Param('id') id: string, @Query('question') question: string) {
    const tokens = this.swarm.ref('assistant-' + id, Assistant).stream('ask', question);
    return tokens.pipe(
      map((token) => ({ data: { token } })),
      endWith({ type: 'done', data: {} }),
    );
  }
}
`;

const MAIN = `
import 'reflect-metadata';
import { Controller, Get, Module, Param, Post } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { SwarmCluster, SwarmModule } from 'nestjs-swarm';
import { AnswerController } from './chat/answer.controller.js';
import { Assistant } from './chat/assistant.worker.js';
import { ExportController } from './chat/export.controller.js';
import { LanguageModel } from './chat/language-model.js';
import { Room } from './chat/room.worker.js';
import { RoomsController } from './chat/rooms.controller.js';
import { RoomsService } from './chat/rooms.service.js';

const { PLATFORM, CLUSTER, INTEGRATIONS = '', DRAIN_MS = 25_000, HANDOFF_MS = 5_000 } = process.env;

@Controller()
class ProbeController {
  constructor(private readonly cluster: SwarmCluster) {}

  @Get('probe')
  probe() {
    const { nodes, streams } = this.cluster.inspect();
    return { nodes: nodes.filter(({ status }) => status === 'up').length, readers: streams.readers + streams.channels };
  }

  @Post('drain')
  drain() {
    return this.cluster.drain();
  }

  @Get('owns/:name')
  owns(@Param('name') name: string) {
    return this.cluster.ownerOf(name, name.startsWith('room') ? Room : Assistant) === this.cluster.self.id;
  }
}

// Loaded on demand, because Socket.IO and Apollo each change how the HTTP server closes.
const hasGateway = INTEGRATIONS.includes('socket.io');
const hasGraphQL = INTEGRATIONS.includes('graphql');

@Module({
  imports: [
    SwarmModule.forRoot({
      cluster: CLUSTER,
      suspectAfterMs: 15_000,
      callTimeoutMs: 30_000,
      handoff: { timeoutMs: Number(HANDOFF_MS) },
      drain: { timeoutMs: Number(DRAIN_MS) },
    }),
    ...(hasGraphQL ? [(await import('./chat/graphql.js')).ChatGraphQL] : []),
  ],
  controllers: [RoomsController, ExportController, AnswerController, ProbeController],
  providers: [
    Room,
    RoomsService,
    Assistant,
    LanguageModel,
    ...(hasGateway ? [(await import('./chat/rooms.gateway.js')).RoomsGateway] : []),
    ...(hasGraphQL ? [(await import('./chat/rooms.resolver.js')).RoomsResolver] : []),
  ],
})
class AppModule {}

const app =
  PLATFORM === 'fastify'
    ? await NestFactory.create(AppModule, new (await import('@nestjs/platform-fastify')).FastifyAdapter())
    : await NestFactory.create(AppModule);
app.enableShutdownHooks();
// With Express's five seconds, a shutdown that waits for an idle connection would pass for a slow one.
app.getHttpServer().keepAliveTimeout = 60_000;
await app.listen(0, '127.0.0.1');
console.log('listening on port ' + app.getHttpServer().address().port);
`;

/** One of the page's browser functions. It returns a function that disconnects. */
export type Watch<T> = (origin: string, id: string, render: (value: T) => void) => () => void;

/** The compiled application and browser code of those pages. */
export class ChatApp {
  private constructor(readonly folder: string) {}

  /** Type-checks and compiles the code against the real packages. */
  static async build(): Promise<ChatApp> {
    const otherFiles = {
      'src/chat/language-model.ts': LANGUAGE_MODEL,
      'src/chat/assistant.worker.ts': ASSISTANT,
      'src/chat/answer.controller.ts': ANSWER_CONTROLLER,
      'src/main.ts': MAIN,
    };
    return new ChatApp(
      await compilePage('docs/recipes/endpoints.md', {
        ...Object.fromEntries(codeFiles(['docs/guides/realtime.md'])),
        ...otherFiles,
      }),
    );
  }

  /** Imports a function from one of the page's `web/` files. */
  async client<T>(file: string, name: string): Promise<Watch<T>> {
    const url = pathToFileURL(join(this.folder, 'web', `${file}.js`));
    return ((await import(url.href)) as Record<string, Watch<T>>)[name]!;
  }

  /** Bundles one of the page's `web/` files into a script that defines the global `client`. */
  async script(file: string): Promise<string> {
    const input = join(this.folder, 'web', `${file}.js`);
    const bundle = await build({ input, write: false, output: { format: 'iife', name: 'client' } });
    return bundle.output[0].code;
  }

  async remove(): Promise<void> {
    await rm(this.folder, { recursive: true, force: true });
  }
}
