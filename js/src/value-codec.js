// Stores the results of steps as JSON, and restores them. JSON has no type for some values, such as bytes or a BigInt.
// So `encode` also returns a list with the type and the path of each such value. For example, `{ id: 1n }` becomes
// `{"id":"1"}` with the list `[["bigint", "id"]]`. The list also names the fields that JSON drops: see lost-fields.js.
import { notJsonError, rejectLostContent, rejectLostGetters } from "./json-loss.js";
import { LostFields, guardLostFields } from "./lost-fields.js";

/** @typedef {Array<[type: string, ...path: string[]] | import("./lost-fields.js").LostEntry>} Types */

/** The metadata key under which the result of a tool or a run has its list of types. */
export const typesKey = "runlog.types";

const { Buffer } = /** @type {any} */ (globalThis);

/** `String.fromCharCode` gets this many bytes at once, because the number of arguments is limited. */
const chunkBytes = 8192;

/** @param {ArrayBufferView} view */
export function toBase64({ buffer, byteOffset, byteLength }) {
  if (Buffer) return Buffer.from(buffer, byteOffset, byteLength).toString("base64");
  const bytes = new Uint8Array(buffer, byteOffset, byteLength);
  let text = "";
  for (let start = 0; start < bytes.length; start += chunkBytes) {
    text += String.fromCharCode(...bytes.subarray(start, start + chunkBytes));
  }
  return btoa(text);
}

/** @param {string} text */
export const fromBase64 = (text) =>
  Buffer ? new Uint8Array(Buffer.from(text, "base64")) : Uint8Array.from(atob(text), (char) => char.charCodeAt(0));

/**
 * @typedef {Object} Codec converts the values of one type
 * @property {(value: any) => boolean} matches
 * @property {(value: any) => unknown} toJson
 * @property {(json: any) => unknown} fromJson
 */

/**
 * Every step preserves these types. Their names are stored in the log.
 * @type {Record<string, Codec>}
 */
const basicCodecs = {
  bigint: { matches: (value) => typeof value === "bigint", toJson: String, fromJson: BigInt },
  Buffer: {
    matches: (value) => Buffer?.isBuffer(value),
    toJson: toBase64,
    fromJson: (json) => Buffer?.from(json, "base64") ?? fromBase64(json),
  },
  Uint8Array: { matches: (value) => value instanceof Uint8Array, toJson: toBase64, fromJson: fromBase64 },
  ArrayBuffer: {
    matches: (value) => value instanceof ArrayBuffer,
    toJson: (value) => toBase64(new Uint8Array(value)),
    fromJson: (json) => fromBase64(json).buffer,
  },
};

/** These typed arrays are stored as lists of numbers. */
const typedArrays = [
  Int8Array,
  Uint8ClampedArray,
  Int16Array,
  Uint16Array,
  Int32Array,
  Uint32Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
];

/**
 * @param {(typeof typedArrays)[number]} TypedArray
 * @returns {Codec}
 */
const typedArrayCodec = (TypedArray) => ({
  matches: (value) => value instanceof TypedArray,
  toJson: (value) => Array.from(value),
  fromJson: (json) => new TypedArray(json),
});

/**
 * The tools of a framework preserve more types, because the framework uses their results before they become JSON.
 * @type {Record<string, Codec>}
 */
const allCodecs = {
  ...basicCodecs,
  Date: {
    matches: (value) => value instanceof Date,
    toJson: (value) => value.toJSON(),
    fromJson: (json) => new Date(json ?? NaN), // an invalid Date is stored as null
  },
  URL: { matches: (value) => value instanceof URL, toJson: String, fromJson: (json) => new URL(json) },
  Map: { matches: (value) => value instanceof Map, toJson: (value) => [...value], fromJson: (json) => new Map(json) },
  Set: { matches: (value) => value instanceof Set, toJson: (value) => [...value], fromJson: (json) => new Set(json) },
  number: {
    matches: (value) => typeof value === "number" && !Number.isFinite(value),
    toJson: String,
    fromJson: Number,
  },
  ...Object.fromEntries(typedArrays.map((type) => [type.name, typedArrayCodec(type)])),
};

const basicEntries = Object.entries(basicCodecs);
const allEntries = Object.entries(allCodecs);

/**
 * Returns the JSON of a value. Bytes become base64, and a BigInt a string with its digits.
 * @param {unknown} value
 * @param {boolean} [exact] also preserves the types that a framework needs
 * @returns {{ json: string, types?: Types }}
 */
