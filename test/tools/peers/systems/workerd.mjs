import { folder, here, http, start, versionOf } from '../harness/lab.mjs';

export async function launch() {
  const args = ['serve', here('apps/workerd.capnp'), `--directory-path=data=${folder}`];
  start('workerd', here('node_modules/@cloudflare/workerd-linux-64/bin/workerd'), args);
  const post = http(8080);
  return {
    add: (key) => post(`/${key}/add`),
    get: (key) => post(`/${key}/get`),
    version: versionOf('workerd'),
  };
}
