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
 *   attachments. With the token `known`, the next response leaves out what they have
 */

/** A client keeps the thread that it has read last, and this many characters of other threads. */
const othersChars = 32 << 20;
/**
 * The cache of a thread is dropped at this size, so that a reader of an endless thread does not keep all attachments.
 */
const copyChars = 256 << 20;
/** Nodes do not replace shorter texts with a mark. */
const attachmentChars = 4096;
const digestsInRequest = 100;
/**
 * A reader waits this long for the attachments that another reader is loading. In a serverless function, that other
 * request may never end.
 */
const sharedMs = 300_000;

/** Returns the cache of a client. */
export const copiesOf = perObject((/** @type {Nodes} */ nodes) => new Copies(nodes));

/** An LRU cache of the threads that a client has read. All ids are those of the cluster. */
class Copies {
  #nodes;
  /**
   * The least recently used one comes first.
   * @type {Map<string, Copy>}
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
   * @returns {Copy}
   */
  of(threadId) {
    const chars = this.#threads.get(threadId)?.chars ?? 0;
    if (chars > copyChars) {
      this.#threads.delete(threadId);
      this.#chars -= chars;
    }
    const copy =
      this.#threads.get(threadId) ??
      new Copy(this.#nodes, threadId, this.#mark, (more) => {
        if (this.#threads.get(threadId) === copy) this.#chars += more;
      });
    // The thread leaves the map during the eviction, and returns as its newest entry.
    const wasCached = this.#threads.delete(threadId);
    if (!wasCached) this.#chars += copy.chars;
    for (const [id, oldest] of this.#threads) {
      if (this.#chars - copy.chars <= othersChars) break;
      this.#chars -= oldest.chars;
      this.#threads.delete(id);
    }
    this.#threads.set(threadId, copy);
    return copy;
  }

  /**
   * Stores the attachments that this client sends to a cached thread. So it never downloads them.
   * @param {string | undefined} threadId
   * @param {string[]} attachments in base64
   */
  async sends(threadId, attachments) {
    const copy = this.#threads.get(threadId ?? "");
    for (const text of attachments) {
      if (copy && text.length >= attachmentChars) copy.keep(await digest(text), text);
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
        complete = await this.of(/** @type {string} */ (threadId)).whole(event, init);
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
      const whole = this.#hasMark(event)
        ? await this.of(threadId).whole(event, { signal, patienceMs: Infinity })
        : event;
      if (!whole) return yield* follow(this.#nodes, threadId, { after, signal });
      after = cursor;
      yield { cursor, event: whole };
    }
  }

  /**
   * Returns a stream that replaces the marks in server-sent events with their attachments. It emits only whole lines.
   * @param {string} threadId
   * @param {AbortSignal | undefined} signal
   * @returns {TransformStream<Uint8Array, Uint8Array>}
   */
  completing(threadId, signal) {
    const decoder = new TextDecoder();
    const encoder = new TextEncoder();
    let begun = "";
    return new TransformStream({
      transform: async (bytes, out) => {
        const text = decoder.decode(bytes, { stream: true });
        const end = text.lastIndexOf("\n") + 1;
        if (end === 0) {
          begun += text;
          return;
        }
        const lines = begun + text.slice(0, end);
        begun = text.slice(end);
        const whole = lines.includes(this.#mark) ? await this.of(threadId).whole(lines, { signal }) : lines;
        if (whole === undefined)
          throw new RunlogError(
            "run_deleted",
            "a run with an attachment was deleted while the thread was read. Connect again",
          );
        out.enqueue(encoder.encode(whole));
      },
    });
  }

  /** @param {any} event */
  #hasMark(event) {
    return JSON.stringify(event).includes(this.#mark);
  }
}

/** The cache of one thread: its attachments, and the messages of the last responses about it. */
class Copy {
  #nodes;
  #threadId;
  #mark;
  #marks;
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
   * The lists of the last response for each scope.
   * @type {Record<string, (Lists & { chars: number }) | undefined>}
   */
  #last = {};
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
    this.#marks = new RegExp(`${mark}([0-9a-f]{32})`, "g");
    this.#onGrowth = onGrowth;
  }

  /**
   * Reads a route, and completes its response from the cache. The caller may modify the result.
   * @param {string} path with a query
   * @param {Init | undefined} init
   * @param {"thread" | "branch" | "page" | "short" | "prompt"} [scope] selects the cached messages, if the route
   *   returns messages
   * @param {unknown[]} [atHand] messages of the thread that the caller has. Their attachments are not loaded
   * @returns {Promise<any>}
   */
  async read(path, init, scope, atHand) {
    const had = scope && this.#last[scope];
    const knownQuery = scope ? `&known=${had?.known ?? ""}` : "";
    const query = `&attachmentMark=${this.#mark}${knownQuery}`;
    const { known, messagesKept, runIdsKept, ...answer } = await this.#nodes.json(path + query, init);
    if (scope && known !== undefined) {
      answer.messages = [...(had?.messages.slice(0, messagesKept) ?? []), ...answer.messages];
      if (answer.runIds) answer.runIds = [...(had?.runIds?.slice(0, runIdsKept) ?? []), ...answer.runIds];
      const chars = charsOf(answer);
      this.#grow(chars - (this.#last[scope]?.chars ?? 0));
      this.#last[scope] = { known, messages: answer.messages, runIds: answer.runIds, chars };
    }
    if (atHand) await this.#keepFrom(atHand, answer);
    // If an attachment cannot be loaded, the route is read again without marks.
    return (await this.whole(answer, init)) ?? this.#nodes.json(path, init);
  }

  /**
   * Caches the attachments that a response needs and that these messages contain. It searches the newest messages
   * first.
   * @param {unknown[]} messages
   * @param {unknown} answer
   */
  async #keepFrom(messages, answer) {
    const digests = Array.from(JSON.stringify(answer).matchAll(this.#marks), ([, name]) => name);
    const lacking = new Set(digests.filter((name) => !this.#attachments.has(name)));
    for (let at = messages.length - 1; at >= 0 && lacking.size > 0; at--) {
      for (const text of attachmentsIn(messages[at])) {
        const name = await digest(text);
        if (lacking.delete(name)) this.keep(name, text);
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
  async whole(value, init = {}) {
    /** @type {Set<string>} */
    const lacking = new Set();
    const attachmentOf = (/** @type {string} */ name) => {
      const attachment = this.#attachments.get(name);
      if (attachment === undefined) lacking.add(name);
      return attachment ?? "";
    };
    // `replace` would copy each attachment, but concatenated strings share their characters. After `split`, the pieces
    // at odd indexes are the digests.
    const complete = (/** @type {string} */ text) =>
      text.split(this.#marks).reduce((before, piece, i) => before + (i % 2 === 1 ? attachmentOf(piece) : piece));
    const fill = () => withStrings(value, (text) => (text.includes(this.#mark) ? complete(text) : text));
    const filled = fill();
    if (lacking.size === 0) return filled;
    return (await this.#load([...lacking], init)) ? fill() : undefined;
  }

  /**
   * @param {string} name the digest
   * @param {string} attachment
   */
  keep(name, attachment) {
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
      const otherRequest = this.#loading.get(names[0]);
      if (otherRequest) {
        const wait = settlesWithin(otherRequest, sharedMs);
        const hasSettled = await (signal ? unlessAborted(wait, signal) : wait);
        if (hasSettled) continue;
      }
      // If the other request hangs, this one also loads what other requests are loading.
      const wanted = names.filter((name) => otherRequest || !this.#loading.has(name)).slice(0, digestsInRequest);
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
    for (const name of names) if (attachments[name]) this.keep(name, attachments[name]);
  }
}

/**
 * Returns the long base64 texts inside the strings of a JSON value.
 * @param {any} value
 * @returns {string[]}
 */
function attachmentsIn(value) {
  if (typeof value !== "string") return Object.values(value ?? {}).flatMap(attachmentsIn);
  return value.length < attachmentChars
    ? []
    : value.split(/[^A-Za-z0-9+/=]/).filter(({ length }) => length >= attachmentChars);
}

/**
 * Copies a JSON value. Unlike `structuredClone`, it shares the strings.
 * @type {<T>(value: T) => T}
 */
export const deepCopy = (value) => withStrings(value, (text) => text);

/**
 * Returns a deep copy of a JSON value in which `change` has replaced each string.
 * @param {any} value
 * @param {(text: string) => string} change
 * @returns {any}
 */
function withStrings(value, change) {
  if (typeof value === "string") return change(value);
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((element) => withStrings(element, change));
  const copy = { ...value };
  for (const name of Object.keys(copy)) copy[name] = withStrings(copy[name], change);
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
