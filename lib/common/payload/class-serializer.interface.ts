/** What a class's decorators do to its instances, in ascending order. */
export const Effect = {
  None: 0,
  /** They only rename, add, or convert fields. */
  Reshapes: 1,
  /** They omit or transform a field. */
  Hides: 2,
} as const;
export type Effect = (typeof Effect)[keyof typeof Effect];

/** The application's class-transformer. */
export interface ClassSerializer {
  effectOf(value: object): Effect;
  /** Converts one decorated instance. The objects in the result have yet to be converted. */
  toPlain(value: object): object;
  /** True if a decorated instance has a value that its decorators omit, or transform only for output. */
  hidesFieldOf(value: object): boolean;
  /** True if a `toJSON()` reads its object only through `instanceToPlain(this)`. */
  isUsedBy(toJSON: () => unknown): boolean;
}
