// TanStack AI saves all messages of a thread each time. To avoid storing them again and again, each save is an entry in
// an append-only list, with only the difference: "keep the first 4 messages, and add these 2". When most stored
// messages are outdated, a save has all messages again, and later reads begin there.
import { Cache } from "../platform/cache.js";
import { StreamBackedList, streamNameOf } from "./stream-backed-lists.js";
/** @import { Client } from "../types.js" */

/**
 * @typedef {Object} Save
 * @property {number} base the index of the last save that has all messages
 * @property {number} keep how many messages of the previous save stay
 * @property {unknown[]} add the messages that follow them
 * @property {string} [replaces] the id of a run. `loadThread` (message-store.js) adds the unsaved reply of the last run
 *   from its log, but not if the save names that run here
 */

/**
 * @typedef {Object} Saved the state of a thread after a save
 * @property {string[]} texts the messages as JSON
 * @property {number} next the index of the next save
 * @property {number} base the index of the last save that has all messages
 * @property {number} total how many messages the saves since `base` have
 * @property {string} [replaces] as in the last save
 */

/** A save has all messages again when the outdated messages outnumber the current ones by more than this. */
const outdatedSlack = 16;

/** Reads the saves of threads. */
export class MessageSaves {
  #nodes;
  #prefix;
  /**
   * The last saves of this process, so that it need not read a long thread again before each save.
   * @type {Cache<Saved>}
   */
  #cache = new Cache();

  /**
   * @param {Client["_nodes"]} nodes
   * @param {string} prefix
   */
  constructor(nodes, prefix) {
    this.#nodes = nodes;
    this.#prefix = prefix;
  }

  /**
   * Reads the saves of a thread from the last full one on, and applies them. The type `Saved` describes the counters.
   * @param {string} threadId
   */
  async load(threadId) {
    const saves = this.#listOf(threadId);
    const length = await saves.length();
    if (length === 0) return { saves, messages: [], next: 0, base: 0, total: 0, replaces: undefined };
    // The last save says where to begin. Another process can append meanwhile, so this can return several saves.
    /** @type {Save[]} */
    let read = await saves.from(length - 1);
    const { base, replaces } = read[read.length - 1];
    const next = length - 1 + read.length;
    // If the last save has only a difference, read again from the full save. Ignore the saves that have come since.
    if (base < length - 1) read = (await saves.from(base)).slice(0, next - base);
    let total = 0;
    /** @type {any[]} */
    let messages = [];
    for (const { keep, add } of read) {
      messages = [...messages.slice(0, keep), ...add];
      total += add.length;
    }
    return { saves, messages, next, base, total, replaces };
  }

  /**
   * Returns the saved state of a thread, from the cache if no other process has saved since.
   * @param {string} threadId
   */
  async lastSaved(threadId) {
    const saves = this.#listOf(threadId);
    const cached = this.#cache.get(threadId);
    if (cached && (await saves.length()) === cached.next) return { saves, ...cached };
    const { messages, ...loaded } = await this.load(threadId);
    return { ...loaded, texts: textsOf(messages) };
  }

  /**
   * Caches the state after a save of this process.
   * @param {string} threadId
   * @param {Saved} saved
   */
  cache(threadId, saved) {
    const chars = saved.texts.reduce((sum, { length }) => sum + length, 0);
    this.#cache.set(threadId, saved, chars);
  }

  /** @param {string} threadId */
  #listOf(threadId) {
    return new StreamBackedList(this.#nodes, streamNameOf(this.#prefix, "messages", threadId));
  }
}

/**
 * Returns the next save as JSON, and the state after it. It returns undefined if nothing has changed. That is also the
 * case if this save has been stored, and only its response was lost.
 * @param {Saved} previous
 * @param {string[]} texts all messages as JSON
 * @param {string | undefined} replaces
 * @returns {{ json: string, saved: Saved } | undefined}
 */
export function planSave(previous, texts, replaces) {
  const unchangedCount = commonPrefixLength(previous.texts, texts);
  const hasSameMessages = unchangedCount === previous.texts.length && unchangedCount === texts.length;
  if (previous.next > 0 && hasSameMessages && replaces === previous.replaces) return undefined;

  // `total - texts.length` of the stored messages are outdated, and `texts.length` are current.
  const isMostlyOutdated = previous.total > 2 * texts.length + outdatedSlack;
  const keep = isMostlyOutdated ? 0 : unchangedCount;
  const isFull = keep === 0;
  const base = isFull ? previous.next : previous.base;
  const total = isFull ? texts.length : previous.total + texts.length - keep;
  // The messages are JSON already, so they are spliced into the text of the save.
  const json = `${JSON.stringify({ base, keep, replaces }).slice(0, -1)},"add":[${texts.slice(keep).join(",")}]}`;
  return { json, saved: { texts, replaces, next: previous.next + 1, base, total } };
}

/**
 * @param {string[]} before
 * @param {string[]} after
 */
function commonPrefixLength(before, after) {
  let length = 0;
  while (length < before.length && length < after.length && before[length] === after[length]) length++;
  return length;
}

export const textsOf = (/** @type {any[]} */ messages) => messages.map((message) => JSON.stringify(message) ?? "null");
