// Hands the tool calls that a person has approved to TanStack's `chat`, which finds them in its messages. Middleware
// then tracks whether `chat` has executed them.
import { tryParseJson } from "../json.js";
import { inputIn } from "../steps/approved-calls.js";
/** @import { ApprovedCall, ApprovedCalls } from "../steps/approved-calls.js" */
/** @import { Json } from "../types.js" */

/**
 * Returns the id that a call had in `chat` when it raised the interrupt. A transcript changes an id that was used
 * before.
 * @param {Json} interrupt
 */
export const idInChatOf = ({ toolCallId, metadata }) =>
  metadata?.["tanstack:interruptBinding"]?.toolCallId ?? toolCallId;

/**
 * Finds the newest call with an id in model messages or UI messages, and its result. Older calls with that id end at
 * the index `older`. If the call occurs several times after that, `first` is its first occurrence.
 * @param {any[]} messages
 * @param {string} id
 */
function locate(messages, id) {
  const callOf = (/** @type {Json} */ { toolCalls, parts = toolCalls }) =>
    parts?.find((/** @type {Json} */ part) => part.id === id);
  const resultOf = (/** @type {Json} */ message) =>
    (message.parts ?? [message]).find((/** @type {Json} */ { toolCallId }) => toolCallId === id);
  const lastCallAt = messages.findLastIndex(callOf);
  const older = messages.slice(0, lastCallAt).findLastIndex(resultOf);
  const newer = messages.slice(older + 1);
  return { callOf, older, first: newer.map(callOf).find(Boolean), result: newer.map(resultOf).findLast(Boolean) };
}

/**
 * Throws if a program's messages change a call that `chat` would execute.
 * @param {ApprovedCalls} approved
 * @param {ApprovedCall} call
 * @param {any[]} messages
 */
export function checkGivenCall(approved, call, messages) {
  const { first, result } = locate(messages, idInChatOf(call.interrupt));
  // In model messages, an approval is a result with `pendingExecution`.
  const hasRealResult = result && !tryParseJson(result.content)?.pendingExecution;
  if (!first || hasRealResult) return;
  const { name, arguments: args } = first.function ?? first;
  approved.checkGiven(call, { name, input: inputIn(args) }, [call.interrupt.metadata?.input, call.editedArgs]);
}

/**
 * Returns model messages or UI messages in which `chat` finds a call once, and as its approver saw it. An input can
 * bring a second call with its id, and `chat` would execute both.
 * @param {any[]} messages
 * @param {ApprovedCall} call
 */
export function withCallAsShown(messages, { interrupt, name, arguments: args }) {
  const id = idInChatOf(interrupt);
  const shown = { name, arguments: args };
  const { callOf, older, first } = locate(messages, id);
  return messages.flatMap((message, at) => {
    if (at <= older || !callOf(message)) return [message];
    const field = message.parts ? "parts" : "toolCalls";
    const restored = message.parts ? { ...first, ...shown } : { ...first, function: shown };
    const kept = message[field].flatMap((/** @type {Json} */ part) => {
      if (part === first) return [restored];
      return part.id === id ? [] : [part];
    });
    return kept.length > 0 || message.content ? [{ ...message, [field]: kept }] : [];
  });
}

/**
 * Returns middleware that tracks the approved calls, so that the run notices if `chat` skips one. A call is expected to
 * run if `chat` has its tool or its decision. It is settled when `chat` has executed it, or has left it to the browser
 * or to other middleware.
 * @param {ApprovedCalls} approved
 * @param {ApprovedCall[]} calls
 * @param {ApprovedCall[]} resumed those whose decisions `chat` gets
 * @param {Json[]} [given] the option `tools`. Middleware and MCP servers can add others
 */
export function approvalTracker(approved, calls, resumed, given = []) {
  let open = resumed;
  const expect = (/** @type {Json[]} */ tools) => {
    for (const call of calls)
      if (resumed.includes(call) || tools.some(({ name }) => name === call.name)) approved.expect(call);
  };
  expect(given);
  const settle = (/** @type {ApprovedCall[]} */ some) => some.forEach(({ id }) => approved.settled.add(id));
  return {
    name: "runlog-approvals",
    /**
     * From the first model call on, an id means a new call.
     * @param {Json} context
     * @param {Json} config
     */
    onConfig({ phase }, { tools }) {
      expect(tools);
      if (phase === "beforeModel") open = [];
    },
    /**
     * @param {unknown} _
     * @param {{ results: Json[] }} phase
     */
    onToolPhaseComplete(_, { results }) {
      const resultIds = results.map(({ toolCallId }) => toolCallId);
      settle(open.filter(({ interrupt }) => resultIds.includes(idInChatOf(interrupt))));
    },
    /**
     * Records that `chat` has ended without an error. Before the first model call, only middleware or an interrupt can
     * cause that.
     */
    ended: () => settle(open),
  };
}
