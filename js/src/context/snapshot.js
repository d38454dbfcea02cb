// Finds the changes of an object as JSON, and makes the same changes in another object.

/**
 * @typedef {Object} Snapshot
 * @property {unknown} value
 * @property {Map<unknown, Snapshot>} [entries] of an object, an array or a Map
 * @property {string} [whole] the content of a Set, a Date or bytes, which are compared as a whole
 * @property {string} [hidden] what getters show of private fields
 * @typedef {[how: "set" | "fill" | "delete", path: Array<string | number>, encoded?: unknown]} Change
 */

/** Thrown for a value that JSON cannot hold. */
export class NotData extends Error {}

/** An instance with one of these methods is a connection, a stream or a lock. Its inner state is not tracked. */
const methodsOfResources = ["on", "addEventListener", "close", "end", "destroy", "connect", "query", "acquire", "then"];

/**
 * @param {unknown} value
 * @returns {value is Record<any, any>}
 */
const isComposite = (value) => typeof value === "object" && value !== null;

/** @param {object} value */
const isPlain = (value) =>
  [Object.prototype, Array.prototype, Map.prototype, null].includes(Object.getPrototypeOf(value));

/** @param {unknown} value */
const isWhole = (value) => value instanceof Set || value instanceof Date || value instanceof Uint8Array;

/**
 * @param {object} value
 * @returns {Array<[unknown, unknown]>}
 */
function entriesOf(value) {
  if (value instanceof Map) return [...value];
  const descriptors = Object.entries(Object.getOwnPropertyDescriptors(value));
  return descriptors
    .filter(([, descriptor]) => "value" in descriptor && (descriptor.enumerable || Array.isArray(value)))
    .map(([key, descriptor]) => [key, descriptor.value]);
}

/**
 * Reports whether an instance of a class is a client or a similar thing, and not data.
 * @param {Record<string, unknown>} value
 */
function isResource(value) {
  if (isPlain(value)) return false;
  if (methodsOfResources.some((name) => name in value && typeof value[name] === "function")) return true;
  return entriesOf(value).some(([, child]) => typeof child === "function");
}

/**
 * Records the content of a value. Of a resource it records only the identity.
 * @param {unknown} value
 * @param {number} [always] how many levels are read even if they look like resources
 * @param {Map<unknown, Snapshot>} [visited]
 * @returns {Snapshot}
 */
export function snapshot(value, always = 0, visited = new Map()) {
  if (!isComposite(value)) return { value };
  if (isWhole(value)) return { value, whole: fingerprint(value) };
  if (always <= 0 && isResource(value)) return { value };
  const existing = visited.get(value);
  if (existing) return existing;
  /** @type {Snapshot} */
  const taken = { value };
  visited.set(value, taken);
  if (!isPlain(value)) taken.hidden = privateFields(value).map(fingerprint).join();
  taken.entries = new Map(entriesOf(value).map(([key, child]) => [key, snapshot(child, always - 1, visited)]));
  return taken;
}

