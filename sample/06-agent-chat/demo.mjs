// Runs a chat with an agent on three processes until you press Ctrl+C. Start it with `npm run demo:agent`.
import { serve } from '../support/serve.mjs';

await serve({
  sample: '06-agent-chat',
  title: 'a chat with an agent',
  subject: 'conversation',
  path: '/cluster/hosts/first',
  activity: 'ask a question',
});
