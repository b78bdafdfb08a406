import { serve } from './serve.js';

/**
 * The length of one busy-and-idle cycle. It's short, so that the OS scheduler never favors other processes
 * for long.
 */
const TURN_MS = 10;

let share = 0;

function turn(): void {
  const until = performance.now() + TURN_MS * share;
  let sum = 0;
  while (performance.now() < until) sum += Math.sqrt(sum + 1);
  setTimeout(turn, TURN_MS * (1 - share));
}

turn();

serve('', {
  /** Sets the fraction of a core that this process uses. */
  burn: (of: number) => {
    share = Math.min(1, Math.max(0, of));
  },
});
