// Implements `watch` of the chat transport. Other tabs write to the same thread, and a chat must show their messages
// and replies, too. So a watcher follows the thread's events, and loads the thread again whenever a run is queued,
// starts or ends. Each load first reads, and then applies one synchronous update to the chat.
//
// Terms:
//   - The conversation (chat-request-queue.js) has the open requests of the SDK. While one streams, the SDK writes that
//     reply, and the watcher changes only the messages around it.
//   - To join a reply means to make the chat stream it, with the SDK's `resumeStream`.
//   - A take (inbox-messages.js) is the point at which a run takes a queued user message. It begins a new reply.
//   - `shown` is the list of messages that the chat has now.
import { wasDeleted } from "../cluster/deleted-thread-check.js";
import { fallback, hasCode } from "../errors.js";
import { conversationCacheOf } from "../cluster/conversation-cache.js";
import { readThread } from "../cluster/history.js";
import { readRun } from "../cluster/nodes.js";
import { follow } from "../cluster/tail.js";
import { isHidden, onVisibilityChange } from "../platform/tab-visibility.js";
import { MessageBaseline } from "./frontend-edits.js";
import { LoadedHistory } from "./history-pagination.js";
import { eventAt, replyOf } from "./chat-request-to-run.js";
import { replyAfter, splitAt } from "./inbox-messages.js";
import { sameCall, toUIMessages } from "./to-ui-messages.js";
/** @import { Client, Json, RunInfo, Thread } from "../types.js" */
/** @import { Reply } from "./chat-request-to-run.js" */

/**
 * @typedef {() => void} Update changes the chat. It is called only if no request has changed since the thread was read
 */

/**
 * Keeps a chat equal to its thread: it loads the history and the queue, and joins the replies that other tabs have
 * begun.
 *
 * A load builds the chat's list from these pieces, in this order:
 *   1. The history, from the log.
 *   2. The reply that the SDK is streaming, or a placeholder for the reply that it will stream.
 *   3. The user messages that wait in the thread's queue, and those that have not reached the log (`#withQueue`).
 * `#show` then applies the frontend's unsent edits to that list.
 *
 * For example, the log has the turn u1 a1. Another tab has sent u2, whose reply a2 is running, and u3, which is queued.
 * The chat gets u1 a1 u2, an empty a2, and u3. It then joins the run, which fills a2.
 */
export class ThreadWatcher {
  #nodes;
  #tenant;
  #conversation;
  #chat;
  #onQueue;
  #onOlder;
  /**
   * The last value that was passed to `onOlder`.
   * @type {boolean | undefined}
   */
  #hadOlder;
  /**
   * The ids of the queued runs at the last call of `onQueue`, as JSON.
   * @type {string | undefined}
   */
  #reportedQueue;
  #stop = new AbortController();
  #readOptions = { signal: this.#stop.signal, patienceMs: Infinity };
  /**
   * The last load. Loads run one after the other.
   * @type {Promise<unknown>}
   */
  #loading;
  /** Whether a refresh is waiting for its turn. Further refreshes share it. */
  #isRefreshQueued = false;
  /**
   * The version of the conversation at which the chat has got the error of an outage.
   * @type {number | undefined}
   */
  #outageVersion;
  /**
   * The runs that the chat has streamed, or that had ended before it was watched.
   * @type {Set<string>}
   */
  streamed = new Set();
  /** The messages that the chat was last given. The differences from them are the frontend's edits. */
  given = new MessageBaseline();
  /** Whether the chat has got the history. */
  hasLoaded = false;
  /**
   * The ids of the user messages in the queue.
   * @type {string[]}
   */
  #queuedMessageIds = [];
  /** Whether the first load has found an empty thread that was deleted. */
  #isDeleted = false;
  /** A hidden tab does not learn of changes of the queue, so it refreshes when it becomes visible. */
  #unlisten = onVisibilityChange(() => isHidden() || this.refresh());

