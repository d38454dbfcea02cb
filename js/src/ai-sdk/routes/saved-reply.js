// Implements `answerOf`, which returns a reply as an app saves it: as a row of its own table, with a version that grows
// whenever the reply changes (saved-reply-version.js). If the run has changed earlier replies, it returns those, too.
//
// With the option `fromTable`, an app copies rows that the log lacks back into it. Such a *copied* reply has its id and
// an upper bound for the version of its row in its metadata.
import { readBranch, readThread } from "../../cluster/thread-and-branch-reads.js";
import { fallback } from "../../errors.js";
import { checkName } from "../../options/value-checks.js";
import { checkOptions } from "../../options/option-checks.js";
import { createFilter } from "../replies/hidden-parts.js";
import { sdkFieldsOf } from "../messages/event-metadata.js";
import { repliesWithLateOutputs } from "./saved-earlier-replies.js";
import { replyAfterRun, runOf } from "./saved-reply-version.js";
import { toUIMessages } from "../messages/to-ui-messages.js";
/** @import { Client, Thread } from "../../types.js" */
/** @import { ReplyAtRunEnd, Row } from "./saved-reply-version.js" */

/**
 * Returns the reply as a run has left it, or null if there is nothing to save: the run is gone, it has no reply, or an
 * edit or a regeneration has replaced the reply. ai-sdk.d.ts describes the result.
 * @param {Client} log
 * @param {string} runId
 * @param {import("../../../ai-sdk.js").HidingOptions} [options]
 */
export async function answerOf(log, runId, options) {
  checkName("the run of answerOf", runId ?? null);
  const hide = createFilter(checkOptions("answerOf", options));
  const filtered = (/** @type {any} */ message) => ({ ...message, parts: message.parts.flatMap(hide) });
  const run = await runOf(log, runId);
  if (!run) return null;
  const thread = await readThread(log._nodes, log._tenant.inCluster(run.threadId));
  const idInCluster = log._tenant.inCluster(runId);
  if (run.skipped) return null; // it has left the queue without starting
  const atRunEnd = await replyAfterRun(log, thread, idInCluster).catch(fallback(undefined, "run_deleted"));
  if (!atRunEnd) return null;
  const message = await unlessReplaced(log, thread, idInCluster, atRunEnd.row.message);
  if (!message) return null;
  const earlier = (await updatedEarlierReplies(log, thread, atRunEnd)).map((row) => ({
    ...row,
    message: filtered(row.message),
  }));
  return {
    threadId: run.threadId,
    ...atRunEnd.row,
    message: filtered(message),
    ...(earlier.length > 0 && { earlier, previous: earlier.at(-1) }),
  };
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
  const hasCopy = newest.messages.some((source) => sdkFieldsOf(source).answer === message.id);
  return hasCopy ? toUIMessages(newest).find(({ id }) => id === message.id) : undefined;
}

/**
 * Returns the new versions of earlier replies, oldest first.
 * @param {Client} log
 * @param {Thread} thread
 * @param {ReplyAtRunEnd} atRunEnd
 */
async function updatedEarlierReplies(log, thread, atRunEnd) {
  const previous = await updatedPreviousReply(log, thread, atRunEnd).catch(fallback(undefined, "run_deleted"));
  const rows = await repliesWithLateOutputs(log, thread, atRunEnd).catch(fallback([], "run_deleted"));
  return !previous || rows.some(({ message }) => message.id === previous.message.id) ? rows : [...rows, previous];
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
async function updatedPreviousReply(log, thread, atRunEnd) {
  const { row: next, branch, uiMessages, sources, origins, firstRunIndex } = atRunEnd;
  // The conversation ends with: user message, previous reply, user message, this reply.
  const message = uiMessages.at(-3);
  if (!message || callsOf(message).length === 0) return undefined;

  // If the previous reply was copied back from the table, its last message has the version to continue from. The
  // runs that wrote it are not on this branch, so it takes `startedAt` from the reply after it.
  const { rowVersion } = sdkFieldsOf(sources.get(message)?.at(-1));
  if (rowVersion !== undefined)
    return { message, questionId: uiMessages.at(-4)?.id, version: rowVersion + 1, startedAt: next.startedAt };

  // Otherwise compare with the reply as its last run has left it. It has changed only if a call was still open then.
  const runBefore = branch.runIds[firstRunIndex - 1];
  if (!runBefore || hadAllResults(message, atRunEnd)) return undefined;
  const { row } = (await replyAfterRun(log, thread, runBefore, origins)) ?? {};
  if (!row || !hadOpenCall(row, message.id)) return undefined;
  // A call of the frontend stays open.
  if (JSON.stringify(row.message) === JSON.stringify(message)) return undefined;
  // A reply whose last run has failed gets no new version.
  if (hasFailed(await runOf(log, runBefore))) return undefined;
  return { ...row, message, version: row.version + 1 };
}

const callsOf = (/** @type {{ parts: any[] }} */ { parts }) =>
  parts.filter(({ toolCallId }) => toolCallId !== undefined);

/**
 * Reports whether the origins show that each call of the previous reply had its result before the last reply began.
 * @param {{ parts: any[] }} previous
 * @param {ReplyAtRunEnd} atRunEnd
 */
function hadAllResults(previous, { branch, sources, origins, firstRunIndex }) {
  const earlierRuns = branch.runIds.slice(0, firstRunIndex);
  return callsOf(previous).every(({ toolCallId }) => {
    const result = sources.get(previous)?.findLast((source) => source.toolCallId === toolCallId);
    return earlierRuns.includes(origins.get(result?.id) ?? "");
  });
}

/**
 * Reports whether a row is a version of the reply with this id, and has a tool call without an outcome.
 * @param {Row} row
 * @param {string} replyId
 */
const hadOpenCall = ({ message }, replyId) =>
  message.id === replyId && callsOf(message).some(({ state }) => !state.startsWith("output"));

/** @param {{ status: string } | null} run */
const hasFailed = (run) => run?.status === "failed" || run?.status === "lost";
