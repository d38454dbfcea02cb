// What a request of a chat asks the log for.
import { digest } from "../digest.js";
import { hasCode } from "../error.js";
import { readBranch, readThread } from "../history.js";
import { runPath } from "../nodes.js";
import { resultEvent } from "../steps/events.js";
import { outputMetadata } from "./marks.js";
import { answerId, fromUIMessage, sameCall, toUIMessages } from "./ui-messages.js";

/**
 * @typedef {import("../client.js").Client} Client
 * @typedef {import("../history.js").Branch} Branch
 * @typedef {Object} Reply the answer that a request of a chat streams
 * @property {string} messageId
 * @property {any[]} parts what earlier runs have added to it
 * @property {string} [runId] in the cluster. It is absent if another tab has sent the same before
 */

/**
 * send creates the run for the last messages of a chat.
 * @param {Client} log
 * @param {{ chatId: string, messages: any[], body?: object }} request
 * @returns {Promise<Reply>}
 */
export async function send(log, { chatId, messages, body }) {
  const last = messages.at(-1);
  if (!last) throw new TypeError("the chat has no message to send");
  const thread = await readThread(log._nodes, log._tenant.inCluster(chatId));
  const branch = await readBranch(log._nodes, thread);
  const ask = async (/** @type {object} */ input, /** @type {import("../../index.js").AskOptions} */ options) => {
    const { runId } = await log.ask({ ...input, forwardedProps: body }, { threadId: chatId, onBusy: "reject", ...options });
    return log._tenant.inCluster(runId);
  };
  if (last.role !== "assistant") {
    const runId = await ask({ messages: newMessages(messages, branch).map(fromUIMessage), resume: resumeOf(branch, []) }, await parentOf(log, branch, last.id));
    return { runId, messageId: answerId(last.id), parts: [] };
  }
  const reply = { messageId: last.id, parts: last.parts };
  const [run] = thread.runs;
  const input = run?.ended && (await continuation(log, run, branch, last));
  if (!input) return reply;
  try {
    const { runId: parentRunId } = run;
    return { ...reply, runId: await ask(input, { parentRunId, key: await digest(`after\0${parentRunId}`) }) }; // all tabs have this key
  } catch (error) {
    if (hasCode(error, "interrupt_not_pending", "thread_busy")) return reply;
    throw error;
  }
}

/**
 * newMessages returns the question, and the questions directly before it that have not reached the log.
 * @param {any[]} messages
 * @param {Branch} branch
 */
function newMessages(messages, branch) {
  const known = new Set(branch.messages.map(({ id }) => id));
  const before = messages.slice(0, -1);
  return messages.slice(before.findLastIndex(({ id, role }) => role !== "user" || known.has(id)) + 1);
}

/**
 * parentOf says which run a question follows. If the branch has the question already, the user has edited it or wants
 * another answer. The new run then replaces the run that has asked it.
 * @param {Client} log
 * @param {Branch} branch
 * @param {string} questionId
 */
async function parentOf(log, { messages, runIds }, questionId) {
  if (messages.some(({ id }) => id === questionId)) {
    for (let i = runIds.length - 1; i >= 0; i--) {
      const started = await eventAt(log, runIds[i], 0);
      if (!started?.input?.messages?.some((/** @type {any} */ { id }) => id === questionId)) continue;
      return i > 0 ? { parentRunId: runIds[i - 1] } : { newBranch: true };
    }
  }
  return { parentRunId: runIds.at(-1) };
}

/**
 * @param {Client} log
 * @param {string} runId
 * @param {number} offset
 */
async function eventAt(log, runId, offset) {
  const { events } = await log._nodes.json(runPath(runId, `/events?from=${offset}&limit=1&consistency=linearizable`));
  return events[0]?.event;
}

/**
 * resumeOf answers all open interrupts. The conversation goes on, so those without a decision are cancelled.
 * @param {Branch} branch
 * @param {any[]} parts of the page's answer
 */
function resumeOf({ interrupts }, parts) {
  const resume = interrupts.filter(({ status }) => status === "pending").map(({ interruptId }) => {
    const { approved, reason } = parts.find(({ approval }) => approval?.id === interruptId)?.approval ?? {};
    return approved === undefined ? { interruptId, status: "cancelled" } : { interruptId, status: "resolved", payload: { approved, reason } };
  });
  return resume.length > 0 ? resume : undefined;
}

/**
 * continuation returns the input with the page's approvals and tool outputs. It returns nothing if the log has them
 * already, unless the answer has stopped after its tools: then the page wants the next model call.
 * @param {Client} log
 * @param {import("../../index.js").RunInfo} run the last one of the branch
 * @param {Branch} branch
 * @param {any} answer of the page
 */
async function continuation(log, run, branch, answer) {
  const logged = toUIMessages(branch).at(-1);
  if (logged?.id !== answer.id) return undefined;
  const resume = resumeOf(branch, answer.parts);
  const messages = logged.parts.flatMap((/** @type {any} */ part) => {
    const output = part.state === "input-available" && sameCall(answer.parts, part);
    return output?.state === "output-available" || output?.state === "output-error" ? [toolMessage(part.toolCallId, output)] : [];
  });
  if (messages.length > 0 || resume?.some(({ status }) => status === "resolved")) return { messages, resume };
  if (!endsWithResults(logged) || !endsWithResults(answer) || callsOf(answer).length !== callsOf(logged).length) return undefined;
  // If the model had nothing more to say, `sendAutomaticallyWhen` would ask it again for ever.
  const isComplete = run.status === "completed" && (await eventAt(log, run.runId, run.tail - 1)).metadata?.finishReason !== "tool-calls";
  return isComplete ? undefined : { messages, resume };
}

/** @param {{ parts: any[] }} answer */
const callsOf = ({ parts }) => parts.filter(({ toolCallId, providerExecuted }) => toolCallId !== undefined && !providerExecuted);

/**
 * endsWithResults reports whether the last model call of an answer has called tools, and all of them have their results.
 * @param {{ parts: any[] }} answer
 */
function endsWithResults({ parts }) {
  const used = parts.slice(0, parts.findLastIndex(({ type }) => type !== "step-start") + 1); // a withdrawal leaves an empty step
  const calls = callsOf({ parts: used.slice(used.findLastIndex(({ type }) => type === "step-start") + 1) });
  return calls.length > 0 && calls.every(({ state }) => state.startsWith("output"));
}

/**
 * @param {string} toolCallId
 * @param {any} part
 */
function toolMessage(toolCallId, { state, output, errorText }) {
  const result = state === "output-error" ? resultEvent(toolCallId, errorText, { failed: true }) : resultEvent(toolCallId, output, outputMetadata(output));
  return { id: result.messageId, role: "tool", toolCallId, content: result.content, metadata: result.metadata };
}

/**
 * replyOf returns the answer that a run writes.
 * @param {string} runId
 * @param {any[]} messages the conversation up to the question of the run
 * @returns {Reply}
 */
export function replyOf(runId, messages) {
  const last = messages.at(-1);
  return last?.role === "assistant" ? { runId, messageId: last.id, parts: last.parts } : { runId, messageId: answerId(last?.id), parts: [] };
}
