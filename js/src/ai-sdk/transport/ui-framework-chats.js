// Gives the chats of all UI frameworks one interface, which the thread watcher uses. React has `setMessages`, Vue's
// `useChat` has refs, and a `Chat` has plain fields.

/**
 * @typedef {Object} WatchedChat
 * @property {string} id
 * @property {(change: (shown: any[]) => any[]) => void} setMessages
 * @property {() => unknown} resumeStream
 * @property {() => void} clearError
 */

/**
 * Returns the current id of a chat.
 * @param {any} chat
 */
export const idOf = (chat) => chat?.id?.value ?? chat?.id;

/**
 * Wraps a Chat, or what `useChat` returns. In React, only the functions of that object stay up to date.
 * @param {any} chat
 * @returns {WatchedChat}
 */
export function watchedChat(chat) {
  const id = idOf(chat);
  if (typeof id !== "string" || !chat.resumeStream) throw new TypeError("watch: give a Chat, or what useChat returns");
  const isSame = () => idOf(chat) === id; // Vue gives the same refs to the next thread
  return {
    id,
    setMessages(change) {
      if (!isSame()) return;
      if (chat.setMessages) chat.setMessages(change);
      else if (Array.isArray(chat.messages)) chat.messages = change(chat.messages);
      else chat.messages.value = change(chat.messages.value);
    },
    resumeStream: () => isSame() && chat.resumeStream(),
    clearError: () => isSame() && chat.clearError?.(),
  };
}
