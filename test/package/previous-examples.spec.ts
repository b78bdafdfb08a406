// Type-checks the examples in the previous release's packaged docs against this build, because users have copied them.
import { rm } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { expect, it } from 'vitest';
import { hasClients } from '../e2e/support/clients.js';
import { LATEST_RELEASE, releasedFolder } from '../released/released-build.js';
import { compileFiles } from './support/compiled-page.js';
import {
  AUTHENTICATE,
  codeFiles,
  pagesIn,
  PRISMA_SERVICE,
  READINGS_SERVICE,
  TABLE_PAGES,
} from './support/pages.js';
import { root } from './support/run.js';

/**
 * The file names of the examples that this release breaks on purpose, and of those that import them. Each break needs a
 * step in docs/reference/upgrading.md. Empty this list after a release.
 */
const BROKEN = new Set<string>([
  'src/bank/account.worker.ts',
  'src/bank/transfer.worker.ts',
  'src/bank/transfers.service.ts',
  'src/conversations/conversation.worker.ts',
  'src/conversations/conversations.controller.ts',
  'src/outbox/account.worker.ts',
  'src/outbox/deposits.service.ts',
  'src/payments/accounts.ts',
  'src/research/report.worker.ts',
]);

const FOLDER = releasedFolder(LATEST_RELEASE);
/** That release has a page of its own for projections. */
const NEED_CLIENTS = [...TABLE_PAGES, 'docs/guides/projections.md'];

function examplesOf(pages: readonly string[]): Map<string, string> {
  const paths = pages.map((page) => relative(root, join(FOLDER, page)));
  const files = [...codeFiles(paths), ...codeFiles(paths, 'tsx')];
  return new Map(files.filter(([name]) => !BROKEN.has(name)));
}

/** @throws Error with the compiler's messages */
async function typeCheck(files: Map<string, string>): Promise<void> {
  await rm(await compileFiles('previous-examples', files, 'typescript-7'), { recursive: true });
}

it(`compiles the examples of ${LATEST_RELEASE}`, async () => {
  const files = examplesOf(pagesIn(FOLDER).filter((page) => !NEED_CLIENTS.includes(page)));
  expect(files.size).toBeGreaterThan(50);
  files.set('src/readings.service.ts', READINGS_SERVICE);
  files.set('src/fleet/authenticate.ts', AUTHENTICATE);
  // The React examples import their types from the server's build.
  files.set('dist/lobby/lobby.controller.ts', "export * from '../../src/lobby/lobby.controller.js';");
  await typeCheck(files);
});

it.skipIf(!hasClients)(
  `compiles the examples of ${LATEST_RELEASE} that need real database clients`,
  async () => {
    const files = examplesOf(NEED_CLIENTS);
    files.delete('src/other-packages.d.ts');
    expect(files.size).toBeGreaterThan(5);
    await typeCheck(files.set('src/projections/prisma.service.ts', PRISMA_SERVICE));
  },
);
