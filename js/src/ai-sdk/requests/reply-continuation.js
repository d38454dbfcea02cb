// A reply pauses when a tool call needs the user's approval, or when the frontend runs the tool. `useChat` then posts
// its copy of that reply, with the approvals and outputs. This file creates the run that continues the reply.
//
// Usually, that run brings only the approvals and outputs (case 3 below). In the other two cases, the conversation
// itself must change, too.
import { cancellingResume } from "../../client/replaced-run-cancels.js";
import { verdictOf } from "../../conversation/verdicts.js";
import { fallback, hasCode } from "../../errors.js";
import { digest } from "../../platform/digest.js";
import { planFor } from "./chat-request-plan.js";
import { ask } from "./chat-runs.js";
import { resumeOf } from "./frontend-decisions.js";
import { withoutImportedApprovals } from "./imported-approval-removal.js";
import { missedResultChunks } from "../replies/parts-to-chunks.js";
import { withRowVersion } from "../routes/copied-row-version.js";
import { continuationInput } from "./reply-continuation-input.js";
import { checkShownCalls } from "./stale-approvals.js";
/** @import { Client, Thread } from "../../types.js" */
/** @import { Plan } from "./chat-request-plan.js" */
/** @import { ChatRequest } from "./chat-request-to-run.js" */
/** @import { Reply } from "../replies/reply-identity.js" */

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
  const [run] = thread.runs; // the newest
  // A reply cannot be continued while a run is open, for example because another tab has continued it already.
  if (run && !run.ended) return { messageId: replyMessage.id, parts: replyMessage.parts };
  const plan = await planFor(log, request, thread);
  const { parent: rewrite, before: edited } = plan;
  const { branch } = rewrite;
  const reply = continuedReply(request, plan);
  // Only a route handler on the app's server sets `request.routeOptions`. Its messages can be rows of the app's own
  // table, whose version the log must then store.
  const versioned = (/** @type {any[]} */ messages) =>
    request.routeOptions ? withRowVersion(messages, thread) : messages;

  // Case 1: an imported chat ends with approvals that no run has requested. The reply continues without those calls.
  const withoutImported = withoutImportedApprovals(edited, replyMessage, thread);
  if (withoutImported) {
    const { messages, branchPoint } = await rewrite.to(withoutImported.messages);
    const { parts, correctionChunks } = withoutImported;
    return ask(
      log,
      request,
      { messages: versioned(messages), resume: cancellingResume(branch.interrupts) },
      branchPoint ?? {},
    ).then((runId) => ({ ...reply, runId, parts, correctionChunks }), fallback(reply, "thread_busy"));
  }

  const input = await continuationInput(log, run, plan, replyMessage);
  const hasNothingNew = rewrite.logged.at(-1)?.id === replyMessage.id && !input;
  const sendsEdits = !hasNothingNew && hasEditsUpTo(plan, replyMessage);
  if (sendsEdits) rejectApprovalWithEdits(input);
  // This throws if the user has approved another call than the one that the interrupt is now about.
  checkShownCalls(replyMessage, rewrite.logged, branch);

  // Case 2: the frontend has also edited messages, so the run rewrites the conversation.
  if (sendsEdits) {
    // A route handler does not trust the posted reply, and sends its checked copy. The transport sends the frontend's.
    const { messages, branchPoint } = await rewrite.to(
      request.routeOptions ? edited : [...edited.slice(0, -1), replyMessage],
    );
    const editedInput = {
      messages: [...versioned(messages), ...plan.results],
      resume: resumeOf(branch, replyMessage.parts),
    };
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
 * Returns the frontend's reply into which the SDK will write the stream.
 * @param {ChatRequest} request
 * @param {Plan} plan
 * @returns {Reply}
 */
function continuedReply({ messages, messageId, routeOptions }, { parent, results: lateOutputs }) {
  // After a late output, `sendAutomaticallyWhen` continues the reply with that call, and not the last one.
  const isLate = lateOutputs.length > 0;
  const { id, parts } = messages.find((message) => isLate && message.id === messageId) ?? messages.at(-1);
  const logged = parent.logged.find((message) => message.id === id);
  // A route does not learn which reply that is, and a wrong id would overwrite another one.
  const isUnnamed = isLate && routeOptions !== undefined;
  return { messageId: id, parts, isUnnamed, correctionChunks: [...missedResultChunks(parts, logged?.parts ?? [])] };
}

/**
 * Reports whether the run must rewrite the conversation. That is so if the edits replace logged turns or add
 * messages, and the edited conversation ends with the posted reply.
 * @param {Plan} plan
 * @param {any} replyMessage
 */
function hasEditsUpTo({ parent: rewrite, before: edited, replaces: replacesTurns }, replyMessage) {
  const isEdited = replacesTurns || edited.length > rewrite.logged.length;
  return isEdited && edited.at(-1)?.id === replyMessage.id;
}

/**
 * Throws if the input approves a call. The edits could have changed that call, so the user would approve something else
 * than what runs.
 * @param {{ resume?: any[] } | undefined} input
 */
function rejectApprovalWithEdits(input) {
  if (input?.resume?.some((decision) => verdictOf(decision) === "approved")) {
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
