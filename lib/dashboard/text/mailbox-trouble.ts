// Describes a worker whose messages have waited too long, for the overview and for the worker's own findings.
import type { Finding, NameView } from '../swarm-view.interface.js';
import { counted, MINUTE, span } from './quantities.js';
import { commandText } from './shell-command.js';

/** A slow handler or a burst of messages can cause a shorter wait. */
const ACT_FROM_MS = MINUTE;

/** Returns a finding without its title. */
export function mailboxTroubleOf(
  name: string,
  { waiting, waitedMs, handler }: NonNullable<NameView['mailboxDelay']>,
): Omit<Finding, 'title'> {
  const restart = commandText('restart', name, {});
  const cause =
    handler === undefined
      ? 'It may be starting, saving its state, paused, or receiving more than it can handle.'
      : `Its ${handler} is running.`;
  return {
    level: waitedMs < ACT_FROM_MS ? 'watch' : 'act',
    text: [
      `Its mailbox has ${counted(waiting, 'message')}, and the oldest has waited ${span(waitedMs)}. ${cause}`,
    ],
    remedy: [`If the worker is slow, speed it up or split its work. If it hangs, run ${restart}`],
  };
}
