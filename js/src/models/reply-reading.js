// Reads the response of a model provider into the `Reply` that the step stores. While it reads, it passes the model's
// output on to the live events of the run, and to the meter of the call.
// Then it makes the ids of tool calls unique.
//
// A *frame* is one JSON event of a stream. The frames with the deltas "Take ", "a " and "coat." each become a live
// event. The `joiner` of the API's format merges them into one frame with "Take a coat.", and that is stored.
import { shortIdOf } from "../conversation/tool-call-ids.js";
import { canonicalJson, isObject } from "../json.js";
import { isUnfinished } from "./background-responses.js";
import { noReplyError, readOrFail, throwErrorIn } from "./model-error.js";
import { generateStream, setEchoedFields } from "./reply-rebuilding.js";
import { bodyOf } from "./reply-record.js";
import { done, framesOf } from "./providers/sse.js";
import { StreamFrames } from "./stream-compaction.js";
import { packFrames } from "./stream-packing.js";
import { hasCallsWithIds, replaceRepeatedIds, reserveCallIds } from "./tools/unique-tool-call-ids.js";
/** @import { Json, ModelRequest } from "../types.js" */
/** @import { Reply } from "./reply-record.js" */

/**
 * @typedef {{ key: string, meter?: import("../usage/call-meter.js").CallMeter }} Step
 * @typedef {Pick<import("./live-events.js").LiveEvents, "stream" | "bodySoFar">} LiveEvents
 */

/**
 * Reads a response with the status 200. It throws unless that is a whole reply.
 * @param {ModelRequest} request
 * @param {Response} response
 * @param {Step} step
 * @param {LiveEvents} [liveEvents]
 * @param {Set<string>} [takenIds] the ids that the reply's tool calls must not have. Their ids are added to it
 * @param {() => Promise<Array<{ id: string }>>} [earlierCalls] returns the tool calls of earlier runs that can still
 *   get a result. Their ids must not be reused either
 * @returns {Promise<Reply>}
 */
export async function readReply(
  request,
  response,
  step,
  liveEvents,
  takenIds = new Set(),
  earlierCalls = async () => [],
) {
  const { format } = request;
  /** @type {Reply} */
  const reply = { format: format.name, headers: keptHeaders(response) };
  const json = isEventStream(request, response) ? undefined : await response.json();
  const originalStream = new StreamFrames(format.deltaPatterns);
  if (isObject(json)) reply.body = readBody(request, json, step, liveEvents);
  else reply.frames = await readStream(request, framesIn(response, json), originalStream, step, liveEvents);

  // Make the ids of tool calls unique, in two ways. `replaceRepeatedIds` changes the reply, so the provider's library
  // sees the new ids. `callIds` are only for the log, which also needs short ids.
  const hasNewIds = hasCallsWithIds(reply) && replaceRepeatedIds(request, reply, step, await earlierCalls());
  const body = bodyOf(request, reply);
  const sentIds = format.callsOf(body).map(({ id }) => id);
  const shortIds = await Promise.all(sentIds.map((id) => shortIdOf(id) ?? id));
  const callIds = reserveCallIds(shortIds, takenIds, step);
  if (callIds.some((id, index) => id !== sentIds[index])) reply.callIds = callIds;

  const echoed = clearEchoedFields(request, body, originalStream.frames);
  if (echoed.length > 0) reply.echoed = echoed;

  // A replay should get the stream as it came, so store that too, if it is needed and still right.
  if (!reply.frames) return reply;
  if (hasNewIds) return reply; // the original stream has the old ids
  if (canBeGenerated(request, originalStream.frames, reply.frames)) return reply;
  return { ...reply, sent: await packFrames(originalStream.frames, reply.frames) };
}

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
 * Reads a reply without a stream, and returns it.
 * @param {ModelRequest} request
 * @param {Json} body
 * @param {Step} step
 * @param {LiveEvents} [liveEvents]
 */
function readBody(request, body, step, liveEvents) {
  const isFinished = !isUnfinished(request, body); // the provider may still work on it in the background
  step.meter?.add(body);
  if (isFinished) step.meter?.finish();
  throwUnlessReply(request, body);
  if (isFinished) for (const piece of request.format.piecesOf(body)) liveEvents?.stream(piece);
  return body;
}

/**
 * Throws if a JSON body is an error, or is not a reply in the format of its request.
 * @param {ModelRequest} request
 * @param {Json} body
 */
function throwUnlessReply({ format, polledResponse }, body) {
  // A program that retrieves a background response gets it even if it has failed, because the program expects that.
  if (!polledResponse) throwErrorIn(body);
  if (format.isReply(body)) return;
  // A body with `usage` does come from a model, but in an unknown form. Another attempt would not help.
  const isTransient = false;
  if (body.usage) throw noReplyError(`runlog cannot read this reply in the format ${format.name}`, 502, isTransient);
  throw new Error("the body is not the reply of a model");
}

/**
 * Returns the frames of a stream. They come as one JSON list, or as server-sent events.
 * @param {Response} response
 * @param {unknown} json its body, if that is JSON
 */
const framesIn = (response, json) => (Array.isArray(json) ? json : framesOf(/** @type {any} */ (response.body)));

/**
 * Reads a stream, and returns its frames with their deltas merged. It throws if the stream ends before the reply.
 * @param {ModelRequest} request
 * @param {Iterable<Json> | AsyncIterable<Json | typeof done>} frames
 * @param {StreamFrames} originalStream collects the frames in the provider's form, with known deltas joined
 * @param {Step} step
 * @param {LiveEvents} [liveEvents]
 */
async function readStream(request, frames, originalStream, step, liveEvents) {
  const joiner = request.format.newJoiner();
  if (liveEvents) liveEvents.bodySoFar = () => joiner.bodySoFar?.() ?? request.format.bodyOf(joiner.frames);
  let hasDoneFrame = false; // some APIs end a stream with `[DONE]`
  for await (const frame of frames) {
    hasDoneFrame = frame === done;
    if (frame === done) break;
    step.meter?.add(frame);
    throwErrorIn(frame);
    originalStream.add(frame);
    for (const piece of readOrFail(() => joiner.add(frame))) liveEvents?.stream(piece);
    if (joiner.isOver) break;
  }
  if (!joiner.isComplete(request.body, hasDoneFrame)) throw new Error("the stream has ended before the reply");
  step.meter?.finish();
  return joiner.frames;
}

/**
 * A reply can repeat fields of its request, such as the instructions. To save space, this sets them to null, and
 * returns their names. A replay fills them in from the request again.
 * @param {ModelRequest} request
 * @param {Json} body of the reply
 * @param {Json[]} originalFrames
 */
function clearEchoedFields(request, body, originalFrames) {
  const isInRequest = (/** @type {string} */ name) => (request.body[name] ?? null) !== null;
  const names = request.format.echoedFields?.filter((name) => isInRequest(name) && name in body) ?? [];
  const noValues = {};
  setEchoedFields([body, ...originalFrames.map((frame) => frame.response)], names, noValues);
  return names;
}

/**
 * Reports whether the joined frames give exactly the original stream again, which then need not be stored.
 * @param {ModelRequest} request
 * @param {Json[]} originalFrames
 * @param {Json[]} joinedFrames
 */
const canBeGenerated = (request, originalFrames, joinedFrames) =>
  canonicalJson(originalFrames) === canonicalJson(generateStream(request, joinedFrames));
