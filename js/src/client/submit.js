// Implements `submit`, for a frontend that posts its whole conversation as a list of AG-UI messages. It compares the
// list with the thread, and creates the run for what is new or edited. conversation/posted-messages-plan.js has the
// rules.
//
// A request with decisions on interrupts goes to `sendDecisions`. Any other request gets a plan, with one of four
// outcomes: it repeats an existing run, it edits a queued message, it replaces earlier turns on a new branch, or it
// adds to the thread.
//
// `list.sending` has the messages that the user is sending now, and `list.earlier` those before them. `onBusy` says
// what the cluster does if the thread has an open run: it puts the new run into the queue, or rejects it.
import { listOf } from "../conversation/posted-messages-parser.js";
import { followsKey } from "../conversation/posted-queue-edits.js";
import { isUser, lastTurnOf } from "../conversation/turns.js";
import { RunlogError, fallback, hasCode } from "../errors.js";
import { cancelRunsBeforeEdit } from "./replaced-run-cancels.js";
import { readAndPlan, createRun } from "./submit-request.js";
import { editQueued, replace } from "./submit-edits.js";
import { sendDecisions } from "./submit-decisions.js";
/** @import { List, Plan } from "../conversation/posted-messages-plan.js" */
/** @import { Client, Json, SubmitOptions, Thread } from "../types.js" */
/** @import { Input, Request } from "./submit-request.js" */

/**
 * Creates the run for the end of a frontend's list. index.d.ts describes it.
 * @param {Client} log
 * @param {Input} input
 * @param {SubmitOptions} given
 * @returns {ReturnType<Client["submit"]>}
 */
export async function submit(log, input, { shownRunId, ...options }) {
  const { _tenant: tenant } = log;
  const request = { log, input, options, list: listOf(input, tenant.inCluster(shownRunId)) };
  // A `resume` that only cancels interrupts can come with a new message or an edit, so it takes the usual path.
  const hasDecisions = options.parentRunId || input.resume?.some(({ status }) => status !== "cancelled");
  const runId = await (hasDecisions ? sendDecisions(request) : sendMessages(request));
  return tenant.received({ runId: tenant.inCluster(runId), threadId: tenant.inCluster(options.threadId) });
}

/**
 * Carries out the plan of a list, and returns the id of its run.
 * @param {Request} request
 * @returns {Promise<string>}
 */
async function sendMessages(request) {
  const { log, list, input, options } = request;
  const { threadId, signal } = options;
  // A frontend's credential can lack the permission `read`. A list without new user messages is then sent without a
  // plan.
  const found = await (list.sending.length > 0
    ? readAndPlan(request)
    : readAndPlan(request).catch(fallback(undefined, "forbidden")));
  if (!found) return createRun(request, { messages: [] }, { onBusy: input.resume?.length ? "reject" : "enqueue" });
  const { thread, newest, plan } = found;
  let runId = plan.repeats;
  if (!runId) {
    if (plan.queuedToCancel.length > 0) runId = await editQueued(request, thread, plan);
    else if (plan.replaces) runId = await replace(request, thread, newest, plan);
    else return append(request, thread, plan);
  }
  // `editQueued` can cancel queued runs without creating one. The thread has then changed, so plan again.
  if (!runId) return sendMessages(request);
  // If the run is an edit that has to wait, cancel the runs that it replaces. A retried request does this, too, because
  // the first one may have failed before it got here.
  await cancelRunsBeforeEdit(log, { runId, threadId }, signal);
  return runId;
}

/**
 * Creates a run at the end of the thread.
 * @param {Request} request
 * @param {Thread} thread
 * @param {Plan} plan
 */
async function append(request, thread, { parent, before, results, added }) {
  const { list } = request;
  // The run brings the messages that the log lacks. If an empty thread imports an old chat, those begin with `before`,
  // the conversation before the new messages. Otherwise all of `before` is logged.
  const messages = [...before.slice(parent.logged.length), ...results, ...withFollowsKeys(added, list, thread)];
  if (list.resume?.length) return createRun(request, { messages }, { onBusy: "reject" });

  // A frontend can send the result of its tool too early, while the run that has made the call (in the reply `caller`)
  // is still open. The plan has then dropped the result. Report that, instead of queueing a run without messages.
  const isInLastTurn = (/** @type {{ caller: Json }} */ { caller }) => lastTurnOf(parent.logged).includes(caller);
  const hasQueue = thread.queued.length > 0;
  if (messages.length === 0 && thread.activeRun && !hasQueue && list.resultsFor(parent).some(isInLastTurn)) {
    throw new RunlogError("thread_busy", "Send the result of a tool after the run that has called it has ended.");
  }

  const hasOnlyResults = added.length === 0 && results.length > 0;
  if (!hasOnlyResults || thread.activeRun || hasQueue) return createRun(request, { messages }, { onBusy: "enqueue" });
  // Another tab can send the same results at the same time. The slower one is rejected, and plans again.
  return createRun(request, { messages }, { onBusy: "reject" }).catch((error) =>
    hasCode(error, "thread_busy") ? sendMessages(request) : Promise.reject(error),
  );
}

/**
 * If the new messages will be queued, gives each the id of the user message before it in the list. If a later list
 * lacks a queued message, these ids show whether the user has removed it, or another tab has sent it.
 * @param {Json[]} added
 * @param {List} list
 * @param {Thread} thread
 */
function withFollowsKeys(added, { earlier, sending }, { activeRun }) {
  const posted = [...earlier, ...sending].filter(isUser);
  return added.map((message) => {
    const previous = posted[posted.indexOf(message) - 1];
    return activeRun && previous
      ? { ...message, metadata: { ...message.metadata, [followsKey]: previous.id } }
      : message;
  });
}
