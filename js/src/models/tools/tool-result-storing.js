// A request to a model has a tool result, and its tool call has been found. This file appends the result to the
// conversation, unless the call must not get one, or gets it from the step of a durable tool.
//
// A call is *paired* once a request has brought its result, and later requests are then not matched with it. It has
// `earlier` if an earlier run has made it. It is *silent* if its reply stays out of the conversation.
import { effectWarning } from "../../conversation/cut-off-calls.js";
import { resultEvent } from "../../events.js";
import { escaped } from "../../steps/step-names.js";
import { warnOnce } from "../../warnings.js";
import { conversationOf, isDeniedOrCancelled } from "./earlier-tool-calls.js";
import { isSilentCall } from "./tool-result-matching.js";
import { contentOf } from "./tool-results-in-requests.js";
/** @import { Execution } from "../../types.js" */
/** @import { TrackedCall } from "./tool-result-matching.js" */

/** Each text that a node puts into a history instead of a result has one of these. */
const placeholderTexts = [effectWarning, "This call has no result yet. It waits for a person's decision."];

/**
 * Stores a result, unless its call gets one in another way. It reports whether the call's result is this one.
 * @param {Execution} execution
 * @param {TrackedCall} call
 * @param {import("./tool-results-in-requests.js").SentResult} sent
 */
export async function storeResult(execution, call, { id: sentId, result }) {
  const content = contentOf(result);
  // A history can have an old denial or a placeholder for an earlier run's call. The call then stays unpaired, so that
  // a later request can still bring its real result.
  if (call.earlier && (await isFromHistory(execution, [call.id, sentId], content))) return false;
  call.isPaired = true;
  if (isSilentCall(call) || hasUndecidedInterrupt(execution, call) || hasToolStep(execution, call)) return false;

  const isDenied = call.earlier !== undefined && isDeniedOrCancelled(call.earlier);
  // If the log has the result already, there are no events, and `storeOnce` appends nothing.
  const events = call.hasResult ? [] : [{ ...resultEvent(call.id, "", metadataOf(result, isDenied)), content }];
  call.hasResult = true;
  const outcome = await execution.storeOnce(resultKeyOf(call), events);
  if (outcome === "too_large") warnOnce("the result of a tool is too large for the conversation, so its call has none");
  return true;
}

/**
 * Returns the deduplication key under which the result of a call is stored, so that only one host stores it.
 * @param {Pick<TrackedCall, "replyId" | "id">} [call]
 */
export const resultKeyOf = (call) => `result ${call?.replyId} ${call?.id}`;

/**
 * Reports whether a result only comes from the history, and not from the tool. Until the tool of an earlier run's call
 * has run, the history has an old denial or a placeholder for it.
 * @param {Execution} execution
 * @param {Array<string | undefined>} callIds
 * @param {unknown} content
 */
async function isFromHistory(execution, callIds, content) {
  const messages = await conversationOf(execution);
  const oldResults = messages.filter(({ toolCallId }) => toolCallId && callIds.includes(toolCallId));
  const isPlaceholder = placeholderTexts.some((text) => String(content).includes(text));
  return isPlaceholder || oldResults.some((message) => message.content === content);
}

/**
 * Reports whether an interrupt about a call has no decision in this run. An earlier run can have raised it, or this
 * one.
 * @param {Execution} execution
 * @param {TrackedCall} call
 */
function hasUndecidedInterrupt(execution, { id, sentId, earlier }) {
  if (["pending", "expired", "closed"].includes(earlier?.interruptState ?? "")) return true;
  return execution.asksAbout(id) || execution.asksAbout(sentId ?? id);
}

/**
 * Reports whether the step of a durable tool gives a call its result, on any host.
 * @param {Execution} execution
 * @param {TrackedCall} call
 */
function hasToolStep({ toolPlaces, executions, past }, { id, earlier, hasResult }) {
  // The tool has begun in this run or in an unfinished earlier run, or it has run after an approval.
  if (toolPlaces.has(id) || earlier?.begunInEarlierRun || (earlier && executions.has(id))) return true;
  // Or an earlier host has begun a step `tool:ID#N`, in any scope, and has not finished it.
  const isOpen = (/** @type {string} */ step) => `/${step}`.includes(`/tool:${escaped(id)}#`) && !past.recordOf(step);
  return !hasResult && past.records.some(({ begin }) => begin && isOpen(begin));
}

/**
 * @param {import("../api-format.js").Result} result
 * @param {boolean} isDenied
 */
function metadataOf(result, isDenied) {
  if (isDenied) return { denied: true };
  return result.failed ? { failed: true } : undefined;
}
