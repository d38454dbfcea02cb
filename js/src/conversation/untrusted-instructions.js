// A user must not be able to give a model instructions by posting a `system` message from the browser.

/**
 * Returns a conversation without the `system` and `developer` messages that a frontend has sent. The node marks them.
 * @param {any[]} messages
 * @param {boolean} [allowUntrustedInstructions] keeps them
 */
export const filterUntrustedInstructions = (messages, allowUntrustedInstructions) =>
  messages.filter(({ metadata }) => allowUntrustedInstructions === true || metadata?.["runlog.untrusted"] !== true);
