import { Controller, Get } from '@nestjs/common';
import { SwarmCluster } from 'nestjs-swarm';

/** Tells the demo how many nodes are up. */
@Controller('cluster')
export class ClusterController {
  constructor(private readonly cluster: SwarmCluster) {}

  @Get()
  overview(): { nodes: number } {
    const up = this.cluster.nodes().filter(({ status }) => status === 'up');
    return { nodes: up.length };
  }
}
