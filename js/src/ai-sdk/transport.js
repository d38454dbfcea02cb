// A ChatTransport of the AI SDK. The id of a chat is the id of its thread.
import { readBranch, readThread } from "../history.js";
import { pause } from "../pause.js";
import { tail } from "../tail.js";
import { Chunks, earlierChunks } from "./chunks.js";
import { replyOf, send } from "./request.js";
import { toUIMessages } from "./ui-messages.js";
import { Watcher } from "./watcher.js";

/**
 * @typedef {import("../client.js").Client} Client
 * @typedef {import("./request.js").Reply} Reply
 */

/**
 * chatTransport returns the transport for `useChat`. ai-sdk.d.ts describes it.
 * @param {Client} log
 */
export function chatTransport(log) {
  if (!log?._nodes) throw new TypeError("chatTransport: give the client that `runlog(urls)` returns");
  /** @type {Map<string, Conversation>} */
  const conversations = new Map();
  const conversationOf = (/** @type {string} */ id) => {
    const conversation = conversations.get(id) ?? new Conversation(log, id);
    conversations.set(id, conversation);
    return conversation;
  };
  return {
    resumeStreamIsReplay: true,
    sendMessages: (/** @type {any} */ request) => conversationOf(request.chatId).send(request),
    reconnectToStream: (/** @type {any} */ { chatId, abortSignal }) => conversationOf(chatId).resume(abortSignal),
    watch(/** @type {any} */ chat, /** @type {{ onError?: (error: unknown) => void }} */ { onError = console.error } = {}) {
      if (typeof chat?.id !== "string" || !chat.resumeStream) throw new TypeError("watch: give a Chat, or what useChat returns");
      const watcher = new Watcher(log, conversationOf(chat.id), chat, onError);
      return () => watcher.stop();
    },
  };
}

/** Conversation has the requests of one chat. While one of them is open, its stream owns the messages of the chat. */
export class Conversation {
  #log;
  #open = 0;
  #resumes = 0;
  /** @type {Set<Watcher>} */
  watchers = new Set();
  /** Goes up when a request begins or ends. A history that was read before that may be out of date. */
  version = 0;
  /** Resolves when the run that the user has stopped has ended. @type {Promise<void>} */
  stopped = Promise.resolve();
  /** What a watcher wants the next `resume` to stream. @type {Reply | undefined} */
  joining;
  /** The questions that did not reach the log. They stay on the page, so that the user can send them again. @type {any[]} */
  unsent = [];

  /**
   * @param {Client} log
   * @param {string} chatId
   */
  constructor(log, chatId) {
    this.#log = log;
    this.threadId = log._tenant.inCluster(chatId);
  }

  get busy() {
    return this.#open > 0;
  }

  /** @param {any} request */
  send(request) {
    const { messages, abortSignal } = request;
    this.unsent = [];
    return this.#request(abortSignal, false, () => send(this.#log, request).catch((error) => {
      this.unsent = messages.slice(messages.findLastIndex((/** @type {any} */ { role }) => role !== "user") + 1);
      throw error;
    }));
  }

  /** @param {AbortSignal | undefined} signal */
  resume(signal) {
    const { joining } = this;
    this.#resumes++;
    return this.#request(signal, true, async () => {
      if (joining) return joining;
      const thread = await readThread(this.#log._nodes, this.threadId);
      const [run] = thread.runs;
      if (!run || run.ended) return undefined;
      return replyOf(run.runId, toUIMessages(await readBranch(this.#log._nodes, thread, { at: Math.min(run.tail, 1) })));
    });
  }

  /**
   * @param {AbortSignal | undefined} signal
   * @param {boolean} replays whether the chat builds the answer from its start
   * @param {() => Promise<Reply | undefined>} begin
   */
  async #request(signal, replays, begin) {
    signal?.throwIfAborted();
    const begun = this.stopped.then(begin);
    const over = this.#track(begun);
    signal?.addEventListener("abort", () => {
      this.stopped = Promise.all([this.stopped, this.#cancel(begun)]).then(() => {});
      over.abort();
    }, { signal: over.signal });
    try {
      const reply = await begun;
      if (reply) return streamOf(this.#chunks(reply, replays, over.signal), over);
    } catch (error) {
      over.abort();
      throw error;
    }
    over.abort();
    return null;
  }

  /**
   * track counts a request as open until the controller that it returns aborts.
   * @param {Promise<Reply | undefined>} begun
   */
  #track(begun) {
    const over = new AbortController();
    this.#open++;
    this.version++;
    over.signal.addEventListener("abort", () => {
      this.#open--;
      this.version++;
      for (const watcher of this.watchers) {
        begun.then((reply) => reply?.runId && watcher.streamed.add(reply.runId), () => {});
        watcher.refresh();
      }
    });
    return over;
  }

  /**
   * cancel ends the run of an aborted request, if the user has stopped it. The SDK also aborts when it resumes a second time,
   * and when React unmounts the chat. An unmount ends `watch` directly after the abort.
   * @param {Promise<Reply | undefined>} begun
   */
  async #cancel(begun) {
    const before = [...this.watchers];
    const resumes = this.#resumes;
    await pause(0);
    const watcher = before.find((watcher) => this.watchers.has(watcher));
    if (!watcher || resumes !== this.#resumes) return;
    const runId = (await begun.catch(() => undefined))?.runId;
    try {
      if (runId) await this.#log.cancel(runId);
      if (runId) for await (const _ of tail(this.#log._nodes, runId, {})); // the thread is busy until the run has ended
    } catch (error) {
      watcher.onError(error);
    }
  }

  /**
   * @param {Reply} reply
   * @param {boolean} replays
   * @param {AbortSignal} signal
   * @returns {AsyncGenerator<any, void, void>}
   */
  async *#chunks({ runId, messageId, parts }, replays, signal) {
    yield { type: "start", messageId };
    if (!runId) return yield { type: "finish", finishReason: "interrupted" }; // or `sendAutomaticallyWhen` would send it again
    if (replays) yield* earlierChunks(parts);
    const chunks = new Chunks(parts);
    for await (const { event } of tail(this.#log._nodes, runId, { signal })) yield* chunks.of(event);
  }
}

/**
 * streamOf returns the stream of a request, and ends the request with it.
 * @param {AsyncGenerator<any, void, void>} chunks
 * @param {AbortController} over
 */
function streamOf(chunks, over) {
  return new ReadableStream({
    async pull(controller) {
      const { done, value } = await chunks.next().catch((error) => {
        if (over.signal.aborted) return { done: true, value: undefined };
        over.abort();
        throw error;
      });
      if (done || value.type === "error") over.abort();
      if (done) controller.close();
      else controller.enqueue(value);
    },
    cancel: () => void setTimeout(() => over.abort()), // the abort of the request may follow, and must still count
  }, { highWaterMark: 0 });
}
