// The step of a model call stores a streamed reply twice: merged into one reply, and as the frames (JSON events) that
// the provider has sent. This file makes the second copy small. It replaces long values with references into the merged
// reply, and compresses the rest.
import { isObject } from "../json.js";
import { fromBase64, toBase64 } from "../value-codec.js";
/** @import { Json } from "../types.js" */

/** The only field of a reference. It has the path of an equal value in the merged reply. */
const referenceField = "runlog.same";

/** Values up to this length get no reference. The compression deals with them. */
const shortChars = 300;

/** The limits before and after the compression. A larger stream is not stored, but rebuilt from the merged reply. */
const maxChars = 4_000_000;
const maxBytes = 300_000;

/**
 * Returns the frames of a stream, compressed and as base64. It returns undefined if they are too large, if they contain
 * the name of the reference field, or if this runtime cannot compress.
 * @param {Json[]} sent the frames as `StreamFrames` has collected them
 * @param {Json[]} merged the merged reply, into which the references point
 */
export async function packFrames(sent, merged) {
  if (!globalThis.CompressionStream || JSON.stringify(sent).includes(`"${referenceField}":`)) return undefined;
  /** @type {Map<string, Array<string | number>>} */
  const paths = new Map();
  // This first walk replaces nothing. It only collects the path of each long value, by the value's JSON.
  replaceLongValues(merged, [], (json, path) => {
    paths.set(json, path);
  });
  const text = JSON.stringify(
    replaceLongValues(sent, [], (json) => (paths.has(json) ? { [referenceField]: paths.get(json) } : undefined)),
  );
  if (text.length > maxChars) return undefined;
  const bytes = new Uint8Array(await pipeThrough(new CompressionStream("deflate"), text).arrayBuffer());
  return bytes.length <= maxBytes ? toBase64(bytes) : undefined;
}

/**
 * The inverse of `packFrames`.
 * @param {string} stored
 * @param {Json[]} merged
 * @returns {Promise<Json[]>}
 */
export async function unpackFrames(stored, merged) {
  const text = await pipeThrough(new DecompressionStream("deflate"), fromBase64(stored)).text();
  return JSON.parse(text, (_, value) => {
    // A reference looks like `{ "runlog.same": [0, "choices", 0] }`. Follow its path in the merged reply.
    const path = value?.[referenceField];
    const target = path?.reduce((/** @type {Json} */ holder, /** @type {string} */ key) => holder[key], merged);
    return target ?? value;
  });
}

/** @type {(transform: any, content: any) => Response} */
const pipeThrough = (transform, content) => new Response(new Response(content).body?.pipeThrough(transform));

/**
 * Copies JSON, and replaces the long values for which a function returns something.
 * @param {any} value
 * @param {Array<string | number>} path
 * @param {(json: string, path: Array<string | number>) => unknown} replacement
 * @returns {any}
 */
function replaceLongValues(value, path, replacement) {
  const json = JSON.stringify(value) ?? "";
  if (json.length <= shortChars) return value;
  const inner = (/** @type {unknown} */ part, /** @type {string | number} */ key) =>
    replaceLongValues(part, [...path, key], replacement);
  const replaced = replacement(json, path);
  if (replaced !== undefined) return replaced;
  if (isObject(value))
    return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, inner(part, name)]));
  return Array.isArray(value) ? value.map(inner) : value;
}
