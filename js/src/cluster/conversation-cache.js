// Caches what a client has read of threads, because a chat reads its thread several times in each turn.
//
// With the cache, a node sends only the new messages. Instead of each attachment it sends a mark: a random text that
// the client has chosen, followed by the attachment's digest. The client then loads only the attachments that it lacks.
// Older nodes ignore these parameters and send everything.
import { RunlogError, fallback } from "../errors.js";
import { digest } from "../platform/digest.js";
import { settlesWithin, unlessAborted } from "../platform/timers.js";
import { perObject } from "../platform/per-object-cache.js";
import { randomHex } from "../platform/random-ids.js";
import { readRun, threadPath } from "./nodes.js";
import { follow, tail } from "./tail.js";
/** @import { Init, Nodes } from "../types.js" */

/**
 * @typedef {{ known: string, messages: any[], runIds?: string[] }} Lists the lists of a response, with marks instead of
 *   attachments. `known` identifies their content. If a request passes it back, the node leaves out the unchanged
 *   start of each list, and reports its length as `messagesKept` and `runIdsKept`
 */

/** A client keeps the thread that it has read last, and this many characters of other threads. */
const maxOtherThreadsChars = 32 << 20;
/**
 * The cache of a thread is dropped at this size, so that a reader of an endless thread does not keep all attachments.
 */
const maxThreadChars = 256 << 20;
/** Nodes do not replace shorter texts with a mark. */
const minAttachmentChars = 4096;
const maxDigestsPerRequest = 100;
/**
 * A reader waits this long for the attachments that another reader is loading. In a serverless function, that other
 * request may never end.
 */
const maxSharedLoadMs = 300_000;

/** Returns the cache of a client. */
export const conversationCacheOf = perObject((/** @type {Nodes} */ nodes) => new ConversationCache(nodes));

/** An LRU cache of the threads that a client has read. All ids are those of the cluster. */
class ConversationCache {
  #nodes;
  /**
   * The least recently used one comes first.
   * @type {Map<string, ThreadCache>}
   */
  #threads = new Map();
  /** The size of all cached threads. */
  #chars = 0;
  #mark = randomHex(10);
  /** The query parameter that requests marks instead of attachments. */
  query = `&attachmentMark=${this.#mark}`;

  /** @param {Nodes} nodes */
  constructor(nodes) {
    this.#nodes = nodes;
  }

