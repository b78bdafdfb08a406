import { Module } from '@nestjs/common';
import { SwarmModule } from 'nestjs-swarm';
import { postgresStore } from 'nestjs-swarm/postgres';
import { CartsModule } from './carts/carts.module.js';
import { OrdersModule } from './orders/orders.module.js';

const store = postgresStore({ connectionString: process.env['DATABASE_URL'] });

@Module({
  imports: [
    SwarmModule.forRoot({
      cluster: 'shop',
      store,
      workerDefaults: { retryCalls: true },
    }),
    CartsModule,
    OrdersModule,
  ],
})
export class AppModule {}
