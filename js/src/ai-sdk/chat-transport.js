// A ChatTransport of the AI SDK, with which `useChat` talks to runlog directly. The id of a chat is the id of its
// thread. chat-request-queue.js sends and streams, and thread-watcher.js keeps the chat up to date. The edge cases are:
//
//   - A queued message that the user edits moves to the end of the queue.
//   - A message that was too large or invalid stays in the chat, but the next request leaves it out.
//   - After `stop()` or a message of another tab, `sendMessage` can end early with `isAbort`. `watch` then streams the
//     reply.
//   - Messages of the thread that the chat lacks stay in the conversation. `watch` replaces the initial messages of a
//     thread that has begun.
//   - A chat whose thread is deleted sends only its new message, until the cluster forgets the id.
import { checkCount, timeoutOf } from "../options/value-checks.js";
import { checkOptions, warnOfOptions } from "../options/option-checks.js";
import { ChatRequests } from "./chat-request-queue.js";
import { idOf, watchedChat } from "./ui-framework-chats.js";
import { ThreadWatcher } from "./thread-watcher.js";

/**
 * Returns the transport for `useChat`. ai-sdk.d.ts describes it.
 * @param {import("../types.js").Client} log
 * @param {unknown[]} extra
 */
export function chatTransport(log, ...extra) {
  warnOfOptions("chatTransport", extra, "The ticket chooses the agent, and `body` of a request has further input");
  if (!log?._nodes) throw new TypeError("chatTransport: give the client that `runlog(urls)` returns");
  /** @type {Map<string, ChatRequests>} */
  const conversations = new Map();
  const conversationOf = (/** @type {string} */ id) => {
    const conversation = conversations.get(id) ?? new ChatRequests(log, id);
    conversations.set(id, conversation);
    return conversation;
  };
  return {
    resumeStreamIsReplay: true,
    sendMessages: async (/** @type {any} */ request) => conversationOf(request.chatId).send(request),
    reconnectToStream: async (/** @type {any} */ { chatId, abortSignal }) => conversationOf(chatId).resume(abortSignal),
    watch(/** @type {unknown} */ given, /** @type {import("../../ai-sdk.js").WatchOptions} */ options = {}) {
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
      return conversationOf(id).loaded.hasOlder;
    },
  };
}
