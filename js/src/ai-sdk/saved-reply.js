// `answerOf` returns a reply as an app saves it in its own table. Several runs can write one reply, for example before
// and after an approval. Each of them gives it a higher `version`, so that the table can keep the newest save.
//
// Retention can *purge* the runs of an old chat from the log. The app can then copy the rows of its table back, with
// the option `fromTable`. The messages of such a *copied* reply have two fields in `metadata["ai-sdk"]`, which `markOf`
// reads: `answer` is the id of the reply, and `rowVersion` is an upper bound for its version in the table.
//
// If a reply goes on after a purge, its `version` can skip numbers, and `startedAt` is new. If the cluster has also
// forgotten the thread, `version` begins at 1 again, so the table can drop that save.
import { readBranch, readThread } from "../cluster/thread-and-branch-reads.js";
import { fallback } from "../errors.js";
import { checkName } from "../options/value-checks.js";
import { checkOptions } from "../options/option-checks.js";
import { createFilter } from "./hidden-parts.js";
import { markOf } from "./event-metadata.js";
import { sourcedMessages, toUIMessages } from "./to-ui-messages.js";
/** @import { Client, Thread } from "../types.js" */

/**
 * @typedef {Object} Row one version of a reply
 * @property {any} message the UI message
 * @property {string | undefined} questionId the id of the user message before it
 * @property {number} version the number of runs that have written the reply. If the reply was copied back from the
 *   table, the count continues from the `rowVersion` in its metadata, which stands for the purged runs
 * @property {number | undefined} startedAt of the reply's first run
 */

/**
 * @typedef {Object} ReplyAtRunEnd a reply as it was at the end of a run, with the conversation before it
 * @property {Row} row
 * @property {any[]} turns the UI messages of the last two turns. A turn is a user message and its reply
 * @property {ReturnType<typeof sourcedMessages>} sources the AG-UI messages of each of them
 * @property {string | undefined} runBefore the run before the reply's first
 */

/**
 * Reads a run. It gives null if the run is unknown or deleted.
 * @type {(log: Client, runId: string) => ReturnType<Client["run"]>}
 */
const runOf = (log, runId) => log.run(runId).catch(fallback(null, "run_deleted"));

/**
 * Returns the reply as a run has left it, or null if there is nothing to save: the run is gone, it has no reply, or an
 * edit or a regeneration has replaced the reply. ai-sdk.d.ts describes the result.
 * @param {Client} log
 * @param {string} runId
 * @param {import("../../ai-sdk.js").HidingOptions} [options]
 */
export async function answerOf(log, runId, options) {
  checkName("the run of answerOf", runId ?? null);
  const hide = createFilter(checkOptions("answerOf", options));
  const filtered = (/** @type {any} */ message) => ({ ...message, parts: message.parts.flatMap(hide) });
  const run = await runOf(log, runId);
  if (!run) return null;
  // `inCluster` adds the tenant's prefix to an id.
  const thread = await readThread(log._nodes, log._tenant.inCluster(run.threadId));
  const id = log._tenant.inCluster(runId);
  // A skipped run has left the queue without starting, so it has no reply.
  const atRunEnd = run.skipped
    ? undefined
    : await replyAfterRun(log, thread, id).catch(fallback(undefined, "run_deleted"));
  const message = atRunEnd && (await unlessReplaced(log, thread, id, atRunEnd.row.message));
  if (!atRunEnd || !message) return null;
  const previous = await updatedPreviousReply(log, thread, atRunEnd).catch(fallback(undefined, "run_deleted"));
  return {
    threadId: run.threadId,
    ...atRunEnd.row,
    message: filtered(message),
    ...(previous && { previous: { ...previous, message: filtered(previous.message) } }),
  };
}

/**
 * Returns the reply as it was at the end of a run, or undefined if the conversation did not end with a reply then.
 *
 * For example, r1 wrote the previous reply. r2 began this reply and ended with an approval request, and r3 continued
 * it. For r3, the loop goes back to r2 (`first`). So `version` is 2, `startedAt` is that of r2, and `runBefore` is r1.
 * @param {Client} log
 * @param {Thread} thread
 * @param {string} runId
 * @returns {Promise<ReplyAtRunEnd | undefined>}
 */
