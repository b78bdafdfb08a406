// Tells the node that will start a worker that messages are waiting for it, so that it starts before the others. That's
// the new owner after a crash (see `Failover`), or the worker's own node after a deferred start. The hint is a `Locate` frame.
import { FrameKind } from '../../protocol/frame.js';
import type { Row } from '../registry/row.js';
import type { RegistrationParts } from '../registration/registration-parts.js';
import { type RequestParts, sendRequest } from '../registration/requests.js';

type CalledWorkersParts = RequestParts &
  Pick<
    RegistrationParts,
    'self' | 'membership' | 'placements' | 'orphans' | 'completeness' | 'registerTimeoutMs'
  >;

export class CalledWorkers {
  /** The ring version in which each row's owner was last told. */
  private readonly told = new WeakMap<Row, number>();

  constructor(
    private readonly parts: CalledWorkersParts,
    private readonly workerCalled: (name: string) => void,
  ) {}

  /** Called when a message is parked because its worker is suspended, or its host is unreachable. It's called again after each change. */
  messageWaits(row: Row): void {
    const { self, runtime, membership, placements, orphans, completeness, registerTimeoutMs } = this.parts;
    const { members } = membership;
    const { name } = row;
    // Once all rows are known, the owner has declared the host down too.
    if (!completeness.hasAllRows || this.told.get(row) === members.ringVersion) return;
    orphans.markNow(name);
    const owner = row.orphaned ? placements.ownerOf(name, row.type) : row.node;
    if (owner === undefined || !row.isSuspended) return;
    this.told.set(row, members.ringVersion);
    if (owner === self) return this.workerCalled(name);
    // Without the hint, the worker restarts in its turn.
    const deadline = runtime.now() + registerTimeoutMs;
    sendRequest(this.parts, owner, { kind: FrameKind.Locate, name }, deadline).catch(() => undefined);
  }
}
