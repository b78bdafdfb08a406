const WORD = /\w[\w-]*/g;
/** Matches a word with a digit, which is probably an ID, unless it could be an HTTP status. */
const ID = /^(?![45]\d\d$)\D*\d/;

/** Removes the worker's name and any IDs from an error's message, so that errors with the same cause compare equal. */
export function withoutIds(message: string, worker: string): string {
  // A name that is a plain word could also be part of the error's own text.
  return message
    .replaceAll(/^[a-z]+$/i.test(worker) ? `"${worker}"` : worker, '')
    .replaceAll(WORD, (word) => (ID.test(word) ? '' : word));
}
