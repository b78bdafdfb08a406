import type { LoopDelay } from '../apps/loop-delay.js';
import { BenchProcess } from '../harness/bench-process.js';
import { BenchSwarm } from '../harness/bench-swarm.js';

/**
 * Measures a baseline for `busy`: an idle node's event loop delay over the same duration, with the same CPU
 * load from other processes.
 */
export async function idleBeside(
  busy: LoopDelay,
  all: readonly LoopDelay[],
  execArgv: readonly string[],
): Promise<LoopDelay> {
  const shares = all.filter((other) => other !== busy).map(({ cpu }) => cpu);
  const burners = await Promise.all(shares.map(() => BenchProcess.start('burner', {}, execArgv)));
  try {
    return await BenchSwarm.with([{}], execArgv, async (swarm) => {
      await Promise.all(burners.map((burner, index) => burner.ask('burn', shares[index])));
      const idle = swarm.node(0);
      await idle.ask('startMeter');
      await new Promise((resolve) => setTimeout(resolve, busy.tookMs));
      return idle.ask<LoopDelay>('stopMeter');
    });
  } finally {
    await Promise.all(burners.map((burner) => burner.end()));
  }
}
