/** The checks that apply only with `NODE_ENV=production`, in the order in which they're logged. */
export const PRODUCTION_WARNINGS = [
  'no-store',
  'min-nodes',
  'npm-start',
  'worker-type',
  'begin-conflict',
  'tls-expiry',
] as const;

export type WarningId = (typeof PRODUCTION_WARNINGS)[number];

/** A warning that has an ID, and an entry in docs/reference/warnings.md. Its texts are sentences without the final period. */
export interface Advice {
  readonly id: WarningId;
  /** The class, worker type, or setting that it's about. */
  readonly subject?: string;
  readonly problem: string;
  readonly remedy: string;
}

/** Returns `id` or `id:Subject`. */
export function labelOf({ id, subject }: Advice): string {
  return subject === undefined ? id : `${id}:${subject}`;
}
