// Implements the store `interrupts` of TanStack AI's persistence on append-only lists in the cluster:
//
//   interrupts:THREAD       the changes of a thread's interrupts: `{ interruptId, created }` for a new interrupt, and
//                           `{ interruptId, status, … }` for a decision. Reading applies them in order
//   interrupt:ID            an index with one value: the thread of that interrupt
//   interrupts-of-run:RUN   an index with one value: the thread of that run
import { StreamBackedList, streamNameOf } from "./stream-backed-lists.js";

/**
 * Returns the store.
 * @param {import("../cluster/nodes.js").Nodes} nodes
 * @param {string} prefix
 * @returns {import("../../tanstack.js").RunlogPersistence["stores"]["interrupts"]}
 */
export function interruptStore(nodes, prefix) {
  const list = (/** @type {string[]} */ ...name) => new StreamBackedList(nodes, streamNameOf(prefix, ...name));
  const changesOf = (/** @type {string} */ threadId) => list("interrupts", threadId);

  /**
   * @param {string} threadId
   * @returns {Promise<any[]>} ordered by time
   */
  async function ofThread(threadId) {
    const changes = changesOf(threadId);
    const interrupts = new Map();
    // This also covers a list that does not exist, for which `from` would throw.
    if ((await changes.length()) === 0) return [];
    for (const { interruptId, created, ...change } of await changes.from(0)) {
      const interrupt = interrupts.get(interruptId);
      if (interrupt) Object.assign(interrupt, change);
      else if (created) interrupts.set(interruptId, { ...created, interruptId, status: "pending" });
    }
    return [...interrupts.values()].sort((a, b) => a.requestedAt - b.requestedAt);
  }

  /** @param {string} runId */
  async function ofRun(runId) {
    const threadId = await list("interrupts-of-run", runId).last();
    return threadId === undefined ? [] : (await ofThread(threadId)).filter((interrupt) => interrupt.runId === runId);
  }

  /** @param {string} interruptId */
  async function get(interruptId) {
    const threadId = await list("interrupt", interruptId).last();
    if (threadId === undefined) return null;
    const interrupts = await ofThread(threadId);
    return interrupts.find((interrupt) => interrupt.interruptId === interruptId) ?? null;
  }

  /**
   * @param {string} interruptId
   * @param {Record<string, unknown>} change
   */
  async function decide(interruptId, change) {
    const threadId = await list("interrupt", interruptId).last();
    if (threadId !== undefined) await changesOf(threadId).add({ interruptId, ...change, resolvedAt: Date.now() });
  }

  const pending = (/** @type {any[]} */ interrupts) => interrupts.filter(({ status }) => status === "pending");
  return {
    async create({ interruptId, ...created }) {
      const { runId, threadId } = created;
      await Promise.all([
        list("interrupt", interruptId).create([threadId]),
        list("interrupts-of-run", runId).create([threadId]),
      ]);
      await changesOf(threadId).add({ interruptId, created });
    },
    resolve: (interruptId, response) => decide(interruptId, { status: "resolved", response }),
    cancel: (interruptId) => decide(interruptId, { status: "cancelled" }),
    get,
    list: ofThread,
    listPending: async (threadId) => pending(await ofThread(threadId)),
    listByRun: ofRun,
    listPendingByRun: async (runId) => pending(await ofRun(runId)),
  };
}
