// Writes the "extras" of a model's reply to the log: the calls and results of built-in tools (which the provider
// defines, such as web search), cited sources, and generated files.
//
// Small extras go into the same append as the step record that stores the reply. But an append has room for only one
// large event, and that is the record. So large extras, such as images, are "late": each follows in its own append. The
// record lists them, so that after a crash the next host can append the missing ones.
//
// The program runs some built-in tools itself, such as a shell. This file also finds their results in the next request.
//
// An extra with an `activity` is a source or a file. One with a `name` is a tool call, which can have its `result`. One
// with neither is the result of a call from an earlier reply.
import { callEvents, resultEvent } from "../events.js";
import { perObject } from "../platform/per-object-cache.js";
import { bodyOf } from "./reply-record.js";
import { earlierCallsOf } from "./tools/earlier-tool-calls.js";
import { extrasOf } from "./providers/built-in-tools-and-sources.js";
import { objectsIn } from "./providers/provider-json.js";
import { earlierReplies } from "./recorded-model-calls.js";
import { generatedCallId } from "./tools/unique-tool-call-ids.js";
/** @import { Attempt, Execution, Json, ModelRequest } from "../types.js" */
/** @import { Reply } from "./reply-record.js" */

/**
 * @typedef {Object} ExtraIds the ids that an extra has in the conversation
 * @property {number} at its index among the extras of the reply
 * @property {string} [messageId] missing for the result of a tool call from an earlier reply
 * @property {string} [callId]
 *
 * @typedef {{ execution: Execution, attempt: Attempt, liveEvents: import("./live-events.js").LiveEvents }} Writer
 */

/** The limits for the extras that share an append with the step record. */
const maxInlineChars = 100_000;
const maxInlineEvents = 300;
/** A provider's id is kept if it has 1 to 200 visible ASCII characters. */
const validCallId = /^[!-~]{1,200}$/;

/**
 * The item types with which a request completes a built-in tool call, such as `shell_call_output` and
 * `mcp_approval_response`. The lookbehind excludes the results of the program's own tools.
 */
const builtInResultType = /(?<!(function|custom_tool)_call)_(output|response)$/;

/**
 * Returns the built-in tool calls of a run that have no result yet, as a map from the provider's id to the id in the
 * conversation.
 */
const openCallsOf = perObject(
  (/** @type {Execution} */ execution) => new Map(earlierReplies(execution).flatMap(({ openCalls = [] }) => openCalls)),
);

/**
 * Emits the small extras of a reply with the attempt of its step. It returns the fields that the stored reply needs for
 * `finishExtras`: the late extras, and the built-in tool calls without a result.
 * @param {Writer} writer
 * @param {ModelRequest} request
 * @param {Json} body
 * @param {string[]} callIds the ids of the reply's calls of the program's tools
 * @returns {Pick<Reply, "late" | "openCalls">}
 */
export function emitExtras(writer, request, body, callIds) {
  const { execution, attempt } = writer;
  const chooseIds = idChooser(writer, callIds);
  const late = [];
  // Each entry has the provider's id of a call, and its id in the conversation.
  const openCalls = /** @type {Array<[unknown, string]>} */ ([]);
  let chars = 0;
  let count = 0;
  for (const [at, extra] of extrasOf(request, body).entries()) {
    const ids = chooseIds(extra, at);
    if (extra.name && extra.result === undefined) openCalls.push([extra.id, String(ids.callId)]);
    const events = eventsOf(extra, ids);
    chars += JSON.stringify(events).length;
    count += events.length;
    // A result whose call is in an earlier reply has no message id. The log may reject it, and would then reject the
    // record in the same append, too. So such a result is late as well.
    if (chars > maxInlineChars || count > maxInlineEvents || !ids.messageId) late.push(ids);
    else attempt.emit(...events);
  }
  return {
    ...(late.length > 0 && { late: { runId: execution.runId, places: late } }),
    ...(openCalls.length > 0 && { openCalls }),
  };
}

/**
 * Returns the events of each built-in tool that has its result in a reply which is still streaming.
 * @param {Writer} writer
 * @param {ModelRequest} request
 */
export function finishedBuiltInCalls(writer, request) {
  const body = writer.liveEvents.bodySoFar?.();
  if (!body) return [];
  const chooseIds = idChooser(writer, []);
  return extrasOf(request, body).flatMap((extra, at) => {
    // Each call uses up the message that is reserved for it. In Chat Completions, a running tool has the result "".
    const ids = chooseIds(extra, at);
    if (!extra.result) return [];
    // The step record with the call lacks this result. The mark makes a node put both into prompts all the same.
    const isOfEarlierCall = !extra.name;
    return [eventsOf(extra, ids, isOfEarlierCall ? { "runlog.ofCancelledReply": true } : undefined)];
  });
}

