// A reply pauses when a tool call needs the user's approval, or when the frontend runs the tool. `useChat` then posts
// its copy of that reply, with the approvals and outputs. This file creates the run that continues the reply.
//
// The request comes from one of two senders: a route handler on the app's server, which sets `request.asking`, or the
// chat transport in the frontend, which does not.
//
// A "row" is a message that an app has saved in its own database, with a version that grows with each save.
import { cancellingResume } from "../client/replaced-run-cancels.js";
import { fallback, hasCode } from "../errors.js";
import { digest } from "../platform/digest.js";
import { planFor } from "./chat-request-plan.js";
import { ask, eventAt } from "./chat-runs.js";
import { resumeOf, outputsIn } from "./frontend-decisions.js";
import { withoutImportedApprovals } from "./imported-approval-removal.js";
import { withRowVersion } from "./copied-row-version.js";
import { checkShownCalls } from "./stale-approvals.js";
import { startOfLastStep } from "./ui-message-parts.js";
/** @import { Branch, Client, RunInfo, Thread } from "../types.js" */
/** @import { Plan } from "./chat-request-plan.js" */
/** @import { ChatRequest } from "./chat-request-to-run.js" */
/** @import { Reply } from "./reply-identity.js" */

/**
 * Continues the last reply with the frontend's approvals and tool outputs. The result has no `runId` if there was
 * nothing to send, or if another tab was faster.
 * @param {Client} log
 * @param {ChatRequest} request
 * @param {Thread} thread
 * @returns {Promise<Reply>}
 */
export async function sendDecisions(log, request, thread) {
  const replyMessage = request.messages.at(-1);
  const reply = { messageId: replyMessage.id, parts: replyMessage.parts };
  const [run] = thread.runs;
  // A reply cannot be continued while a run is open, for example because another tab has continued it already.
  if (run && !run.ended) return reply;
  const plan = await planFor(log, request, thread);
  // `rewrite.logged` is the conversation in the log. `edited` also has the frontend's edits, or the app's saved rows.
  // `rewrite.to(wanted)` returns the input of a run that turns the logged conversation into `wanted`: the `messages` to
  // send, and a `branchPoint` if logged messages change, so that the run must begin a new branch.
  const { parent: rewrite, before: edited } = plan;
  const { branch } = rewrite;
  // If rows are copied into the log, the copy stores their version, so that later saves count on from there. Only an
  // app with route handlers saves rows, and only these handlers set `request.asking`.
  const versioned = (/** @type {any[]} */ messages) => (request.asking ? withRowVersion(messages, thread) : messages);

  // Case 1: an imported chat ends with approvals that no run has requested. The reply continues without those calls.
  const withoutImported = withoutImportedApprovals(edited, replyMessage, thread);
  if (withoutImported) {
    const { messages, branchPoint } = await rewrite.to(withoutImported.messages);
    const { parts, first } = withoutImported; // `first` has the chunks that remove the calls in the frontend, too
    return ask(
      log,
      request,
      { messages: versioned(messages), resume: cancellingResume(branch.interrupts) },
      branchPoint ?? {},
    ).then((runId) => ({ ...reply, runId, parts, first }), fallback(reply, "thread_busy"));
  }

  // If the log ends with this reply, `input` has what the frontend adds to it. It is undefined if that is nothing.
  const isLastLogged = rewrite.logged.at(-1)?.id === replyMessage.id;
  const input = isLastLogged ? await continuation(log, run, branch, rewrite.logged.at(-1), replyMessage) : undefined;
  const hasNothingNew = isLastLogged && !input;
  const sendsEdits = !hasNothingNew && hasEditsUpTo(plan, replyMessage);
  if (sendsEdits) rejectApprovalWithEdits(input);
  // This throws if the user has approved another call than the one that the interrupt is now about.
  checkShownCalls(replyMessage, rewrite.logged, branch);

  // Case 2: the frontend has also edited messages, so the run rewrites the conversation.
  if (sendsEdits) {
    // A route handler does not trust the posted reply, and sends its checked copy. The transport sends the frontend's.
    const { messages, branchPoint } = await rewrite.to(
      request.asking ? edited : [...edited.slice(0, -1), replyMessage],
    );
    const editedInput = { messages: versioned(messages), resume: resumeOf(branch, replyMessage.parts) };
    return { ...reply, runId: await ask(log, request, editedInput, branchPoint ?? {}) };
  }

  // Case 3: the run only continues the reply. All tabs derive the same idempotency key, so they create only one run.
  if (!input) return reply;
  const branchPoint = { parentRunId: run.runId, key: await digest(`after\0${run.runId}`) };
  try {
    return { ...reply, runId: await ask(log, request, input, branchPoint) };
  } catch (error) {
    if (hasLostRace(error)) return reply;
    throw error;
  }
}

