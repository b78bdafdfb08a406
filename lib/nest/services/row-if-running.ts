import type { KernelNode } from '../../kernel/assembly/kernel-node.js';
import type { RegistryRow } from '../../kernel/assembly/registry-row.interface.js';

/** Returns a worker's registry row, or `undefined` if there is none or the node isn't running. */
export function rowIfRunning(kernel: KernelNode | undefined, name: string): RegistryRow | undefined {
  try {
    return kernel?.lookup(name);
  } catch {
    return undefined;
  }
}
