// The requests of one chat. The SDK starts a request for each message at once, and `stop()` aborts only the newest one.
// So the requests take turns here, and an abort ends all of them.
import { conversationCacheOf } from "../cluster/conversation-cache.js";
import { wasDeleted } from "../cluster/deleted-runs.js";
import { readThread } from "../cluster/history.js";
import { RunlogError, hasCode } from "../errors.js";
import { pause, unlessAborted } from "../platform/timers.js";
import { Chunks, earlierChunks } from "./ui-chunks.js";
import { Given, addChunk } from "./message-edits.js";
import { Loaded } from "./loaded-history.js";
import { unlessDown } from "./outage-timeout.js";
import { cancel, replyOf, send } from "./chat-turn.js";
import { Overlap, Takes, questionsIn, replyAfter } from "./inbox-messages.js";
import { answerId, toUIMessages } from "./ui-messages.js";
/** @import { Thread } from "../types.js" */
/** @import { Reply } from "./chat-turn.js" */

/**
 * @typedef {Object} Request
 * @property {Promise<Reply | undefined>} begun resolves when the run exists
 * @property {Reply} [reply] the result of `begun`
 * @property {boolean} streams whether the SDK writes the answer into the messages of the chat
 * @property {boolean} [isCut] whether the answer has ended because its run has taken a question. That run goes on
 * @property {AbortController} over ends the request
 */

/**
 * The end of an answer sets the status `ready`, although the next request is open. Only a new part changes it again.
 */
const showsWork = [{ type: "text-start", id: "work" }, { type: "reset-step" }];

/** After any other reason, `sendAutomaticallyWhen` could send the answer again. */
const unfinished = { type: "finish", finishReason: "interrupted" };

/** Has the requests of one chat. Only the oldest one streams. */
export class Conversation {
  #log;
  #resumes = 0;
  #hasSent = false;
  /**
   * Runs are created in the order of their messages.
   * @type {Promise<unknown>}
   */
  #sending = Promise.resolve();
  /**
   * The open requests, oldest first.
   * @type {Request[]}
   */
  requests = [];
  /** @type {Set<import("./thread-watcher.js").Watcher>} */
  watchers = new Set();
  /** Goes up with each change of a request. A history that was read before that may be out of date. */
  version = 0;
  /**
   * Resolves when the run that the user has stopped has ended.
   * @type {Promise<void>}
   */
  stopped = Promise.resolve();
  /**
   * What a watcher wants the next `resume` to stream, or to fail with.
   * @type {{ reply: Reply | Error, given: Given } | undefined}
   */
  joining;
  /**
   * The questions that are on their way to the log.
   * @type {Set<any>}
   */
  unsent = new Set();
  /**
   * The ids of the questions that would fail each request. Only the user sends one again.
   * @type {Set<string>}
   */
  #rejected = new Set();
  /** What a chat has got while it was not watched. */
  #unwatched = new Given();

  /**
   * @param {import("../types.js").Client} log
   * @param {string} chatId
   */
  constructor(log, chatId) {
    this.#log = log;
    this.threadId = log._tenant.inCluster(chatId);
    this.takes = new Takes(log._nodes);
    this.loaded = new Loaded(log._nodes);
  }

  /** What each chat of this conversation has got. */
  get #given() {
    return this.watchers.size > 0 ? [...this.watchers].map(({ given }) => given) : [this.#unwatched];
  }

