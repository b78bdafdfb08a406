// A `withState` that throws after a change discards the instance, and with it the closures of its step. If the step catches
// the error and needs the state again, it's repeated on the next instance. That run gets the same error without running
// the function, like an entry of a journal, so the step gets past it instead of discarding one instance after another.

/** The errors of one worker's unfinished attempts. Each is identified by its task, its step, and `TaskRequest.call`. */
export class FailedAccesses {
  private readonly byTask = new Map<string, Map<string, Map<string, { readonly error: unknown }>>>();

  add(task: string, step: string, call: string, error: unknown): void {
    const steps = this.byTask.get(task) ?? new Map<string, Map<string, { readonly error: unknown }>>();
    this.byTask.set(task, steps.set(step, new Map(steps.get(step)).set(call, { error })));
  }

  find(task: string, step: string, call: string): { readonly error: unknown } | undefined {
    return this.byTask.get(task)?.get(step)?.get(call);
  }

  /** Forgets a step whose attempt has been recorded, or all steps of a task that has ended. */
  forget(task: string, step?: string): void {
    const steps = this.byTask.get(task);
    if (step !== undefined) steps?.delete(step);
    if (step === undefined || steps?.size === 0) this.byTask.delete(task);
  }
}
