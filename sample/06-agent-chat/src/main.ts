import 'reflect-metadata';
import { fileURLToPath } from 'node:url';
import { NestFactory } from '@nestjs/core';
import type { NestExpressApplication } from '@nestjs/platform-express';
import { AppModule } from './app.module.js';

const app = await NestFactory.create<NestExpressApplication>(AppModule, { logger: ['error', 'warn', 'log'] });
// The paths are relative to the compiled file, which is in the repository's `build` folder with the page's bundle.
app.useStaticAssets(fileURLToPath(new URL('../public', import.meta.url)));
app.useStaticAssets(fileURLToPath(new URL('../../../../sample/06-agent-chat/public', import.meta.url)));
// On SIGTERM, the node hands off its workers and ends its subscriptions, so that browsers can reconnect.
app.enableShutdownHooks();
// Port 0 picks a free port, so that several processes can run on one machine.
await app.listen(Number(process.env['PORT'] ?? 0), '127.0.0.1');
const url = await app.getUrl();
console.log(`Agent chat: ${url}`);

// If the demo started this process, send it the URL, and shut down when the demo exits.
process.send?.({ url });
process.once('disconnect', () => void app.close());
