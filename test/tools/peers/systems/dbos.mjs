import { http, POSTGRES, sql, startApp, startPostgres, versionOf } from '../harness/lab.mjs';

export async function launch() {
  await startPostgres();
  await sql('create table counters (key text primary key, total int not null)');
  startApp('service', 'dbos.mjs', { DATABASE: POSTGRES, PORT: 3001 });
  const post = http(3001);
  return {
    add: (key) => post(`/${key}/work`),
    get: (key) => post(`/${key}/get`),
    stored: async () => Number((await sql('select sum(total) from counters'))[0].sum),
    version: versionOf('@dbos-inc/dbos-sdk'),
  };
}
