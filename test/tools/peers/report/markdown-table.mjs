/** Formats a header and rows, each an array of cells. */
export const markdownTable = (head, body) =>
  [head, head.map(() => '---'), ...body].map((cells) => `| ${cells.join(' | ')} |`).join('\n');