/**
 * Reports whether the run must rewrite the conversation. Both must hold: the edits replace logged turns (`replaces`)
 * or add messages, and the edited conversation ends with the posted reply.
 * @param {Plan} plan
 * @param {any} replyMessage
 */
function hasEditsUpTo({ parent: rewrite, before: edited, replaces }, replyMessage) {
  const isEdited = replaces || edited.length > rewrite.logged.length;
  return isEdited && edited.at(-1)?.id === replyMessage.id;
}

/**
 * Throws if the input approves a call. The edits could have changed that call, so the user would approve something else
 * than what runs.
 * @param {{ resume?: any[] } | undefined} input
 */
function rejectApprovalWithEdits(input) {
  if (input?.resume?.some(({ payload }) => payload?.approved === true)) {
    throw new TypeError(
      "chatTransport: an approval cannot be sent together with changes of setMessages. Undo the changes, or reload the chat",
    );
  }
}

/**
 * Reports whether a run was rejected because another tab was faster, which is no error. An interrupt with the status
 * "replaced" does not count: the decision has then had no effect, and the user must learn that.
 * @param {any} error
 */
const hasLostRace = (error) =>
  hasCode(error, "interrupt_not_pending", "thread_busy") && error.problem?.interruptStatus !== "replaced";

/**
 * Returns the input for a run that continues a reply with the frontend's approvals and tool outputs. If the log has
 * them already, it returns undefined, unless the reply has stopped after its tools and needs the next model call.
 * @param {Client} log
 * @param {RunInfo} run the last one of the branch
 * @param {Branch} branch
 * @param {any} logged the reply in the log
 * @param {any} replyMessage of the frontend
 */
async function continuation(log, run, branch, logged, replyMessage) {
  const resume = resumeOf(branch, replyMessage.parts);
  const messages = outputsIn([replyMessage], logged);
  if (messages.length > 0 || resume?.some(({ status }) => status === "resolved")) return { messages, resume };

  // The frontend has nothing new. A run is still useful if both copies of the reply end with the same tool results.
  const haveSameResults =
    endsWithResults(logged) && endsWithResults(replyMessage) && callsOf(replyMessage).length === callsOf(logged).length;
  if (!haveSameResults) return undefined;
  // If the model had nothing more to say, `sendAutomaticallyWhen` would call it again for ever.
  const isComplete =
    run.status === "completed" &&
    (await eventAt(log._nodes, run.runId, run.tail - 1)).metadata?.finishReason !== "tool-calls";
  return isComplete ? undefined : { messages, resume };
}

/**
 * Returns the tool calls of a reply, except those that the provider executes.
 * @param {{ parts: any[] }} reply
 */
const callsOf = ({ parts }) =>
  parts.filter(({ toolCallId, providerExecuted }) => toolCallId !== undefined && !providerExecuted);

/**
 * Reports whether the last model call of a reply has called tools, and all of them have their results.
 * @param {{ parts: any[] }} reply
 */
function endsWithResults({ parts }) {
  // Ignore `step-start` parts at the end. They remain when the parts of a model call were withdrawn.
  const used = parts.slice(0, parts.findLastIndex(({ type }) => type !== "step-start") + 1);
  const lastStep = used.slice(startOfLastStep(used));
  const calls = callsOf({ parts: lastStep });
  return calls.length > 0 && calls.every(({ state }) => state.startsWith("output"));
}
