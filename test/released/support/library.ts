// Loads a version of the library into the TypeScript compiler, as an application would see it.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';
import { type Release, releasedFolder } from '../released-build.js';

const root = fileURLToPath(new URL('../../../', import.meta.url));

/** Programs that were written against released versions. */
const PROGRAMS = join(root, 'test/released/programs');

export interface Library {
  /** Maps each subpath that has types to its declaration or source file. */
  readonly entries: ReadonlyMap<string, string>;
  /** The released test programs, compiled against this version of the library. */
  readonly program: ts.Program;
  readonly programs: readonly ts.SourceFile[];
}

/** Loads an installed release. */
export function releasedLibrary(release: Release): Library {
  return library(releasedFolder(release), (types) => types);
}

/** Loads the current source in `lib`, not its build output. */
export function currentLibrary(): Library {
  return library(root, (types) => types.replace('./dist/', './lib/').replace(/\.d\.ts$/, '.ts'));
}

function library(folder: string, fileOf: (types: string) => string): Library {
  const { exports } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as {
    exports: Record<string, { readonly types?: string }>;
  };
  const entries = new Map<string, string>();
  for (const [subpath, { types }] of Object.entries(exports)) {
    if (types !== undefined) entries.set(subpath, join(folder, fileOf(types)));
  }
  const settings = ts.readConfigFile(join(root, 'tsconfig.json'), (file) => readFileSync(file, 'utf8'));
  const { options } = ts.parseJsonConfigFileContent(settings.config, ts.sys, root);
  const paths = Object.fromEntries(
    [...entries].map(([subpath, file]) => [join('nestjs-swarm', subpath), [file]]),
  );
  const files = ts.sys.readDirectory(PROGRAMS, ['.ts']);
  const program = ts.createProgram([...entries.values(), ...files], { ...options, paths, noEmit: true });
  return { entries, program, programs: files.map((file) => program.getSourceFile(file)!) };
}

/** Returns the compiler errors in the released test programs. */
export function faultsOf({ program, programs }: Library): string[] {
  return programs.flatMap((file) =>
    [...program.getSyntacticDiagnostics(file), ...program.getSemanticDiagnostics(file)].map(
      ({ start = 0, messageText }) => {
        const line = file.getLineAndCharacterOfPosition(start).line + 1;
        return `${file.fileName}:${line}: ${ts.flattenDiagnosticMessageText(messageText, '\n')}`;
      },
    ),
  );
}
