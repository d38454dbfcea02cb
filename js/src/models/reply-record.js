// Reads the reply of a model into the value that its step stores (`readReply`), and rebuilds the response body for the
// provider's library from that value (`rebuilt`). A frame is one JSON event of a stream. To join frames is to merge
// their deltas. Extras are the built-in tool calls, cited sources and files of a reply.
//
// The stored value must stay stable. It has `format`, the request's id in `headers`, and either the reply's `body` or
// the joined `frames` of a stream:
//
//   - `chat`: one chunk with all choices
//   - `responses`: the last event. Fields that repeat the request are null, also in a `body`, and `echoed` names them
//   - `anthropic`: all events but `ping`. A block is one entry with `index`, `content_block` and `deltas`
//   - `gemini`: one response. A part with a signature is not joined
//
// It can have these fields:
//
//   - `sent`: the stream as it came, with known deltas joined. It is a JSON list of frames, compressed with zlib, as
//     base64. In it, `{"runlog.same":PATH}` means a value in `frames`. Without `sent`, the stream is rebuilt from `frames`
//   - `late`: the built-in tools, sources and files that did not fit into the record's append. Each of its `places` has
//     the number `at` among these extras, and ids. A host of the run `runId` appends those without a `shown` record
//   - `openCalls`: the built-in tools without a result, each with the provider's id and that of the conversation
//   - `background`: the `id`, `model` and `isSilent` of a response that was queued. The retrieval that has shown it
//     adds `hasEnded`
//   - `callIds`: the conversation's call ids, if those of the reply differ
//   - `askedAt`: for a reply with calls, a digest of the results in its request. A request with the same results has
//     none for these calls
//   - `model`, `messageId`: how the node finds the reply for a prompt, together with `format`. It then reads `body` or
//     `frames`
//   - `attachments`: the digests of the prompt's last 32 attachments. A prompt without any has `textOnly` instead
//   - `promptFor`: the models for which this call shows whether the attachments work. The first is the model that was
//     asked. Suppose that a run calls `historyFor` only for `a`, and then asks `b`. The list is then `["b","a"]`, because
//     `b` gets the history of `a`. A record without a name counts for all models
//   - `signedWith`: the digest of the system prompt and the tools of a request to Anthropic
//
// Anthropic's thinking has that digest in `metadata["runlog.signedWith"]`, and the digest of the request's messages in
// `runlog.signedAfter`. If an adapter shortens the id of a call, it keeps the original in the call's metadata.
//
// A failure has the `cause` `ModelError`, with `status`, and the body as `message`. Its `code` is `model_refused` or
// `model_aborted`. If the library had already got the head of a stream, the code is `model_broke_off`.
//
// These further steps belong to model calls:
//
//   - `call:…`: a durable tool outside the conversation
//   - `call:NAME:DIGEST:unsure`: a durable tool that fits several calls. The next request gives these calls their
//     results, as it does for a tool that is not durable. A `shown` record follows each such result
//   - `history:results`: the log position up to which a history takes results for the calls of earlier runs
//   - `denial:CALL`: a stored denial
import { asSent, shortIdOf } from "../conversation/call-ids.js";
import { canonicalJson, isObject } from "../json.js";
import { isUnfinished } from "./background-responses.js";
import { throwErrorIn, noReplyError, readOrFail } from "./failures.js";
import { objectsIn, sum } from "./wire.js";
import { StreamFrames, packed, unpacked } from "./stream-compaction.js";
import { done, framesOf } from "./sse.js";
/** @import { Attempt, Json, ModelRequest } from "../types.js" */

