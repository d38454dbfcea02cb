// When a person has approved a tool call, a new run resumes TanStack's `chat`, which looks for that call in its
// messages and executes it. A frontend can have changed those messages. This file makes sure that `chat` finds exactly
// the call that the person saw, and tracks whether `chat` has executed it.
//
// TanStack has two forms of messages. Model messages have `toolCalls`, and UI messages have `parts`.
import { tryParseJson } from "../json.js";
import { parseCallArguments } from "../steps/approved-call-checks.js";
/** @import { ApprovedCall, ApprovedCalls } from "../steps/approved-call-checks.js" */
/** @import { Json } from "../types.js" */

/**
 * Returns the id that a tool call had in `chat` when it raised its interrupt. The transcript can have another id for
 * it, because it renames a call whose id was used before.
 * @param {Json} interrupt
 */
export const idInChatOf = ({ toolCallId, metadata }) =>
  metadata?.["tanstack:interruptBinding"]?.toolCallId ?? toolCallId;

/**
 * Finds the newest tool call with an id. Models can reuse ids, so older calls can have it, too. The newest call can
 * also appear several times, if a frontend has posted it again. Each appearance is a *copy*. It returns:
 *
 *   - `olderEnd`: the index of the last message that belongs to such an older call, or -1
 *   - `firstCopy`: the first copy of the call after that index
 *   - `result`: the result of the call, if it has one
 *   - `callOf`: a function that finds the call in a message
 * @param {any[]} messages
 * @param {string} id
 */
function locate(messages, id) {
  const callOf = (/** @type {Json} */ { toolCalls, parts = toolCalls }) =>
    parts?.find((/** @type {Json} */ part) => part.id === id);
  const resultOf = (/** @type {Json} */ message) =>
    (message.parts ?? [message]).find((/** @type {Json} */ { toolCallId }) => toolCallId === id);
  const lastCallAt = messages.findLastIndex(callOf);
  // A result before the last copy of the call must belong to an older call with the same id.
  const olderEnd = messages.slice(0, lastCallAt).findLastIndex(resultOf);
  const newer = messages.slice(olderEnd + 1);
  const firstCopy = newer.map(callOf).find(Boolean);
  return { callOf, olderEnd, firstCopy, result: newer.map(resultOf).findLast(Boolean) };
}

/**
 * Throws if a program's messages change a call that `chat` would execute.
 * @param {ApprovedCalls} approved the run's checker of approved calls
 * @param {ApprovedCall} call
 * @param {any[]} messages
 */
export function checkGivenCall(approved, call, messages) {
  const { firstCopy, result } = locate(messages, idInChatOf(call.interrupt));
  // In model messages, an approval is a result with `pendingExecution`.
  const hasRealResult = result && !tryParseJson(result.content)?.pendingExecution;
  // `chat` executes neither a call that is missing nor one that has its result, so there is nothing to check.
  if (!firstCopy || hasRealResult) return;
  // A model message has the name and the arguments in `function`, and a UI message has them in the part itself.
  const { name, arguments: args } = firstCopy.function ?? firstCopy;
  // Two more inputs are allowed: the one that the interrupt has shown, and the approver's edit.
  approved.checkGiven(call, { name, input: parseCallArguments(args) }, [
    call.interrupt.metadata?.input,
    call.editedArgs,
  ]);
}

/**
 * Returns the messages with exactly one copy of an approved call, with the name and arguments that its approver saw.
 * The input of a run can bring a second call with the same id, and `chat` would execute both.
 * @param {any[]} messages
 * @param {ApprovedCall} call
 */
export function withCallAsShown(messages, { interrupt, name, arguments: args }) {
  const id = idInChatOf(interrupt);
  const shown = { name, arguments: args };
  const { callOf, olderEnd, firstCopy } = locate(messages, id);
  return messages.flatMap((message, at) => {
    if (at <= olderEnd || !callOf(message)) return [message];
    const field = message.parts ? "parts" : "toolCalls";
    const restored = message.parts ? { ...firstCopy, ...shown } : { ...firstCopy, function: shown };
    // Restore the first copy of the call, and remove all other copies. A message that is then empty is dropped.
    const kept = message[field].flatMap((/** @type {Json} */ part) => {
      if (part === firstCopy) return [restored];
      return part.id === id ? [] : [part];
    });
    return kept.length > 0 || message.content ? [{ ...message, [field]: kept }] : [];
  });
}

/**
 * Returns middleware that tracks the approved calls, so that the run notices if `chat` skips one. A call is expected to
 * run if `chat` has its tool or its decision. It is settled when `chat` has executed it, or has left it to the browser
 * or to other middleware. The caller must call `ended` after `chat` has returned.
 * @param {ApprovedCalls} approved the run's checker of approved calls
 * @param {ApprovedCall[]} calls all calls that the run has approved
 * @param {ApprovedCall[]} resumed the part of `calls` whose decisions this call of `chat` gets
 * @param {Json[]} [given] the option `tools`. Middleware and MCP servers can add others
 */
export function approvalTracker(approved, calls, resumed, given = []) {
  // The calls that `chat` can still settle: all resumed calls until its first model call, and none after that.
  let open = resumed;
  // `approved.expect` makes the run fail at its end if the call was not executed. `settle` exempts a call from that.
  const expect = (/** @type {Json[]} */ tools) => {
    for (const call of calls)
      if (resumed.includes(call) || tools.some(({ name }) => name === call.name)) approved.expect(call);
  };
  expect(given);
  const settle = (/** @type {ApprovedCall[]} */ finished) => finished.forEach(({ id }) => approved.settled.add(id));
  return {
    name: "runlog-approvals",
    /**
     * Stops tracking at the first model call, because from then on the same id would mean a new tool call.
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
     * If `chat` has ended without an error before its first model call, this settles all resumed calls. Middleware or
     * an interrupt has then ended it on purpose. After a model call, `open` is empty, and this does nothing.
     */
    ended: () => settle(open),
  };
}
