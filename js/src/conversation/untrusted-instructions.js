/**
 * Returns a conversation without the `system` and `developer` messages that a web page has sent. The node marks them.
 * @param {any[]} messages
 * @param {boolean} [allowUntrustedInstructions] keeps them
 */
export const forModel = (messages, allowUntrustedInstructions) =>
  messages.filter(({ metadata }) => allowUntrustedInstructions === true || metadata?.["runlog.untrusted"] !== true);
