import { fileURLToPath } from 'node:url';

export default {
  input: 'web/main.js',
  // An application that installs the library needs no alias.
  resolve: {
    alias: { 'nestjs-swarm/client': fileURLToPath(new URL('../../dist/client/index.js', import.meta.url)) },
  },
  output: { file: '../../build/sample/05-shared-document/public/main.js', minify: true },
};
