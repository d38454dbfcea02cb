// A step record stores how a tool has changed the context object of its framework. The changed values must come back
// with their types on the next host. This file says which values count as data, and converts them to JSON and back.
//
// Anything but a JSON scalar becomes `[type, content]`. For example, `new Set([1n])` is `["set", [["bigint", "1"]]]`.

/** Thrown for a value or a change that cannot be stored as JSON, or cannot be applied. */
export class NotData extends Error {}

/**
 * @param {unknown} value
 * @returns {value is Record<any, any>}
 */
export const isComposite = (value) => typeof value === "object" && value !== null;

/**
 * Reports whether a value is an object literal, an array or a Map, and not an instance of another class.
 * @param {object} value
 */
export const isPlain = (value) =>
  [Object.prototype, Array.prototype, Map.prototype, null].includes(Object.getPrototypeOf(value));

/**
 * Reports whether a value is atomic: an object that is compared as a whole, and not entry by entry.
 * @param {unknown} value
 */
export const isAtomic = (value) => value instanceof Set || value instanceof Date || value instanceof Uint8Array;

/**
 * Returns the entries of a Map, or the data properties of an object. Those of an array include its `length`.
 * @param {object} value
 * @returns {Array<[unknown, unknown]>}
 */
export function entriesOf(value) {
  if (value instanceof Map) return [...value];
  const descriptors = Object.entries(Object.getOwnPropertyDescriptors(value));
  return descriptors
    .filter(([, descriptor]) => "value" in descriptor && (descriptor.enumerable || Array.isArray(value)))
    .map(([key, descriptor]) => [key, descriptor.value]);
}

/**
 * Returns a value in a form that survives JSON. It throws NotData if there is none.
 * @param {unknown} value
 * @param {unknown[]} [ancestors] the objects that contain the value, to detect a cycle
 * @returns {unknown}
 */
export function encode(value, ancestors = []) {
  if (isJsonScalar(value)) return value;
  if (value === undefined) return ["undefined"];
  if (typeof value === "number" || typeof value === "bigint") return [typeof value, String(value)];
  if (!isComposite(value) || ancestors.includes(value)) throw new NotData();
  return encodeObject(value, ancestors);
}

/** @param {unknown} value */
const isJsonScalar = (value) =>
  value === null || typeof value === "string" || typeof value === "boolean" || Number.isFinite(value);

/**
 * @param {object} value
 * @param {unknown[]} ancestors
 */
function encodeObject(value, ancestors) {
  const encodeAll = (/** @type {Iterable<unknown>} */ children) =>
    Array.from(children, (child) => encode(child, [...ancestors, value]));
  if (value instanceof Date) return ["date", encode(value.getTime())];
  if (value instanceof Set) return ["set", encodeAll(value)];
  if (value instanceof Uint8Array) return [value.constructor.name === "Buffer" ? "buffer" : "bytes", Array.from(value)];
  if (!isPlain(value)) throw new NotData();
  if (Array.isArray(value)) return ["array", encodeAll(value)];
  return [value instanceof Map ? "map" : "object", entriesOf(value).map(encodeAll)];
}

/**
 * The inverse of `encode`.
 * @param {any} encoded
 * @returns {unknown}
 */
export function decode(encoded) {
  if (!Array.isArray(encoded)) return encoded;
  const [type, content] = encoded;
  const pairs = () => content.map((/** @type {unknown[]} */ pair) => pair.map(decode));
  switch (type) {
    case "undefined":
      return undefined;
    case "number":
      return Number(content);
    case "bigint":
      return BigInt(content);
    case "date":
      return new Date(/** @type {number} */ (decode(content)));
    case "set":
      return new Set(content.map(decode));
    case "bytes":
      return Uint8Array.from(content);
    case "buffer":
      return /** @type {any} */ (globalThis.Buffer ?? Uint8Array).from(content);
    case "array":
      return content.map(decode);
    case "map":
      return new Map(pairs());
    case "object":
      return Object.fromEntries(pairs());
    default:
      throw new NotData();
  }
}