  /**
   * @param {Client} log
   * @param {import("./chat-request-queue.js").ChatRequests} conversation
   * @param {import("./ui-framework-chats.js").WatchedChat} chat
   * @param {import("../../ai-sdk.js").WatchOptions} options
   */
  constructor(log, conversation, chat, { onError = console.error, onQueue, onOlder, turns, waitMs }) {
    this.waitMs = waitMs;
    this.#nodes = log._nodes;
    this.#tenant = log._tenant;
    this.#onQueue = onQueue;
    this.#onOlder = onOlder;
    this.#conversation = conversation;
    this.#chat = chat;
    this.onError = (/** @type {unknown} */ error) => {
      if (!this.#stop.signal.aborted) onError(error);
    };
    if (conversation.loaded.turns !== turns) conversation.loaded = new LoadedHistory(log._nodes, turns);
    conversation.watchers.add(this);
    const first = this.#load(true);
    this.#loading = first.catch(() => {});
    first.then((cursor) => this.#follow(cursor)).catch(this.onError);
    conversation.unlessDown(() => this.#loading).catch((error) => this.#showOutage(error));
  }

  /**
   * Puts the chat into its error state if the first load takes too long, so that it does not just look empty. The load
   * continues, and clears the error when it succeeds.
   * @param {Error} error
   */
  #showOutage(error) {
    this.onError(error);
    if (this.#stop.signal.aborted || this.#conversation.requests.length > 0) return;
    this.#outageVersion = this.#conversation.version;
    this.#join(error);
  }

  stop() {
    this.#conversation.watchers.delete(this);
    this.#unlisten();
    this.#stop.abort();
  }

  /** Loads the thread again, after the load in progress. */
  refresh() {
    if (this.#isRefreshQueued) return this.#loading;
    this.#isRefreshQueued = true;
    this.#loading = this.#loading
      .then(() => {
        this.#isRefreshQueued = false;
        return this.#load(false);
      })
      .catch(this.onError);
    return this.#loading;
  }

  /** Shows the next older turns in all chats of the conversation, after the load in progress. */
  loadOlder() {
    const conversation = this.#conversation;
    const init = { signal: this.#stop.signal };
    const loading = this.#loading.then(async () => {
      if (!conversation.loaded.hasOlder) return;
      const thread = await readThread(this.#nodes, conversation.threadId, init);
      const older = await conversation.loaded.extend(thread, init).catch(fallback(undefined, "bad_request"));
      if (!older) {
        // An edit or retention has removed the turn at the cursor.
        await this.#load(false);
        return;
      }
      // A higher `version` makes the loads in progress read again.
      conversation.version++;
      // `toUIMessages` leaves tool calls open in the last reply of a list. These replies are all older, so a temporary
      // user message at the end closes their calls.
      const messages = toUIMessages({
        ...older,
        messages: [...older.messages, { id: "", role: "user", content: "" }],
      }).slice(0, -1);
      for (const watcher of conversation.watchers) watcher.#show((shown) => concatUnique(messages, shown));
    });
    this.#loading = loading.catch(() => {});
    return loading;
  }

  /**
   * Follows the thread's events, and refreshes whenever a run is queued, starts or ends.
   * @param {string} after the cursor to begin at
   */
  async #follow(after) {
    const { query } = conversationCacheOf(this.#nodes); // only the types of the events matter here
    for (;;) {
      try {
        for await (const { event } of follow(this.#nodes, this.#conversation.threadId, {
          after,
          signal: this.#stop.signal,
          query,
        })) {
          if (event.type.startsWith("RUN_") || (event.type === "CUSTOM" && event.name === "runlog.queued"))
            void this.refresh();
        }
        return;
      } catch (error) {
        if (!hasCode(error, "offset_out_of_range", "thread_purged")) throw error;
        // A restore or retention has removed the position of the cursor.
        after = (await readThread(this.#nodes, this.#conversation.threadId, this.#readOptions)).cursor;
        await this.refresh();
      }
    }
  }

  /**
   * Shows the thread, and returns the cursor of the events after that.
   * @param {boolean} isFirst
   */
  #load(isFirst) {
    // A deletion or a purge can come between the read of the thread and that of its run.
    return this.#tryLoad(isFirst).catch((error) =>
      hasCode(error, "run_deleted") ? this.#tryLoad(isFirst) : Promise.reject(error),
    );
  }

  /**
   * Reads the thread, and updates the chat.
   * @param {boolean} isFirst
   */
  async #tryLoad(isFirst) {
    const conversation = this.#conversation;
    for (; ; isFirst = false) {
      // If a request changes during the reads, they are out of date, and the loop reads again.
      const { version } = conversation;
      // If the user has pressed stop, wait until that run has ended.
      await conversation.stopped;
      const thread = await readThread(this.#nodes, conversation.threadId, this.#readOptions);
      const [run] = thread.runs;
      // A reply that was finished before the watch began is shown as history, and not streamed.
      if (isFirst && run?.ended) this.streamed.add(run.runId);
      if (isFirst && !run) this.#isDeleted = await wasDeleted(this.#nodes, thread, this.#stop.signal);

      // Prepare the update. After a reload, the chat also gets the error of a failed last run.
      // `requests` has the SDK's open requests, the oldest first. Only that one can be streaming.
      const [request] = conversation.requests;
      const update = await (request ? this.#updateAroundRequest(request, thread) : this.#updateWithoutRequest(thread));
      const failure = isFirst && !request ? await this.#failureOf(run) : undefined;

      // Apply the update, unless it is out of date.
      if (this.#stop.signal.aborted) return thread.cursor;
      if (conversation.version !== version) continue;
      // If no request has changed since `#showOutage`, the chat's error is still that of the outage.
      if (this.#outageVersion === version) this.#chat.clearError();
      this.#outageVersion = undefined;
      this.#reportQueue(thread);
      update?.();
      if (failure) this.#join(failure);
      return thread.cursor;
    }
  }

  /**
   * Returns the error of a failed run, as a frontend that streamed the run has got it.
   * @param {RunInfo | undefined} run
   */
  async #failureOf(run) {
    if (run?.status !== "failed" && run?.status !== "lost") return undefined;
    const last = await eventAt(this.#nodes, run.runId, run.tail - 1, this.#readOptions);
    return last?.type === "RUN_ERROR" ? new Error(last.message) : undefined;
  }

  /**
   * Prepares the update of a chat that has no open request. If the chat has not streamed the newest run, it joins that
   * run.
   * @param {Thread} thread
   * @returns {Promise<Update | undefined>}
   */
  async #updateWithoutRequest(thread) {
    const [run] = thread.runs;
    // `tail` is the number of the run's events. A run without events has nothing to stream yet.
    const joins = run?.tail > 0 && !this.streamed.has(run.runId);
    if (run && !run.ended && !joins) return undefined; // the end of the run refreshes again

    // A run with takes has several replies. The chat streams the last one, and gets the others as history.
    const takes = joins ? await this.#conversation.takes.inNewest(thread, this.#stop.signal) : [];
    if (takes.length > 0) {
      const reply = replyAfter(run.runId, takes[takes.length - 1]);
      const show = await this.#updateWithTakes(reply, thread, takes);
      return () => {
        show();
        this.#join(reply);
      };
    }
    const messages = toUIMessages(
      // To join the run, the chat needs the history only up to its first event, which has the user message.
      await this.#conversation.loaded.read(thread, { ...this.#readOptions, at: joins ? 1 : undefined }),
    );
    // After such a run, the frontend can have approvals or tool outputs that it has not sent yet. They must stay.
    const mayGetDecisions = run?.status === "waiting" || run?.status === "completed";
    if (!joins)
      return () =>
        this.#show((shown) => this.#withQueue(mayGetDecisions ? withDecisions(messages, shown) : messages, thread));
    return () => {
      const reply = replyOf(run.runId, messages);
      this.#show(() => this.#withQueue(withReplyPlaceholder(messages, reply), thread));
      this.#join(reply);
    };
  }

  /**
   * Prepares the update of the messages around the reply of the oldest request. The end of the request refreshes again.
   * The first case that applies decides:
   *   1. The request has no run yet, or nothing to stream: no update.
   *   2. Its run is the newest, and has takes: update the messages before and after the reply.
   *   3. The SDK is streaming the reply: update only the queue behind it.
   *   4. Its run is still queued, or has left the queue without starting: end the request, unless the run was taken.
   *   5. The request is about to stream: show the history up to its reply.
   * @param {import("./chat-request-queue.js").Request} request
   * @param {Thread} thread
   * @returns {Promise<Update | undefined>}
   */
  async #updateAroundRequest({ reply, streams, over }, thread) {
    // The request has no run yet, or will stream nothing (`isSilent`).
    if (!reply?.runId || reply.isSilent) return undefined;
    const { runId, messageId, from = 0 } = reply;
    const isNewest = runId === thread.runs[0]?.runId;
    const takes = isNewest ? await this.#conversation.takes.inNewest(thread, this.#stop.signal) : [];
    if (takes.length > 0) return this.#updateWithTakes(reply, thread, takes, streams);
    const indexOfReply = (/** @type {any[]} */ shown) => shown.findLastIndex(({ id }) => id === messageId);
    if (streams) {
      // The SDK writes the reply, so only the queue behind it changes.
      const withNewQueue = (/** @type {any[]} */ shown) => {
        const at = indexOfReply(shown);
        return at < 0 ? shown : this.#withQueue(shown.slice(0, at + 1), thread);
      };
      return () => isNewest && this.#show(withNewQueue);
    }
    // The request's run is still queued. End the request, because the SDK can stop only its newest request, and the
    // chat must join the reply of another tab first.
    // Aborting `over` ends a request.
    if (thread.queued?.some((run) => run.runId === runId)) return () => over.abort();
    const { skipped, takenBy } = isNewest ? thread.runs[0] : await readRun(this.#nodes, runId, this.#readOptions);
    // The run has left the queue without starting. If another run has taken its message, the request follows that run
    // by itself. Otherwise there is no reply, so end the request.
    if (skipped) return takenBy ? undefined : () => over.abort();

    // The request is about to stream. Show the history up to the start of its reply. If a newer run exists, the chat
    // keeps the user messages at its end, whose replies come later.
    const branch = await this.#conversation.loaded.read(thread, { ...this.#readOptions, runId, at: from + 1 });
    const messages = withReplyPlaceholder(toUIMessages(branch), reply);
    if (isNewest) return () => this.#show(() => this.#withQueue(messages, thread));
    return () =>
      this.#show((shown) => {
        const afterLastReply = shown.slice(shown.findLastIndex(({ role }) => role === "assistant") + 1);
        return concatUnique(messages, afterLastReply);
      });
  }

  /**
   * Prepares the update of the messages around a reply, if the newest run has takes.
   * @param {Reply} reply
   * @param {Thread} thread
   * @param {import("./inbox-messages.js").Take[]} takes
   * @param {boolean} [streams] whether the SDK writes the reply
   * @returns {Promise<Update>}
   */
  async #updateWithTakes(reply, thread, takes, streams) {
    const { before, after } = splitAt(
      reply,
      await this.#conversation.loaded.read(thread, this.#readOptions),
      thread.runs[0].ended ? undefined : takes[0],
    );
    return () =>
      this.#show((shown) => {
        const streamed = streams ? shown.filter(({ id }) => id === reply.messageId) : [];
        return this.#withQueue([...withReplyPlaceholder([...before, ...streamed], reply), ...after], thread);
      });
  }

