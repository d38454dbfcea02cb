// The store `messages` of TanStack AI's persistence.
import { Cache } from "../platform/cache.js";
import { lastRun, merge, unsavedMessages } from "./unsaved-messages.js";
import { ValueList, nameOf } from "./value-streams.js";
/** @import { Client, RunInfo } from "../types.js" */

/**
 * @typedef {Object} Save
 * @property {number} base the index of the save with which reading begins
 * @property {number} keep how many of the messages before stay
 * @property {unknown[]} add the messages after them
 * @property {string} [replaces] the run whose messages `loadThread` must no longer add from the log
 */

/** A thread may have this many outdated messages more than current ones, before a save has all messages again. */
const outdatedSlack = 16;

/**
 * Keeps the saves of a thread. Each save has only what has changed. When most of what was saved is outdated,
 * a save has all messages again, and reading begins there.
 * @param {Client} log
 * @param {string} prefix
 */
export function messageStore(log, prefix) {
  const nodes = log._nodes;

  /** @param {string} threadId */
  async function load(threadId) {
    const saves = new ValueList(nodes, nameOf(prefix, "messages", threadId));
    const length = await saves.length();
    if (length === 0) return { saves, messages: [], next: 0, base: 0, total: 0, replaces: undefined };
    /** @type {Save[]} */
    let read = await saves.from(length - 1);
    const { base, replaces } = read[read.length - 1];
    const next = length - 1 + read.length;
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
   * Returns what a thread has now.
   * @param {string} threadId
   */
  async function lastSaved(threadId) {
    const saves = new ValueList(nodes, nameOf(prefix, "messages", threadId));
    const cached = cache.get(threadId);
    if (cached && (await saves.length()) === cached.next) return { saves, ...cached };
    const { messages, ...loaded } = await load(threadId);
    return { ...loaded, texts: textsOf(messages) };
  }

  return {
    /** @type {(threadId: string) => Promise<any[]>} */
    async loadThread(threadId) {
      const [{ messages, replaces }, run] = await Promise.all([load(threadId), lastRun(log, threadId)]);
      return run && run.runId !== replaces ? merge(messages, await unsavedMessages(log, run)) : messages;
    },

    /** @type {(threadId: string, messages: any[]) => Promise<void>} */
    async saveThread(threadId, messages) {
      const texts = textsOf(messages);
      for (;;) {
        const [{ saves, texts: before, next, base, total, replaces: replaced }, run] = await Promise.all([
          lastSaved(threadId),
          lastRun(log, threadId),
        ]);
        // Count the messages at the start that have not changed.
        let keep = 0;
        while (keep < before.length && keep < texts.length && before[keep] === texts[keep]) keep++;
        const replaces = run && isReplaced(run, texts.length, before.length) ? run.runId : replaced;
        // Nothing may have changed. That is also the case if this save has been stored, and only its response was lost.
        const isUnchanged = keep === before.length && keep === texts.length && replaces === replaced;
        if (next > 0 && isUnchanged) return;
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
 * Reports whether a save replaces the messages that the log has of a run. After a stop or a loss, each save does. A
 * user can also remove messages before the run has ended. But the last save of a host that is being stopped may lack
 * its unfinished reply.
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
 * @property {number} base
 * @property {number} total how many messages the saves since `base` have
 * @property {string} [replaces]
 */
