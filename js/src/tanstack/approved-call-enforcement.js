// A person approves the tool call c1, `pay({ euros: 5 })`. A new run resumes TanStack's `chat`, which looks for c1 in
// its messages and executes it. But a frontend can have changed those messages: c1 may now pay 500 euros, or appear
// twice. This file makes sure that `chat` finds exactly the call that the person saw.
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
 * Throws if a program's messages change a call that `chat` would execute.
 * @param {ApprovedCalls} approved the run's checker of approved calls
 * @param {ApprovedCall} call
 * @param {any[]} messages
 */
export function checkGivenCall(approved, call, messages) {
  const { firstCopy, result } = findNewestCall(messages, idInChatOf(call.interrupt));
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
  const { olderEnd, firstCopy } = findNewestCall(messages, id);
  return messages.flatMap((message, at) => {
    if (at <= olderEnd || !callWithId(message, id)) return [message];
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
 * Finds the newest tool call with an id. Take messages with: call c1, result c1, call c1, call c1. The model has reused
 * the id, so the first two belong to an older call. The last two are *copies* of the newest call, which a frontend has
 * posted again.
 * @param {any[]} messages
 * @param {string} id
 * @returns {{ olderEnd: number, firstCopy: any, result: any }} `olderEnd` is the index of the last message of an older
 *   call, or -1. `result` is that of the newest call, if it has one
 */
function findNewestCall(messages, id) {
  const callOf = (/** @type {Json} */ message) => callWithId(message, id);
  const resultOf = (/** @type {Json} */ message) =>
    (message.parts ?? [message]).find((/** @type {Json} */ { toolCallId }) => toolCallId === id);
  const lastCallAt = messages.findLastIndex(callOf);
  const olderEnd = messages.slice(0, lastCallAt).findLastIndex(resultOf);
  const newer = messages.slice(olderEnd + 1);
  const firstCopy = newer.map(callOf).find(Boolean);
  return { olderEnd, firstCopy, result: newer.map(resultOf).findLast(Boolean) };
}

/**
 * @param {Json} message in either form
 * @param {string} id
 */
const callWithId = ({ toolCalls, parts = toolCalls }, id) => parts?.find((/** @type {Json} */ part) => part.id === id);
