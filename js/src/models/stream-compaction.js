// A provider's library must get the same stream on each host, so a step stores the frames (JSON events) of the stream.
// Most frames are deltas with a few characters each. To save space, this file merges consecutive deltas that differ
// only in their text: "Hel" and "lo" become "Hello". A frame with unknown output stays as it came.
/** @import { Json } from "../types.js" */

/**
 * @typedef {Object} DeltaPatterns describes the deltas of one API. A pattern for fields matches the path of a field in
 *   a frame, without list indexes, such as `.choices.delta.content`
 * @property {RegExp} concatenatedFields the texts, and their lists of `logprobs`
 * @property {RegExp} [latestValueFields] those of which only the newest value matters, such as a sequence number
 * @property {RegExp} [indexFields] the indexes of choices and tool calls. Their deltas can alternate, so each
 *   combination of indexes is merged separately
 * @property {RegExp} outputFields all output of the model. A frame with output that is not concatenated is not merged
 * @property {RegExp} [eventTypes] matches the `type` of the frames that can be deltas
 *
 * @typedef {Object} MergedField the field `holder[name]` of a frame, which merging changes
 * @property {Json} holder
 * @property {string} name
 * @property {boolean} isConcatenated otherwise the newest value counts
 *
 * @typedef {Object} Delta a frame that can be merged
 * @property {string} indexes the values of its `indexFields`
 * @property {MergedField[]} mergedFields
 * @property {string} fingerprint of all but the values of those fields. Deltas with the same one can be merged
 */

/** The fields that servers repeat beside each delta. They are not output, so they do not prevent merging. */
const labels = /\.(role|id|type|index|format|channel|closed|thought)$/;

/** Collects the frames of one stream. */
export class StreamFrames {
  /** @type {Json[]} */
  frames = [];
  #patterns;
  /**
   * The deltas into which the next ones can be merged, by their `indexes`.
   * @type {Map<string, Delta>}
   */
  #lastDeltas = new Map();

  /** @param {DeltaPatterns} patterns */
  constructor(patterns) {
    this.#patterns = patterns;
  }

  /** @param {Json} given */
  add(given) {
    // Later deltas are merged into the frame, so work on a copy.
    const frame = JSON.parse(JSON.stringify(given));
    const delta = new DeltaReader(this.#patterns).read(frame);
    if (!delta) {
      // This frame is a barrier: no later delta is merged into a frame before it.
      this.frames.push(frame);
      this.#lastDeltas.clear();
      return;
    }
    const last = this.#lastDeltas.get(delta.indexes);
    if (last?.fingerprint === delta.fingerprint) {
      mergeInto(last, delta);
    } else {
      this.frames.push(frame);
      this.#lastDeltas.set(delta.indexes, delta);
    }
  }
}

/**
 * Merges a delta into one with the same fingerprint. The two have the same fields, in the same order.
 * @param {Delta} last
 * @param {Delta} next
 */
function mergeInto(last, next) {
  for (const [index, { holder, name, isConcatenated }] of last.mergedFields.entries()) {
    const value = next.mergedFields[index].holder[name];
    if (!isConcatenated) holder[name] = value;
    else if (Array.isArray(value)) holder[name].push(...value);
    else holder[name] += value;
  }
}

/** Walks through the fields of one frame. Each `#read…` method reports whether the frame can still be merged. */
class DeltaReader {
  #patterns;
  #indexes = "";
  /** @type {MergedField[]} */
  #mergedFields = [];
  /** @type {unknown[]} */
  #fingerprint = [];
  #concatenatedPaths = new Set();

  /** @param {DeltaPatterns} patterns */
  constructor(patterns) {
    this.#patterns = patterns;
  }

  /**
   * @param {Json} frame
   * @returns {Delta | undefined} undefined if the frame cannot be merged
   */
  read(frame) {
    if (this.#patterns.eventTypes?.test(frame.type) === false) return undefined;
    if (!this.#readFields(frame, "") || this.#concatenatedPaths.size === 0) return undefined;
    return { indexes: this.#indexes, mergedFields: this.#mergedFields, fingerprint: JSON.stringify(this.#fingerprint) };
  }

  /**
   * @param {Json} holder an object or a list
   * @param {string} path of the holder
   * @returns {boolean}
   */
  #readFields(holder, path) {
    const isList = Array.isArray(holder);
    return Object.keys(holder).every((name) => this.#readField(holder, name, isList ? path : `${path}.${name}`));
  }

  /**
   * @param {Json} holder
   * @param {string} name
   * @param {string} path of the field
   */
  #readField(holder, name, path) {
    const { concatenatedFields, latestValueFields } = this.#patterns;
    const value = holder[name];
    const isConcatenated = !Array.isArray(holder) && concatenatedFields.test(path) && canConcatenate(value, path);
    this.#fingerprint.push([name, isConcatenated]);
    if (isConcatenated || latestValueFields?.test(path))
      return this.#readMergedField({ holder, name, isConcatenated }, path);

    // A list such as `parts: [{ text: "Hel" }, { text: "lo" }]` has several deltas in one frame. Join them first.
    const isListOfTexts = Array.isArray(value) && concatenatedFields.test(`${path}.text`);
    if (isListOfTexts) joinParts(value);
    if (typeof value === "object" && !isEmpty(value)) return this.#readFields(value, path);
    return this.#readFixedValue(value, path);
  }

  /**
   * @param {MergedField} field
   * @param {string} path
   */
  #readMergedField(field, path) {
    this.#mergedFields.push(field);
    if (!field.isConcatenated) return true;
    if (this.#concatenatedPaths.has(path)) return false; // one frame has several deltas for this text
    this.#concatenatedPaths.add(path);
    return true;
  }

  /**
   * Reads a value that must be equal in deltas that are merged. If it is output of the model, merging would lose it.
   * @param {unknown} value
   * @param {string} path
   */
  #readFixedValue(value, path) {
    const { indexFields, outputFields } = this.#patterns;
    this.#fingerprint.push(value);
    if (indexFields?.test(path)) this.#indexes += ` ${value}`;
    // A value does not prevent merging if it is empty, is no output, or is only a label.
    return isEmpty(value) || !outputFields.test(path) || labels.test(path);
  }
}

/** @param {any} value */
const isEmpty = (value) => value === null || value.length === 0;

/**
 * Reports whether a field has content of the expected type: a list for `logprobs`, and otherwise a string.
 * @param {unknown} value
 * @param {string} path
 */
function canConcatenate(value, path) {
  if (isEmpty(value)) return false;
  return path.includes(".logprobs") ? Array.isArray(value) : typeof value === "string";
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
