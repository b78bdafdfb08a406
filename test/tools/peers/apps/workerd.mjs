import { DurableObject } from 'cloudflare:workers';

export class Counter extends DurableObject {
  read() {
    return (this.total ??= this.ctx.storage.kv.get('total') ?? 0);
  }
  add() {
    this.total = this.read() + 1;
    this.ctx.storage.kv.put('total', this.total); // The runtime delays the reply until this is written.
    return this.total;
  }
}

export default {
  async fetch(request, env) {
    const [, key, method] = new URL(request.url).pathname.split('/');
    const counter = env.COUNTERS.getByName(key);
    return Response.json(await (method === 'add' ? counter.add() : counter.read()));
  },
};
