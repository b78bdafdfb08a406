// The getting-started checklist, shown while the cluster has no workers.
import type { OverviewView } from '../../swarm-view.interface.js';
import { clock } from '../../text/quantities.js';
import { isEmpty, worstOf } from '../../text/words.js';
import { type Content, h } from '../dom.js';
import { none } from '../parts.js';
import { nodeLink } from '../users-text.js';

const WORKER = `@SwarmWorker()
export class Counter {
  @SwarmState() private total = 0;

  @MessagePattern()
  add(@Payload() value: number) {
    return (this.total += value);
  }
}`;
const REGISTER = `const lamp = await swarm.registerOrGet('lamp', Counter);
const total = await lamp.call('add', 1);`;

/** True if the cluster is healthy and has no workers. Problems take priority over the checklist. */
export function isNew(overview: OverviewView): boolean {
  return isEmpty(overview) && worstOf(overview) === undefined;
}

export function firstSteps({ nodes, self, typeCount }: OverviewView): Content {
  const since = nodes.find(({ id }) => id === self)?.upSince;
  const hasType = typeCount > 0;
  return [
    h(
      'ol',
      { class: 'steps' },
      step(
        'Start a node',
        true,
        h('p', { class: 'dim' }, nodeLink(self), ' has been up', since ? ` since ${clock(since)}.` : '.'),
      ),
      step(
        'Define a worker class and add it to a module’s providers',
        hasType,
        !hasType && h('pre', {}, WORKER),
      ),
      step(
        'Register a worker',
        false,
        h('p', {}, 'It appears here immediately, and you can call it from any node.'),
        h('pre', {}, REGISTER),
      ),
    ),
    none('To see workers move, start a second instance on another HTTP port.'),
  ];
}

const step = (title: string, isDone: boolean, ...content: Content[]): Content =>
  h(
    'li',
    { class: isDone && 'done' },
    h('div', {}, h('h2', {}, title, isDone && h('span', { class: 'hide' }, ' (done)')), content),
  );