async function replyAfterRun(log, thread, runId) {
  const branch = await readBranch(log._nodes, thread, { runId, page: { turns: 2 } });
  const { runIds } = branch;
  const sources = sourcedMessages(branch);
  const turns = [...sources.keys()];
  const message = turns.at(-1);
  if (message?.role !== "assistant") return undefined;
  const lastIdOf = async (/** @type {string} */ id) => {
    const lastTurn = await readBranch(log._nodes, thread, { runId: id, page: { turns: 1 } }).catch(
      fallback([], "run_deleted"),
    );
    return toUIMessages(lastTurn).at(-1)?.id;
  };
  // Count the runs of this reply, and not those of the whole branch. Retention can purge older runs between two saves,
  // and that must not lower the version.
  let first = runIds.length - 1;
  while (first > 0 && (await lastIdOf(runIds[first - 1])) === message.id) first--;
  const runsOfReply = runIds.length - first;
  // If the reply's first run is gone, the start of this run stands in for it.
  const { startedAt } = (await runOf(log, runIds[first])) ?? (await runOf(log, runId)) ?? {};
  const questionId = turns.findLast(({ role }) => role === "user")?.id;
  const version = copiedVersionOf(turns, sources) + runsOfReply;
  return { row: { message, questionId, version, startedAt }, turns, sources, runBefore: runIds[first - 1] };
}

/**
 * Returns the version from which the last reply continues if it was copied back from the table, and otherwise 0.
 * @param {ReplyAtRunEnd["turns"]} turns
 * @param {ReplyAtRunEnd["sources"]} sources
 */
function copiedVersionOf(turns, sources) {
  const lastTurn = turns.slice(-2).flatMap((message) => sources.get(message));
  const copied = lastTurn.findLast((source) => markOf(source).rowVersion !== undefined);
  return markOf(copied).rowVersion ?? 0;
}

/**
 * Returns the reply if the newest branch has its run. Otherwise it returns the copy that `fromTable` has made on that
 * branch, or undefined if an edit or a regeneration has replaced the reply.
 * @param {Client} log
 * @param {Thread} thread
 * @param {string} runId
 * @param {any} message
 */
async function unlessReplaced(log, thread, runId, message) {
  // Try the cheap checks first: the thread's newest run, and then the run ids of the newest branch.
  if (thread.runs[0]?.runId === runId) return message;
  const { runIds } = await readBranch(log._nodes, thread, { page: { turns: 1 } });
  if (runIds.includes(runId)) return message;
  const newest = await readBranch(log._nodes, thread);
  // In a copied reply, `answer` in `metadata["ai-sdk"]` has the id of the UI message.
  const hasCopy = newest.messages.some((source) => markOf(source).answer === message.id);
  return hasCopy ? toUIMessages(newest).find(({ id }) => id === message.id) : undefined;
}

/**
 * Returns a new version of the previous reply, if the user message after it has given one of its calls an outcome.
 *
 * For example, reply a1 has ended with an approval request, and was saved with version 1. The user sends u2 instead of
 * a decision, so the call counts as denied. The result is a1 with that denial, and version 2.
 * @param {Client} log
 * @param {Thread} thread
 * @param {ReplyAtRunEnd} atRunEnd
 */
async function updatedPreviousReply(log, thread, { row: next, turns, sources, runBefore }) {
  // The conversation ends with: user message, previous reply, user message, this reply.
  const message = turns.at(-3);
  if (!message || callsOf(message).length === 0) return undefined;

  // If the previous reply was copied back from the table, its last message has the version to continue from. The
  // runs that wrote it are not on this branch, so it takes `startedAt` from the reply after it.
  const { rowVersion } = markOf(sources.get(message)?.at(-1));
  if (rowVersion !== undefined)
    return { message, questionId: turns.at(-4)?.id, version: rowVersion + 1, startedAt: next.startedAt };

  // Otherwise compare with the reply as its last run has left it. It has changed only if a call was still open then.
  if (!runBefore) return undefined;
  const { row } = (await replyAfterRun(log, thread, runBefore)) ?? {};
  if (!row || !hadOpenCall(row, message.id)) return undefined;
  // A reply whose last run has failed gets no new version.
  if (hasFailed(await runOf(log, runBefore))) return undefined;
  return { ...row, message, version: row.version + 1 };
}

const callsOf = (/** @type {{ parts: any[] }} */ { parts }) =>
  parts.filter(({ toolCallId }) => toolCallId !== undefined);

/**
 * Reports whether a row is a version of the reply with this id, and has a tool call without an outcome.
 * @param {Row} row
 * @param {string} replyId
 */
const hadOpenCall = ({ message }, replyId) =>
  message.id === replyId && callsOf(message).some(({ state }) => !state.startsWith("output"));

/** @param {{ status: string } | null} run */
const hasFailed = (run) => run?.status === "failed" || run?.status === "lost";
