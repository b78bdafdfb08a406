// Tests the dashboard beside what applications usually have: a global guard and an OpenAPI document.
import {
  type CanActivate,
  Controller,
  type ExecutionContext,
  Get,
  Inject,
  Injectable,
  type INestApplication,
  SetMetadata,
  UnauthorizedException,
} from '@nestjs/common';
import { APP_GUARD, Reflector } from '@nestjs/core';
import { DocumentBuilder, SwaggerModule } from '@nestjs/swagger';
import { Test } from '@nestjs/testing';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { SwarmDashboardModule } from '../../../lib/dashboard/index.js';
import { SwarmModule } from '../../../lib/index.js';
import { passwordGuard } from './support/dashboard.app.js';

const Public = () => SetMetadata('isPublic', true);
const PASSWORD = `Basic ${btoa('ops:sesame')}`;
const JWT = 'Bearer a-jwt';

@Injectable()
class JwtGuard implements CanActivate {
  constructor(@Inject(Reflector) private readonly reflector: Reflector) {}

  canActivate(context: ExecutionContext): boolean {
    if (this.reflector.getAllAndOverride('isPublic', [context.getHandler(), context.getClass()])) return true;
    const { headers } = context.switchToHttp().getRequest<{ headers: Record<string, string> }>();
    if (headers['authorization'] === JWT) return true;
    throw new UnauthorizedException();
  }
}

@Controller('orders')
class OrdersController {
  @Get()
  list(): string[] {
    return [];
  }
}

let app: INestApplication;

beforeAll(async () => {
  const module = await Test.createTestingModule({
    imports: [
      SwarmModule.forRoot({ cluster: 'orders', discovery: [] }),
      SwarmDashboardModule.forRoot({ guards: [passwordGuard('ops:sesame')], decorators: [Public()] }),
    ],
    controllers: [OrdersController],
    providers: [{ provide: APP_GUARD, useClass: JwtGuard }],
  }).compile();
  app = module.createNestApplication({ logger: false, forceCloseConnections: true });
  await app.listen(0, '127.0.0.1');
});
afterAll(() => app.close());

it.each([
  ['/swarm', [200, 401, 401]],
  ['/swarm/page.js', [200, 401, 401]],
  ['/swarm/api/overview', [200, 401, 401]],
  ['/orders', [401, 200, 401]],
])('applies only the right guard to %s', async (path, statuses) => {
  const url = (await app.getUrl()) + path;
  const responses = await Promise.all(
    [PASSWORD, JWT, ''].map((authorization) => fetch(url, { headers: { authorization } })),
  );
  expect(responses.map(({ status }) => status)).toEqual(statuses);
});

it("stays out of the application's OpenAPI document", () => {
  const { paths } = SwaggerModule.createDocument(app, new DocumentBuilder().build());
  expect(Object.keys(paths)).toEqual(['/orders']);
});