export function encode(value, exact) {
  if (typeof value === "string") return { json: JSON.stringify(value) };
  const codecs = exact ? allEntries : basicEntries;
  const lost = new LostFields();
  /** @type {Types} */
  const types = [];
  /**
   * The stack of the values that are being written, the outermost first. Their keys are the current path.
   * @type {Array<{ key: string, written: unknown, original: unknown }>}
   */
  const stack = [];
  const currentPath = () => stack.slice(1).map((outer) => outer.key); // the root has no key

  /**
   * @this {any} the object that has the key
   * @param {string} key
   * @param {unknown} converted the result of the value's `toJSON`, or else the value
   */
  function replacer(key, converted) {
    const original = this[key];
    if (typeof original === "string" || Number.isFinite(original)) return converted;
    // A replacer is not called at the end of an object. So the finished objects leave the stack here.
    while (stack.length > 0 && stack.at(-1)?.written !== this) stack.pop();

    const entry = codecs.find(([, { matches }]) => matches(original) || matches(converted));
    if (!entry) {
      stack.push({ key, written: converted, original });
      if (typeof converted === "object" && converted !== null) lost.add(converted, currentPath);
      return converted;
    }

    // A codec returns a new value each time, so `JSON.stringify` would not notice a cycle.
    if (stack.some((outer) => outer.original === original))
      throw new TypeError("Converting circular structure to JSON");
    const [typeName, codec] = entry;
    const written = codec.toJson(codec.matches(original) ? original : converted);
    stack.push({ key, written, original });
    types.push([typeName, ...currentPath()]);
    return written;
  }

  const json = JSON.stringify(value, replacer) ?? "null";
  types.push(...lost.entries);
  return types.length > 0 ? { json, types } : { json };
}

/**
 * Restores the value that `encode` was given. It modifies `parsed`. Anybody can write the metadata of a message, so it
 * ignores unknown types, and those that do not fit the JSON.
 * @param {unknown} parsed
 * @param {unknown} [types]
 * @returns {any}
 */
export function decode(parsed, types) {
  const root = { value: parsed };
  if (!Array.isArray(types)) return parsed;
  // The list has outer values first. Inner values must be restored before them, while their paths are still valid.
  for (const entry of [...types].reverse()) {
    try {
      if (entry[0] === "lost")
        for (const path of entry[2]) guardLostFields(partAt(root.value, path), entry[1], entry[3]);
      else restoreType(root, entry);
    } catch {
      continue; // the entry does not fit the JSON
    }
  }
  return root.value;
}

/**
 * @param {{ value: unknown }} root
 * @param {string[]} entry
 */
function restoreType(root, [typeName, ...path]) {
  const keys = ["value", ...path];
  const lastKey = /** @type {string} */ (keys.pop());
  const parent = partAt(root, keys);
  if (Object.hasOwn(allCodecs, typeName) && Object.hasOwn(parent, lastKey))
    parent[lastKey] = allCodecs[typeName].fromJson(parent[lastKey]);
}

/** @type {(value: any, path: string[]) => any} */
const partAt = (value, path) =>
  path.reduce((parent, key) => (Object.hasOwn(parent, key) ? parent[key] : undefined), value);

/**
 * Calls `decode` for a prompt. A model gets the result of an earlier turn without its lost fields, as JSON has it.
 * @param {unknown} parsed
 * @param {unknown} [types]
 */
export const decodeForPrompt = (parsed, types) =>
  decode(parsed, Array.isArray(types) ? types.filter((entry) => entry?.[0] !== "lost") : undefined);

/**
 * Throws for a part of a value that cannot go to another run, whose host may use another language.
 * @param {string} what names the value in the error
 * @param {string} key of the part
 * @param {any} original the part
 * @param {unknown} converted the result of its `toJSON`, or else the part
 */
function rejectNonJson(what, key, original, converted) {
  const isBytes = Buffer?.isBuffer(original) || ArrayBuffer.isView(converted);
  if (isBytes || [Map, Set, Promise].some((type) => converted instanceof type))
    throw notJsonError(what, key, original.constructor.name);
  rejectLostContent(what, key, converted);
}

/**
 * Returns a JSON copy of a value for a child. It throws if a part of the value would be lost.
 * @param {string} what names the value in the error
 * @param {unknown} value
 * @returns {unknown}
 */
export function plainJson(what, value) {
  const json = JSON.stringify(value, function (key, converted) {
    rejectNonJson(what, key, this[key], converted);
    rejectLostGetters(what, key, converted);
    return converted;
  });
  return JSON.parse(json ?? "null");
}

/**
 * Returns a JSON copy of an agent's result. The agent has done its work, so a getter is no error here. `types` names
 * it, and `decode` makes the copy throw if somebody reads it.
 * @param {string} what names the value in the error
 * @param {unknown} result
 * @returns {{ value: unknown, types?: Types }}
 */
export function encodeResult(what, result) {
  const json = JSON.stringify(result, function (key, converted) {
    rejectNonJson(what, key, this[key], converted);
    return converted;
  });
  return { value: JSON.parse(json ?? "null"), types: encode(result).types };
}

/**
 * Throws if JSON would drop a part of a value.
 * @param {string} what
 * @param {unknown} value
 */
export function checkJsonLoss(what, value) {
  JSON.stringify(value, (key, part) => {
    rejectLostContent(what, key, part);
    rejectLostGetters(what, key, part);
    return part;
  });
}