/**
 * @typedef {Object} Reply
 * @property {string} format
 * @property {Record<string, string>} headers
 * @property {Json} [body] of a reply without a stream
 * @property {Json[]} [frames] of a stream, joined
 * @property {string} [sent] the stream as it came, packed. Without it, the stream is rebuilt from `frames`
 * @property {string[]} [echoed] the fields that have repeated the request, and are null
 * @property {string} [signedWith] for Anthropic: the digest of the system prompt and the tools
 * @property {true} [textOnly] the prompt had no attachment
 * @property {string[]} [attachments]
 * @property {string} [model] as the request has named it
 * @property {string} [messageId] the ids of its messages begin with this. A reply outside the conversation has none
 * @property {string} [askedAt] a digest of the tool results in its request
 * @property {string[]} [callIds] the ids of the calls in the conversation, if they are not those of the provider
 * @property {Array<[unknown, string]>} [openCalls] the calls of built-in tools without a result: the id of the
 *   provider, and that in the conversation
 * @property {{ runId: string, places: import("./built-in-tool-events.js").ExtraIds[] }} [late] the extras that are
 *   appended after the step record
 * @property {import("./background-responses.js").Background} [background]
 */

/**
 * Returns the only header that is stored: the provider's request id.
 * @param {Response} response
 */
export const keptHeaders = ({ headers }) =>
  Object.fromEntries([...headers].filter(([name]) => name === "x-request-id" || name === "request-id"));

/**
 * Reports whether a response is a stream. If the request asks for one, all but JSON counts, because some servers do not
 * name the type.
 * @param {ModelRequest} request
 * @param {Response} response
 */
export const isEventStream = ({ streams }, { headers }) =>
  streams
    ? !/\bjson\b/i.test(headers.get("content-type") ?? "")
    : /event-stream/i.test(headers.get("content-type") ?? "");

/**
 * Reads a response with the status 200. It throws unless that is a whole reply.
 * @param {ModelRequest} request
 * @param {Response} response
 * @param {Pick<Attempt["step"], "key" | "usage">} step
 * @param {Pick<import("./live-events.js").LiveEvents, "stream">} [liveEvents]
 * @param {Set<string>} [taken] the ids that the reply's tool calls must not have. Their ids are added to it
 * @param {() => Promise<Array<{ id: string }>>} [earlierCalls] returns the tool calls of earlier runs that can still
 *   get a result. Their ids must not be reused either
 * @returns {Promise<Reply>}
 */
export async function readReply(request, response, step, liveEvents, taken = new Set(), earlierCalls = async () => []) {
  const { format } = request;
  /** @type {Reply} */
  const reply = { format: format.name, headers: keptHeaders(response) };
  const whole = isEventStream(request, response) ? undefined : await response.json();
  // `sent` collects the frames as the provider has sent them, while `reply.frames` gets the merged form.
  const sent = new StreamFrames(format.deltas);
  if (isObject(whole)) {
    // A response is unfinished while the provider still works on it in the background.
    if (!isUnfinished(request, whole)) countTokens(step, request, whole);
    throwUnlessReply(request, whole);
    reply.body = whole;
    if (!isUnfinished(request, whole)) for (const piece of format.piecesOf(whole)) liveEvents?.stream(piece);
  } else {
    // The frames come as server-sent events, or as one JSON list.
    const frames = Array.isArray(whole) ? whole : framesOf(/** @type {any} */ (response.body));
    reply.frames = await joined(request, frames, sent, step, liveEvents);
  }

  // Replace the ids of tool calls that the provider has used before. The library sees these new ids.
  const newId = (/** @type {number} */ at) => `call_${step.key.slice(0, 16)}_${at}`;
  const hasNewIds =
    findToolCalls(reply.body ?? reply.frames).length > 0 &&
    replaceRepeatedIds(request, reply, newId, await earlierCalls());
  const body = bodyOf(request, reply);

  // Choose the ids for the conversation, which must be short and unique. The library does not see these.
  const ids = format.callsOf(body).map(({ id }) => id);
  const short = await Promise.all(ids.map((id) => shortIdOf(id) ?? id));
  const callIds = short.map((id, at) => {
    // An id is usable if it is not empty, is the first of its value in this reply, and no open call has it.
    const isUsable = typeof id === "string" && id !== "" && short.indexOf(id) === at && !taken.has(id);
    return isUsable ? id : newId(at);
  });
  for (const id of callIds) taken.add(id);
  if (callIds.some((id, at) => id !== ids[at])) reply.callIds = callIds;

  // Save space: drop the fields that repeat the request, and store the original frames only if they cannot be rebuilt.
  const echoed = format.echoes?.filter((name) => (request.body[name] ?? null) !== null && name in body) ?? [];
  if (echoed.length > 0) reply.echoed = echoed;
  setEchoes([body, ...sent.frames.map((frame) => frame.response)], echoed, {});
  const canBeRebuilt = (/** @type {Json[]} */ frames) =>
    canonicalJson(sent.frames) === canonicalJson(streamOf(request, frames));
  // If ids were replaced, the original frames still have the old ids. So they must not be stored.
  if (!reply.frames || hasNewIds || canBeRebuilt(reply.frames)) return reply;
  return { ...reply, sent: await packed(sent.frames, reply.frames) };
}