  /**
   * Adds the user messages that wait for their turn, and those that have not reached the log.
   * @param {any[]} messages
   * @param {Thread} thread
   */
  #withQueue(messages, { queued = [] }) {
    return concatUnique(messages, [...queued.flatMap(userMessagesOf), ...this.#conversation.unsent]);
  }

  /**
   * Calls `onQueue` if the queue has changed.
   * @param {Thread} thread
   */
  #reportQueue({ queued = [] }) {
    const runIds = JSON.stringify(queued.map(({ runId }) => runId));
    if (runIds === this.#reportedQueue) return;
    this.#reportedQueue = runIds;
    const userMessages = queued.flatMap((run) =>
      userMessagesOf(run).map(({ id }) => ({ messageId: id, runId: this.#tenant.inProgram(run.runId) })),
    );
    this.#queuedMessageIds = userMessages.map(({ messageId }) => messageId);
    this.#onQueue?.(userMessages);
  }

  /**
   * Sets the messages of the chat. What the frontend has done with `setMessages` stays.
   * @param {(shown: any[]) => any[]} change
   */
  #show(change) {
    const withEdits = (/** @type {any[]} */ shown) => {
      const edits = this.given.editsIn(shown);
      const logged = change(shown);
      for (const id of this.#queuedMessageIds) edits.removed.delete(id); // only a cancel takes it out of the queue
      // On the first load, the history replaces the chat's initial messages. A deleted thread drops them, too, because
      // the next request would otherwise bring them back.
      if (!this.hasLoaded && logged.length > 0) edits.dropInitial();
      if (!this.hasLoaded && this.#isDeleted) edits.added.clear();
      this.hasLoaded = true;
      return this.given.show(logged, edits);
    };
    this.#chat.setMessages(withEdits);
    const { hasOlder } = this.#conversation.loaded;
    if (hasOlder !== this.#hadOlder) this.#onOlder?.(hasOlder);
    this.#hadOlder = hasOlder;
  }

  /**
   * Makes the chat stream a reply, or fail with an error. `resumeStream` calls the transport, which reads `joining`.
   * @param {Reply | Error} reply
   */
  #join(reply) {
    this.#conversation.joining = { reply, given: this.given };
    Promise.resolve(this.#chat.resumeStream()).catch(this.onError);
    this.#conversation.joining = undefined;
  }
}

/** @param {{ messages: Json[] }} run */
const userMessagesOf = ({ messages }) => toUIMessages(messages.filter(({ role }) => role === "user"));

/**
 * Returns two lists of messages as one, with each id once.
 * @param {any[]} messages
 * @param {any[]} later
 */
function concatUnique(messages, later) {
  const ids = new Set(messages.map(({ id }) => id));
  const all = [...messages];
  for (const message of later) {
    if (!ids.has(message.id)) all.push(message);
    ids.add(message.id);
  }
  return all;
}

/**
 * Adds a placeholder for a reply. Without it, the SDK would put the reply behind the queued user messages.
 * @param {any[]} messages
 * @param {Reply} reply
 */
const withReplyPlaceholder = (messages, { messageId, parts }) =>
  concatUnique(messages, [{ id: messageId, role: "assistant", parts }]);

/**
 * Returns the messages of the log, with the approvals and tool outputs that the frontend has not sent yet.
 * @param {any[]} messages
 * @param {any[]} shown
 */
function withDecisions(messages, shown) {
  const last = messages.at(-1);
  const frontendParts = shown.find(({ id }) => id === last?.id)?.parts;
  if (!frontendParts) return messages;
  const parts = last.parts.map((/** @type {any} */ part) => {
    const frontendPart = part.toolCallId && sameCall(frontendParts, part);
    const isAhead =
      part.state === "approval-requested"
        ? frontendPart?.state === "approval-responded"
        : part.state === "input-available" && frontendPart?.state?.startsWith("output");
    return isAhead ? frontendPart : part;
  });
  return [...messages.slice(0, -1), { ...last, parts }];
}
