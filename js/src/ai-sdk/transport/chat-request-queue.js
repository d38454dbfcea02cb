// Queues the requests that `useChat` makes to the chat transport. Each request sends a message or resumes a reply, and
// then streams that reply.
//
// For example, the user sends u1, and then u2 while the reply to u1 still streams. The SDK starts both requests at
// once, and both get their runs at once. But only the oldest request streams, and that for u2 waits for its turn. The
// SDK's `stop()` aborts only the newest request, so here an abort ends all of them.
//
// The run for u1 can also *take* u2 from its inbox, and reply to it itself. The run for u2 then never starts.
//
// A *watcher* (thread-watcher.js) keeps a chat up to date with its thread. It *joins* the reply of another tab by
// making the SDK resume. A *baseline* (edit-baseline.js) records the messages that a chat was last given, so that the
// frontend's own edits can be found.
import { readThread } from "../../cluster/thread-and-branch-reads.js";
import { pause, unlessAborted } from "../../platform/timers.js";
import { cancel } from "../requests/chat-runs.js";
import { LoadedHistory } from "./history-pagination.js";
import { TakeFinder } from "../replies/inbox-reply-splitting.js";
import { EditBaseline } from "./edit-baseline.js";
import { MessageSender } from "./message-sender.js";
import { unlessDown } from "../requests/outage-timeout.js";
import { earlierChunks } from "../replies/parts-to-chunks.js";
import { followTake } from "../replies/reply-event-reader.js";
import { newestReply } from "../replies/reply-lookup.js";
import { openingChunks, replyChunks, streamOf } from "../replies/reply-stream.js";
/** @import { Reply } from "../replies/reply-identity.js" */

/**
 * @typedef {Object} Request an entry of the queue
 * @property {Promise<Reply | undefined>} pendingReply resolves when the run exists, or with undefined for no reply
 * @property {Reply} [reply] the result of `pendingReply`
 * @property {boolean} [streams] whether the request has had its turn, and the SDK has got the stream of its reply
 * @property {boolean} [endsBeforeRun] whether the stream ends although its run can go on: the run has taken the next
 *   user message from its inbox, or the reply has nothing to stream. The stream of `replyChunks` sets it
 * @property {AbortController} over is aborted when the request ends, for any reason
 */

/** The open requests and the watchers of one conversation. */
export class ChatRequestQueue {
  #log;
  /** Counts the calls of `resume`, so that an abort by a second resume is not mistaken for the user's stop. */
  #resumeCount = 0;
  /**
   * The open requests, oldest first.
   * @type {Request[]}
   */
  requests = [];
  /** @type {Set<import("./thread-watcher.js").ThreadWatcher>} */
  watchers = new Set();
  /** Goes up with each change of a request. A history that was read before that may be out of date. */
  version = 0;
  /**
   * Resolves when the run that the user has stopped has ended.
   * @type {Promise<void>}
   */
  stopped = Promise.resolve();
  /**
   * Hands a reply or an error from a watcher to `resume`. The watcher sets it only while it calls `resumeStream`.
   * @type {{ reply: Reply | Error, baseline: EditBaseline } | undefined}
   */
  joining;
  /** The baseline of a chat that is not watched. */
  #unwatchedBaseline = new EditBaseline();

  /**
   * @param {import("../../types.js").Client} log
   * @param {string} chatId
   */
  constructor(log, chatId) {
    this.#log = log;
    this.nodes = log._nodes;
    this.threadId = log._tenant.inCluster(chatId);
    this.sender = new MessageSender(log, this);
    /** Finds out whether another run has taken the message of a queued run. */
    this.takes = new TakeFinder(log._nodes);
    /** The pages of the history that the chat has loaded. */
    this.loadedHistory = new LoadedHistory(log._nodes);
  }

  /** The baseline of each chat that shows this conversation. */
  get #baselines() {
    return this.watchers.size > 0 ? [...this.watchers].map(({ view }) => view.baseline) : [this.#unwatchedBaseline];
  }

  /**
   * Runs `work`, and rejects if runlog is down for longer than the `waitMs` of `watch`.
   * @template T
   * @param {(signal: AbortSignal) => Promise<T>} work
   */
  unlessDown(work) {
    const waitMs = [...this.watchers].find((watcher) => watcher.waitMs)?.waitMs;
    return unlessDown(this.nodes, this.threadId, { waitMs }, work);
  }

