// An app can save each reply as a row in its own table. Several runs can write one reply, so each save has a `version`,
// and the table keeps the highest. This file reads a reply as one run has left it, and computes that version.
//
// For example, three runs follow each other:
//
//   r1   writes the previous reply
//   r2   begins this reply, and ends with an approval request   version 1. Its start is the reply's `startedAt`
//   r3   continues this reply                                   version 2
//
// Retention can delete r2 and r3, and the app can then copy its row back into the log. The copy has a `rowVersion` in
// its metadata, which is at least 2, and the count goes on from there. So versions can skip numbers, and `startedAt` is
// new. If the cluster has also forgotten the thread, the count begins at 1 again, so the table can drop that save.
import { readToolCalls, withPendingCalls } from "../../cluster/pending-call-reads.js";
import { readBranch } from "../../cluster/thread-and-branch-reads.js";
import { fallback } from "../../errors.js";
import { sdkFieldsOf } from "../messages/event-metadata.js";
import { sourcedMessages, toUIMessages } from "../messages/to-ui-messages.js";
import { readOrigins } from "./saved-reply-origins.js";
/** @import { Branch, Client, Json, Thread } from "../../types.js" */
/** @import { Origins } from "./saved-reply-origins.js" */

/**
 * @typedef {Object} Row one version of a reply
 * @property {any} message the UI message
 * @property {string | undefined} questionId the id of the user message before it
 * @property {number} version
 * @property {number | undefined} startedAt of the reply's first run
 */

/**
 * @typedef {Object} ReplyAtRunEnd a reply as it was at the end of a run, with the conversation before it
 * @property {Row} row
 * @property {Branch} branch its last two turns
 * @property {any[]} uiMessages the last UI messages: user message, previous reply, user message, this reply
 * @property {ReturnType<typeof sourcedMessages>} sources the AG-UI messages of each of them
 * @property {Origins} origins of those AG-UI messages
 * @property {number} firstRunIndex the position of the reply's first run in `branch.runIds`
 * @property {() => Promise<Json[]>} readCalls returns the tool history of the branch. It reads it only once
 */

/**
 * Returns the reply as it was at the end of a run, or undefined if the conversation did not end with a reply then.
 * @param {Client} log
 * @param {Thread} thread
 * @param {string} runId
 * @param {Origins} [knownOrigins] those of a later run of the same branch
 * @returns {Promise<ReplyAtRunEnd | undefined>}
 */
export async function replyAfterRun(log, thread, runId, knownOrigins) {
  const page = await readBranch(log._nodes, thread, { runId, page: { turns: 2 } });
  /** @type {Promise<Json[]> | undefined} */
  let calls;
  const readCalls = () => (calls ??= readToolCalls(log._nodes, page));
  const branch = await withPendingCalls(log._nodes, page, undefined, readCalls);
  const { runIds } = branch;
  // Maps each UI message to the AG-UI messages from which it is built.
  const sources = sourcedMessages(branch);
  const uiMessages = [...sources.keys()];
  const message = uiMessages.at(-1);
  if (message?.role !== "assistant") return undefined;
  const origins = knownOrigins ?? (await readOrigins(log._nodes, page));
  // Count the runs of this reply, and not those of the whole branch. Retention can purge older runs between two saves,
  // and that must not lower the version.
  const first = firstRunByOrigins(runIds, sources, origins) ?? (await searchFirstRun(log, thread, runIds, message.id));
  const runsOfReply = runIds.length - first;
  // If the reply's first run is gone, the start of this run stands in for it.
  const { startedAt } = (await runOf(log, runIds[first])) ?? (await runOf(log, runId)) ?? {};
  const questionId = uiMessages.findLast(({ role }) => role === "user")?.id;
  const version = copiedVersionOf(uiMessages, sources) + runsOfReply;
  const row = { message, questionId, version, startedAt };
  return { row, branch, uiMessages, sources, origins, firstRunIndex: first, readCalls };
}

/**
 * Returns the position of the last reply's first run, if one run has brought both the user message and the beginning of
 * that reply. Otherwise the runs in between can have had a reply that is gone, for example after a retry.
 * @param {string[]} runIds
 * @param {ReplyAtRunEnd["sources"]} sources
 * @param {Origins} origins
 */
function firstRunByOrigins(runIds, sources, origins) {
  const [before, reply] = [...sources.values()].slice(-2).map(([first]) => first);
  const runId = origins.get(reply?.id);
  if (!runId || before.role !== "user" || origins.get(before.id) !== runId) return undefined;
  return runIds.includes(runId) ? runIds.indexOf(runId) : undefined;
}

/**
 * Returns the position of a reply's first run. It reads the branches of the runs before the last one, until one does
 * not end with the reply.
 * @param {Client} log
 * @param {Thread} thread
 * @param {string[]} runIds
 * @param {string} replyId
 */
async function searchFirstRun(log, thread, runIds, replyId) {
  const lastMessageIdAfter = async (/** @type {string} */ runId) => {
    const lastTurn = await readBranch(log._nodes, thread, { runId, page: { turns: 1 } }).catch(
      fallback([], "run_deleted"),
    );
    return toUIMessages(lastTurn).at(-1)?.id;
  };
  let first = runIds.length - 1;
  while (first > 0 && (await lastMessageIdAfter(runIds[first - 1])) === replyId) first--;
  return first;
}

/**
 * Returns the version from which the last reply continues if it was copied back from the table, and otherwise 0.
 * @param {ReplyAtRunEnd["uiMessages"]} uiMessages
 * @param {ReplyAtRunEnd["sources"]} sources
 */
function copiedVersionOf(uiMessages, sources) {
  const userMessageAndReply = uiMessages.slice(-2).flatMap((message) => sources.get(message));
  const copied = userMessageAndReply.findLast((source) => sdkFieldsOf(source).rowVersion !== undefined);
  return sdkFieldsOf(copied).rowVersion ?? 0;
}

/**
 * Reads a run. It gives null if the run is unknown or deleted.
 * @type {(log: Client, runId: string) => ReturnType<Client["run"]>}
 */
export const runOf = (log, runId) => log.run(runId).catch(fallback(null, "run_deleted"));
