import { expect, it } from 'vitest';
import { TicketCipher } from '../../../lib/gateway/ticket-cipher.js';

const SECRET = 'a secret that is only for these tests';
const cipher = new TicketCipher([SECRET], 'shop');
const content = Buffer.from('admin=false');

it('hides the content, and never produces the same ticket twice', () => {
  const [first, second] = [cipher.seal('ann', content), cipher.seal('ann', content)];
  expect(cipher.open(first)).toEqual(content);
  expect(first).not.toBe(second);
  expect(Buffer.from(first.slice(4), 'base64url').includes(content)).toBe(false);
});

it('refuses a ticket in which any character was changed, added, or removed', () => {
  const ticket = cipher.seal('ann', content);
  const altered = [...ticket].flatMap((character, at) =>
    ['', 'A', 'B', '.', '=', ' ', `${character}A`]
      .map((text) => ticket.slice(0, at) + text + ticket.slice(at + 1))
      .concat(ticket.slice(0, at)),
  );
  expect(altered.filter((other) => other !== ticket && cipher.open(other))).toEqual([]);
});

it('binds a ticket to the secret and the cluster', () => {
  const ticket = cipher.seal('ann', content);
  const others = [new TicketCipher([`${SECRET}!`], 'shop'), new TicketCipher([SECRET], 'shop2')];
  expect(others.filter((other) => other.open(ticket))).toEqual([]);
});
