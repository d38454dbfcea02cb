// Caches what a client has read of threads, because a chat reads its thread several times in each turn. This file
// limits the size of the cache, and lets streams of events use it. thread-cache.js has the cache of one thread.
//
// With the cache, a node sends a mark instead of each attachment: a random text that the client has chosen, followed by
// the attachment's digest. The client then loads only the attachments that it lacks.
import { RunlogError } from "../errors.js";
import { digest } from "../platform/digest.js";
import { perObject } from "../platform/per-object-cache.js";
import { randomHex } from "../platform/random-ids.js";
import { readRun } from "./api-paths.js";
import { follow, tail } from "./tail.js";
import { minAttachmentChars, ThreadCache } from "./thread-cache.js";
/** @import { Nodes } from "../types.js" */

/** A client keeps the thread that it has read last, and this many characters of other threads. */
const maxOtherThreadsChars = 32 << 20;
/**
 * The cache of a thread is dropped at this size, so that a reader of an endless thread does not keep all attachments.
 */
const maxThreadChars = 256 << 20;
/** Returns the cache of a client. */
export const conversationCacheOf = perObject((/** @type {Nodes} */ nodes) => new ConversationCache(nodes));

/** An LRU cache of the threads that a client has read. All ids include the tenant's prefix, as in the cluster. */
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
