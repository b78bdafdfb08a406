import { mkdir, mkdtemp, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import ts from 'typescript';
import { codeFiles } from './pages.js';
import { root } from './run.js';

const compilerOptions = {
  module: ts.ModuleKind.ESNext,
  target: ts.ScriptTarget.ES2023,
  experimentalDecorators: true,
  emitDecoratorMetadata: true,
  jsx: ts.JsxEmit.ReactJSX,
};

/**
 * Writes the pages' code blocks as JavaScript to a new folder, which the caller must remove. It doesn't check their types,
 * because package.spec.ts does.
 *
 * @param otherFiles the files that the pages don't show, by name
 */
export async function transpilePages(
  pages: readonly string[],
  otherFiles: Readonly<Record<string, string>> = {},
): Promise<{ folder: string; files: string[] }> {
  await mkdir(join(root, 'build'), { recursive: true });
  const folder = await mkdtemp(join(root, 'build/pages-'));
  const files: string[] = [];
  for (const [name, code] of [...codeFiles(pages), ...Object.entries(otherFiles)]) {
    if (name.endsWith('.d.ts')) continue;
    const file = name.replace(/\.tsx?$/, '.js');
    await mkdir(dirname(join(folder, file)), { recursive: true });
    await writeFile(
      join(folder, file),
      ts.transpileModule(code, { compilerOptions, fileName: name }).outputText,
    );
    files.push(file);
  }
  return { folder, files };
}
