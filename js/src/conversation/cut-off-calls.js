// A tool can be cut off after it has had its effect. Its stored result,
// `{"status":"interrupted","reason":"cancelled"}`, sounds as if it had none. So the adapters add a warning to the
// model's copy of that result. The stored result lacks the warning.
//
// A provider signs its reasoning together with the prompt, so a result that a model has read must not change. Hence
// only a call with the mark `runlog.mayRun` gets the warning. The calls of runs from before level 18 lack it. If a
// host cuts such a call off, the result gets the mark instead.
import { cancelledResult, interruptedResult, timeoutCode } from "../events.js";
import { findCall } from "./tool-call-ids.js";
/** @import { History, Json } from "../types.js" */

/** The prompts of a node have the same sentence. */
export const effectWarning = "It may have taken effect all the same: check before making it again.";

/** The field of a call's metadata that says when its tool can begin: "now" or "ifApproved". */
export const mayRunField = "runlog.mayRun";

/**
 * Returns the metadata that marks a new call.
 * @param {boolean} needsApproval whether it is certain that the tool waits for a person's approval
 */
export const mayRunMark = (needsApproval) => ({ [mayRunField]: needsApproval ? "ifApproved" : "now" });

/**
 * Returns the metadata of the result of a tool that was cut off.
 * @param {boolean | undefined} marksCutOff whether the result needs the mark, because its call has none
 */
export const cutOffMetadata = (marksCutOff) => ({ interrupted: true, ...(marksCutOff && mayRunMark(false)) });

/**
 * Reports whether a text is the result of a call that was cut off.
 * @param {unknown} content
 */
export const isCutOffResult = (content) =>
  content === cancelledResult || content === interruptedResult() || content === interruptedResult(timeoutCode);

/**
 * Reports whether a call is marked, and its tool can have begun.
 * @param {Json | undefined} metadata of the call
 * @param {boolean} wasAsked whether an interrupt was raised about the call. After that, only a run with an approval can
 *   cut it off. Without an interrupt, a call that needs an approval has not begun
 */
export function mayHaveBegun(metadata, wasAsked) {
  const mayRun = metadata?.[mayRunField];
  return mayRun === "now" || (mayRun === "ifApproved" && wasAsked);
}

/**
 * Returns the result of such a call as the model gets it.
 * @param {any} content
 */
export const withEffectWarning = (content) => (isCutOffResult(content) ? `${content} ${effectWarning}` : content);

/**
 * Returns the ids of a conversation's calls about which an interrupt was raised.
 * @param {Pick<History, "messages" | "interrupts">} history
 * @returns {Set<string | undefined>}
 */
export function askedCallIds({ messages, interrupts }) {
  const ids = messages.flatMap(({ toolCalls }) => toolCalls ?? []).map(({ id }) => id);
  return new Set(interrupts.map(({ interrupt }) => interrupt?.toolCallId && findCall(ids, interrupt.toolCallId)));
}
