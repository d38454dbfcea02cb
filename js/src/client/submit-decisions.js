// Handles a call of `submit` that has decisions on interrupts, such as the approval of a tool call. The decisions come
// from a frontend, which can be stale, and whose edits must not be trusted.
//
// The frontend also posts its `list` of messages: `list.sending` are the new ones at its end, and `list.earlier` all
// others. A *plan* compares that list with the log: which tool results are new, and which turns an edit replaces.
import { readBranch, readThread } from "../cluster/thread-and-branch-reads.js";
import { outdatedApprovalError } from "../conversation/interrupts-and-decisions.js";
import { verdictOf } from "../conversation/verdicts.js";
import { fallback } from "../errors.js";
import { resumeWithAskingRuns } from "./shown-interrupts.js";
import { readAndPlan, createRun } from "./submit-request.js";
/** @import { Json, Nodes } from "../types.js" */
/** @import { Input, Request } from "./submit-request.js" */

/**
 * Creates the run that resumes interrupts. Edits in the list replace no turns here, because the decided calls must stay
 * in the conversation. Results of the frontend's tools can come with the decisions.
 * @param {Request} request
 */
export async function sendDecisions(request) {
  const { log, list, input, options } = request;
  const { threadId, parentRunId, signal } = options;

  // If the list has tool results, a plan says which of them may be sent. It gets the list without its new
  // messages, so that it replaces no turns. If the thread cannot be read, the decisions go without results.
  const hasResults = list.earlier.some(({ role }) => role === "tool");
  const readingResults = hasResults
    ? readAndPlan({ ...request, list: { ...list, sending: [] } }).catch(
        fallback(undefined, "forbidden", "run_not_found", "run_deleted"),
      )
    : undefined;
  // At the same time, check that an explicit parent does not lead back to a replaced branch.
  const checkingApprovals =
    parentRunId &&
    checkApprovals(log._nodes, log._tenant.inCluster(threadId), input, signal).catch(fallback(undefined, "forbidden"));
  const findingAskingRuns = resumeWithAskingRuns(request).catch(fallback(input.resume, "forbidden"));
  const [planned, decisions] = await Promise.all([readingResults, findingAskingRuns, checkingApprovals]);
  const resume = decisions?.map(asForwarded);
  return createRun(
    request,
    { messages: [...(planned?.plan.results ?? []), ...list.sending], resume },
    // If the thread has an active run, the request fails, and does not wait in the queue.
    { onBusy: "reject" },
  );
}

/**
 * Marks a decision that edits the arguments of a call as forwarded. A host trusts the edits of a credential with the
 * permission `write`, which this client can have. With the mark, the host treats the edit as that of a frontend.
 * @param {Json} decision
 */
function asForwarded(decision) {
  if (decision.payload?.editedArgs === undefined) return decision;
  return { ...decision, metadata: { ...decision.metadata, "runlog.forwarded": true } };
}

/**
 * Throws if a stale frontend approves a call of a replaced branch. Its `parentRunId` would return to that branch. Such
 * an interrupt can still be open: an edit cancels only the interrupts that it has read, and the replaced run can raise
 * one just after that.
 * @param {Nodes} nodes
 * @param {string} threadId
 * @param {Input} input
 * @param {AbortSignal} [signal]
 */
async function checkApprovals(nodes, threadId, { resume }, signal) {
  const ids = resume?.filter((decision) => verdictOf(decision) === "approved").map(({ interruptId }) => interruptId);
  if (!ids?.length) return;
  const thread = await readThread(nodes, threadId, { signal });
  // The newest run is always on the newest branch. So only the approvals of older runs need a look at that branch.
  const older = thread.interrupts.filter(
    ({ interruptId, interrupt, status, runId }) =>
      ids.includes(interruptId) && interrupt?.toolCallId && status === "pending" && runId !== thread.runs[0]?.runId,
  );
  if (older.length === 0) return;
  const { runIds } = await readBranch(nodes, thread, { signal });
  const replaced = older.find(({ runId }) => !runIds.includes(runId));
  if (replaced) throw outdatedApprovalError(replaced.interruptId);
}
