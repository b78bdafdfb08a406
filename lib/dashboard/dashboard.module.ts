import { type DynamicModule, Module } from '@nestjs/common';
import { decorated } from './http/controller-decorators.js';
import { dashboardController } from './http/dashboard.controller.js';
import { resolveDashboardOptions, type SwarmDashboardOptions } from './dashboard-options.js';
import { LiveStreams } from './http/live-streams.js';
import { swarmViewProvider } from './swarm-view.provider.js';

/**
 * Serves a web dashboard for the cluster, and the JSON routes that the `nestjs-swarm` CLI uses. Import
 * `SwarmDashboardModule.forRoot({ guards: [...] })` alongside `SwarmModule.forRoot()`.
 */
@Module({})
export class SwarmDashboardModule {
  /**
   * Configures the dashboard.
   *
   * @throws SwarmConfigurationError if there are no guards or an option is invalid
   */
  static forRoot(options: SwarmDashboardOptions): DynamicModule {
    const resolved = resolveDashboardOptions(options);
    return {
      module: SwarmDashboardModule,
      imports: [...resolved.imports],
      controllers: [decorated(dashboardController(resolved), resolved.decorators)],
      providers: [swarmViewProvider(resolved.showState), LiveStreams],
    };
  }
}