  /**
   * Bounds a wait by the `waitMs` of `watch`.
   * @template T
   * @param {(signal: AbortSignal) => Promise<T>} work
   */
  unlessDown(work) {
    const waitMs = [...this.watchers].find((watcher) => watcher.waitMs)?.waitMs;
    return unlessDown(this.#log._nodes, this.threadId, { waitMs }, work);
  }

  /** @param {any} request of the SDK */
  send({ messages: [...messages], abortSignal, ...request }) {
    abortSignal?.throwIfAborted();
    const last = messages.at(-1);
    const { given, edits } = this.#sender(messages);
    this.#rejected.delete(last?.id);
    for (const id of this.#rejected) edits.added.delete(id);
    const edit = this.#editOf(edits);
    const undo = given.reset(messages);
    const questions = messages.filter((/** @type {any} */ { id, role }) => role === "user" && edits.added.has(id));
    for (const question of questions) this.unsent.add(question);
    const turn = Promise.all([this.#sending, this.stopped]);
    const begun = this.unlessDown((signal) =>
      turn.then(() => send(this.#log, { ...request, messages, edit, signal, loaded: this.loaded })),
    )
      .then(
        (reply) => {
          if (reply.runId) this.#hasSent = true;
          else undo();
          return reply;
        },
        (error) => {
          for (const { id } of blamed(questions, error)) this.#rejected.add(id);
          // A refused question stays on the page, and a refused edit brings back what followed it.
          undo(last?.role === "user" ? last.id : undefined);
          throw error;
        },
      )
      .finally(() => {
        for (const question of questions) this.unsent.delete(question);
      });
    this.#sending = begun.catch(() => {});
    return this.#request(begun, abortSignal, { given, earlier: [...this.requests] });
  }

  /**
   * Finds the chat that has sent these messages. A request does not name it, and several can share a transport.
   * @param {any[]} messages
   */
  #sender(messages) {
    return this.#given
      .map((given) => ({ given, edits: given.editsIn(messages) }))
      .sort((a, b) => a.edits.size - b.edits.size)[0];
  }

  /** @param {import("./message-edits.js").Edits} edits */
  #editOf(edits) {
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
      if (!isWatched) edits.compare(logged);
      if (isLoading && logged.length > 0) edits.dropInitial();
      // The page has loaded them by itself.
      const mayBeOld = isWatched ? isLoading : !this.#hasSent || logged.length === 0;
      if (mayBeOld && edits.addsHistoryTo(logged) && (await wasDeleted(this.#log._nodes, thread))) edits.added.clear();
      return edits.apply(logged);
    };
  }

  /**
   * Streams the answer to a request that a route has sent.
   * @param {Reply} reply
   */
  relay(reply) {
    return this.#request(Promise.resolve(reply), undefined, { given: this.#unwatched });
  }

  /**
   * @param {AbortSignal | undefined} signal
   * @param {number} [endedWithinMs] for so long after its end, an answer is still streamed
   */
  resume(signal, endedWithinMs = 0) {
    signal?.throwIfAborted();
    const { reply: joining, given = this.#given[0] } = this.joining ?? {};
    if (joining instanceof Error) throw joining;
    this.#resumes++;
    const begun = this.stopped.then(async () => {
      if (joining) return joining;
      const thread = await readThread(this.#log._nodes, this.threadId);
      const [run] = thread.runs;
      if (!run) return undefined;
      const endedTooLongAgo = run.ended && Math.max(0, Date.now() - Number(run.endedAt)) >= endedWithinMs;
      if (endedTooLongAgo) return undefined;
      return this.#newestReply(thread);
    });
    return this.#request(begun, signal, { given, replays: true, isShown: joining !== undefined });
  }

  /**
   * Streams a reply of any age from its start.
   * @param {Thread} thread
   * @param {string} id of the reply, or of its user message
   */
  replay(thread, id) {
    return this.#request(this.#replyFor(thread, id), undefined, { given: this.#unwatched, replays: true });
  }

  /**
   * @param {Thread} thread
   * @param {string} id
   * @returns {Promise<Reply | undefined>}
   */
  async #replyFor(thread, id) {
    const isMeant = (/** @type {any} */ message) =>
      message.id === id || (message.role === "user" && answerId(message) === id);
    const queued = thread.queued?.findLast(({ messages }) => toUIMessages(messages).slice(-1).some(isMeant));
    if (queued) return replyOf(queued.runId, toUIMessages(queued.messages));
    const logged = toUIMessages(await this.loaded.read(thread));
    const at = logged.findLastIndex(isMeant);
    if (at < 0) return undefined;
    if (at >= logged.findLastIndex(({ role }) => role === "user")) return this.#newestReply(thread);
    const answer = logged.slice(at, at + 2).find(({ role }) => role === "assistant"); // another tab has gone on
    return answer && { messageId: answer.id, parts: answer.parts };
  }

  /** @param {Thread} thread */
  async #newestReply(thread) {
    const [run] = thread.runs;
    const take = (await this.takes.inNewest(thread)).at(-1);
    if (take) return replyAfter(run.runId, take);
    return replyOf(run.runId, toUIMessages(await this.loaded.read(thread, { at: Math.min(run.tail, 1) })));
  }

  /**
   * @param {Promise<Reply | undefined>} begun
   * @param {AbortSignal | undefined} signal
   * @param {object} options
   * @param {Given} options.given of the chat that reads the answer
   * @param {Request[]} [options.earlier] they must end first. Their answers would also hide an error of this request
   * @param {boolean} [options.replays] whether the chat builds the answer from its start
   * @param {boolean} [options.isShown] whether the chat has the history before the answer
   */
  async #request(begun, signal, { given, earlier = [], replays = false, isShown = false }) {
    const request = this.#open(begun);
    const { over } = request;
    const unlessOver = (/** @type {Promise<any>} */ promise) => unlessAborted(promise, over.signal);
    signal?.addEventListener("abort", () => this.#abort(), { signal: over.signal });
    try {
      await unlessOver(Promise.all(earlier.map(endOf)));
      const reply = await unlessOver(begun);
      if (reply && earlier.length > 0) await unlessOver(this.#followTake(reply, over.signal));
      if (reply?.runId && !reply.isSilent && !isShown) await unlessOver(this.#refresh());
      over.signal.throwIfAborted();
      if (reply) {
        request.streams = true;
        this.version++;
        let first;
        if (replays) first = [...earlierChunks(reply.parts)];
        else if (earlier.length > 0 && reply.runId && reply.parts.length === 0) first = showsWork;
        else first = reply.first ?? [];
        return streamOf(this.#chunks(request, reply, first, given), over);
      }
    } catch (error) {
      // The SDK no longer listens.
      if (over.signal.aborted) begun.catch((failure) => [...this.watchers][0]?.onError(failure));
      over.abort();
      throw error;
    }
    over.abort();
    return null;
  }

  /**
   * Counts a request as open until it is over.
   * @param {Promise<Reply | undefined>} begun
   */
  #open(begun) {
    /** @type {Request} */
    const request = { begun, streams: false, over: new AbortController() };
    this.requests.push(request);
    this.version++;
    begun.then(
      (reply) => {
        request.reply = reply;
        this.version++;
        if (this.requests[0] !== request) void this.#refresh();
      },
      () => {},
    );
    request.over.signal.addEventListener("abort", () => {
      this.requests = this.requests.filter((open) => open !== request);
      this.version++;
      if (request.streams && !request.isCut) this.#seen(request);
      void this.#refresh();
    });
    return request;
  }

  #refresh() {
    return Promise.all([...this.watchers].map((watcher) => watcher.refresh()));
  }

  /**
   * Keeps the watchers from joining the run of a request.
   * @param {Request} request
   */
  #seen({ begun }) {
    for (const watcher of this.watchers)
      begun.then(
        (reply) => reply?.runId && watcher.streamed.add(reply.runId),
        () => {},
      );
  }

  /** Ends all requests. The runs behind the oldest one stay in the queue, and a watcher joins them at their turn. */
  #abort() {
    const [oldest] = this.requests;
    this.#seen(oldest);
    this.stopped = Promise.all([this.stopped, this.#cancel(oldest)]).then(() => {});
    for (const { over } of this.requests) over.abort();
  }

  /**
   * Ends the run of an aborted request, if the user has stopped it. The SDK also aborts when it resumes a second time,
   * and when React unmounts the chat. An unmount ends `watch` directly after the abort.
   * @param {Request} request
   */
  async #cancel({ begun }) {
    const before = [...this.watchers];
    const resumes = this.#resumes;
    await pause(0);
    const watcher = before.find((watcher) => this.watchers.has(watcher));
    if (!watcher || resumes !== this.#resumes) return;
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
   * Reports whether another run has taken the run of a reply. The reply is then a part of that run.
   * @param {Reply} reply
   * @param {AbortSignal} signal
   */
  async #followTake(reply, signal) {
    const taken = reply.runId !== undefined && reply.from === undefined && (await this.takes.of(reply.runId, signal));
    if (!taken) return false;
    const { takenBy, take } = taken;
    const isSilent = !take || (take.answeredWith !== undefined && (await this.#streamsAnswerTo(take.answeredWith)));
    Object.assign(reply, { runId: takenBy, from: take?.offset ?? 0, isSilent });
    this.version++;
    return true;
  }

  /**
   * @param {Request} request
   * @param {Reply} reply
   * @param {any[]} first the chunks before those of the run
   * @param {Given} given
   * @returns {AsyncGenerator<any, void, void>}
   */
  async *#chunks(request, reply, first, given) {
    const { runId, messageId, parts, isSilent } = reply;
    request.isCut = isSilent;
    if (isSilent) return yield unfinished;
    if (runId) given.streaming(messageId);
    yield { type: "start", messageId };
    if (!runId) return yield* [...first, unfinished];
    const chunks = new Chunks(parts);
    const answer = { id: messageId, role: "assistant", parts: parts.map((part) => ({ ...part })) };
    let hasBegun = false;
    for await (const event of this.#events(request, reply)) {
      if (!hasBegun) {
        hasBegun = true;
        given.streaming(messageId, true);
        yield* first;
      }
      for (const chunk of chunks.of(event)) {
        addChunk(answer.parts, chunk);
        yield chunk;
      }
    }
    if (request.isCut) yield unfinished;
    if (!request.over.signal.aborted) given.streamed(answer);
  }

  /**
   * Yields the events of an answer, up to the next question that its run takes. A request of the SDK can write only one
   * message.
   * @param {Request} request
   * @param {Reply} reply
   * @returns {AsyncGenerator<any, void, void>}
   */
  async *#events(request, reply) {
    const { runId = "", from = 0 } = reply;
    const { signal } = request.over;
    const overlap = new Overlap();
    for await (const { offset, event } of conversationCacheOf(this.#log._nodes).tail(runId, {
      after: from - 1,
      signal,
      threadId: this.threadId,
    })) {
      if (offset === 1 && event.type === "RUN_FINISHED" && (await this.#followTake(reply, signal))) {
        request.isCut = reply.isSilent;
        await this.#refresh();
        if (!reply.isSilent) yield* this.#events(request, reply);
        return;
      }
      if (offset > from && questionsIn(event)) {
        request.isCut = await this.#streamsAnswerTo(event.value.runId);
        if (request.isCut) return;
      }
      if (from > 0 && overlap.changesEarlier(event)) void this.#refresh();
      yield event;
    }
  }

  /**
   * Reports whether another request will stream the answer to a taken run. If not, the current answer goes on.
   * @param {string} runId
   */
  async #streamsAnswerTo(runId) {
    if (this.watchers.size > 0) return true;
    const replies = await Promise.all(this.requests.map(({ begun }) => begun.catch(() => undefined)));
    return replies.some((reply) => reply?.runId === runId);
  }
}

/**
 * Returns the questions that can be the reason why their request has failed. A proxy can also refuse a large body by
 * closing the connection, or with an answer that a browser hides.
 * @param {any[]} questions
 * @param {any} error
 */
function blamed(questions, error) {
  if (hasCode(error, "unreachable"))
    return questions.filter(({ parts }) => parts.some((/** @type {any} */ { type }) => type === "file"));
  if (hasCode(error, "too_large"))
    return questions
      .map((question) => ({ ...question, size: JSON.stringify(question).length }))
      .sort((a, b) => b.size - a.size)
      .slice(0, 1);
  return [400, 422].includes(error?.problem?.status) ? questions.slice(-1) : [];
}

/** @param {Request} request */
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
