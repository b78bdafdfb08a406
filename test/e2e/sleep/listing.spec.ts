// Lists, wakes, and expires stored workers in real processes.
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { combinations } from '../../support/combinations.js';
import { AppSwarm } from '../support/app-swarm.js';
import { currentDatabaseKinds, startDatabase } from '../support/databases.js';
import { PATIENCE_MS, PATIENT_ENV } from '../support/patience.js';

/** More than one page. */
const SENSORS = Array.from({ length: 120 }, (_, index) => `sensor-${index}`).sort();

const eventually = <T>(check: () => T | Promise<T>): Promise<T> =>
  vi.waitFor(check, { timeout: PATIENCE_MS, interval: 200 });

it.each(combinations(currentDatabaseKinds, 'postgres'))(
  'wakes sensors and expires visits after a full cluster restart with %s',
  async (kind) => {
    const connections = new Set<Socket>();
    const device = createServer((socket) => {
      connections.add(socket);
      // A killed process resets its connections.
      socket.on('error', () => socket.destroy()).on('close', () => connections.delete(socket));
    }).listen(0, '127.0.0.1');
    await once(device, 'listening');
    onTestFinished(() => void device.close());
    const swarm = new AppSwarm({
      app: 'sensors.app',
      env: { DATABASE: await startDatabase(kind), ...PATIENT_ENV },
    });
    onTestFinished(() => swarm.end());
    const start = async () => {
      const [first] = await Promise.all([swarm.add(), swarm.add()]);
      await swarm.all('ready', 2);
      return first;
    };

    const before = await start();
    // Nodes accept stored workers only once the database has replied.
    await eventually(() => before.ask('connect', SENSORS, (device.address() as AddressInfo).port));
    expect(await before.ask('visitExisting', 'typo')).toBe('WorkerNotFoundError');
    expect(await before.ask('visitExisting', SENSORS[0])).toBe('WorkerTypeMismatchError');
    expect(await before.ask('visit', 'before')).toBe(1);
    await Promise.all([...swarm.apps].map((app) => swarm.kill(app)));
    await eventually(() => expect(connections.size).toBe(0));

    const after = await start();
    await eventually(() => expect(connections.size).toBe(SENSORS.length));
    expect(await after.ask('visit', 'after')).toBe(1);
    await eventually(async () => expect(await after.ask('names', 'Visit')).toEqual([]));
    expect(await after.ask('visitExisting', 'after')).toBe('WorkerNotFoundError');
    expect(await after.ask('visit', 'before')).toBe(1);
    expect(await after.ask('names', 'Sensor')).toEqual(SENSORS);
  },
);
