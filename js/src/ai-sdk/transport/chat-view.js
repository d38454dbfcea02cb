// A watcher (thread-watcher.js) keeps a chat of the AI SDK equal to its thread. This file makes the changes in that
// chat: it sets its messages, makes it stream a reply, and calls the app's callbacks.
import { withUnsentDecisions } from "../requests/frontend-decisions.js";
import { dropInitial } from "../requests/frontend-edits.js";
import { EditBaseline } from "./edit-baseline.js";
import { toUIMessages } from "../messages/to-ui-messages.js";
/** @import { Client, Json, Thread } from "../../types.js" */
/** @import { Reply } from "../replies/reply-identity.js" */

/** One watched chat, and what it has got so far. */
export class ChatView {
  #log;
  #onError;
  #onQueue;
  #onOlder;
  /**
   * The last value that was passed to `onOlder`: whether the thread has older messages that the chat has not loaded.
   * @type {boolean | undefined}
   */
  #hadOlder;
  /**
   * The ids of the queued runs at the last call of `onQueue`, as JSON.
   * @type {string | undefined}
   */
  #reportedQueue;
  /**
   * The runs that the chat has streamed, or that had ended before it was watched.
   * @type {Set<string>}
   */
  streamed = new Set();
  /** The messages that the chat was last given. The differences from them are the frontend's edits. */
  baseline = new EditBaseline();
  /** Whether the chat has got the history. */
  hasLoaded = false;
  /**
   * The ids of the user messages in the queue.
   * @type {string[]}
   */
  #queuedMessageIds = [];
  /** Whether the first load has found an empty thread that was deleted. The watcher sets it. */
  isDeleted = false;

  /**
   * @param {Client} log
   * @param {import("./chat-request-queue.js").ChatRequestQueue} conversation
   * @param {import("./ui-framework-chats.js").WatchedChat} chat
   * @param {import("../../../ai-sdk.js").WatchOptions} options
   * @param {(error: unknown) => void} onError
   * @param {{ signal: AbortSignal }} readOptions for the reads that prepare an update of this chat
   */
  constructor(log, conversation, chat, { onQueue, onOlder }, onError, readOptions) {
    this.readOptions = readOptions;
    this.#onError = onError;
    this.#log = log;
    this.conversation = conversation;
    this.chat = chat;
    this.#onQueue = onQueue;
    this.#onOlder = onOlder;
  }

  /**
   * Sets the messages of the chat. What the frontend has done with `setMessages` stays, and so do its unsent outputs.
   * @param {(shown: any[]) => any[]} change gets the chat's current messages, and returns those of the log
   * @param {boolean} [keepsApprovals] whether its unsent approvals stay, too
   */
  show(change, keepsApprovals) {
    const withEdits = (/** @type {any[]} */ shown) => {
      const edits = this.baseline.editsIn(shown);
      const logged = withUnsentDecisions(change(shown), shown, keepsApprovals);
      for (const id of this.#queuedMessageIds) edits.removed.delete(id); // only a cancel takes it out of the queue
      // On the first load, the history replaces the chat's initial messages. A deleted thread drops them, too, because
      // the next request would otherwise bring them back.
      if (!this.hasLoaded && logged.length > 0) dropInitial(edits);
      if (!this.hasLoaded && this.isDeleted) edits.added.clear();
      this.hasLoaded = true;
      return this.baseline.show(logged, edits);
    };
    this.chat.setMessages(withEdits);
    const { hasOlder } = this.conversation.loadedHistory;
    if (hasOlder !== this.#hadOlder) this.#onOlder?.(hasOlder);
    this.#hadOlder = hasOlder;
  }

  /**
   * Calls `onQueue` if the queue has changed.
   * @param {Thread} thread
   */
  reportQueue({ queued }) {
    const runIds = JSON.stringify(queued.map(({ runId }) => runId));
    if (runIds === this.#reportedQueue) return;
    this.#reportedQueue = runIds;
    const userMessages = queued.flatMap((run) =>
      userMessagesOf(run).map(({ id }) => ({ messageId: id, runId: this.#log._tenant.inProgram(run.runId) })),
    );
    this.#queuedMessageIds = userMessages.map(({ messageId }) => messageId);
    this.#onQueue?.(userMessages);
  }

  /**
   * Makes the chat stream a reply, or fail with an error. `resumeStream` cannot pass the reply to the transport, so
   * `joining` carries it. The transport reads that field before `resumeStream` returns.
   * @param {Reply | Error} reply
   */
  join(reply) {
    this.conversation.joining = { reply, baseline: this.baseline };
    Promise.resolve(this.chat.resumeStream()).catch(this.#onError);
    this.conversation.joining = undefined;
  }
}

/** @param {{ messages: Json[] }} run */
export const userMessagesOf = ({ messages }) => toUIMessages(messages.filter(({ role }) => role === "user"));
