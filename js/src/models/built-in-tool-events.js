// Writes the extras of a reply (built-in tools, sources and files) to the log. An append has room for only one large
// event, and that is the step record. So pictures and other large extras follow it, each in its own append. After a
// crash, the next host stores those that are missing.
import { callEvents, resultEvent } from "../events.js";
import { perObject } from "../platform/per-object-cache.js";
import { bodyOf } from "./reply-record.js";
import { earlierCallsOf } from "./pending-tool-calls.js";
import { extrasOf } from "./built-in-tools.js";
import { objectsIn } from "./wire.js";
import { earlierReplies } from "./step-names.js";
/** @import { Attempt, Json, ModelRequest, Steps } from "../types.js" */
/** @import { Reply } from "./reply-record.js" */

/**
 * @typedef {{ at: number, messageId?: string, callId?: string }} ExtraIds the index of an extra, and its ids in the
 *   conversation
 */

/** The most characters and events of extras that join the append of a record. */
const maxInlineChars = 100_000;
const maxInlineEvents = 300;

/**
 * The built-in tools whose results a request can bring. It maps the ids of the provider to those of the conversation.
 */
const openCallsOf = perObject(
  (/** @type {Steps} */ steps) => new Map(earlierReplies(steps).flatMap(({ openCalls = [] }) => openCalls)),
);

/**
 * Adds the extras of a reply to its attempt. It returns what the reply must store for `finishExtras`.
 * @param {{ steps: Steps, attempt: Attempt, liveEvents: import("./live-events.js").LiveEvents }} writer
 * @param {ModelRequest} request
 * @param {Json} body
 * @param {string[]} callIds of the reply's other calls
 * @returns {Pick<Reply, "late" | "openCalls">}
 */
export function emitExtras({ steps, attempt, liveEvents }, request, body, callIds) {
  const late = [];
  const openCalls = /** @type {Array<[unknown, string]>} */ ([]);
  const taken = new Set(callIds);
  let chars = 0;
  let count = 0;
  for (const [at, extra] of extrasOf(request, body).entries()) {
    const { activity, id, name } = extra;
    const ids = /** @type {ExtraIds} */ ({ at });
    if (name) {
      const isFree = typeof id === "string" && /^[!-~]{1,200}$/.test(id) && !taken.has(id) && !steps.hasCall(id);
      ids.callId = isFree ? id : `call_${attempt.step.key.slice(0, 16)}_${callIds.length + at}`;
      taken.add(ids.callId);
      if (extra.result === undefined) openCalls.push([id, ids.callId]);
    } else if (!activity) {
      ids.callId = openCallsOf(steps).get(id) ?? String(id); // the result of an earlier call
    }
    if (activity) ids.messageId = liveEvents.nextId();
    else if (name) ids.messageId = liveEvents.parentOfBuiltIn();
    const events = eventsOf(extra, ids);
    chars += JSON.stringify(events).length;
    count += events.length;
    // The log can refuse a result without its call. So that goes into its own append, and cannot lose the reply.
    if (chars > maxInlineChars || count > maxInlineEvents || !ids.messageId) late.push(ids);
    else attempt.emit(...events);
  }
  return {
    ...(late.length > 0 && { late: { runId: steps.runId, places: late } }),
    ...(openCalls.length > 0 && { openCalls }),
  };
}

/**
 * Stores the extras that follow the record of a reply. Each host calls it before the library gets that reply.
 * @param {Steps} steps
 * @param {ModelRequest} request
 * @param {Reply} reply
 */
export async function finishExtras(steps, request, reply) {
  for (const [sentId, id] of reply.openCalls ?? []) openCallsOf(steps).set(sentId, id);
  if (reply.late?.runId !== steps.runId) return;
  const extras = extrasOf(request, bodyOf(request, reply));
  for (const ids of reply.late.places)
    await steps.storeOnce(`${reply.messageId} ${ids.at}`, eventsOf(extras[ids.at], ids));
}

/**
 * Returns the events for the results that a request of Responses gives to built-in tools, such as a shell.
 * A call of an earlier run counts only if the provider keeps the conversation. A history has a made-up result for it.
 * @param {Steps} steps
 * @param {Json} request
 */
export async function builtInResults(steps, { input, previous_response_id, conversation }) {
  const items = objectsIn(input).filter(({ type }) => /(?<!(function|custom_tool)_call)_(output|response)$/.test(type));
  const earlier = items.length > 0 && (previous_response_id || conversation) ? await earlierCallsOf(steps) : [];
  const itemsByCall = new Map(items.map((item) => [item.call_id ?? item.approval_request_id, item]));
  const events = [];
  for (const [sentId, item] of itemsByCall) {
    const id = openCallsOf(steps).get(sentId) ?? earlier.find((call) => call.id === sentId)?.id;
    openCallsOf(steps).delete(sentId);
    if (id && !steps.toolPlaces.has(id)) events.push(resultEvent(id, JSON.stringify(item), { providerTool: true }));
  }
  return events;
}

/**
 * @param {import("./built-in-tools.js").Extra} extra
 * @param {ExtraIds} ids
 */
function eventsOf({ activity, id, name, args, result, failed }, { messageId = "", callId = "" }) {
  if (activity) return [{ type: "ACTIVITY_SNAPSHOT", messageId, activityType: activity.type, content: activity }];
  const metadata = { providerTool: true, providerCallId: id && id !== callId ? id : undefined };
  const call = name
    ? callEvents({ parentMessageId: messageId, toolCallId: callId, toolCallName: name, args: args ?? {}, metadata })
    : [];
  if (result === undefined) return call;
  return [
    ...call,
    resultEvent(callId, typeof result === "string" ? result : JSON.stringify(result, readable), {
      providerTool: true,
      failed: failed || undefined,
    }),
  ];
}

/**
 * Leaves out what only the provider can read. The record has it.
 * @this {Json}
 * @param {string} name
 * @param {unknown} value
 */
function readable(name, value) {
  return name.startsWith("encrypted_") || (name === "data" && this.type === "base64") ? undefined : value;
}
