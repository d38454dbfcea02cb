// Reads the state of a thread, and the history of a branch. A branch is a run and the runs before it, and its history
// has their messages and interrupts. All ids are those of the cluster.
//
// A run that is not executed is either still *queued*, or *skipped*: it has ended before its turn, for example because
// it was cancelled, or because the inbox of an open run has taken its messages.
import { asSent } from "../conversation/tool-call-ids.js";
import { hasCode } from "../errors.js";
import { conversationCacheOf } from "./conversation-cache.js";
import { isTransient } from "./request-failures.js";
import { runPath, threadPath } from "./api-paths.js";
/** @import { History, Init, Nodes, RunInfo, ThreadInfo } from "../types.js" */

/**
 * @typedef {ThreadInfo & { runs: RunInfo[], hasNewerRuns: boolean }} Thread `runs` has only the newest run that is
 *   neither queued nor skipped
 * @typedef {History & { runIds: string[], nextCursor?: string, messagesOmitted?: number }} Branch `runIds` begins with
 *   the oldest run
 * @typedef {{ turns: number, before?: string, from?: string }} Page some turns of a branch
 * @typedef {{ runId: string, at: number }} Position in the log of a run
 */

/**
 * Whether a node is too old to know `scope=branch`.
 * @param {unknown} error
 */
const lacksBranches = (error) => hasCode(error, "bad_request") && error.problem?.name === "scope";

/**
 * Returns the newest run, the queue and the interrupts of a thread. Queued and skipped runs do not count as the newest.
 * @param {Nodes} nodes
 * @param {string} threadId
 * @param {Init} [init]
 * @returns {Promise<Thread>}
 */
export async function readThread(nodes, threadId, init) {
  const read = (/** @type {string} */ query) =>
    conversationCacheOf(nodes)
      .of(threadId)
      .read(threadPath(threadId, `?messages=false&consistency=linearizable&${query}`), init);
  // Usually the newest run is the one that is wanted. If it is queued or skipped, page back to one that has started.
  const thread = await read("limit=1");
  let page = thread;
  for (;;) {
    // A run that waits for "thread" is queued.
    const started = page.runs.find((/** @type {RunInfo} */ { skipped, wait }) => !skipped && wait?.for !== "thread");
    const run = started ?? thread.activeRun;
    if (run || !page.nextCursor)
      return { ...thread, runs: run ? [run] : [], hasNewerRuns: thread.runs[0]?.runId !== run?.runId };
    page = await read(`limit=100&before=${encodeURIComponent(page.nextCursor)}`);
  }
}

/**
 * @param {string} runId
 * @param {Record<string, string | number | boolean | undefined>} query
 */
export function branchPath(runId, query) {
  const given = Object.entries(query).map(([name, value]) =>
    value === undefined ? "" : `&${name}=${encodeURIComponent(value)}`,
  );
  return runPath(runId, `/transcript?scope=branch&consistency=linearizable${given.join("")}`);
}

/**
 * Returns the branch of a run, by default of the newest one.
 * @param {Nodes} nodes
 * @param {Thread} thread
 * @param {Init & { runId?: string, at?: number, page?: Page, summarized?: boolean }} [options] `at`: only the events of
 *   the run before this offset
 * @returns {Promise<Branch>}
 */
export async function readBranch(nodes, thread, { runId = thread.runs[0]?.runId, at, page, summarized, ...init } = {}) {
  if (runId === undefined) return { messages: [], interrupts: [], runIds: [] };
  const path = branchPath(runId, { at, summarized, ...page });
  const cache = conversationCacheOf(nodes).of(thread.threadId);
  // In each turn, one client can read the whole branch, its summarized ("short") form and a page. So each of the three
  // has its own entry in the cache.
  const unpagedScope = summarized ? "short" : "branch";
  const scope = page ? "page" : unpagedScope;
  const { messages, runIds, nextCursor, messagesOmitted } = await cache.read(
    path,
    // During an upgrade, an old node can reject the query. The retry goes to the next node.
    { ...init, repeat: (failure) => isTransient(failure) || lacksBranches(failure) },
    scope,
  );
  // With `at`, the history stops inside the last run. A run raises its interrupts at its end, so leave those out.
  const interrupts = interruptsOf(thread, at === undefined ? runIds : runIds.slice(0, -1));
  return {
    messages,
    runIds,
    nextCursor,
    messagesOmitted,
    // With older messages before it (`nextCursor`) or newer ones after it (`before`), this is only a part of the
    // branch.
    interrupts: nextCursor || page?.before ? interruptsOfPage(interrupts, messages, !page?.before) : interrupts,
  };
}

/**
 * Returns the interrupts that some runs have raised.
 * @param {Thread} thread
 * @param {string[]} runIds
 */
export function interruptsOf({ interrupts }, runIds) {
  const interruptedRuns = new Set(runIds);
  return interrupts.filter(({ runId }) => interruptedRuns.has(runId));
}

/**
 * Returns the interrupts that belong to a page of messages. It leaves out those about the calls of other pages, because
 * models reuse ids. The newest page also gets all open interrupts.
 * @param {History["interrupts"]} interrupts
 * @param {History["messages"]} messages
 * @param {boolean} isNewest
 */
export function interruptsOfPage(interrupts, messages, isNewest) {
  const calls = new Set(messages.flatMap(({ toolCalls }) => toolCalls ?? []).map(({ id }) => id));
  // If a model reuses the id of a tool call, a transcript adds a suffix to it. Suppose only another branch has used the
  // id before. The interrupt then has the id with a suffix, but the page has it without one. So the newest page also
  // tries the id without its suffix (`asSent`).
  const has = (/** @type {string} */ id) => calls.has(id) || (isNewest && calls.has(asSent(id)));
  return interrupts.filter(
    ({ interrupt, status }) =>
      !interrupt?.toolCallId || has(interrupt.toolCallId) || (isNewest && ["pending", "expired"].includes(status)),
  );
}
