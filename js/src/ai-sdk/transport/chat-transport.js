// A ChatTransport of the AI SDK, with which `useChat` talks to runlog directly. The id of a chat is the id of its
// thread. chat-request-queue.js sends the messages of a chat, and streams their replies.
//
// The transport has two methods beyond the SDK's interface. `watch(chat)` loads the history, and keeps the chat up to
// date with other tabs (thread-watcher.js). `loadOlder(chat)` adds older turns. The edge cases are:
//
//   - The user edits a message that waits in the thread's queue. It moves to the end of the queue.
//   - The cluster rejects a message as too large or invalid. It stays in the chat, but the next request leaves it out.
//   - After `stop()` or a message of another tab, `sendMessage` can end early, which the SDK reports as `isAbort`.
//     `watch` then streams the reply.
//   - The thread has messages that the chat has never got. A request does not remove them from the conversation.
//   - A chat has initial messages, but its thread has begun already. `watch` replaces them with those of the thread.
//   - The thread is deleted. The chat then sends only its new message, until the cluster forgets the thread's id.
import { checkCount, timeoutOf } from "../../options/value-checks.js";
import { checkOptions, rejectOptions } from "../../options/option-checks.js";
import { ChatRequestQueue } from "./chat-request-queue.js";
import { idOf, watchedChat } from "./ui-framework-chats.js";
import { ThreadWatcher } from "./thread-watcher.js";

/**
 * Returns the transport for `useChat`. ai-sdk.d.ts describes it.
 * @param {import("../../types.js").Client} log
 * @param {unknown[]} extra
 */
export function chatTransport(log, ...extra) {
  rejectOptions("chatTransport", extra, "The ticket chooses the agent, and `body` of a request has further input");
  if (!log?._nodes) throw new TypeError("chatTransport: give the client that `runlog(urls)` returns");
  /**
   * The requests and the state of each chat, by its id.
   * @type {Map<string, ChatRequestQueue>}
   */
  const conversations = new Map();
  const conversationOf = (/** @type {string} */ id) => {
    const conversation = conversations.get(id) ?? new ChatRequestQueue(log, id);
    conversations.set(id, conversation);
    return conversation;
  };
  return {
    // Tells the SDK that `reconnectToStream` sends a reply from its start, so that it drops the part that it has.
    resumeStreamIsReplay: true,
    sendMessages: async (/** @type {any} */ request) => conversationOf(request.chatId).send(request),
    reconnectToStream: async (/** @type {any} */ { chatId, abortSignal }) => conversationOf(chatId).resume(abortSignal),
    watch(/** @type {unknown} */ given, /** @type {import("../../../ai-sdk.js").WatchOptions} */ options = {}) {
      const chat = watchedChat(given);
      const checked = checkOptions("watch", options);
      if (checked.turns !== undefined) checkCount("turns", checked.turns);
      const watcher = new ThreadWatcher(log, conversationOf(chat.id), chat, {
        ...checked,
        waitMs: timeoutOf("waitMs", checked.waitMs),
      });
      return () => watcher.stop();
    },
    async loadOlder(/** @type {unknown} */ chat) {
      const id = idOf(chat);
      const [watcher] = conversations.get(id)?.watchers ?? [];
      if (!watcher) throw new TypeError("loadOlder: give a chat that is watched");
      await watcher.loadOlder();
      return conversationOf(id).loadedHistory.hasOlder;
    },
  };
}
