/** @type {(messages: readonly any[]) => any[]} */
export const userMessages = (messages) => messages.filter(({ role }) => role === "user");

/**
 * Returns the messages before the user message with this index.
 * @type {(messages: any[], index: number) => any[]}
 */
export const before = (messages, index) => messages.slice(0, messages.indexOf(userMessages(messages).at(index)));
