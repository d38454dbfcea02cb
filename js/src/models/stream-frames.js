// Stores a stream as the provider has sent it, so that a library gets the same frames on each host. To save space,
// deltas of a known form are joined. All other frames stay as they came.
import { isObject } from "../json.js";
import { fromBase64, toBase64 } from "../value-codec.js";
/** @import { Json } from "../types.js" */

/**
 * @typedef {Object} DeltaForm Each pattern takes the path of a field of a frame, without the indexes of lists:
 *   `.choices.delta.content`.
 * @property {RegExp} grows the texts that the next delta continues, and their lists of `logprobs`
 * @property {RegExp} [counts] bookkeeping, of which only the newest value matters
 * @property {RegExp} [lanes] the indexes of choices and calls, whose deltas can alternate. Each has its own lane
 * @property {RegExp} says the fields with the model's output. An unknown field there makes the frame unknown
 * @property {RegExp} [types] takes the `type` of a frame. No other frame is a delta
 * @typedef {{ holder: Json, name: string, grows: boolean }} Slot a field in which deltas of one kind differ
 */

/** Servers repeat these beside each delta. */
const labels = /\.(role|id|type|index|format|channel|closed|thought)$/;

/** The only field of a reference. It has the path of an equal value in the joined reply. */
const reference = "runlog.same";

/** The compression takes care of shorter values. */
const shortChars = 300;

/** A stream that adds more to its record, before or after the compression, is rebuilt from the joined reply. */
const mostChars = 4_000_000;
const mostBytes = 300_000;

/** Collects the frames of one stream. */
export class StreamFrames {
  /** @type {Json[]} */
  frames = [];
  #form;
  /**
   * The delta that each lane can continue.
   * @type {Map<string, { kind: string, slots: Slot[] }>}
   */
  #open = new Map();

  /** @param {DeltaForm} form */
  constructor(form) {
    this.#form = form;
  }

  /** @param {Json} given */
  add(given) {
    const frame = JSON.parse(JSON.stringify(given));
    const delta = deltaIn(frame, this.#form);
    const last = delta && this.#open.get(delta.lane);
    if (!last || last.kind !== delta.kind) {
      this.frames.push(frame);
      if (delta) this.#open.set(delta.lane, delta);
      else this.#open.clear();
      return;
    }
    for (const [at, { holder, name, grows }] of last.slots.entries()) {
      const value = delta.slots[at].holder[name];
      if (grows && Array.isArray(value)) holder[name].push(...value);
      else holder[name] = grows ? holder[name] + value : value;
    }
  }
}

/**
 * Reads a frame, if that is a delta of the known form. Two deltas have the same kind if they differ only in their
 * slots.
 * @param {Json} frame
 * @param {DeltaForm} form
 */
function deltaIn(frame, form) {
  if (form.types?.test(frame.type) === false) return undefined;
  const slots = /** @type {Slot[]} */ ([]);
  const kind = /** @type {unknown[]} */ ([]);
  const grown = new Set();
  let lane = "";
  /** @type {(holder: Json, outer: string) => boolean} */
  const isKnown = (holder, outer) =>
    Object.entries(holder).every(([name, value]) => {
      const path = Array.isArray(holder) ? outer : `${outer}.${name}`;
      const isEmpty = value === null || value.length === 0;
      const grows =
        !isEmpty &&
        !Array.isArray(holder) &&
        form.grows.test(path) &&
        (path.includes(".logprobs") ? Array.isArray(value) : typeof value === "string");
      kind.push([name, grows]);
      if (grows || form.counts?.test(path)) {
        slots.push({ holder, name, grows });
        if (!grows) return true;
        if (grown.has(path)) return false; // one frame has several deltas for this text
        grown.add(path);
        return true;
      }
      if (Array.isArray(value) && form.grows.test(`${path}.text`)) joinParts(value);
      if (!isEmpty && typeof value === "object") return isKnown(value, path);
      kind.push(value);
      if (form.lanes?.test(path)) lane += ` ${value}`;
      return isEmpty || !form.says.test(path) || labels.test(path);
    });
  return isKnown(frame, "") && grown.size > 0 ? { kind: JSON.stringify(kind), lane, slots } : undefined;
}

/**
 * Joins the neighbours in a list that differ only in their `text`. One frame can have several deltas.
 * @param {any[]} parts
 */
function joinParts(parts) {
  const kindOf = (/** @type {any} */ part) =>
    typeof part?.text === "string" &&
    Object.keys(part).every((name) => name === "text" || labels.test(`.${name}`)) &&
    JSON.stringify({ ...part, text: "" });
  for (let at = parts.length - 1; at > 0; at--)
    if (kindOf(parts[at]) && kindOf(parts[at]) === kindOf(parts[at - 1]))
      parts[at - 1].text += parts.splice(at, 1)[0].text;
}

/**
 * Returns the stored form of a stream, unless it has none. Frames repeat most of each other, so they are compressed.
 * @param {Json[]} sent
 * @param {Json[]} joined
 */
export async function packed(sent, joined) {
  if (!globalThis.CompressionStream || JSON.stringify(sent).includes(`"${reference}":`)) return undefined;
  /** @type {Map<string, Array<string | number>>} */
  const paths = new Map();
  mapLong(joined, [], (json, path) => {
    paths.set(json, path);
  });
  const text = JSON.stringify(
    mapLong(sent, [], (json) => (paths.has(json) ? { [reference]: paths.get(json) } : undefined)),
  );
  if (text.length > mostChars) return undefined;
  const bytes = new Uint8Array(await through(new CompressionStream("deflate"), text).arrayBuffer());
  return bytes.length <= mostBytes ? toBase64(bytes) : undefined;
}

/**
 * Returns the frames that `packed` has got.
 * @param {string} stored
 * @param {Json[]} joined
 * @returns {Promise<Json[]>}
 */
export async function unpacked(stored, joined) {
  const text = await through(new DecompressionStream("deflate"), fromBase64(stored)).text();
  return JSON.parse(
    text,
    (_, value) =>
      value?.[reference]?.reduce((/** @type {Json} */ holder, /** @type {string} */ key) => holder[key], joined) ??
      value,
  );
}

/** @type {(transform: any, content: any) => Response} */
const through = (transform, content) => new Response(new Response(content).body?.pipeThrough(transform));

/**
 * Copies JSON, and replaces the long values for which a function returns something.
 * @param {any} value
 * @param {Array<string | number>} path
 * @param {(json: string, path: Array<string | number>) => unknown} replacement
 * @returns {any}
 */
function mapLong(value, path, replacement) {
  const json = JSON.stringify(value) ?? "";
  if (json.length <= shortChars) return value;
  const inner = (/** @type {unknown} */ part, /** @type {string | number} */ key) =>
    mapLong(part, [...path, key], replacement);
  const replaced = replacement(json, path);
  if (replaced !== undefined) return replaced;
  if (isObject(value))
    return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, inner(part, name)]));
  return Array.isArray(value) ? value.map(inner) : value;
}
