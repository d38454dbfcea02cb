// The cache of one thread. With it, a node sends only the new messages. Instead of each attachment it sends a mark: a
// random text that the client has chosen, followed by the attachment's digest. This file completes such a response, and
// loads the attachments that it lacks.
import { settlesWithin, unlessAborted } from "../platform/timers.js";
import { threadPath } from "./api-paths.js";
import { mapStrings, charsOf } from "./json-copy.js";
/** @import { Init, Nodes } from "../types.js" */

/**
 * @typedef {{ known: string, messages: any[], runIds?: string[] }} Lists the lists of a response, with marks instead of
 *   attachments. `known` identifies their content. If a request passes it back, the node leaves out the unchanged
 *   start of each list, and reports its length as `messagesKept` and `runIdsKept`
 * @typedef {"thread" | "branch" | "page" | "short" | "prompt"} Scope a form in which a thread is read. "short" is a
 *   summarized branch
 */

/** Nodes do not replace shorter texts with a mark. */
export const minAttachmentChars = 4096;
const maxDigestsPerRequest = 100;
/**
 * A reader waits this long for the attachments that another reader is loading. In a serverless function, that other
 * request may never end.
 */
const maxSharedLoadMs = 300_000;

/** The cache of one thread: its attachments, and the messages of the last responses about it. */
export class ThreadCache {
  #nodes;
  #threadId;
  #mark;
  /** Matches a mark, and captures its digest. */
  markPattern;
  #onGrowth;
  /**
   * By digest.
   * @type {Map<string, string>}
   */
  attachments = new Map();
  /**
   * The requests for attachments, by digest.
   * @type {Map<string, Promise<void>>}
   */
  #loading = new Map();
  /**
   * The lists of the last response for each scope.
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
    this.markPattern = new RegExp(`${mark}([0-9a-f]{32})`, "g");
    this.#onGrowth = onGrowth;
  }

  /**
   * Reads a route, and completes its response from the cache. The caller may modify the result.
   * @param {string} path with a query
   * @param {Init | undefined} init
   * @param {Scope} [scope] selects the cached messages, if the route returns messages
   * @param {(response: unknown) => Promise<void>} [supplyAttachments] can add attachments before the missing ones are
   *   loaded
   * @returns {Promise<any>}
   */
  async read(path, init, scope, supplyAttachments) {
    const cached = scope && this.#lastLists[scope];
    const knownQuery = scope ? `&known=${cached?.known ?? ""}` : "";
    const query = `&attachmentMark=${this.#mark}${knownQuery}`;
    const { known, messagesKept, runIdsKept, ...response } = await this.#nodes.json(path + query, init);
    // The node has left out the unchanged start of each list.
    if (scope) {
      response.messages = [...(cached?.messages.slice(0, messagesKept) ?? []), ...response.messages];
      if (response.runIds) response.runIds = [...(cached?.runIds?.slice(0, runIdsKept) ?? []), ...response.runIds];
      const chars = charsOf(response);
      this.#grow(chars - (this.#lastLists[scope]?.chars ?? 0));
      this.#lastLists[scope] = { known, messages: response.messages, runIds: response.runIds, chars };
    }
    if (supplyAttachments) await supplyAttachments(response);
    // If an attachment cannot be loaded, the route is read again without marks.
    return (await this.withAttachments(response, init)) ?? this.#nodes.json(path, init);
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
    const attachmentOf = (/** @type {string} */ digest) => {
      const attachment = this.attachments.get(digest);
      if (attachment === undefined) missing.add(digest);
      return attachment ?? "";
    };
    // `replace` would copy each attachment, but concatenated strings share their characters. After `split`, the pieces
    // at odd indexes are the digests.
    const complete = (/** @type {string} */ text) =>
      text.split(this.markPattern).reduce((before, piece, i) => before + (i % 2 === 1 ? attachmentOf(piece) : piece));
    const fill = () => mapStrings(value, (text) => (text.includes(this.#mark) ? complete(text) : text));
    // The first pass also collects the missing digests. If there are any, load them and fill again.
    const filled = fill();
    if (missing.size === 0) return filled;
    return (await this.#load([...missing], init)) ? fill() : undefined;
  }

  /**
   * @param {string} digest
   * @param {string} attachment
   */
  addAttachment(digest, attachment) {
    if (this.attachments.has(digest)) return;
    this.attachments.set(digest, attachment);
    this.#grow(attachment.length);
  }

  /** @param {number} chars */
  #grow(chars) {
    this.chars += chars;
    this.#onGrowth(chars);
  }

  /**
   * Loads attachments, and reports whether the thread has all of them.
   * @param {string[]} digests
   * @param {Init} init
   */
  async #load(digests, { signal, patienceMs }) {
    for (;;) {
      digests = digests.filter((digest) => !this.attachments.has(digest));
      if (digests.length === 0) return true;
      // If another reader is loading the first attachment, wait for it, and then check again what is missing.
      const otherRequest = this.#loading.get(digests[0]);
      if (otherRequest) {
        const wait = settlesWithin(otherRequest, maxSharedLoadMs);
        const hasSettled = await (signal ? unlessAborted(wait, signal) : wait);
        if (hasSettled) continue;
      }
      // If the other request hangs, this one also loads what other requests are loading.
      const wanted = digests
        .filter((digest) => otherRequest || !this.#loading.has(digest))
        .slice(0, maxDigestsPerRequest);
      const loading = this.#request(wanted, { signal, patienceMs }).finally(() =>
        wanted.forEach((digest) => this.#loading.delete(digest)),
      );
      for (const digest of wanted) this.#loading.set(digest, loading);
      await loading;
      // A large response has only some of the attachments. So only a response with none is a failure.
      if (!wanted.some((digest) => this.attachments.has(digest))) return false;
    }
  }

  /**
   * @param {string[]} digests
   * @param {Init} init
   */
  async #request(digests, init) {
    const path = threadPath(this.#threadId, `/attachments?consistency=linearizable&digests=${digests.join()}`);
    const { attachments } = await this.#nodes.json(path, init);
    for (const digest of digests) if (attachments[digest]) this.addAttachment(digest, attachments[digest]);
  }
}