/** The source of a getter whose body reads a private field, and has no call and no assignment. */
const plainGetter = /^[^{]*\{[^(=]*this\.#[^(=]*$/;

/**
 * Returns what the getters of an instance show of its private fields. It leaves out a getter that calls or assigns
 * something, because that can have an effect.
 * @param {object} instance
 */
function privateFields(instance) {
  const values = [];
  for (
    let type = Object.getPrototypeOf(instance);
    type && type !== Object.prototype;
    type = Object.getPrototypeOf(type)
  ) {
    for (const { get } of Object.values(Object.getOwnPropertyDescriptors(type))) {
      try {
        if (get && plainGetter.test(String(get))) values.push(get.call(instance));
      } catch {
        values.push(undefined); // for example, a proxy has no private fields
      }
    }
  }
  return values;
}

/** @param {any} value */
function fingerprint(value) {
  try {
    return JSON.stringify(encode(value));
  } catch (error) {
    if (!(error instanceof NotData)) throw error;
    return `${value.size ?? value.length} members`;
  }
}

/**
 * Yields what has changed between two snapshots of one object. It throws NotData.
 * @param {Snapshot} before
 * @param {Snapshot} after
 * @param {unknown[]} [path]
 * @param {Set<unknown>} [skipped] the objects on the path, and those that have shown no change
 * @returns {Generator<Change>}
 */
export function* changesBetween(before, after, path = [], skipped = new Set()) {
  if (!Object.is(before.value, after.value)) return yield ["set", checked(path), encode(after.value)];
  if (before.whole !== after.whole) return yield ["fill", checked(path), encode(after.value)];
  if (before.hidden !== after.hidden) throw new NotData();
  const { entries: old } = before;
  const { entries, value } = after;
  if (!old || !entries || skipped.has(value)) return;
  skipped.add(value);
  const changes = (function* () {
    for (const key of old.keys())
      if (!entries.has(key)) yield /** @type {Change} */ (["delete", checked([...path, key])]);
    for (const [key, child] of entries)
      yield* changesBetween(old.get(key) ?? { value: Symbol() }, child, [...path, key], skipped);
  })();
  let changed = false;
  for (const change of changes) {
    changed = true;
    yield change;
  }
  if (changed) skipped.delete(value); // on a new host, another path may lead to a copy
}

/** @param {unknown[]} path */
function checked(path) {
  if (path.every((key) => typeof key === "string" || Number.isFinite(key))) return /** @type {Change[1]} */ (path);
  throw new NotData();
}

/**
 * Makes a change. It throws NotData if the object lacks the path of the change.
 * @param {unknown} root
 * @param {Change} change
 */
export function apply(root, [how, path, encoded]) {
  const key = /** @type {string | number} */ (path.at(-1));
  const target = (how === "fill" ? path : path.slice(0, -1)).reduce(childAt, root);
  if (!isComposite(target) || (how === "fill") !== isWhole(target)) throw new NotData();
  if (how === "fill") return fill(target, decode(encoded));
  if (target instanceof Map) {
    if (how === "set") target.set(key, decode(encoded));
    else target.delete(key);
    return;
  }
  const descriptor = {
    value: decode(encoded),
    ...(!Object.hasOwn(target, key) && { writable: true, enumerable: true, configurable: true }),
  };
  const succeeded =
    how === "set" ? Reflect.defineProperty(target, key, descriptor) : Reflect.deleteProperty(target, key);
  if (!succeeded) throw new NotData();
}

/**
 * @param {unknown} value
 * @param {string | number} key
 */
function childAt(value, key) {
  if (value instanceof Map) return value.get(key);
  return isComposite(value) && Object.hasOwn(value, key) ? value[key] : undefined;
}

/**
 * Replaces the content of a Date, of bytes or of a Set.
 * @param {any} target
 * @param {any} content
 */
function fill(target, content) {
  if (target instanceof Date) {
    target.setTime(content);
  } else if (target instanceof Uint8Array) {
    target.set(content);
  } else {
    target.clear();
    for (const child of content) target.add(child);
  }
}

/**
 * Returns a value in a form that survives JSON. What is no JSON scalar becomes `[type, content]`.
 * @param {unknown} value
 * @param {unknown[]} [outer]
 * @returns {unknown}
 */
function encode(value, outer = []) {
  if (value === null || typeof value === "string" || typeof value === "boolean" || Number.isFinite(value)) return value;
  if (value === undefined) return ["undefined"];
  if (typeof value === "number" || typeof value === "bigint") return [typeof value, String(value)];
  if (!isComposite(value) || outer.includes(value)) throw new NotData();
  const each = (/** @type {Iterable<unknown>} */ values) =>
    Array.from(values, (child) => encode(child, [...outer, value]));
  if (value instanceof Date) return ["date", encode(value.getTime())];
  if (value instanceof Set) return ["set", each(value)];
  if (value instanceof Uint8Array) return [value.constructor.name === "Buffer" ? "buffer" : "bytes", Array.from(value)];
  if (!isPlain(value)) throw new NotData();
  if (Array.isArray(value)) return ["array", each(value)];
  return [value instanceof Map ? "map" : "object", entriesOf(value).map(each)];
}

/**
 * @param {any} encoded
 * @returns {unknown}
 */
function decode(encoded) {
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