/**
 * Throws if a JSON body is an error, or is not a reply in the format of its request.
 * @param {ModelRequest} request
 * @param {Json} body
 */
function throwUnlessReply({ format, retrieves }, body) {
  // A program that retrieves a background response gets it even if it has failed, because the program expects that.
  if (!retrieves) throwErrorIn(body);
  if (format.isReply(body)) return;
  // A body with `usage` does come from a model, but has a form that this package does not know.
  if (body.usage) throw noReplyError(`runlog cannot read this reply in the format ${format.name}`, 502, false);
  throw new Error("the body is not the reply of a model");
}

/**
 * Sets the fields in which responses repeat their request. A field without a value becomes null.
 * @param {unknown[]} responses
 * @param {string[]} names
 * @param {Json} values
 */
function setEchoes(responses, names, values) {
  for (const response of objectsIn(responses))
    for (const name of names) if (name in response) response[name] = values[name] ?? null;
}

/**
 * Gives a tool call a new id if its id was used before, and reports whether it has changed the reply. A history must
 * have unique ids, so the prompts of later runs would otherwise differ from those of this run. Nothing changes if the
 * provider keeps the conversation, because it then needs its own ids.
 * @param {ModelRequest} request
 * @param {Reply} reply
 * @param {(at: number) => string} newId
 * @param {Array<{ id: string }>} earlier
 */
function replaceRepeatedIds({ body }, reply, newId, earlier) {
  const providerKeepsConversation = body.previous_response_id || body.conversation || body.thread;
  const hasSeveralChoices = body.n > 1;
  if (providerKeepsConversation || hasSeveralChoices) return false;
  const used = new Set([
    ...findToolCalls(body.messages ?? body.input).map(([call, name]) => call[name]),
    // `asSent` removes the suffix that the transcript adds to a reused id.
    ...earlier.map(({ id }) => asSent(id)),
  ]);
  let hasChanged = false;
  for (const [at, [call, name]] of findToolCalls(reply.body ?? reply.frames).entries()) {
    if (call[name] && used.has(call[name])) {
      call[name] = newId(at);
      hasChanged = true;
    }
    used.add(call[name]);
  }
  return hasChanged;
}

/**
 * Finds the tool calls of OpenAI and Anthropic in any JSON. It returns each call with the name of its id field.
 * @param {unknown} value
 * @returns {Array<[Json, string]>}
 */
function findToolCalls(value) {
  if (!isObject(value)) return Array.isArray(value) ? value.flatMap(findToolCalls) : [];
  if (value.type === "tool_use") return [[value, "id"]];
  if (value.type === "function_call" || value.type === "custom_tool_call") return [[value, "call_id"]];
  if (value.tool_calls) return objectsIn(value.tool_calls).map((call) => [call, "id"]);
  // These fields lead from a reply, a frame or a message of any of these APIs down to its tool calls.
  return ["choices", "message", "delta", "response", "output", "content", "content_block"].flatMap((name) =>
    findToolCalls(value[name]),
  );
}

