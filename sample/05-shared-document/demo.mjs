// Runs a collaborative editor on three processes until you press Ctrl+C. Start it with `npm run demo:editor`.
import { serve } from '../support/serve.mjs';

await serve({
  sample: '05-shared-document',
  title: 'a shared document',
  subject: 'document',
  path: '/documents/notes',
  activity: 'type in the document',
});
