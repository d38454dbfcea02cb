import { asSent } from "../conversation/call-ids.js";
import { isApprovedBy, isRestricted, denies } from "../conversation/interrupt-options.js";
/** @import { History } from "../types.js" */

/**
 * Throws if the installed AI SDK would run a tool although the options ask for an approval. Old versions ignore
 * options that they do not know. The argument of `prepareStep` tells the version, before the first call of the model.
 * @param {any} options of `streamText`
 * @param {object} step the argument of `prepareStep`
 */
export function checkApprovals({ toolApproval, tools = {} }, step) {
  if ("toolsContext" in step) return;
  const advice = "Install version 7, which needs Node.js 22. With Node.js 20, `npm install ai` installs version 6";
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
 * Denies the calls that the messages approve although they need an answer that this run has not got. A page can
 * write such messages. The SDK would also take the text "false" for a yes.
 * @param {any[]} messages for the model
 * @param {string} runId
 * @param {() => Promise<History>} readHistory
 * @param {boolean} all whether each approval must come from `resume`, and not only those of restricted questions
 * @param {import("../steps/approved-calls.js").ApprovedCall[]} shown the calls that the messages have as their
 *   approvers saw them
 */
export async function withRealApprovals(messages, runId, readHistory, all, shown) {
  const parts = messages.flatMap(({ content }) => (Array.isArray(content) ? content : []));
  const isYes = (/** @type {any} */ part) => part.type === "tool-approval-response" && part.approved;
  const last = messages.at(-1); // the SDK acts only on these answers
  if (!Array.isArray(last?.content) || !last.content.some(isYes)) return messages;
  const history = await readHistory();
  const isReal = (/** @type {any} */ { approvalId }) => {
    const requests = parts.filter((part) => part.type === "tool-approval-request" && part.approvalId === approvalId);
    const call = parts.findLast((part) => part.type === "tool-call" && part.toolCallId === requests[0]?.toolCallId);
    const isAboutCall = (/** @type {any} */ { interrupt }) =>
      call !== undefined && asSent(interrupt.toolCallId ?? "") === asSent(call.toolCallId);
    const questions = history.interrupts.filter((asked) => asked.interruptId === approvalId || isAboutCall(asked));
    if (!all && !questions.some(({ interrupt }) => isRestricted(interrupt))) return true;
    const asked = questions.find(({ interruptId }) => interruptId === approvalId);
    return (
      requests.length === 1 &&
      asked !== undefined &&
      isAboutCall(asked) &&
      isApprovedBy(asked, runId) &&
      shown.some(({ interrupt }) => interrupt.id === approvalId)
    );
  };
  const content = last.content.map((/** @type {any} */ part) =>
    isYes(part) && (denies(part) || !isReal(part))
      ? { ...part, approved: false, reason: "Nobody who may approve this call has done so." }
      : part,
  );
  return messages.with(-1, { ...last, content });
}
