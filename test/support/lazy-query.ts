/** Returns a thenable that runs `work` for each `then()`, like a query of Knex or Drizzle. */
export function lazyQuery<T>(work: () => Promise<T>): PromiseLike<T> {
  // oxlint-disable-next-line unicorn/no-thenable
  return { then: (resolve, reject) => work().then(resolve, reject) };
}
