/** The URL of the auction that the page's fragment names, as in `/#typewriter`. */
export const auctionUrl = `/auctions/${location.hash.slice(1) || 'typewriter'}`;

export const $ = (id) => document.getElementById(id);

/** Creates an element. Strings become text nodes, so user input is never parsed as HTML. */
export function element(tag, className, ...children) {
  const created = Object.assign(document.createElement(tag), { className });
  created.append(...children);
  return created;
}

/** Sends a GET request, or a POST request if there's a body. Throws the server's message if it fails. */
export async function request(url, body) {
  const post = {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  };
  const response = await fetch(url, body && post);
  if (!response.ok) throw new Error((await response.json()).message);
  return response;
}

/** Wraps an event listener, and shows its error on the page. */
export const action = (listener) => async (event) => {
  event?.preventDefault();
  $('error').textContent = '';
  try {
    await listener();
  } catch (error) {
    $('error').textContent = error.message;
  }
};
