// Rebuilds the response body for the provider's library from the reply that a step has stored (see reply-record.js).
// Every host does that, also the one that has fetched the reply. A frame is one JSON event of a stream.
//
// The `frames` of a stored reply are *joined*: their deltas are merged. *Echoed* fields are those in which a reply
// repeats its request. They are stored as null.
import { objectsIn } from "./providers/provider-json.js";
import { unpackFrames } from "./stream-packing.js";
/** @import { Json, ModelRequest } from "../types.js" */

/**
 * Returns the body that the library gets: JSON, or server-sent events.
 * @param {ModelRequest} request
 * @param {import("./reply-record.js").Reply} stored
 * @returns {Promise<{ json: string } | { events: string[] }>}
 */
export async function rebuildBody(request, stored) {
  // The echoed fields are filled in below, and the stored value must stay as it is.
  const { body, frames, sent: packedStream, echoed = [] } = stored.echoed ? structuredClone(stored) : stored;
  if (!frames) {
    setEchoedFields([body], echoed, request.body);
    return { json: JSON.stringify(body) };
  }
  // Without the provider's original stream, a stream is generated from the frames.
  const canUnpack = packedStream && "DecompressionStream" in globalThis;
  const stream = canUnpack ? await unpackFrames(packedStream, frames) : generateStream(request, frames);
  const responses = stream.map(({ response }) => response);
  setEchoedFields(responses, echoed, request.body);
  return request.wantsJsonArray ? { json: JSON.stringify(stream) } : { events: request.format.encodeEvents(stream) };
}

/**
 * Generates a stream from the joined frames of a reply. A request for a JSON list gets them as they are.
 * @type {(request: ModelRequest, frames: Json[]) => Json[]}
 */
export const generateStream = ({ format, body, wantsJsonArray }, frames) =>
  wantsJsonArray ? frames : [...format.generateStream(frames, body)];

/**
 * Sets the fields in which responses repeat their request. A field without a value becomes null.
 * @param {unknown[]} responses
 * @param {string[]} names
 * @param {Json} values
 */
export function setEchoedFields(responses, names, values) {
  for (const response of objectsIn(responses))
    for (const name of names) if (name in response) response[name] = values[name] ?? null;
}
