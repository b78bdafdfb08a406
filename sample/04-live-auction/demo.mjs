// Runs an auction on three processes until you press Ctrl+C. Start it with `npm run demo:live`.
import { demand } from '../support/http.mjs';
import { say } from '../support/print.mjs';
import { serve } from '../support/serve.mjs';

const LOT = { title: 'Portable typewriter, 1958', startingPrice: 40, seconds: 300 };

await serve({
  sample: '04-live-auction',
  title: 'a live auction',
  subject: 'auction',
  path: '/auctions/typewriter',
  activity: 'place some bids',
  async prepare(url) {
    await demand('POST', url, LOT);
    say('auction', `"${LOT.title}" closes in ${LOT.seconds / 60} minutes`);
  },
});
