// Stores the results of steps as JSON, and restores them. JSON has no type for some values, such as bytes or a BigInt.
// So `encode` also returns a list with the type and the path of each such value. For example, `{ id: 1n }` becomes
// `{"id":"1"}` with the list `[["bigint", "id"]]`.
import { lossWatcher } from "./json-loss.js";

/** @typedef {Array<[type: string, ...path: string[]]>} Types */

/** The metadata key under which a tool's result has its list of types. */
export const typesKey = "runlog.types";

const { Buffer } = /** @type {any} */ (globalThis);

/** @param {ArrayBufferView} view */
export function toBase64({ buffer, byteOffset, byteLength }) {
  if (Buffer) return Buffer.from(buffer, byteOffset, byteLength).toString("base64");
  const bytes = new Uint8Array(buffer, byteOffset, byteLength);
  let text = "";
  for (let at = 0; at < bytes.length; at += 8192) text += String.fromCharCode(...bytes.subarray(at, at + 8192));
  return btoa(text);
}

/** @param {string} text */
export const fromBase64 = (text) =>
  Buffer ? new Uint8Array(Buffer.from(text, "base64")) : Uint8Array.from(atob(text), (char) => char.charCodeAt(0));

/** @typedef {{ is: (value: any) => boolean, json: (value: any) => unknown, value: (json: any) => unknown }} Type */

/**
 * Every step keeps these types. The names are stored.
 * @type {Record<string, Type>}
 */
const basic = {
  bigint: { is: (value) => typeof value === "bigint", json: String, value: BigInt },
  Buffer: {
    is: (value) => Buffer?.isBuffer(value),
    json: toBase64,
    value: (json) => Buffer?.from(json, "base64") ?? fromBase64(json),
  },
  Uint8Array: { is: (value) => value instanceof Uint8Array, json: toBase64, value: fromBase64 },
  ArrayBuffer: {
    is: (value) => value instanceof ArrayBuffer,
    json: (value) => toBase64(new Uint8Array(value)),
    value: (json) => fromBase64(json).buffer,
  },
};

/**
 * The tools of a framework also keep these, because its code uses their results before they become JSON.
 * @type {Record<string, Type>}
 */
const all = {
  ...basic,
  Date: {
    is: (value) => value instanceof Date,
    json: (value) => value.toJSON(),
    value: (json) => new Date(json ?? NaN),
  },
  URL: { is: (value) => value instanceof URL, json: String, value: (json) => new URL(json) },
  Map: { is: (value) => value instanceof Map, json: (value) => [...value], value: (json) => new Map(json) },
  Set: { is: (value) => value instanceof Set, json: (value) => [...value], value: (json) => new Set(json) },
  number: { is: (value) => typeof value === "number" && !Number.isFinite(value), json: String, value: Number },
  ...Object.fromEntries(
    [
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
    ].map((type) => [
      type.name,
      /** @type {Type} */ ({
        is: (value) => value instanceof type,
        json: (value) => Array.from(value),
        value: (json) => new type(json),
      }),
    ]),
  ),
};

const basicEntries = Object.entries(basic);
const allEntries = Object.entries(all);

/**
 * Returns the JSON of a value. Bytes become base64, and a BigInt a string with its digits.
 * @param {unknown} value
 * @param {boolean} [exact] also preserves the types that a framework needs
 * @param {string} [what] names the value in the warning about a part that loses its content
 * @returns {{ json: string, types?: Types }}
 */
export function encode(value, exact, what) {
  if (typeof value === "string") return { json: JSON.stringify(value) };
  const known = exact ? allEntries : basicEntries;
  const watch = what ? lossWatcher(what) : undefined;
  /** @type {Types} */
  const types = [];
  /**
   * The objects that are being written, the outermost first.
   * @type {Array<{ key: string, written: unknown, own: unknown }>}
   */
  const open = [];
  const json =
    JSON.stringify(value, function (key, /** @type {any} */ member) {
      const own = this[key]; // `member` is the result of its toJSON
      if (typeof own === "string" || Number.isFinite(own)) return member;
      while (open.length > 0 && open.at(-1)?.written !== this) open.pop();
      const [name, type] = known.find(([, { is }]) => is(own) || is(member)) ?? [];
      if (type && open.some((outer) => outer.own === own)) throw new TypeError("Converting circular structure to JSON");
      const written = type ? type.json(type.is(own) ? own : member) : member;
      if (!type) watch?.(key, member);
      open.push({ key, written, own });
      if (name) types.push([name, ...open.slice(1).map((outer) => outer.key)]);
      return written;
    }) ?? "null";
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
  for (const entry of Array.isArray(types) ? [...types].reverse() : []) {
    try {
      const [name, ...path] = entry;
      const keys = ["value", ...path];
      const last = keys.pop();
      const holder = keys.reduce(
        (/** @type {any} */ outer, key) => (Object.hasOwn(outer, key) ? outer[key] : undefined),
        root,
      );
      if (Object.hasOwn(all, name) && Object.hasOwn(holder, last)) holder[last] = all[name].value(holder[last]);
    } catch {
      continue;
    }
  }
  return root.value;
}

/**
 * Returns a JSON copy of a value for another run, whose host may use another language. It throws if a part of the value
 * would lose its content.
 * @param {string} what names the value in the error
 * @param {unknown} value
 * @returns {unknown}
 */
export function plainJson(what, value) {
  const watch = lossWatcher(what);
  return JSON.parse(
    JSON.stringify(value, function (key, member) {
      const isLost =
        Buffer?.isBuffer(this[key]) ||
        ArrayBuffer.isView(member) ||
        [ArrayBuffer, Map, Set, Promise].some((type) => member instanceof type);
      if (isLost)
        throw new TypeError(
          `runlog: ${what} must be JSON, but ${key ? `its field ${JSON.stringify(key)}` : "it"} has the type ${this[key].constructor.name}`,
        );
      return watch(key, member);
    }) ?? "null",
  );
}

/**
 * Warns once about each kind of object in a value whose content JSON drops.
 * @param {string} what
 * @param {unknown} value
 */
export function warnOfEmptied(what, value) {
  JSON.stringify(value, lossWatcher(what));
}
