import 'reflect-metadata';
import { fileURLToPath } from 'node:url';
import { NestFactory } from '@nestjs/core';
import type { NestExpressApplication } from '@nestjs/platform-express';
import { AppModule } from './app.module.js';

const app = await NestFactory.create<NestExpressApplication>(AppModule, { logger: ['error', 'warn', 'log'] });
// The path is relative to the compiled file, which is in the repository's `build` folder.
app.useStaticAssets(fileURLToPath(new URL('../../../../sample/04-live-auction/public', import.meta.url)));
// The page has no bundler, so it imports the client's modules from the library's build.
app.useStaticAssets(fileURLToPath(new URL('.', import.meta.resolve('nestjs-swarm'))), {
  prefix: '/nestjs-swarm',
});
// On SIGTERM, the node hands off its workers and closes its connections, so that browsers can reconnect.
app.enableShutdownHooks();
// Port 0 picks a free port, so that several processes can run on one machine.
await app.listen(Number(process.env['PORT'] ?? 0), '127.0.0.1');
const url = await app.getUrl();
console.log(`Live auction: ${url}`);

// If the demo started this process, send it the URL, and shut down when the demo exits.
process.send?.({ url });
process.once('disconnect', () => void app.close());
