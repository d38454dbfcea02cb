import { asSent } from "../cluster/history.js";
import { isApprovedBy, isRestricted, refuses } from "../conversation/questions.js";
import { RunlogError } from "../error.js";
import { canonical, parsed } from "../json.js";
import { encode } from "../values.js";
import { markOf } from "./marks.js";
import { toUIMessages } from "./ui-messages.js";
/** @import { History, Json } from "../types.js" */

/**
 * checkApprovals throws if the installed AI SDK would run a tool although the options ask for an approval. Old versions ignore
 * options that they do not know. The argument of `prepareStep` tells the version, before the first call of the model.
 * @param {any} options of `streamText`
 * @param {object} step the argument of `prepareStep`
 */
export function checkApprovals({ toolApproval, tools = {} }, step) {
  if ("toolsContext" in step) return;
  const advice = "Install version 7, which needs Node.js 22. With Node.js 20, `npm install ai` installs version 6";
  if (toolApproval) throw new TypeError(`invoke: this version of the package ai ignores toolApproval, so tools would run without an approval. ${advice}`);
  const name = Object.keys(tools).find((name) => tools[name]?.needsApproval);
  if (name !== undefined && !("experimental_context" in step)) {
    throw new TypeError(`invoke: this version of the package ai ignores needsApproval, so ${name} would run without an approval. ${advice}`);
  }
}

/**
 * checkApprovedCalls throws if a run approves a call that a later turn has closed. The SDK would skip that call.
 * @param {History} history
 * @param {string} runId
 */
export function checkApprovedCalls({ messages, interrupts }, runId) {
  const approved = new Set(interrupts.filter((asked) => isApprovedBy(asked, runId)).map(({ interruptId }) => interruptId));
  if (approved.size === 0) return;
  const answered = new Set(messages.map(({ toolCallId }) => toolCallId));
  const earlierTurns = messages.slice(0, messages.findLastIndex(({ role }) => role === "assistant" || role === "tool") + 1);
  for (const { state, toolCallId, approval } of toUIMessages({ messages: earlierTurns, interrupts }).flatMap(({ parts }) => parts)) {
    const isClosed = state === "output-denied" || (state === "output-error" && !answered.has(toolCallId));
    if (isClosed && approved.has(approval?.id)) {
      throw new RunlogError("interrupt_outdated", `The approved call cannot run, because the conversation has gone on without it. Cancel the interrupt ${approval.id}.`);
    }
  }
}

/**
 * withRealApprovals denies the calls that the messages approve although they need an answer that this run has not got. A page can
 * write such messages. The SDK would also take the text "false" for a yes.
 * @param {any[]} messages for the model
 * @param {string} runId
 * @param {() => Promise<History>} readHistory
 * @param {boolean} all whether each approval must come from `resume`, and not only those of restricted questions
 */
export async function withRealApprovals(messages, runId, readHistory, all) {
  const parts = messages.flatMap(({ content }) => (Array.isArray(content) ? content : []));
  const isYes = (/** @type {any} */ part) => part.type === "tool-approval-response" && part.approved;
  const last = messages.at(-1); // the SDK acts only on these answers
  if (!Array.isArray(last?.content) || !last.content.some(isYes)) return messages;
  const history = await readHistory();
  const isReal = (/** @type {any} */ { approvalId }) => {
    const requests = parts.filter((part) => part.type === "tool-approval-request" && part.approvalId === approvalId);
    const call = parts.findLast((part) => part.type === "tool-call" && part.toolCallId === requests[0]?.toolCallId);
    const isAboutCall = (/** @type {any} */ { interrupt }) => call !== undefined && asSent(interrupt.toolCallId ?? "") === asSent(call.toolCallId);
    const questions = history.interrupts.filter((asked) => asked.interruptId === approvalId || isAboutCall(asked));
    if (!all && !questions.some(({ interrupt }) => isRestricted(interrupt))) return true;
    const asked = questions.find(({ interruptId }) => interruptId === approvalId);
    return requests.length === 1 && asked !== undefined && isAboutCall(asked) && isApprovedBy(asked, runId) && isAsAsked(call, asked.interrupt, history.messages);
  };
  const content = last.content.map((/** @type {any} */ part) =>
    (isYes(part) && (refuses(part) || !isReal(part)) ? { ...part, approved: false, reason: "Nobody who may approve this call has done so." } : part));
  return messages.with(-1, { ...last, content });
}

/**
 * isAsAsked reports whether a call has the tool and the input that the question has shown.
 * @param {any} call
 * @param {Json} interrupt
 * @param {History["messages"]} messages
 */
function isAsAsked({ toolName, input }, interrupt, messages) {
  const { name, arguments: args } = messages.flatMap(({ toolCalls }) => toolCalls ?? []).findLast(({ id }) => id === interrupt.toolCallId)?.function ?? {};
  const given = canonical(JSON.parse(encode(input).json));
  return name === toolName && [markOf(interrupt).input, parsed(args)].some((asked) => asked !== undefined && canonical(asked) === given);
}