/**
 * Reads a stream, and returns its joined frames. It throws if the stream ends before the reply.
 * @param {ModelRequest} request
 * @param {Iterable<Json> | AsyncIterable<Json | typeof done>} frames
 * @param {StreamFrames} sent
 * @param {Parameters<typeof readReply>[2]} step
 * @param {Parameters<typeof readReply>[3]} liveEvents
 */
async function joined(request, frames, sent, step, liveEvents) {
  // The joiner merges the frames. For each frame, it returns the pieces of the reply that readers see live.
  const joiner = request.format.joiner();
  let isDone = false;
  try {
    for await (const frame of frames) {
      isDone = frame === done;
      if (frame === done) break;
      throwErrorIn(frame);
      sent.add(frame);
      for (const piece of readOrFail(() => joiner.add(frame))) liveEvents?.stream(piece);
      if (joiner.isOver) break;
    }
  } finally {
    countTokens(step, request, request.format.bodyOf(joiner.frames)); // half a reply has a price, too
  }
  if (!joiner.isComplete(request.body, isDone)) throw new Error("the stream has ended before the reply");
  return joiner.frames;
}

/**
 * Reports the token usage of a reply to its step.
 * @param {Parameters<typeof readReply>[2]} step
 * @param {ModelRequest} request
 * @param {Json} body
 */
function countTokens(step, { format, model: requestedModel }, body) {
  for (const { model, ...counts } of format.usageOf(body)) {
    const valid = Object.fromEntries(
      Object.entries(counts).filter(([, count]) => Number.isSafeInteger(count) && Number(count) >= 0),
    );
    const totalTokens = Number(valid.totalTokens) || sum(valid.inputTokens, valid.outputTokens);
    step.usage({
      provider: format.provider,
      model: [model, requestedModel].find((name) => typeof name === "string" && name !== ""),
      ...valid,
      totalTokens,
    });
  }
}

/**
 * @param {Pick<ModelRequest, "format">} request
 * @param {Reply} reply
 */
export const bodyOf = ({ format }, { body, frames = [] }) => body ?? format.bodyOf(frames);

/**
 * Returns the tool calls of a reply. `id` is the id in the conversation, and `sentId` the one that the library knows.
 * @param {Pick<ModelRequest, "format">} request
 * @param {Reply} reply
 */
export const callsIn = (request, reply) =>
  request.format.callsOf(bodyOf(request, reply)).map(({ id, name, args }, at) => ({
    id: reply.callIds?.[at] ?? String(id),
    sentId: id,
    name: String(name || "unnamed"),
    args: (typeof args === "string" ? args : JSON.stringify(args)) || "{}",
  }));

/**
 * Returns the body that the library gets.
 * @param {ModelRequest} request
 * @param {Reply} stored
 * @returns {Promise<{ json: string } | { events: string[] }>}
 */
export async function rebuilt(request, stored) {
  // `setEchoes` changes its argument, and the stored value must stay as it is.
  const { body, frames, sent, echoed = [] } = stored.echoed ? structuredClone(stored) : stored;
  let stream;
  if (frames) {
    const canUnpack = sent && "DecompressionStream" in globalThis;
    stream = canUnpack ? await unpacked(sent, frames) : streamOf(request, frames);
  }
  setEchoes(stream?.map(({ response }) => response) ?? [body], echoed, request.body);
  // With `isList`, the library expects the frames as one JSON list instead of server-sent events.
  return stream && !request.isList
    ? { events: request.format.eventsOf(stream) }
    : { json: JSON.stringify(stream ?? body) };
}

/** @type {(request: ModelRequest, frames: Json[]) => Json[]} */
const streamOf = ({ format, body, isList }, frames) => (isList ? frames : [...format.streamOf(frames, body)]);
