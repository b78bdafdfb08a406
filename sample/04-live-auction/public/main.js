import { createClient } from 'nestjs-swarm/client';
import { $, action, auctionUrl, element, request } from './common.js';

const dollars = (amount) => `$${amount.toLocaleString('en-US')}`;
const nodeName = (id) => id.split('@')[0];
const rowOf = ({ bidder, amount }) =>
  element('li', '', element('span', '', bidder), element('b', '', dollars(amount)));
const visitorOf = ({ user, data: name, isSelf }) =>
  element('li', isSelf ? 'self' : '', name || user, isSelf ? ' (you)' : '');
let status;

// The client reconnects, and resends what was in flight, so the page needs no recovery code.
const client = createClient();
const guest = (sessionStorage.guest ??= Math.random().toString(36).slice(2, 6));
const auction = client.worker(`${auctionUrl}/ticket?guest=${guest}`);
const watch = (source, next) => source.subscribe({ next, error: showEnd, complete: showEnd });

watch(auction.live('status'), showStatus);
watch(auction.feed('accepted'), ({ type, data }) => {
  // A snapshot can arrive at any time, and replaces everything before it.
  if (type === 'snapshot') $('bids').replaceChildren(...data.map(rowOf).toReversed());
  else $('bids').prepend(rowOf(data));
});
watch(auction.members(), (members) => $('visitors').replaceChildren(...members.map(visitorOf)));

const seat = auction.enter($('bidder').value.trim());
$('bidder').addEventListener('input', () => seat.update($('bidder').value.trim()));

$('bid-form').addEventListener(
  'submit',
  action(() => auction.call('bid', { bidder: $('bidder').value, amount: $('amount').valueAsNumber })),
);

const stopShowingConnection = client.connected.subscribe({
  next(isConnected) {
    showConnection(isConnected ? 'Live' : 'Connecting');
    if (isConnected) void action(showServer)();
  },
});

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
  const seconds = Math.max(0, Math.ceil((status.closesAt - Date.now()) / 1_000));
  const left = `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`;
  $('clock').textContent = status.isClosed ? 'Closed' : `Closes in ${left}`;
}

async function showServer() {
  const { node } = await (await request('/cluster')).json();
  $('server').textContent = nodeName(node);
}

/** A subscription completes if the auction is deleted, and fails with status 404 if it never existed. */
function showEnd(error) {
  stopShowingConnection();
  showConnection('Closed');
  $('auction').hidden = true;
  if (!error || error.status === 404) $('missing').hidden = false;
  else $('error').textContent = error.message;
}

function showConnection(state) {
  $('connection').textContent = $('connection').dataset.state = state;
}
