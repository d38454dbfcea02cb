// A request to a model has a tool result, and its tool call has been found. This file appends the result to the
// conversation, unless the call must not get one, or has got it from the step of a durable tool.
//
// A call is *paired* once a request has brought its result, and later requests are then not matched with it. It has
// `earlier` if an earlier run has made it. It is *silent* if its reply stays out of the conversation.
import { effectWarning } from "../../conversation/cut-off-calls.js";
import { resultEvent, stepRecord } from "../../events.js";
import { failedResultEvent } from "../../records/failed-tool-results.js";
import { ownEventsOf } from "../../steps/results-awaiting-requests.js";
import { escaped } from "../../steps/step-names.js";
import { conversationOf, isDeniedOrCancelled } from "./earlier-tool-calls.js";
import { durableToolNames } from "./expected-tool-calls.js";
import { isSilentCall } from "./tool-result-matching.js";
import { contentOf } from "./tool-results-in-requests.js";
/** @import { Execution, Json } from "../../types.js" */
/** @import { Result } from "../api-format.js" */
/** @import { TrackedCall } from "./tool-result-matching.js" */

/** Each text that a node puts into a history instead of a result has one of these. */
const placeholderTexts = [effectWarning, "This call has no result yet. It waits for a person's decision."];

/**
 * Stores a result, unless its call gets one in another way. It reports whether the call's result is this one.
 * @param {Execution} execution
 * @param {TrackedCall} call
 * @param {import("./tool-results-in-requests.js").SentResult} sent
 * @param {Error[]} failures the exceptions of durable tools that belong to no known call
 */
export async function storeResult(execution, call, { id: sentId, result }, failures) {
  const content = contentOf(result);
  // A history can have an old denial or a placeholder for an earlier run's call. The call then stays unpaired, so that
  // a later request can still bring its real result.
  if (call.earlier && (await isFromHistory(execution, [call.id, sentId], content))) return false;
  call.isPaired = true;
  if (isSilentCall(call)) return false;
  const held = execution.awaitingRequests.get(call.id);
  if (held) {
    await execution.awaitingRequests.publish(held, heldEventsOf(held, result));
    return false;
  }
  if (hasUndecidedInterrupt(execution, call) || hasToolStep(execution, call)) return false;

  // If the log has the result already, there are no events, and `storeOnce` appends nothing.
  const events = call.hasResult ? [] : copiedEventsOf(call, result, failures);
  call.hasResult = true;
  await execution.storeOnce(resultKeyOf(call), events);
  return true;
}

/**
 * Returns the events for the result of a durable tool, as the library has left it.
 * @param {import("../../steps/results-awaiting-requests.js").HeldRecord} record of the tool's step
 * @param {Result} result
 */
function heldEventsOf(record, result) {
  const content = contentOf(result);
  const ownEvents = ownEventsOf(record, textIn(content));
  if (record.error !== undefined || ownEvents[0].content === content) return ownEvents;
  return result.failed ? failureEventsOf(record.held, content) : [{ ...resultEvent(record.held, ""), content }];
}

/**
 * Returns the events for a result that only a request has.
 * @param {TrackedCall} call
 * @param {Result} result
 * @param {Error[]} failures
 * @returns {Json[]}
 */
function copiedEventsOf({ id, name, earlier }, result, failures) {
  const content = contentOf(result);
  if (earlier && isDeniedOrCancelled(earlier)) return [{ ...resultEvent(id, "", { denied: true }), content }];
  // OpenAI's APIs have no flag for an error, so only the text shows that the library passes one of these on.
  const failure = failures.find((error) => quotes(textIn(content), error));
  // If a durable tool has not begun, the library has rejected its call, as for invalid arguments. Readers may see that.
  const mayHaveThrown = !durableToolNames.has(name) || failures.length > 0;
  if (failure || (result.failed && mayHaveThrown)) return failureEventsOf(id, content, failure);
  return [{ ...resultEvent(id, "", result.failed ? { failed: true } : undefined), content }];
}

/**
 * @param {string} id
 * @param {string | Json[]} content that the model gets
 * @param {Error} [error]
 */
const failureEventsOf = (id, content, error) => [
  failedResultEvent(id, error),
  stepRecord({ toolError: textIn(content) }),
];

/** @param {string | Json[]} content */
const textIn = (content) =>
  typeof content === "string" ? content : content.flatMap(({ text }) => text ?? []).join("\n");

/**
 * Reports whether a text has the message of a step's exception, plainly or inside JSON.
 * @param {string} text
 * @param {Error} error
 */
function quotes(text, error) {
  const { message = "" } = /** @type {Error | undefined} */ (error?.cause) ?? {};
  return message !== "" && (text.includes(message) || text.includes(JSON.stringify(message).slice(1, -1)));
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
