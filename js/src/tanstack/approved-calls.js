// How `chat` gets the calls that a run has approved, and what it has done with them.
/** @import { ApprovedCall, ApprovedCalls } from "../steps/approved-calls.js" */
/** @import { Json } from "../types.js" */

/** askedId returns the id with which `chat` has asked about a call. A transcript changes an id that was used before. @param {Json} interrupt */
export const askedId = ({ toolCallId, metadata }) => metadata?.["tanstack:interruptBinding"]?.toolCallId ?? toolCallId;

/**
 * withCallAsShown returns model messages or UI messages in which `chat` finds a call once, and as its approver saw it. An input can
 * bring a second call with its id, and `chat` would execute both.
 * @param {any[]} messages
 * @param {ApprovedCall} call
 */
export function withCallAsShown(messages, { interrupt, name, arguments: args }) {
  const id = askedId(interrupt), shown = { name, arguments: args };
  const callOf = (/** @type {Json} */ { toolCalls, parts = toolCalls }) => parts?.find((/** @type {Json} */ part) => part.id === id);
  const hasResult = (/** @type {Json} */ message) => (message.parts ?? [message]).some((/** @type {Json} */ { toolCallId }) => toolCallId === id);
  const older = messages.slice(0, messages.findLastIndex(callOf)).findLastIndex(hasResult); // a model can use an id again
  const first = messages.slice(older + 1).map(callOf).find(Boolean);
  return messages.flatMap((message, at) => {
    if (at <= older || !callOf(message)) return [message];
    const [field, restored] = message.parts ? ["parts", { ...first, ...shown }] : ["toolCalls", { ...first, function: shown }];
    const kept = message[field].flatMap((/** @type {Json} */ part) => (part === first ? [restored] : part.id === id ? [] : [part]));
    return kept.length > 0 || message.content ? [{ ...message, [field]: kept }] : [];
  });
}

/**
 * settling returns middleware that settles the calls which `chat` has executed, or has left to the browser or to other middleware.
 * @param {ApprovedCalls} approved
 * @param {ApprovedCall[]} calls whose decisions `chat` gets
 */
export function settling(approved, calls) {
  let open = calls;
  const settle = (/** @type {ApprovedCall[]} */ some) => some.forEach(({ id }) => approved.settled.add(id));
  return {
    name: "runlog-approvals",
    /** From the first model call on, an id means a new call. @param {Json} context */
    onConfig({ phase }) {
      if (phase === "beforeModel") open = [];
    },
    /** @param {unknown} _ @param {{ results: Json[] }} phase */
    onToolPhaseComplete: (_, { results }) => settle(open.filter(({ interrupt }) => results.some(({ toolCallId }) => toolCallId === askedId(interrupt)))),
    /** ended says that `chat` has ended without an error. Before the first model call, only middleware or an interrupt can cause that. */
    ended: () => settle(open),
  };
}
