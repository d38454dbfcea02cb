// Runs the requests that `useChat` makes to the chat transport. Each request sends a message or resumes a reply, and
// then streams that reply to the SDK as chunks. The SDK starts a request for each message at once, and its `stop()`
// aborts only the newest one. So the requests are queued here, and an abort ends all of them.
//
// Terms:
//   - A watcher (thread-watcher.js) keeps a chat up to date with its thread. It "joins" a reply by making the SDK
//     resume.
//   - A baseline (frontend-edits.js) records the messages that a chat was last given, so that its edits can be found.
//     The fields named `given` hold one.
//   - A take (inbox-messages.js) is the point at which a running agent takes a queued user message from its inbox. The
//     reply to that message then comes from the taking run, and not from the run that the request has created.
import { conversationCacheOf } from "../cluster/conversation-cache.js";
import { wasDeleted } from "../cluster/deleted-thread-check.js";
import { readThread } from "../cluster/history.js";
import { RunlogError, hasCode } from "../errors.js";
import { pause, unlessAborted } from "../platform/timers.js";
import { ChunkTranslator, earlierChunks } from "./to-ui-chunks.js";
import { MessageBaseline, addChunk } from "./frontend-edits.js";
import { LoadedHistory } from "./history-pagination.js";
import { unlessDown } from "./outage-timeout.js";
import { cancel, replyOf, send } from "./chat-request-to-run.js";
import { OverlapDetector, TakeFinder, takenMessagesIn, replyAfter } from "./inbox-messages.js";
import { replyIdOf, toUIMessages } from "./to-ui-messages.js";
/** @import { Thread } from "../types.js" */
/** @import { Reply } from "./chat-request-to-run.js" */

/**
 * @typedef {Object} Request
 * @property {Promise<Reply | undefined>} begun resolves when the run exists
 * @property {Reply} [reply] the result of `begun`
 * @property {boolean} streams whether the SDK writes the reply into the messages of the chat
 * @property {boolean} [isCut] whether the reply has ended because its run has taken a user message. That run goes on
 * @property {AbortController} over is aborted when the request ends, for any reason
 */

/**
 * Chunks that set the chat's status back to `streaming`. The end of the previous reply has set it to `ready`, although
 * the next request is open, and only a new part changes it again. So these chunks add a part and remove it at once.
 */
const busyChunks = [{ type: "text-start", id: "work" }, { type: "reset-step" }];

/** Ends a reply early. After any other finish reason, `sendAutomaticallyWhen` could send the reply again. */
const earlyFinish = { type: "finish", finishReason: "interrupted" };

/**
 * The open requests and the watchers of one chat. Only the oldest request streams. A message goes through these steps:
 *   1. `send` finds the frontend's edits, and creates the run. For that, it waits until the previous message is sent
 *      (`#sending`) and a stopped run has ended (`stopped`), but not for the replies of earlier requests.
 *   2. `#streamRequest` adds the request to `requests`, and waits until the earlier ones are over.
 *   3. `#followTake` checks whether an earlier run has taken the message meanwhile. The reply then comes from there.
 *   4. `#events` reads the run up to its end or its next take, and `#chunks` translates the events for the SDK.
 *   5. `over` is aborted. That removes the request, lets the next one stream, and refreshes the watchers.
 * `resume`, `replay` and `relay` create no run. They begin at step 2, and wait for no earlier request.
 */
export class ChatRequests {
  #log;
  /** Counts the calls of `resume`, so that an abort by a second resume is not mistaken for the user's stop. */
  #resumeCount = 0;
  /** Whether a `send` has created a run. */
  #hasSent = false;
  /**
   * Resolves when the last message is sent. The next one waits for it, so runs are created in the order of messages.
   * @type {Promise<unknown>}
   */
  #sending = Promise.resolve();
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
   * @type {{ reply: Reply | Error, given: MessageBaseline } | undefined}
   */
  joining;
  /**
   * The user messages that are on their way to the log.
   * @type {Set<any>}
   */
  unsent = new Set();
  /**
   * The ids of user messages that have failed a request. They stay in the chat, and would fail each later request, too.
   * So requests leave them out, unless the user sends one again.
   * @type {Set<string>}
   */
  #rejectedIds = new Set();
  /** The baseline of a chat that is not watched. */
  #unwatchedBaseline = new MessageBaseline();

  /**
   * @param {import("../types.js").Client} log
   * @param {string} chatId
   */
  constructor(log, chatId) {
    this.#log = log;
    // `inCluster` adds the tenant's prefix.
    this.threadId = log._tenant.inCluster(chatId);
    this.takes = new TakeFinder(log._nodes);
    this.loaded = new LoadedHistory(log._nodes);
  }

