// The output of a frontend's tool can come after later turns. It then changes a reply that the app has saved long ago.
// This file finds such replies for `answerOf`.
//
// For example, r1 writes a1 with a form, r2 writes a2, and r3 brings its output with the next user message.
// The save after r3 must also write a1.
import { withPendingCalls } from "../../cluster/pending-call-reads.js";
import { readBranch } from "../../cluster/thread-and-branch-reads.js";
import { toUIMessages } from "../messages/to-ui-messages.js";
import { replyAfterRun, runOf } from "./saved-reply-version.js";
/** @import { Client, Thread } from "../../types.js" */
/** @import { ReplyAtRunEnd, Row } from "./saved-reply-version.js" */

/**
 * Returns new versions of the replies that have got an output from the runs of later replies, oldest first.
 * @param {Client} log
 * @param {Thread} thread
 * @param {ReplyAtRunEnd} atRunEnd the reply that is saved
 * @returns {Promise<Row[]>}
 */
export async function repliesWithLateOutputs(log, thread, atRunEnd) {
  const { runIds } = atRunEnd.branch;
  const calls = await newOutputs(log, atRunEnd);
  /** @type {Map<string, Row>} */
  const rows = new Map();
  /** @type {any[] | undefined} */
  let messages;
  for (const { toolCallId, runId, resultRunId } of calls) {
    const { row } = (await replyAfterRun(log, thread, runId)) ?? {};
    const call = row?.message.parts.find((/** @type {any} */ part) => part.toolCallId === toolCallId);
    if (!row || call?.state !== "input-available") continue;
    const { row: continued } = (await replyAfterRun(log, thread, resultRunId)) ?? {};
    // A run that continues the reply itself gives it a new version in the usual way.
    if (row.message.id === continued?.message.id) continue;
    messages ??= toUIMessages(
      await withPendingCalls(log._nodes, await readBranch(log._nodes, thread, { runId: runIds.at(-1) })),
    );
    const message = messages.find(({ id }) => id === row.message.id);
    // Each run since the call counts, so the version is above those of all earlier saves.
    const version = row.version + runIds.indexOf(resultRunId) - runIds.indexOf(runId);
    if (message && version > (rows.get(message.id)?.version ?? 0)) rows.set(message.id, { ...row, message, version });
  }
  return [...rows.values()];
}

/**
 * Returns the calls of earlier replies whose result has come with the last run. The failed and stopped runs just before
 * it count, too, because they may have had no reply to save.
 * @param {Client} log
 * @param {ReplyAtRunEnd} atRunEnd
 */
async function newOutputs(log, { branch: { runIds }, firstRunIndex, readCalls }) {
  if (firstRunIndex === 0) return [];
  const runsOfReply = runIds.slice(firstRunIndex);
  const calls = (await readCalls()).filter(({ runId, resultRunId }) => resultRunId && !runsOfReply.includes(runId));
  if (calls.length === 0) return [];
  let first = runIds.length - 1;
  while (first > 0 && !["completed", "waiting"].includes((await runOf(log, runIds[first - 1]))?.status ?? "")) first--;
  return calls.filter(({ resultRunId }) => runIds.includes(resultRunId, first));
}
