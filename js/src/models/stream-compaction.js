// A provider's library must get the same stream on each host, so a step stores the frames (JSON events) of the stream.
// Most frames are deltas with a few characters each, so this file saves space in two ways:
//
//   - `StreamFrames` merges consecutive deltas that differ only in their text: "Hel" and "lo" become "Hello". A frame
//     with unknown output stays as it came
//   - `packed` replaces long values with references into the merged reply, which is stored anyway, and compresses the
//     rest
import { isObject } from "../json.js";
import { fromBase64, toBase64 } from "../value-codec.js";
/** @import { Json } from "../types.js" */

/**
 * @typedef {Object} DeltaForm describes the deltas of one API. The patterns match the path of a field in a frame,
 *   without list indexes, such as `.choices.delta.content`
 * @property {RegExp} grows the fields that are concatenated: texts, and their lists of `logprobs`
 * @property {RegExp} [counts] the fields of which only the newest value matters, such as a sequence number
 * @property {RegExp} [lanes] the indexes of choices and tool calls. Their deltas can alternate, so each combination of
 *   indexes is a "lane" that is merged separately
 * @property {RegExp} says the fields with the model's output. A frame with an unknown field among these is not merged
 * @property {RegExp} [types] matches the `type` of the frames that can be deltas
 * @typedef {{ holder: Json, name: string, grows: boolean }} Slot the field `holder[name]` of a frame, which merging
 *   changes. If it `grows`, values are concatenated. Otherwise the newest value counts
 */

/** The fields that servers repeat beside each delta. They are not output, so they do not prevent merging. */
const labels = /\.(role|id|type|index|format|channel|closed|thought)$/;

/** The only field of a reference. It has the path of an equal value in the joined reply. */
const referenceField = "runlog.same";

/** Values up to this length get no reference. The compression deals with them. */
const shortChars = 300;

/** The limits before and after the compression. A larger stream is not stored, but rebuilt from the merged reply. */
const maxChars = 4_000_000;
const maxBytes = 300_000;

/** Collects the frames of one stream. */
export class StreamFrames {
  /** @type {Json[]} */
  frames = [];
  #form;
  /**
   * The last delta of each lane, into which the next one can be merged.
   * @type {Map<string, { kind: string, slots: Slot[] }>}
   */
  #lastDeltas = new Map();

  /** @param {DeltaForm} form */
  constructor(form) {
    this.#form = form;
  }

  /** @param {Json} given */
  add(given) {
    // Later deltas are merged into the frame, so work on a copy.
    const frame = JSON.parse(JSON.stringify(given));
    const delta = deltaIn(frame, this.#form);
    const last = delta && this.#lastDeltas.get(delta.lane);
    if (!last || last.kind !== delta.kind) {
      this.frames.push(frame);
      // A frame that is not a delta is a barrier: no later delta is merged into a frame before it.
      if (delta) this.#lastDeltas.set(delta.lane, delta);
      else this.#lastDeltas.clear();
      return;
    }
    // Merge the frame into the last delta of its lane. Deltas of one kind have the same slots, in the same order.
    for (const [at, { holder, name, grows }] of last.slots.entries()) {
      const value = delta.slots[at].holder[name];
      if (grows && Array.isArray(value)) holder[name].push(...value);
      else holder[name] = grows ? holder[name] + value : value;
    }
  }
}

/**
 * Analyses a frame, and returns undefined if it cannot be merged. Otherwise it returns its lane, its slots, and its
 * `kind`: a fingerprint of all but the values of the slots. Deltas with the same kind can be merged.
 * @param {Json} frame
 * @param {DeltaForm} form
 */
function deltaIn(frame, form) {
  if (form.types?.test(frame.type) === false) return undefined;
  const slots = /** @type {Slot[]} */ ([]);
  const kind = /** @type {unknown[]} */ ([]);
  // The paths of the fields whose values will be concatenated. A frame without any is not a delta.
  const grown = new Set();
  let lane = "";
  /**
   * Walks a part of the frame, fills the variables above, and reports whether all fields are known.
   * @type {(holder: Json, outer: string) => boolean}
   */
  const isKnown = (holder, outer) =>
    Object.entries(holder).every(([name, value]) => {
      const path = Array.isArray(holder) ? outer : `${outer}.${name}`;
      const isEmpty = value === null || value.length === 0;
      const isGrowingField = !isEmpty && !Array.isArray(holder) && form.grows.test(path);
      const hasExpectedType = path.includes(".logprobs") ? Array.isArray(value) : typeof value === "string";
      const grows = isGrowingField && hasExpectedType;
      kind.push([name, grows]);
      // The field is a slot, so its value is not a part of `kind`.
      if (grows || form.counts?.test(path)) {
        slots.push({ holder, name, grows });
        if (!grows) return true;
        if (grown.has(path)) return false; // one frame has several deltas for this text
        grown.add(path);
        return true;
      }
      // Any other list or object is walked in turn. In a list of text parts, neighbours are joined first.
      if (Array.isArray(value) && form.grows.test(`${path}.text`)) joinParts(value);
      if (!isEmpty && typeof value === "object") return isKnown(value, path);
      // Any other value must be equal in deltas that are merged. If it is output of the model, the frame is not merged.
      kind.push(value);
      if (form.lanes?.test(path)) lane += ` ${value}`;
      return isEmpty || !form.says.test(path) || labels.test(path);
    });
  const isDelta = isKnown(frame, "") && grown.size > 0;
  return isDelta ? { kind: JSON.stringify(kind), lane, slots } : undefined;
}

/**
 * Joins the neighbours in a list that differ only in their `text`. One frame can have several deltas.
 * @param {any[]} parts
 */
function joinParts(parts) {
  // Returns a part's JSON without its text, or false if the part has more than a text and labels.
  const kindOf = (/** @type {any} */ part) =>
    typeof part?.text === "string" &&
    Object.keys(part).every((name) => name === "text" || labels.test(`.${name}`)) &&
    JSON.stringify({ ...part, text: "" });
  for (let at = parts.length - 1; at > 0; at--) {
    const kind = kindOf(parts[at]);
    if (!kind || kind !== kindOf(parts[at - 1])) continue;
    const [removed] = parts.splice(at, 1);
    parts[at - 1].text += removed.text;
  }
}

/**
 * Returns the frames of a stream, compressed and as base64. It returns undefined if they are too large, if they contain
 * the name of the reference field, or if this runtime cannot compress.
 * @param {Json[]} sent the frames as `StreamFrames` has collected them
 * @param {Json[]} joined the merged reply, into which the references point
 */
export async function packed(sent, joined) {
  if (!globalThis.CompressionStream || JSON.stringify(sent).includes(`"${referenceField}":`)) return undefined;
  /** @type {Map<string, Array<string | number>>} */
  const paths = new Map();
  // This first walk replaces nothing. It only collects the path of each long value, by the value's JSON.
  replaceLongValues(joined, [], (json, path) => {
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
 * The inverse of `packed`.
 * @param {string} stored
 * @param {Json[]} joined
 * @returns {Promise<Json[]>}
 */
export async function unpacked(stored, joined) {
  const text = await pipeThrough(new DecompressionStream("deflate"), fromBase64(stored)).text();
  return JSON.parse(text, (_, value) => {
    // A reference looks like `{ "runlog.same": [0, "choices", 0] }`. Follow its path in the merged reply.
    const path = value?.[referenceField];
    const target = path?.reduce((/** @type {Json} */ holder, /** @type {string} */ key) => holder[key], joined);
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