  /** The baseline of each chat that shows this conversation. */
  get #baselines() {
    return this.watchers.size > 0 ? [...this.watchers].map(({ given }) => given) : [this.#unwatchedBaseline];
  }

  /**
   * Runs `work`, and rejects if runlog is down for longer than the `waitMs` of `watch`.
   * @template T
   * @param {(signal: AbortSignal) => Promise<T>} work
   */
  unlessDown(work) {
    const waitMs = [...this.watchers].find((watcher) => watcher.waitMs)?.waitMs;
    return unlessDown(this.#log._nodes, this.threadId, { waitMs }, work);
  }

  /**
   * Creates the run for the last message, and returns the stream of its reply.
   * @param {any} request of the SDK
   */
  send({ messages: [...messages], abortSignal, ...request }) {
    abortSignal?.throwIfAborted();
    const last = messages.at(-1);

    // Find the frontend's edits. Messages that have failed earlier requests are left out, unless the user sends one
    // again.
    const { given, edits } = this.#findSender(messages);
    this.#rejectedIds.delete(last?.id);
    for (const id of this.#rejectedIds) edits.added.delete(id);
    const edit = this.#editFunction(edits);

    // Assume that the request succeeds: its messages become the baseline. `undo` takes that back.
    const undo = given.reset(messages);
    const userMessages = messages.filter((/** @type {any} */ { id, role }) => role === "user" && edits.added.has(id));
    for (const userMessage of userMessages) this.unsent.add(userMessage);

    // Create the run after the previous message is sent, and after a stopped run has ended.
    const previousWork = Promise.all([this.#sending, this.stopped]);
    const begun = this.unlessDown((signal) =>
      previousWork.then(() => send(this.#log, { ...request, messages, edit, signal, loaded: this.loaded })),
    )
      .then(
        (reply) => {
          // Without a run, the log has not got the edits, so the next request must find them again.
          if (reply.runId) this.#hasSent = true;
          else undo();
          return reply;
        },
        (error) => {
          for (const { id } of suspectMessages(userMessages, error)) this.#rejectedIds.add(id);
          // A rejected user message stays in the chat. A rejected edit brings back the messages that followed it.
          undo(last?.role === "user" ? last.id : undefined);
          throw error;
        },
      )
      .finally(() => {
        for (const userMessage of userMessages) this.unsent.delete(userMessage);
      });
    this.#sending = begun.catch(() => {});
    return this.#streamRequest(begun, abortSignal, { given, earlier: [...this.requests] });
  }

  /**
   * Finds the chat that has sent these messages. A request does not name it, and several chats can share a transport.
   * So it is the chat whose baseline differs least from the messages.
   * @param {any[]} messages
   */
  #findSender(messages) {
    return this.#baselines
      .map((given) => ({ given, edits: given.editsIn(messages) }))
      .sort((a, b) => a.edits.size - b.edits.size)[0];
  }

  /**
   * Returns a function that applies the frontend's edits to the messages of the log.
   * @param {import("./frontend-edits.js").Edits} edits
   */
  #editFunction(edits) {
    const isWatched = this.watchers.size > 0;
    const isLoading = [...this.watchers].some(({ hasLoaded }) => !hasLoaded);
    const last = edits.shown[edits.shown.length - 1];
    // `regenerate` sends an unchanged user message again.
    const repeats =
      last?.role === "user" && last.parts.length > 0 && !edits.added.has(last.id) && !edits.changed.has(last.id);
    return async (/** @type {any[]} */ logged, /** @type {Thread} */ thread) => {
      if (repeats && !logged.some(({ id }) => id === last.id) && (await wasDeleted(this.#log._nodes, thread))) {
        throw new RunlogError("run_deleted", "This message was deleted.");
      }
      // An unwatched chat may have no baseline, so its edits are found by a comparison with the log.
      if (!isWatched) edits.compare(logged);
      // The chat has not got its history yet. Its initial messages are no edits of a thread that has begun.
      if (isLoading && logged.length > 0) edits.dropInitial();
      // A frontend can load messages from elsewhere. If the thread was deleted, sending them would bring it back, so
      // they are dropped.
      const mayBeOld = isWatched ? isLoading : !this.#hasSent || logged.length === 0;
      if (mayBeOld && edits.addsHistoryTo(logged) && (await wasDeleted(this.#log._nodes, thread))) edits.added.clear();
      return edits.apply(logged);
    };
  }

  /**
   * Streams the reply of a run that a route handler has created already.
   * @param {Reply} reply
   */
  relay(reply) {
    return this.#streamRequest(Promise.resolve(reply), undefined, { given: this.#unwatchedBaseline });
  }

  /**
   * Streams the reply that a watcher wants to join, or else the newest reply of the thread.
   * @param {AbortSignal | undefined} signal
   * @param {number} [endedWithinMs] for so long after its end, a reply is still streamed
   */
  resume(signal, endedWithinMs = 0) {
    signal?.throwIfAborted();
    const { reply: joining, given = this.#baselines[0] } = this.joining ?? {};
    if (joining instanceof Error) throw joining;
    this.#resumeCount++;
    const begun = this.stopped.then(async () => {
      if (joining) return joining;
      const thread = await readThread(this.#log._nodes, this.threadId);
      const [run] = thread.runs;
      if (!run) return undefined;
      const endedTooLongAgo = run.ended && Math.max(0, Date.now() - Number(run.endedAt)) >= endedWithinMs;
      if (endedTooLongAgo) return undefined;
      return this.#newestReply(thread);
    });
    return this.#streamRequest(begun, signal, { given, replays: true, isShown: joining !== undefined });
  }

  /**
   * Streams a reply of any age from its start.
   * @param {Thread} thread
   * @param {string} id of the reply, or of its user message
   */
  replay(thread, id) {
    return this.#streamRequest(this.#replyFor(thread, id), undefined, {
      given: this.#unwatchedBaseline,
      replays: true,
    });
  }

  /**
   * Finds the reply for `replay`: in the queue, in the newest run, or finished in the history.
   * @param {Thread} thread
   * @param {string} id
   * @returns {Promise<Reply | undefined>}
   */
  async #replyFor(thread, id) {
    const isMeant = (/** @type {any} */ message) =>
      message.id === id || (message.role === "user" && replyIdOf(message) === id);
    const queued = thread.queued?.findLast(({ messages }) => toUIMessages(messages).slice(-1).some(isMeant));
    if (queued) return replyOf(queued.runId, toUIMessages(queued.messages));
    const logged = toUIMessages(await this.loaded.read(thread));
    const at = logged.findLastIndex(isMeant);
    if (at < 0) return undefined;
    if (at >= logged.findLastIndex(({ role }) => role === "user")) return this.#newestReply(thread);
    const replyMessage = logged.slice(at, at + 2).find(({ role }) => role === "assistant"); // another tab has gone on
    return replyMessage && { messageId: replyMessage.id, parts: replyMessage.parts };
  }

  /**
   * Returns the reply that the newest run writes. After a take, that is the reply to the last taken message.
   * @param {Thread} thread
   */
  async #newestReply(thread) {
    const [run] = thread.runs;
    const take = (await this.takes.inNewest(thread)).at(-1);
    if (take) return replyAfter(run.runId, take);
    return replyOf(run.runId, toUIMessages(await this.loaded.read(thread, { at: Math.min(run.tail, 1) })));
  }

  /**
   * Waits for the turn of a request, and returns the stream of its reply, or null if there is no reply.
   * @param {Promise<Reply | undefined>} begun
   * @param {AbortSignal | undefined} signal
   * @param {object} options
   * @param {MessageBaseline} options.given the baseline of the chat that reads the reply
   * @param {Request[]} [options.earlier] the requests that must end first. Even an error of this request waits for
   *   them, because their replies would hide it
   * @param {boolean} [options.replays] whether the chat builds the reply from its start, and so needs its earlier parts
   * @param {boolean} [options.isShown] whether the chat already has the history before the reply, and needs no refresh
   */
  async #streamRequest(begun, signal, { given, earlier = [], replays = false, isShown = false }) {
    const request = this.#addRequest(begun);
    const { over } = request;
    const unlessOver = (/** @type {Promise<any>} */ promise) => unlessAborted(promise, over.signal);
    signal?.addEventListener("abort", () => this.#abortAll(), { signal: over.signal });
    try {
      // Wait for the earlier requests and for the run. While it was queued, an earlier run may have taken its message.
      await unlessOver(Promise.all(earlier.map(endOf)));
      const reply = await unlessOver(begun);
      if (reply && earlier.length > 0) await unlessOver(this.#followTake(reply, over.signal));
      // The chat must have the history before the reply when the first chunk arrives.
      // A reply `isSilent` if this request has nothing to stream for it. See `#followTake`.
      if (reply?.runId && !reply.isSilent && !isShown) await unlessOver(this.#refreshWatchers());
      over.signal.throwIfAborted();
      if (reply) {
        request.streams = true;
        this.version++;
        // Choose the chunks that precede those of the run: the parts of earlier runs for a replay, `busyChunks` after a
        // wait in the queue, or else the reply's own corrections.
        let first;
        if (replays) first = [...earlierChunks(reply.parts)];
        else if (earlier.length > 0 && reply.runId && reply.parts.length === 0) first = busyChunks;
        else first = reply.first ?? [];
        return streamOf(this.#chunks(request, reply, first, given), over);
      }
    } catch (error) {
      // After an abort, the SDK no longer listens for errors. So a watcher reports a failed send.
      if (over.signal.aborted) begun.catch((failure) => [...this.watchers][0]?.onError(failure));
      over.abort();
      throw error;
    }
    over.abort();
    return null;
  }

  /**
   * Adds a request to `requests`, and removes it when it is over.
   * @param {Promise<Reply | undefined>} begun
   */
  #addRequest(begun) {
    /** @type {Request} */
    const request = { begun, streams: false, over: new AbortController() };
    this.requests.push(request);
    this.version++;
    begun.then(
      (reply) => {
        request.reply = reply;
        this.version++;
        // The run waits behind another request, so the watchers must show the new queue.
        if (this.requests[0] !== request) void this.#refreshWatchers();
      },
      () => {},
    );
    request.over.signal.addEventListener("abort", () => {
      this.requests = this.requests.filter((open) => open !== request);
      this.version++;
      if (request.streams && !request.isCut) this.#markStreamed(request);
      void this.#refreshWatchers();
    });
    return request;
  }

  /** Makes all watchers load the thread again. */
  #refreshWatchers() {
    return Promise.all([...this.watchers].map((watcher) => watcher.refresh()));
  }

  /**
   * Keeps the watchers from joining the run of a request.
   * @param {Request} request
   */
  #markStreamed({ begun }) {
    // A watcher joins only the runs that are not in its set `streamed`.
    for (const watcher of this.watchers)
      begun.then(
        (reply) => reply?.runId && watcher.streamed.add(reply.runId),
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
   * has been counted, and an unmount has removed the watcher.
   * @param {Request} request
   */
  async #cancelIfUserStopped({ begun }) {
    const before = [...this.watchers];
    const resumes = this.#resumeCount;
    await pause(0);
    const watcher = before.find((watcher) => this.watchers.has(watcher));
    if (!watcher || resumes !== this.#resumeCount) return;
    const reply = await begun.catch(() => undefined);
    if (!reply?.runId) return;
    const { runId } = reply;
    try {
      await this.unlessDown((signal) => cancel(this.#log, runId, signal));
      const taken = await this.takes.of(runId);
      if (taken) await cancel(this.#log, taken.takenBy);
    } catch (error) {
      watcher.onError(error);
    }
  }

  /**
   * Checks whether another run has taken the reply's run from its inbox. If so, it changes `reply` to point into that
   * run, and returns true.
   * @param {Reply} reply
   * @param {AbortSignal} signal
   */
  async #followTake(reply, signal) {
    const taken = reply.runId !== undefined && reply.from === undefined && (await this.takes.of(reply.runId, signal));
    if (!taken) return false;
    const { takenBy, take } = taken;
    // This request has nothing to stream if the take has brought no user message, or if the agent replies to it
    // together with the next message, and that reply is streamed elsewhere.
    const isSilent =
      !take || (take.sharesReplyWith !== undefined && (await this.#streamsReplyTo(take.sharesReplyWith)));
    Object.assign(reply, { runId: takenBy, from: take?.offset ?? 0, isSilent });
    this.version++;
    return true;
  }

  /**
   * Yields the chunks of a reply, and tells the baseline what the chat has got.
   * @param {Request} request
   * @param {Reply} reply
   * @param {any[]} first the chunks before those of the run
   * @param {MessageBaseline} given
   * @returns {AsyncGenerator<any, void, void>}
   */
  async *#chunks(request, reply, first, given) {
    const { runId, messageId, parts, isSilent } = reply;
    request.isCut = isSilent;
    // `given.streaming` and `given.streamed` tell the baseline when the SDK writes the reply, so that those changes do
    // not count as edits.
    if (isSilent) return yield earlyFinish;
    if (runId) given.streaming(messageId);
    yield { type: "start", messageId };
    if (!runId) return yield* [...first, earlyFinish];
    const chunks = new ChunkTranslator(parts);
    // A copy of the reply as the SDK builds it. In the end, it becomes part of the baseline.
    const replyMessage = { id: messageId, role: "assistant", parts: parts.map((part) => ({ ...part })) };
    let hasBegun = false;
    for await (const event of this.#events(request, reply)) {
      if (!hasBegun) {
        hasBegun = true;
        given.streaming(messageId, true);
        yield* first;
      }
      for (const chunk of chunks.of(event)) {
        addChunk(replyMessage.parts, chunk);
        yield chunk;
      }
    }
    if (request.isCut) yield earlyFinish;
    if (!request.over.signal.aborted) given.streamed(replyMessage);
  }

  /**
   * Yields the events of a reply, up to the next user message that its run takes from the inbox. That message begins
   * another reply, and a request of the SDK can write only one.
   *
   * For example, run A replies to the message u1, and takes u2 at offset 20. The request for u1 yields the events of A
   * before offset 20, and ends with `isCut`. The request for u2 finds that its own run was taken, and yields the events
   * of A from offset 20 on.
   * @param {Request} request
   * @param {Reply} reply
   * @returns {AsyncGenerator<any, void, void>}
   */
  async *#events(request, reply) {
    const { runId = "", from = 0 } = reply;
    const { signal } = request.over;
    const overlap = new OverlapDetector();
    for await (const { offset, event } of conversationCacheOf(this.#log._nodes).tail(runId, {
      after: from - 1,
      signal,
      threadId: this.threadId,
    })) {
      // A run that another run has taken from its inbox ends directly after its start.
      if (offset === 1 && event.type === "RUN_FINISHED" && (await this.#followTake(reply, signal))) {
        request.isCut = reply.isSilent;
        await this.#refreshWatchers();
        if (!reply.isSilent) yield* this.#events(request, reply);
        return;
      }
      // The run takes another user message. The take at `from` is excluded, because this reply begins with it.
      if (offset > from && takenMessagesIn(event)) {
        request.isCut = await this.#streamsReplyTo(event.value.runId);
        if (request.isCut) return;
      }
      // An event after a take can finish a part of the previous reply. This stream cannot change that reply, but a
      // watcher can.
      if (from > 0 && overlap.changesEarlier(event)) void this.#refreshWatchers();
      yield event;
    }
  }

  /**
   * Reports whether a watcher or another request will stream the reply to a taken run. If not, the current request
   * continues past the take.
   * @param {string} runId
   */
  async #streamsReplyTo(runId) {
    if (this.watchers.size > 0) return true;
    const replies = await Promise.all(this.requests.map(({ begun }) => begun.catch(() => undefined)));
    return replies.some((reply) => reply?.runId === runId);
  }
}

/**
 * Returns the user messages that can be the reason why their request has failed. A proxy can also reject a large body
 * by closing the connection, or with a response that a browser hides. So after `unreachable`, this returns all
 * messages with files.
 * @param {any[]} userMessages
 * @param {any} error
 */
function suspectMessages(userMessages, error) {
  if (hasCode(error, "unreachable"))
    return userMessages.filter(({ parts }) => parts.some((/** @type {any} */ { type }) => type === "file"));
  // The largest message is the most likely cause.
  if (hasCode(error, "too_large"))
    return userMessages
      .map((userMessage) => ({ ...userMessage, size: JSON.stringify(userMessage).length }))
      .sort((a, b) => b.size - a.size)
      .slice(0, 1);
  // The request was invalid, which is most likely due to its newest message.
  return [400, 422].includes(error?.problem?.status) ? userMessages.slice(-1) : [];
}

/**
 * Returns something to await for the end of a request.
 * @param {Request} request
 */
const endOf = ({ over: { signal } }) => signal.aborted || new Promise((done) => signal.addEventListener("abort", done));

/**
 * Returns the stream of a request, and ends the request with it. If the request ends first, the SDK sees an abort.
 * @param {AsyncGenerator<any, void, void>} chunks
 * @param {AbortController} over
 */
function streamOf(chunks, over) {
  return new ReadableStream(
    {
      async pull(controller) {
        const { done, value } = await unlessAborted(chunks.next(), over.signal).catch((error) => {
          over.abort();
          throw error;
        });
        if (!done) controller.enqueue(value);
        if (!done && value.type !== "error") return;
        over.abort();
        controller.close();
      },
      cancel() {
        setTimeout(() => over.abort()); // the abort of the request may follow, and must still count
      },
    },
    { highWaterMark: 0 },
  );
}
