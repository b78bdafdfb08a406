import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { expect } from 'vitest';
import { eventually } from '../../../support/eventually.js';
import { freePort } from '../../../support/free-port.js';

const env = { ...process.env, PATH: [process.env['PATH'], '/usr/sbin'].join(delimiter) };

export const hasNginx = (): boolean => !spawnSync('nginx', ['-v'], { stdio: 'ignore', env }).error;

export interface Nginx {
  /** One port for each backend. It sends requests to that backend, or to another one if that one is down. */
  readonly ports: readonly number[];
  close(): Promise<void>;
}

/** Starts a reverse proxy that also serves a page with the given script. */
export async function startNginx(backends: readonly number[], script: string): Promise<Nginx> {
  const folder = mkdtempSync(join(tmpdir(), 'nginx-'));
  // If nginx starts as root, its worker runs as another user.
  chmodSync(folder, 0o755);
  const page = `<!doctype html><link rel="icon" href="data:,"><script type="module">${script}</script>`;
  writeFileSync(join(folder, 'index.html'), page);
  const ports = await Promise.all(backends.map(() => freePort()));
  const servers = ports.map(
    (port, index) => `
      upstream nodes${index} {
        ${backends.map((backend, other) => `server 127.0.0.1:${backend} max_fails=0 ${other === index ? '' : 'backup'};`).join('\n')}
      }
      server {
        listen 127.0.0.1:${port};
        location = / { root ${folder}; default_type text/html; try_files /index.html =404; }
        location / {
          proxy_pass http://nodes${index};
          proxy_http_version 1.1;
          proxy_set_header Host $host;
          proxy_set_header Upgrade $http_upgrade;
          proxy_set_header Connection $http_connection;
        }
      }`,
  );
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((use) => `${use}_temp_path ${use};`);
  writeFileSync(
    join(folder, 'nginx.conf'),
    `daemon off; pid nginx.pid; events {} http { access_log off; ${paths.join(' ')} ${servers.join('')} }`,
  );
  const child = spawn('nginx', ['-p', folder, '-c', 'nginx.conf', '-e', 'error.log'], {
    env,
    stdio: 'inherit',
  });
  const exited = once(child, 'exit');
  await eventually(async () => {
    const response = await fetch(`http://127.0.0.1:${ports.at(-1)}/`);
    expect(await response.text()).toBe(page);
  });
  return {
    ports,
    async close() {
      child.kill();
      await exited;
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
