/* oxlint-disable no-restricted-globals -- `on` and `off` can't be imported by name */
/** They share one listener, because Node.js warns of more than ten. */
const tasks = new Set<() => void>();
const runAll = (): void => tasks.forEach((task) => task());

/** Runs `task` when the process exits. Returns a function that runs it right away instead. */
export function atExit(task: () => void): () => void {
  if (tasks.size === 0) process.on('exit', runAll);
  const run = (): void => {
    tasks.delete(run);
    if (tasks.size === 0) process.off('exit', runAll);
    task();
  };
  tasks.add(run);
  return run;
}
