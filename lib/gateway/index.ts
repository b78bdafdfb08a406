export type { Ticket } from '../client/ticket.interface.js';
export type { SwarmGatewayLimits, SwarmGatewayOptions } from './gateway-options.js';
export { SwarmGatewayModule } from './gateway.module.js';
export type { ApiOf, Grant } from './grant.interface.js';
export { SwarmGateway } from './swarm-gateway.service.js';