  /**
   * Returns the cache of a thread, and evicts the least recently used other threads.
   * @param {string} threadId
   * @returns {ThreadCache}
   */
  of(threadId) {
    const chars = this.#threads.get(threadId)?.chars ?? 0;
    // A cache that has grown too large begins anew.
    if (chars > maxThreadChars) {
      this.#threads.delete(threadId);
      this.#chars -= chars;
    }
    const threadCache =
      this.#threads.get(threadId) ??
      new ThreadCache(this.#nodes, threadId, this.#mark, (more) => {
        // A reader can still use an evicted cache. Its growth no longer counts.
        if (this.#threads.get(threadId) === threadCache) this.#chars += more;
      });
    // The thread leaves the map during the eviction, and returns as its newest entry.
    const wasCached = this.#threads.delete(threadId);
    if (!wasCached) this.#chars += threadCache.chars;
    for (const [id, oldest] of this.#threads) {
      if (this.#chars - threadCache.chars <= maxOtherThreadsChars) break;
      this.#chars -= oldest.chars;
      this.#threads.delete(id);
    }
    this.#threads.set(threadId, threadCache);
    return threadCache;
  }

  /**
   * Stores the attachments that this client sends to a cached thread. So it never downloads them.
   * @param {string | undefined} threadId
   * @param {string[]} attachments in base64
   */
  async addAttachments(threadId, attachments) {
    const threadCache = this.#threads.get(threadId ?? "");
    for (const text of attachments) {
      if (threadCache && text.length >= minAttachmentChars) threadCache.addAttachment(await digest(text), text);
    }
  }

  /**
   * Like `tail` of tail.js, but takes attachments from the cache. It suits a reader that also reads the run's thread.
   * @param {string} runId
   * @param {{ after?: number, live?: boolean, signal?: AbortSignal, threadId?: string }} options
   * @returns {ReturnType<typeof tail>}
   */
  async *tail(runId, { threadId, ...options }) {
    const init = { signal: options.signal, patienceMs: Infinity };
    for await (const { offset, event } of tail(this.#nodes, runId, { ...options, query: this.query })) {
      let complete = event;
      if (this.#hasMark(event)) {
        threadId ??= (await readRun(this.#nodes, runId, init)).threadId;
        complete = await this.of(/** @type {string} */ (threadId)).withAttachments(event, init);
      }
      // If an attachment cannot be loaded, the read continues from this event without marks.
      if (!complete) return yield* tail(this.#nodes, runId, { ...options, after: offset - 1 });
      yield { offset, event: complete };
    }
  }

  /**
   * Like `follow` of tail.js, but takes attachments from the cache.
   * @param {string} threadId
   * @param {{ after?: string, signal?: AbortSignal }} options
   * @returns {ReturnType<typeof follow>}
   */
  async *follow(threadId, { after, signal }) {
    for await (const { cursor, event } of follow(this.#nodes, threadId, { after, signal, query: this.query })) {
      const withAttachments = this.#hasMark(event)
        ? await this.of(threadId).withAttachments(event, { signal, patienceMs: Infinity })
        : event;
      // If an attachment cannot be loaded, the read continues after the last yielded event, without marks.
      if (!withAttachments) return yield* follow(this.#nodes, threadId, { after, signal });
      after = cursor;
      yield { cursor, event: withAttachments };
    }
  }

  /**
   * Returns a stream that replaces the marks in server-sent events with their attachments. It emits only whole lines.
   * @param {string} threadId
   * @param {AbortSignal | undefined} signal
   * @returns {TransformStream<Uint8Array, Uint8Array>}
   */
  attachmentsTransform(threadId, signal) {
    const decoder = new TextDecoder();
    const encoder = new TextEncoder();
    let partialLine = "";
    return new TransformStream({
      transform: async (bytes, out) => {
        const text = decoder.decode(bytes, { stream: true });
        // A mark can be split over two chunks, so only whole lines are handled. `end` is 0 if this chunk ends no line.
        const end = text.lastIndexOf("\n") + 1;
        if (end === 0) {
          partialLine += text;
          return;
        }
        const lines = partialLine + text.slice(0, end);
        partialLine = text.slice(end);
        const withAttachments = lines.includes(this.#mark)
          ? await this.of(threadId).withAttachments(lines, { signal })
          : lines;
        if (withAttachments === undefined)
          throw new RunlogError(
            "run_deleted",
            "a run with an attachment was deleted while the thread was read. Connect again",
          );
        out.enqueue(encoder.encode(withAttachments));
      },
    });
  }

  /** @param {any} event */
  #hasMark(event) {
    return JSON.stringify(event).includes(this.#mark);
  }
}

/** The cache of one thread: its attachments, and the messages of the last responses about it. */
class ThreadCache {
  #nodes;
  #threadId;
  #mark;
  #markPattern;
  #onGrowth;
  /**
   * By digest.
   * @type {Map<string, string>}
   */
  #attachments = new Map();
  /**
   * The requests for attachments, by digest.
   * @type {Map<string, Promise<void>>}
   */
  #loading = new Map();
  /**
   * The lists of the last response for each scope. A scope is a form in which a thread is read, such as a page.
   * @type {Record<string, (Lists & { chars: number }) | undefined>}
   */
  #lastLists = {};
  /** An estimate of the size. */
  chars = 1024;

  /**
   * @param {Nodes} nodes
   * @param {string} threadId
   * @param {string} mark
   * @param {(chars: number) => void} onGrowth
   */
  constructor(nodes, threadId, mark, onGrowth) {
    this.#nodes = nodes;
    this.#threadId = threadId;
    this.#mark = mark;
    this.#markPattern = new RegExp(`${mark}([0-9a-f]{32})`, "g");
    this.#onGrowth = onGrowth;
  }

  /**
   * Reads a route, and completes its response from the cache. The caller may modify the result.
   * @param {string} path with a query
   * @param {Init | undefined} init
   * @param {"thread" | "branch" | "page" | "short" | "prompt"} [scope] selects the cached messages, if the route
   *   returns messages. "short" is a summarized branch
   * @param {unknown[]} [callerMessages] messages of the thread that the caller has. Their attachments are not loaded
   * @returns {Promise<any>}
   */
  async read(path, init, scope, callerMessages) {
    const cached = scope && this.#lastLists[scope];
    const knownQuery = scope ? `&known=${cached?.known ?? ""}` : "";
    const query = `&attachmentMark=${this.#mark}${knownQuery}`;
    const { known, messagesKept, runIdsKept, ...response } = await this.#nodes.json(path + query, init);
    // The node has left out the unchanged start of each list. Restore it from the cache, and cache the whole lists. An
    // older node returns no `known`.
    if (scope && known !== undefined) {
      response.messages = [...(cached?.messages.slice(0, messagesKept) ?? []), ...response.messages];
      if (response.runIds) response.runIds = [...(cached?.runIds?.slice(0, runIdsKept) ?? []), ...response.runIds];
      const chars = charsOf(response);
      this.#grow(chars - (this.#lastLists[scope]?.chars ?? 0));
      this.#lastLists[scope] = { known, messages: response.messages, runIds: response.runIds, chars };
    }
    if (callerMessages) await this.#addAttachmentsFrom(callerMessages, response);
    // If an attachment cannot be loaded, the route is read again without marks.
    return (await this.withAttachments(response, init)) ?? this.#nodes.json(path, init);
  }

  /**
   * Caches the attachments that a response needs and that these messages contain. It searches the newest messages
   * first.
   * @param {unknown[]} messages
   * @param {unknown} response
   */
  async #addAttachmentsFrom(messages, response) {
    const digests = Array.from(JSON.stringify(response).matchAll(this.#markPattern), ([, name]) => name);
    const missing = new Set(digests.filter((name) => !this.#attachments.has(name)));
    for (let at = messages.length - 1; at >= 0 && missing.size > 0; at--) {
      for (const text of attachmentsIn(messages[at])) {
        const name = await digest(text);
        if (missing.delete(name)) this.addAttachment(name, text);
      }
    }
  }

  /**
   * Returns a deep copy of a value, with the attachments instead of their marks. It loads those that are not cached. It
   * returns undefined if the thread no longer has one of them.
   * @template T
   * @param {T} value
   * @param {Init} [init]
   * @returns {Promise<T | undefined>}
   */
  async withAttachments(value, init = {}) {
    /** @type {Set<string>} */
    const missing = new Set();
    const attachmentOf = (/** @type {string} */ name) => {
      const attachment = this.#attachments.get(name);
      if (attachment === undefined) missing.add(name);
      return attachment ?? "";
    };
    // `replace` would copy each attachment, but concatenated strings share their characters. After `split`, the pieces
    // at odd indexes are the digests.
    const complete = (/** @type {string} */ text) =>
      text.split(this.#markPattern).reduce((before, piece, i) => before + (i % 2 === 1 ? attachmentOf(piece) : piece));
    const fill = () => mapStrings(value, (text) => (text.includes(this.#mark) ? complete(text) : text));
    // The first pass also collects the missing digests. If there are any, load them and fill again.
    const filled = fill();
    if (missing.size === 0) return filled;
    return (await this.#load([...missing], init)) ? fill() : undefined;
  }

  /**
   * @param {string} name the digest
   * @param {string} attachment
   */
  addAttachment(name, attachment) {
    if (this.#attachments.has(name)) return;
    this.#attachments.set(name, attachment);
    this.#grow(attachment.length);
  }

  /** @param {number} chars */
  #grow(chars) {
    this.chars += chars;
    this.#onGrowth(chars);
  }

  /**
   * Loads attachments, and reports whether the thread has all of them.
   * @param {string[]} names
   * @param {Init} init
   */
  async #load(names, { signal, patienceMs }) {
    for (;;) {
      names = names.filter((name) => !this.#attachments.has(name));
      if (names.length === 0) return true;
      // If another reader is loading the first attachment, wait for it, and then check again what is missing.
      const otherRequest = this.#loading.get(names[0]);
      if (otherRequest) {
        const wait = settlesWithin(otherRequest, maxSharedLoadMs);
        const hasSettled = await (signal ? unlessAborted(wait, signal) : wait);
        if (hasSettled) continue;
      }
      // If the other request hangs, this one also loads what other requests are loading.
      const wanted = names.filter((name) => otherRequest || !this.#loading.has(name)).slice(0, maxDigestsPerRequest);
      const loading = this.#request(wanted, { signal, patienceMs }).finally(() =>
        wanted.forEach((name) => this.#loading.delete(name)),
      );
      for (const name of wanted) this.#loading.set(name, loading);
      await loading;
      // A large response has only some of the attachments. So only a response with none is a failure.
      if (!wanted.some((name) => this.#attachments.has(name))) return false;
    }
  }

  /**
   * @param {string[]} names
   * @param {Init} init
   */
  async #request(names, init) {
    const path = threadPath(this.#threadId, `/attachments?consistency=linearizable&digests=${names.join()}`);
    const { attachments = {} } = await this.#nodes.json(path, init).catch(fallback({}, "not_found")); // an older node
    for (const name of names) if (attachments[name]) this.addAttachment(name, attachments[name]);
  }
}

/**
 * Returns the long base64 texts inside the strings of a JSON value.
 * @param {any} value
 * @returns {string[]}
 */
function attachmentsIn(value) {
  if (typeof value !== "string") return Object.values(value ?? {}).flatMap(attachmentsIn);
  return value.length < minAttachmentChars
    ? []
    : value.split(/[^A-Za-z0-9+/=]/).filter(({ length }) => length >= minAttachmentChars);
}

/**
 * Copies a JSON value. Unlike `structuredClone`, it shares the strings.
 * @type {<T>(value: T) => T}
 */
export const deepCopy = (value) => mapStrings(value, (text) => text);

/**
 * Returns a deep copy of a JSON value in which `change` has replaced each string.
 * @param {any} value
 * @param {(text: string) => string} change
 * @returns {any}
 */
function mapStrings(value, change) {
  if (typeof value === "string") return change(value);
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((element) => mapStrings(element, change));
  const copy = { ...value };
  for (const name of Object.keys(copy)) copy[name] = mapStrings(copy[name], change);
  return copy;
}

/**
 * Estimates the memory of a JSON value.
 * @param {any} value
 * @returns {number}
 */
function charsOf(value) {
  const overhead = 32;
  if (typeof value === "string") return overhead + value.length;
  return Object.values(value ?? {}).reduce((sum, inner) => sum + charsOf(inner), overhead);
}
