/** Why a gateway refused a connection or a request, or stopped serving a client. */
export const GATEWAY_REFUSALS = ['origin', 'ticket', 'forbidden', 'malformed', 'limit', 'slow'] as const;
export type GatewayRefusal = (typeof GATEWAY_REFUSALS)[number];

/** The counters of a node's gateway. */
export class GatewayMeter {
  connections = 0;
  readonly requests: Map<string, number>;
  readonly refusals = new Map(GATEWAY_REFUSALS.map((reason) => [reason, 0]));

  constructor(requestKinds: readonly string[]) {
    this.requests = new Map(requestKinds.map((kind) => [kind, 0]));
  }

  requested(kind: string): void {
    this.requests.set(kind, (this.requests.get(kind) ?? 0) + 1);
  }

  refused(reason: GatewayRefusal): void {
    this.refusals.set(reason, (this.refusals.get(reason) ?? 0) + 1);
  }
}