/**
 * Returns a function that chooses the ids for each extra of one reply.
 * @param {Writer} writer
 * @param {string[]} programCallIds the ids of the reply's calls of the program's tools
 * @returns {(extra: import("./providers/built-in-tools-and-sources.js").Extra, at: number) => ExtraIds}
 */
function idChooser({ execution, attempt, liveEvents }, programCallIds) {
  const takenIds = new Set(programCallIds);
  return ({ activity, id, name }, at) => {
    if (activity) return { at, messageId: liveEvents.newMessageId() }; // a source or a file
    if (!name) return { at, callId: openCallsOf(execution).get(id) ?? String(id) }; // the result of an earlier call

    const canKeepId = typeof id === "string" && validCallId.test(id) && !takenIds.has(id) && !execution.hasCall(id);
    const callId = canKeepId ? id : generatedCallId(attempt.step, programCallIds.length + at);
    takenIds.add(callId);
    // The call's `messageId` is that of its parent, an assistant message of the reply.
    return { at, callId, messageId: liveEvents.takeParentIdForBuiltInCall() };
  };
}

/**
 * Appends the late extras of a stored reply, unless the log has them, and registers its open built-in tool calls. Each
 * host calls it before the provider's library gets that reply.
 * @param {Execution} execution
 * @param {ModelRequest} request
 * @param {Reply} reply
 */
export async function finishExtras(execution, request, reply) {
  for (const [sentId, id] of reply.openCalls ?? []) openCallsOf(execution).set(sentId, id);
  // The reply has no late extras, or another run has stored it.
  if (reply.late?.runId !== execution.runId) return;
  const extras = extrasOf(request, bodyOf(request, reply));
  // The first argument is an idempotency key, so that a later host does not append the extra again.
  for (const ids of reply.late.places)
    await execution.storeOnce(`${reply.messageId} ${ids.at}`, eventsOf(extras[ids.at], ids));
}

/**
 * Returns result events for the built-in tools that the program runs itself, such as a shell. The program sends these
 * results in its next request to the Responses API.
 *
 * A tool call of an earlier run gets a result only if the provider keeps the conversation. If the request carries the
 * whole history instead, the result there is only a placeholder.
 * @param {Execution} execution
 * @param {Json} request
 */
export async function builtInResults(execution, { input, previous_response_id, conversation }) {
  const items = objectsIn(input).filter(({ type }) => builtInResultType.test(type));
  const providerKeepsConversation = previous_response_id || conversation;
  const earlier = items.length > 0 && providerKeepsConversation ? await earlierCallsOf(execution) : [];
  const itemsByCall = new Map(items.map((item) => [item.call_id ?? item.approval_request_id, item]));
  const events = [];
  for (const [sentId, item] of itemsByCall) {
    const id = openCallsOf(execution).get(sentId) ?? earlier.find((call) => call.id === sentId)?.id;
    openCallsOf(execution).delete(sentId);
    // A call whose tool has begun gets its result from a step.
    if (id && !execution.toolPlaces.has(id)) events.push(resultEvent(id, JSON.stringify(item), { providerTool: true }));
  }
  return events;
}

/**
 * Returns the AG-UI events of an extra.
 * @param {import("./providers/built-in-tools-and-sources.js").Extra} extra
 * @param {ExtraIds} ids
 * @param {object} [resultMetadata]
 */
function eventsOf({ activity, id, name, args, result, failed }, { messageId = "", callId = "" }, resultMetadata) {
  if (activity) return [{ type: "ACTIVITY_SNAPSHOT", messageId, activityType: activity.type, content: activity }];
  const metadata = { providerTool: true, providerCallId: id && id !== callId ? id : undefined };
  const call = name
    ? callEvents({ parentMessageId: messageId, toolCallId: callId, toolCallName: name, args: args ?? {}, metadata })
    : [];
  if (result === undefined) return call;
  return [
    ...call,
    resultEvent(callId, typeof result === "string" ? result : JSON.stringify(result, omitUnreadable), {
      providerTool: true,
      failed: failed || undefined,
      ...resultMetadata,
    }),
  ];
}

/**
 * A replacer for JSON.stringify. It leaves out encrypted and binary data, which only the step record needs.
 * @this {Json}
 * @param {string} name
 * @param {unknown} value
 */
function omitUnreadable(name, value) {
  return name.startsWith("encrypted_") || (name === "data" && this.type === "base64") ? undefined : value;
}