  /**
   * Creates the run for the last message, and returns the stream of its reply. The run does not wait for the replies of
   * earlier requests, but its stream does.
   * @param {any} sdkRequest
   */
  send({ messages: [...messages], abortSignal, ...sdkRequest }) {
    abortSignal?.throwIfAborted();
    const { pendingReply, baseline } = this.sender.send(messages, sdkRequest, this.#baselines);
    return this.stream(pendingReply, abortSignal, { baseline, earlier: [...this.requests] });
  }

  /**
   * Streams the reply that a watcher wants to join, or else the newest reply of the thread.
   * @param {AbortSignal | undefined} signal
   * @param {number} [endedWithinMs] for so long after its end, a reply is still streamed. With 0, only an open one is
   */
  resume(signal, endedWithinMs = 0) {
    signal?.throwIfAborted();
    const { reply: joined, baseline = this.#baselines[0] } = this.joining ?? {};
    if (joined instanceof Error) throw joined;
    this.#resumeCount++;
    const pendingReply = this.stopped.then(async () => {
      if (joined) return joined;
      const thread = await readThread(this.nodes, this.threadId);
      const [run] = thread.runs;
      if (!run) return undefined;
      const endedTooLongAgo = run.ended && Math.max(0, Date.now() - Number(run.endedAt)) >= endedWithinMs;
      if (endedTooLongAgo) return undefined;
      return newestReply(this, thread);
    });
    return this.stream(pendingReply, signal, { baseline, replays: true, isShown: joined !== undefined });
  }

  /**
   * Waits for the turn of a request, and returns the stream of its reply, or null if there is no reply.
   * @param {Promise<Reply | undefined>} pendingReply
   * @param {AbortSignal | undefined} signal
   * @param {object} options
   * @param {EditBaseline} [options.baseline] the baseline of the chat that reads the reply
   * @param {Request[]} [options.earlier] the requests that must end first. Even an error of this request waits for
   *   them, because their replies would hide it
   * @param {boolean} [options.replays] whether the chat builds the reply from its start, and so needs its earlier parts
   * @param {boolean} [options.isShown] whether the chat already has the history before the reply, and needs no refresh
   */
  async stream(pendingReply, signal, { baseline = this.#unwatchedBaseline, earlier = [], replays, isShown }) {
    const request = this.#addRequest(pendingReply);
    const { over } = request;
    const hasWaited = earlier.length > 0;
    const unlessOver = (/** @type {Promise<any>} */ promise) => unlessAborted(promise, over.signal);
    signal?.addEventListener("abort", () => this.#abortAll(), { signal: over.signal });
    try {
      await unlessOver(Promise.all(earlier.map(endOf)));
      const reply = await unlessOver(pendingReply);
      // While the run was queued, an earlier run may have taken its message. Then `reply` must point into that run.
      if (reply && hasWaited) await unlessOver(followTake(this, reply, over.signal));
      // The chat must have the history before the reply when the first chunk arrives. A reply `isSilent` if it has
      // nothing to stream.
      if (reply?.runId && !reply.isSilent && !isShown) await unlessOver(this.refreshWatchers());
      over.signal.throwIfAborted();
      if (reply) {
        request.streams = true;
        this.version++;
        const firstChunks = replays ? [...earlierChunks(reply.parts)] : openingChunks(reply, hasWaited);
        return streamOf(replyChunks(this, request, reply, firstChunks, baseline), over);
      }
    } catch (error) {
      // After an abort, the SDK no longer listens for errors. So a watcher reports a failed send.
      if (over.signal.aborted) pendingReply.catch((failure) => [...this.watchers][0]?.onError(failure));
      over.abort();
      throw error;
    }
    // There is no reply to stream.
    over.abort();
    return null;
  }

  /**
   * Adds a request to `requests`, and removes it when it is over.
   * @param {Promise<Reply | undefined>} pendingReply
   */
  #addRequest(pendingReply) {
    /** @type {Request} */
    const request = { pendingReply, over: new AbortController() };
    this.requests.push(request);
    this.version++;
    pendingReply.then(
      (reply) => {
        request.reply = reply;
        this.version++;
        // The run waits behind another request, so the watchers must show the new queue.
        if (this.requests[0] !== request) void this.refreshWatchers();
      },
      () => {},
    );
    request.over.signal.addEventListener("abort", () => {
      this.requests = this.requests.filter((open) => open !== request);
      this.version++;
      // A watcher must not stream this run a second time. If the stream has ended early, it may still join the rest.
      if (request.streams && !request.endsBeforeRun) this.#markStreamed(request);
      void this.refreshWatchers();
    });
    return request;
  }

  /** Makes all watchers load the thread again. */
  refreshWatchers() {
    return Promise.all([...this.watchers].map((watcher) => watcher.refresh()));
  }

  /**
   * Keeps the watchers from joining the run of a request.
   * @param {Request} request
   */
  #markStreamed({ pendingReply }) {
    for (const watcher of this.watchers)
      pendingReply.then(
        (reply) => reply?.runId && watcher.view.streamed.add(reply.runId),
        () => {},
      );
  }

  /** Ends all requests. The runs behind the oldest one stay in the queue, and a watcher joins them at their turn. */
  #abortAll() {
    const [oldest] = this.requests;
    this.#markStreamed(oldest);
    this.stopped = Promise.all([this.stopped, this.#cancelIfUserStopped(oldest)]).then(() => {});
    for (const { over } of this.requests) over.abort();
  }

  /**
   * Cancels the run of an aborted request, but only if the user has stopped it. The SDK also aborts when it resumes a
   * second time, and when React unmounts the chat. To tell these apart, this waits one tick: by then, a second resume
   * has been counted, and an unmount has removed the watcher. A chat without a watcher never cancels its run here.
   * @param {Request} request
   */
  async #cancelIfUserStopped({ pendingReply }) {
    const watchersAtAbort = [...this.watchers];
    const resumesAtAbort = this.#resumeCount;
    await pause(0);
    const watcher = watchersAtAbort.find((earlier) => this.watchers.has(earlier));
    if (!watcher || resumesAtAbort !== this.#resumeCount) return;
    const reply = await pendingReply.catch(() => undefined);
    if (!reply?.runId) return;
    const { runId } = reply;
    try {
      await this.unlessDown((signal) => cancel(this.#log, runId, signal));
      // If another run has taken the message, that run writes the reply. So cancel it, too.
      const taken = await this.takes.of(runId);
      if (taken) await cancel(this.#log, taken.takenBy);
    } catch (error) {
      watcher.onError(error);
    }
  }
}

/**
 * Returns something to await for the end of a request.
 * @param {Request} request
 */
const endOf = ({ over: { signal } }) => signal.aborted || new Promise((done) => signal.addEventListener("abort", done));
