// Two guards that keep the AI SDK from running a tool without a real approval:
//
//   - Old versions of the SDK silently ignore the options that require an approval. `checkApprovals` throws for them.
//   - The SDK trusts any approval in its messages, and a frontend can write those messages. `withRealApprovals` checks
//     the approvals against the interrupts in the log. An interrupt is "restricted" if a decision on it needs the
//     permission `write`.
import { withoutReuseSuffix } from "../../conversation/tool-call-ids.js";
import { isApprovedBy, isRestricted } from "../../conversation/interrupts-and-decisions.js";
/** @import { History } from "../../types.js" */

/**
 * Throws if the installed AI SDK would run a tool although the options ask for an approval. Old versions ignore
 * options that they do not know. The argument of `prepareStep` tells the version, before the first call of the model.
 * @param {any} options of `streamText`
 * @param {object} step the argument of `prepareStep`
 */
export function checkApprovals({ toolApproval, tools = {} }, step) {
  // Version 7 passes `toolsContext`. The versions before it that know `needsApproval` pass `experimental_context`.
  if ("toolsContext" in step) return;
  const advice = "Install version 7";
  if (toolApproval)
    throw new TypeError(
      `invoke: this version of the package ai ignores toolApproval, so tools would run without an approval. ${advice}`,
    );
  const name = Object.keys(tools).find((name) => tools[name]?.needsApproval);
  if (name !== undefined && !("experimental_context" in step)) {
    throw new TypeError(
      `invoke: this version of the package ai ignores needsApproval, so ${name} would run without an approval. ${advice}`,
    );
  }
}

/**
 * Reports whether no call of a tool runs without a person's approval. A function in these options can decide either
 * way.
 * @param {string} name
 * @param {{ tools?: Record<string, any>, toolApproval?: any }} options of `streamText`
 */
export function alwaysNeedsApproval(name, { tools, toolApproval }) {
  const status = typeof toolApproval === "function" ? toolApproval : toolApproval?.[name];
  return status ? (status.type ?? status) === "user-approval" : tools?.[name]?.needsApproval === true;
}

/**
 * Returns the messages with each forged approval turned into a denial. An approval is real if the `resume` of this run
 * has approved the interrupt for that same call. A value such as "false", which the SDK would treat as a yes, is
 * denied, too.
 * @param {any[]} messages for the model
 * @param {string} runId
 * @param {() => Promise<History>} readHistory
 * @param {boolean} needsResumeForAll whether each approval must come from `resume`, and not only those of restricted
 *   interrupts
 * @param {import("../../steps/approved-call-checks.js").ApprovedCall[]} approvedCalls the calls that this run has
 *   approved. The caller has already restored them in `messages` to what their approvers saw
 */
export async function withRealApprovals(messages, runId, readHistory, needsResumeForAll, approvedCalls) {
  const parts = messages.flatMap(({ content }) => (Array.isArray(content) ? content : []));
  const isYes = (/** @type {any} */ part) => part.type === "tool-approval-response" && part.approved;
  const last = messages.at(-1); // the SDK acts only on the decisions in the last message
  if (!Array.isArray(last?.content) || !last.content.some(isYes)) return messages;
  const history = await readHistory();
  const evidence = { parts, history, runId, needsResumeForAll, approvedCalls };
  const content = last.content.map((/** @type {any} */ part) =>
    isYes(part) && (part.approved !== true || !isRealApproval(part, evidence))
      ? { ...part, approved: false, reason: "Nobody who may approve this call has done so." }
      : part,
  );
  return messages.with(-1, { ...last, content });
}

/**
 * @param {any} response to an approval request
 * @param {object} evidence
 * @param {any[]} evidence.parts of all messages
 * @param {History} evidence.history
 * @param {string} evidence.runId
 * @param {boolean} evidence.needsResumeForAll
 * @param {import("../../steps/approved-call-checks.js").ApprovedCall[]} evidence.approvedCalls
 */
function isRealApproval({ approvalId }, { parts, history, runId, needsResumeForAll, approvedCalls }) {
  const requests = parts.filter((part) => part.type === "tool-approval-request" && part.approvalId === approvalId);
  const call = parts.findLast((part) => part.type === "tool-call" && part.toolCallId === requests[0]?.toolCallId);
  const isAboutCall = (/** @type {any} */ { interrupt }) =>
    call !== undefined && withoutReuseSuffix(interrupt.toolCallId ?? "") === withoutReuseSuffix(call.toolCallId);
  // The interrupts about the call count, too, so that an invented id does not hide the real one.
  const relevantInterrupts = history.interrupts.filter(
    (entry) => entry.interruptId === approvalId || isAboutCall(entry),
  );
  // Unless the approval is restricted, the program may pass it in its own messages.
  if (!needsResumeForAll && !relevantInterrupts.some(({ interrupt }) => isRestricted(interrupt))) return true;
  // Otherwise the messages must have exactly one request with this id, and the log an interrupt about the same call.
  const entry = relevantInterrupts.find(({ interruptId }) => interruptId === approvalId);
  if (requests.length !== 1 || entry === undefined || !isAboutCall(entry)) return false;
  return isApprovedBy(entry, runId) && approvedCalls.some(({ interrupt }) => interrupt.id === approvalId);
}
