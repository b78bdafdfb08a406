// What teams build without actors: lock, read, write, unlock.
import { Redlock } from '@sesamecare-oss/redlock';
import { Redis } from 'ioredis';
import { start, until, versionOf } from '../harness/lab.mjs';

export async function launch() {
  start('redis', 'redis-server', ['--bind', '127.0.0.1', '--port', '6379']);
  // Connection errors are expected until Redis has started. A failed command still rejects.
  const redis = new Redis(6379, '127.0.0.1', { enableAutoPipelining: true }).on('error', () => {});
  await until('Redis', () => redis.ping());
  const redlock = new Redlock([redis]);
  const get = async (key) => Number(await redis.get(key));
  return {
    async add(key) {
      const lock = await redlock.acquire([`lock:${key}`], 5000);
      const total = (await get(key)) + 1;
      await redis.set(key, total);
      await lock.release();
      return total;
    },
    get,
    version: versionOf('@sesamecare-oss/redlock'),
  };
}
