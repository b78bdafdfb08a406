import { $, action, auctionUrl, element, request } from './common.js';

const dollars = (amount) => `$${amount.toLocaleString('en-US')}`;
const nodeName = (id) => id.split('@')[0];
const rowOf = ({ bidder, amount }) =>
  element('li', '', element('span', '', bidder), element('b', '', dollars(amount)));
let status;

// If the auction's node crashes, this connection stays open, so the page needs no recovery code.
const events = new EventSource(`${auctionUrl}/events`);
const on = (type, listener) => events.addEventListener(type, ({ data }) => listener(JSON.parse(data)));

// A snapshot can arrive at any time, and replaces everything before it.
on('snapshot', (bids) => $('bids').replaceChildren(...bids.map(rowOf).toReversed()));
on('event', (bid) => $('bids').prepend(rowOf(bid)));
on('status', showStatus);
on('end', () => {
  events.close();
  showConnection('Closed');
  showMissing();
});

events.addEventListener(
  'open',
  action(async () => {
    showConnection('Live');
    const { node } = await (await request('/cluster')).json();
    $('server').textContent = nodeName(node);
  }),
);

// The browser reconnects automatically, unless the server responded with an error status.
events.addEventListener(
  'error',
  action(async () => {
    if (events.readyState !== EventSource.CLOSED) return showConnection('Reconnecting');
    showConnection('Closed');
    if ((await fetch(auctionUrl)).status !== 404) throw new Error('The connection failed. Reload the page.');
    showMissing();
  }),
);

$('bid-form').addEventListener(
  'submit',
  action(() =>
    request(`${auctionUrl}/bids`, { bidder: $('bidder').value, amount: $('amount').valueAsNumber }),
  ),
);

for (const button of document.querySelectorAll('.new-auction')) {
  button.addEventListener(
    'click',
    action(async () => {
      const id = crypto.randomUUID().slice(0, 8);
      await request(`/auctions/${id}`, { title: 'Brass ship’s compass', startingPrice: 25, seconds: 120 });
      location.hash = id;
    }),
  );
}
addEventListener('hashchange', () => location.reload());
setInterval(showClock, 250);

function showStatus(latest) {
  status = latest;
  const { title, startingPrice, highestBid, minimumBid, isClosed, node } = status;
  $('title').textContent = title;
  $('price').textContent = dollars(highestBid?.amount ?? startingPrice);
  if (highestBid) $('leader').textContent = `${isClosed ? 'Sold to' : 'Highest bid by'} ${highestBid.bidder}`;
  else $('leader').textContent = isClosed ? 'Not sold' : 'Starting price';
  $('host').textContent = nodeName(node);
  // Don't overwrite an amount that the visitor is typing.
  if (document.activeElement !== $('amount') && !($('amount').valueAsNumber >= minimumBid))
    $('amount').value = minimumBid;
  $('bid-form').hidden = isClosed;
  $('another').hidden = !isClosed;
  $('auction').hidden = false;
  showClock();
}

/** Shows the countdown. Only the server closes the auction, because the browser's clock may be wrong. */
function showClock() {
  if (status === undefined) return;
  const seconds = Math.max(0, Math.ceil((new Date(status.closesAt) - Date.now()) / 1_000));
  const left = `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`;
  $('clock').textContent = status.isClosed ? 'Closed' : `Closes in ${left}`;
}

function showMissing() {
  $('auction').hidden = true;
  $('missing').hidden = false;
}

function showConnection(state) {
  $('connection').textContent = $('connection').dataset.state = state;
}
