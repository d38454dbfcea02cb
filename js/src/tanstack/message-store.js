// Implements the store `messages` of TanStack AI's persistence. TanStack saves all messages of a thread each time. To
// avoid storing them again and again, each save is an entry in an append-only list, with only the difference: "keep the
// first 4 messages, and add these 2". When most stored messages are outdated, a save has all messages again, and later
// reads begin there.
//
// TanStack does not save the unfinished reply of a run that was stopped or lost. `loadThread` adds it from the run's
// log.
import { Cache } from "../platform/cache.js";
import { lastRun, merge, unsavedMessages } from "./unsaved-reply-recovery.js";
import { ValueList, streamNameOf } from "./append-only-lists.js";
/** @import { Client, RunInfo } from "../types.js" */

/**
 * @typedef {Object} Save
 * @property {number} base the index of the last save that has all messages
 * @property {number} keep how many messages of the previous save stay
 * @property {unknown[]} add the messages that follow them
 * @property {string} [replaces] the run whose messages `loadThread` must no longer add from the log
 */

/** A save has all messages again when the outdated messages outnumber the current ones by more than this. */
const outdatedSlack = 16;

/**
 * Returns the store.
 * @param {Client} log
 * @param {string} prefix
 */
export function messageStore(log, prefix) {
  const nodes = log._nodes;

  /**
   * Reads the saves of a thread from the last full one on, and applies them. It returns the list (`saves`), the
   * messages, and the counters that the type `Saved` at the end of this file describes.
   * @param {string} threadId
   */
  async function load(threadId) {
    const saves = new ValueList(nodes, streamNameOf(prefix, "messages", threadId));
    const length = await saves.length();
    if (length === 0) return { saves, messages: [], next: 0, base: 0, total: 0, replaces: undefined };
    // The last save says where to begin. Another process can append meanwhile, so this can return several saves.
    /** @type {Save[]} */
    let read = await saves.from(length - 1);
    const { base, replaces } = read[read.length - 1];
    const next = length - 1 + read.length;
    // The last save has only a difference. Read again from the full save, and ignore the saves that have come since.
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
   * The last saves of this process, so that it need not read a long thread again before each save.
   * @type {Cache<Saved>}
   */
  const cache = new Cache();

  /**
   * Returns the saved state of a thread, from the cache if no other process has saved since.
   * @param {string} threadId
   */
  async function lastSaved(threadId) {
    const saves = new ValueList(nodes, streamNameOf(prefix, "messages", threadId));
    const cached = cache.get(threadId);
    if (cached && (await saves.length()) === cached.next) return { saves, ...cached };
    const { messages, ...loaded } = await load(threadId);
    return { ...loaded, texts: textsOf(messages) };
  }

  return {
    /** @type {(threadId: string) => Promise<any[]>} */
    async loadThread(threadId) {
      const [{ messages, replaces }, run] = await Promise.all([load(threadId), lastRun(log, threadId)]);
      // Add the unsaved messages of the thread's last run from its log, unless a save has superseded them.
      return run && run.runId !== replaces ? merge(messages, await unsavedMessages(log, run)) : messages;
    },

    /** @type {(threadId: string, messages: any[]) => Promise<void>} */
    async saveThread(threadId, messages) {
      const texts = textsOf(messages);
      // A save is appended at the index `next`. If another process has taken that index, the loop compares again.
      for (;;) {
        const [{ saves, texts: before, next, base, total, replaces: replaced }, run] = await Promise.all([
          lastSaved(threadId),
          lastRun(log, threadId),
        ]);
        // Count the messages at the start that have not changed.
        let keep = 0;
        while (keep < before.length && keep < texts.length && before[keep] === texts[keep]) keep++;
        // Each save carries `replaces` on from the previous one, unless it supersedes the messages of the last run
        // itself.
        const replaces = run && isReplaced(run, texts.length, before.length) ? run.runId : replaced;
        // Nothing may have changed. That is also the case if this save has been stored, and only its response was lost.
        const isUnchanged = keep === before.length && keep === texts.length && replaces === replaced;
        if (next > 0 && isUnchanged) return;

        // `total` counts the stored messages since the last full save. If most are outdated, this save is a full one.
        if (total > 2 * texts.length + outdatedSlack) keep = 0;
        const save = { base: keep === 0 ? next : base, keep, replaces };
        // The messages are JSON already, so they are spliced into the text of the save.
        const json = `${JSON.stringify(save).slice(0, -1)},"add":[${texts.slice(keep).join(",")}]}`;
        if (!(await saves.addJson(json, next))) continue; // another process has saved
        const chars = texts.reduce((sum, { length }) => sum + length, 0);
        const newTotal = keep === 0 ? texts.length : total + texts.length - keep;
        cache.set(threadId, { texts, replaces, next: next + 1, base: save.base, total: newTotal }, chars);
        return;
      }
    },
  };
}

/**
 * Reports whether a save supersedes the messages in a run's log, so that `loadThread` must no longer add them. That is
 * so after the run was cancelled or lost, and if the user has removed messages. It is not so for the last save of a
 * host that is being stopped, which may lack the unfinished reply.
 * @param {RunInfo} run
 * @param {number} count how many messages are saved
 * @param {number} before how many there were
 */
function isReplaced({ status, cancelRequested }, count, before) {
  return status === "lost" || status === "cancelled" || count === 0 || (cancelRequested === true && count < before);
}

const textsOf = (/** @type {any[]} */ messages) => messages.map((message) => JSON.stringify(message) ?? "null");

/**
 * @typedef {Object} Saved
 * @property {string[]} texts the messages as JSON
 * @property {number} next the index of the next save
 * @property {number} base the index of the last save that has all messages
 * @property {number} total how many messages the saves since `base` have
 * @property {string} [replaces]
 */
