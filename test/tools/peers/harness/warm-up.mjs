// Warms a system up until its rate is level. On shared cores, a short fixed warm-up would measure V8's compiler.

/** The rate is level once the mean of this many samples is at most `MAX_GAIN` times that of as many before them. */
const WINDOW = 5;
const MAX_GAIN = 1.02;
const SAMPLE_SECONDS = 2;

/**
 * Resolves to the warm-up's duration, and whether the rate had stopped rising by then.
 *
 * @param rateOver loads the system for this many seconds, and resolves to its rate
 */
export async function warmUp(rateOver, maxSeconds) {
  const rates = [];
  const sum = (from, to) => rates.slice(from, to).reduce((total, rate) => total + rate);
  for (;;) {
    const seconds = rates.push(await rateOver(SAMPLE_SECONDS)) * SAMPLE_SECONDS;
    const isLevel = rates.length >= 2 * WINDOW && sum(-WINDOW) <= MAX_GAIN * sum(-2 * WINDOW, -WINDOW);
    if (isLevel || seconds >= maxSeconds) return { seconds, isLevel };
  }
}
