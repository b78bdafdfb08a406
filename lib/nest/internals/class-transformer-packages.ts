// Loads the parts of class-transformer that it doesn't export, in the module format that the application uses.
import type { MetadataStorage } from 'class-transformer/types/MetadataStorage.js';
import type { TransformOperationExecutor } from 'class-transformer/types/TransformOperationExecutor.js';
import { SwarmConfigurationError } from '../../common/errors/index.js';

export interface TransformerPackage {
  readonly storage: MetadataStorage;
  readonly Executor: typeof TransformOperationExecutor;
}

interface Exports {
  readonly Exclude?: () => PropertyDecorator;
  readonly Expose?: () => PropertyDecorator;
  readonly defaultMetadataStorage?: MetadataStorage;
  readonly TransformOperationExecutor?: typeof TransformOperationExecutor;
}

const ORIGINAL = 'class-transformer';
const FORK = '@nestjs/class-transformer';

/** `loadPackages` puts `@Expose()` on `shown`, and `@Exclude()` on `hidden`. */
export class Probe {
  shown = 'shown';
  hidden = 'hidden';
}

/**
 * Returns class-transformer and its fork, as far as they're installed.
 *
 * @throws SwarmConfigurationError if one is, but its decorators can't be read
 */
export async function loadPackages(): Promise<TransformerPackage[]> {
  return [await packageOf(ORIGINAL), await packageOf(FORK)].filter((one) => one !== undefined);
}

/** A package has a storage for each module format. The one in use is the one that sees our decorators. */
async function packageOf(name: string): Promise<TransformerPackage | undefined> {
  const [main] = await load(name);
  if (!main) return undefined;
  main.Expose?.()(Probe.prototype, 'shown');
  main.Exclude?.()(Probe.prototype, 'hidden');
  for (const format of ['cjs', 'esm5'] as const) {
    const [{ defaultMetadataStorage: storage } = {}, { TransformOperationExecutor: Executor } = {}] =
      await load(name, format);
    if (Executor && storage?.findExcludeMetadata(Probe, 'hidden')) return { storage, Executor };
  }
  throw new SwarmConfigurationError([
    `the decorators of ${name} can't be read in this build, so @Exclude() would hide nothing; deploy all of the bundle's files, or leave ${name} out of it`,
  ]);
}

/**
 * Loads a package, or its storage and executor in one format. Resolves to `[]` if it isn't installed, and to `[{}]` if a
 * bundle's chunk is missing.
 */
async function load(name: string, format?: 'cjs' | 'esm5'): Promise<Exports[]> {
  const isFork = name === FORK;
  // Bundlers accept a missing package only if a literal import is directly inside `try`. Jest may support only `require`.
  try {
    if (isFork && format === 'cjs')
      return [
        await import('@nestjs/class-transformer/cjs/storage.js' as string),
        await import('@nestjs/class-transformer/cjs/TransformOperationExecutor.js' as string),
      ];
    if (isFork && format)
      return [
        await import('@nestjs/class-transformer/esm5/storage.js' as string),
        await import('@nestjs/class-transformer/esm5/TransformOperationExecutor.js' as string),
      ];
    if (isFork) return [await import('@nestjs/class-transformer' as string)];
    if (format === 'cjs')
      return [
        await import('class-transformer/cjs/storage.js' as string),
        await import('class-transformer/cjs/TransformOperationExecutor.js' as string),
      ];
    if (format)
      return [
        await import('class-transformer/esm5/storage.js' as string),
        await import('class-transformer/esm5/TransformOperationExecutor.js' as string),
      ];
    return [await import('class-transformer' as string)];
  } catch (error) {
    try {
      if (!format) return [isFork ? require('@nestjs/class-transformer') : require('class-transformer')];
      if (isFork)
        return [
          require('@nestjs/class-transformer/cjs/storage.js'),
          require('@nestjs/class-transformer/cjs/TransformOperationExecutor.js'),
        ];
      return [
        require('class-transformer/cjs/storage.js'),
        require('class-transformer/cjs/TransformOperationExecutor.js'),
      ];
    } catch {
      return /Cannot find module '[^']+\.[cm]?js'/.test(String(error)) ? [{}] : [];
    }
  }
}
