/** Returns JSON in one line. Node.js also ends a line at the two separators of Unicode. */
export const lineOf = (value) =>
  `${JSON.stringify(value).replaceAll("\u2028", "\\u2028").replaceAll("\u2029", "\\u2029")}\n`;
