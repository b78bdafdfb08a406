import { mkdir, mkdtemp, readFile, realpath, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { root, run, runShell } from './run.js';

/**
 * The node_modules folder that supplies the Nest CLI and determines the application's Nest version. Set
 * NEST_PACKAGES to test another version, such as Nest 11.
 */
const NEST = join(resolve(root, process.env['NEST_PACKAGES'] ?? '.'), 'node_modules');
const OURS = join(root, 'node_modules');

/** Development tools, which are linked into the application's parent folder instead of being installed. */
const TOOLS = ['@nestjs/cli', '@nestjs/schematics', '@types/node', 'typescript', 'vitest'];

/** npm settings for the quick start's commands. The npm cache already has this repository's dependencies. */
export const NPM_SETTINGS = {
  npm_config_prefer_offline: 'true',
  npm_config_ignore_scripts: 'true',
  npm_config_audit: 'false',
  npm_config_fund: 'false',
  npm_config_loglevel: 'error',
};

/** The output of `npm pack`. */
export interface Packed {
  /** The paths of the files in the tarball. */
  readonly files: readonly string[];
}

interface Manifest {
  readonly version: string;
  readonly bin?: string | Record<string, string>;
  dependencies?: Record<string, string>;
  devDependencies?: Record<string, string>;
  overrides?: Record<string, string>;
}

/**
 * An application from `nest new` with the default options. It lives in a temporary folder, so it can't
 * resolve this repository's packages, except for the development tools.
 */
export class FreshApp {
  private constructor(
    private readonly folder: string,
    /** Also the package name and therefore the cluster name, so it must be unique. */
    readonly name: string,
    readonly packed: Packed,
  ) {}

  static async create(): Promise<FreshApp> {
    const folder = await realpath(await mkdtemp(join(tmpdir(), 'nestjs-swarm-package-')));
    const name = `fresh-app-${process.pid}`;
    try {
      const [packed] = await Promise.all([pack(join(folder, 'nestjs-swarm')), newApplication(folder, name)]);
      return new FreshApp(folder, name, packed);
    } catch (error) {
      await rm(folder, { recursive: true, force: true });
      throw error;
    }
  }

  get path(): string {
    return join(this.folder, this.name);
  }

  /** Runs a shell command in the application's folder, and returns its output. */
  async command(line: string, env: NodeJS.ProcessEnv = {}): Promise<string> {
    return runShell(line, this.path, { ...NPM_SETTINGS, ...env });
  }

  async write(files: Iterable<readonly [string, string]>): Promise<void> {
    for (const [name, content] of files) {
      const path = join(this.path, name);
      await mkdir(dirname(path), { recursive: true });
      await writeFile(path, content);
    }
  }

  /** Applies a code block that starts with a file name: a whole file, or a diff whose hunks are separated by `@@`. */
  async edit(language: 'ts' | 'diff', code: string): Promise<void> {
    const [header = '', file] = /^ ?\/\/ (\S+\.ts)\n/.exec(code) ?? [];
    if (file === undefined) throw new Error(`a code block doesn't start with a file name:\n${code}`);
    if (language === 'ts') return this.write([[file, code]]);
    let content = await readFile(join(this.path, file), 'utf8');
    for (const hunk of code.slice(header.length).split(/^@@\n/m)) {
      const without = (sign: string) =>
        hunk.replaceAll(new RegExp(`^[${sign}].*\n`, 'gm'), '').replaceAll(/^./gm, '');
      const parts = content.split(without('+'));
      if (parts.length !== 2)
        throw new Error(`this hunk must match ${file} exactly once:\n${hunk}\n${content}`);
      content = parts.join(without('-'));
    }
    await this.write([[file, content]]);
  }

  async remove(): Promise<void> {
    await rm(this.folder, { recursive: true, force: true });
  }
}

/** Packs the current build into `folder`, which stands in for the clone that the quick start installs from. */
export async function pack(folder: string): Promise<Packed> {
  await mkdir(folder);
  const flags = ['--json', '--ignore-scripts', '--pack-destination', folder];
  const printed = await run('npm', ['pack', ...flags], root);
  const [packed] = JSON.parse(printed) as [{ files: Array<{ path: string }> }];
  return { files: packed.files.map(({ path }) => path) };
}

/**
 * Generates an application without installing its packages, and links the development tools into its parent
 * folder.
 */
async function newApplication(folder: string, name: string): Promise<void> {
  for (const tool of TOOLS) await provide(tool, join(folder, 'node_modules'));
  const { version } = await manifestOf('@nestjs/cli');
  // Opt out of Nest 12's telemetry module, which reports to an external service.
  const answers = Number.parseInt(version) >= 12 ? '--no-observe' : '';
  await runShell(`npx nest new ${name} --skip-install --skip-git --package-manager npm ${answers}`, folder);

  const path = join(folder, name, 'package.json');
  const manifest = JSON.parse(await readFile(path, 'utf8')) as Manifest;
  const packages = Object.keys(manifest.dependencies ?? {});
  manifest.dependencies = await versionsOf(packages);
  // Installed instead of linked, because it must use the application's own copy of Nest.
  manifest.devDependencies = await versionsOf(['@nestjs/testing']);
  // Pin the peer dependency that npm installs along with the library.
  manifest.overrides = await versionsOf(['@nestjs/microservices']);
  await writeFile(path, JSON.stringify(manifest, null, 2));
}

/** Symlinks a package and its executables into a node_modules folder. */
async function provide(name: string, folder: string): Promise<void> {
  const [path, { bin = {} }] = await Promise.all([folderOf(name), manifestOf(name)]);
  await mkdir(dirname(join(folder, name)), { recursive: true });
  await symlink(path, join(folder, name), 'junction');
  await mkdir(join(folder, '.bin'), { recursive: true });
  const commands = typeof bin === 'string' ? { [name]: bin } : bin;
  for (const [command, file] of Object.entries(commands)) {
    await symlink(join(path, file), join(folder, '.bin', command));
  }
}

/** Returns the installed version of each package. */
export async function versionsOf(names: readonly string[]): Promise<Record<string, string>> {
  const versions = names.map(async (name) => [name, (await manifestOf(name)).version] as const);
  return Object.fromEntries(await Promise.all(versions));
}

async function manifestOf(name: string): Promise<Manifest> {
  return JSON.parse(await readFile(join(await folderOf(name), 'package.json'), 'utf8')) as Manifest;
}

/** Returns a package's folder, preferring the Nest installation under test to this repository's. */
async function folderOf(name: string): Promise<string> {
  return realpath(join(NEST, name)).catch(() => realpath(join(OURS, name)));
}
