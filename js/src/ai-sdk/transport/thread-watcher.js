// Implements `watch` of the chat transport. Other tabs write to the same thread, and a chat must show their messages
// and replies, too. So a watcher follows the thread's events, and loads the thread again whenever a run is queued,
// starts or ends. Each load first reads (chat-updates.js), and then changes the chat in one synchronous update.
//
// In this file, the *chat* is the SDK's object, which the app renders, and `view` makes the changes in it. All chats of
// one thread share a *conversation* (chat-request-queue.js), which has the SDK's open requests. Its `version` goes up
// when one of them changes, and what a load has read before that is out of date.
import { wasDeleted } from "../../cluster/deleted-thread-check.js";
import { fallback, hasCode } from "../../errors.js";
import { readThread } from "../../cluster/thread-and-branch-reads.js";
import { isHidden, onVisibilityChange } from "../../platform/tab-visibility.js";
import { eventAt } from "../requests/chat-runs.js";
import { updateWithoutRequest, updateAroundRequest } from "./chat-updates.js";
import { ChatView } from "./chat-view.js";
import { LoadedHistory } from "./history-pagination.js";
import { followChanges } from "./thread-change-listener.js";
import { toUIMessages } from "../messages/to-ui-messages.js";
import { concatUnique } from "./watched-message-list.js";
/** @import { Client, RunInfo } from "../../types.js" */

/** Keeps a chat equal to its thread, until `stop` is called. */
export class ThreadWatcher {
  #conversation;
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
  /** A hidden tab does not learn of changes of the queue, so it refreshes when it becomes visible. */
  #stopVisibilityListener = onVisibilityChange(() => isHidden() || this.refresh());

  /**
   * @param {Client} log
   * @param {import("./chat-request-queue.js").ChatRequestQueue} conversation
   * @param {import("./ui-framework-chats.js").WatchedChat} chat
   * @param {import("../../../ai-sdk.js").WatchOptions} options
   */
  constructor(log, conversation, chat, options) {
    const { onError = console.error, turns, waitMs } = options;
    this.waitMs = waitMs;
    this.#conversation = conversation;
    this.onError = (/** @type {unknown} */ error) => {
      if (!this.#stop.signal.aborted) onError(error);
    };
    this.view = new ChatView(log, conversation, chat, options, this.onError, this.#readOptions);
    if (conversation.loadedHistory.turns !== turns) conversation.loadedHistory = new LoadedHistory(log._nodes, turns);
    conversation.watchers.add(this);
    const firstLoad = this.#load(true);
    this.#loading = firstLoad.catch(() => {});
    firstLoad
      .then((cursor) => followChanges(conversation, cursor, this.#readOptions, () => this.refresh()))
      .catch(this.onError);
    // `unlessDown` rejects if runlog is down for longer than `waitMs` during the first load.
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
    // `join` makes the chat stream a reply. With an error instead, the chat fails with that error.
    this.view.join(error);
  }

  stop() {
    this.#conversation.watchers.delete(this);
    this.#stopVisibilityListener();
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
      if (!conversation.loadedHistory.hasOlder) return;
      const thread = await readThread(conversation.nodes, conversation.threadId, init);
      const older = await conversation.loadedHistory.extend(thread, init).catch(fallback(undefined, "bad_request"));
      if (!older) {
        // An edit or retention has removed the turn at the cursor.
        await this.#load(false);
        return;
      }
      // A higher `version` makes the loads in progress read again.
      conversation.version++;
      const messages = olderUIMessages(older);
      for (const watcher of conversation.watchers) watcher.view.show((shown) => concatUnique(messages, shown));
    });
    this.#loading = loading.catch(() => {});
    return loading;
  }

  /**
   * Shows the thread, and returns the cursor of the events after that.
   * @param {boolean} isFirstLoad
   */
  #load(isFirstLoad) {
    // A deletion or a purge can come between the read of the thread and that of its run.
    return this.#tryLoad(isFirstLoad).catch((error) =>
      hasCode(error, "run_deleted") ? this.#tryLoad(isFirstLoad) : Promise.reject(error),
    );
  }

  /**
   * Reads the thread, and updates the chat.
   * @param {boolean} isFirstLoad
   */
  async #tryLoad(isFirstLoad) {
    const conversation = this.#conversation;
    for (; ; isFirstLoad = false) {
      // If a request changes during the reads, they are out of date, and the loop reads again.
      const { version } = conversation;
      // If the user has pressed stop, wait until that run has ended.
      await conversation.stopped;
      const thread = await readThread(conversation.nodes, conversation.threadId, this.#readOptions);
      const [run] = thread.runs; // the newest one
      // A reply that was finished before the watch began is shown as history. Mark it, so that it is not streamed.
      if (isFirstLoad && run?.ended) this.view.streamed.add(run.runId);
      if (isFirstLoad && !run) this.view.isDeleted = await wasDeleted(conversation.nodes, thread, this.#stop.signal);

      const [request] = conversation.requests; // only the oldest one can be streaming
      const update = await (request
        ? updateAroundRequest(this.view, request, thread)
        : updateWithoutRequest(this.view, thread));
      // After a reload, the chat also gets the error of a failed last run.
      const failure = isFirstLoad && !request ? await this.#failureOf(run) : undefined;

      if (this.#stop.signal.aborted) return thread.cursor;
      if (conversation.version !== version) continue;
      // If no request has changed since `#showOutage`, the chat's error is still that of the outage.
      if (this.#outageVersion === version) this.view.chat.clearError();
      this.#outageVersion = undefined;
      // This calls the app's `onQueue` if the queued messages have changed.
      this.view.reportQueue(thread);
      update?.();
      if (failure) this.view.join(failure);
      return thread.cursor;
    }
  }

  /**
   * Returns the error of a failed run, as a frontend that streamed the run has got it.
   * @param {RunInfo | undefined} run
   */
  async #failureOf(run) {
    if (run?.status !== "failed" && run?.status !== "lost") return undefined;
    const last = await eventAt(this.#conversation.nodes, run.runId, run.tail - 1, this.#readOptions);
    return last?.type === "RUN_ERROR" ? new Error(last.message) : undefined;
  }
}

/**
 * Converts older turns, which the chat shows before its other messages. `toUIMessages` leaves all calls open in the
 * last reply of a list, so this adds a temporary user message at the end.
 * @param {import("../../types.js").Branch} older
 */
const olderUIMessages = (older) =>
  toUIMessages({ ...older, messages: [...older.messages, { id: "", role: "user", content: "" }] }).slice(0, -1);
