// A structural diff and patch for JavaScript objects. A host uses it to store how a tool has changed the context object
// of its framework, so that the next host can make the same changes in its own context object.
//
// `snapshot` records the content of an object, `changesBetween` compares two snapshots, and `apply` makes one change.
// For example, `user.name = "Ann"` becomes `["set", ["user", "name"], "Ann"]`. Only data is compared. Of a resource,
// such as a database client or a stream, only the identity counts.

/**
 * @typedef {Object} Snapshot
 * @property {unknown} value the value itself, to compare identities
 * @property {Map<unknown, Snapshot>} [entries] of an object, an array or a Map
 * @property {string} [content] the fingerprint of an atomic object: a Set, a Date or bytes
 * @property {string} [privateState] the fingerprint of the private fields that getters expose
 * @typedef {[how: "set" | "fill" | "delete", path: Array<string | number>, encoded?: unknown]} Change
 *   `set` assigns a property or a Map entry, and `fill` replaces the content of an atomic object in place
 */

/** Thrown for a value or a change that cannot be stored as JSON, or cannot be applied. */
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

/**
 * Reports whether a value is atomic: an object that is compared as a whole, and not entry by entry.
 * @param {unknown} value
 */
const isAtomic = (value) => value instanceof Set || value instanceof Date || value instanceof Uint8Array;

/**
 * Returns the entries of a Map, or the data properties of an object. Those of an array include its `length`.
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
 * @param {number} [forcedLevels] how many levels are read even if they look like resources
 * @param {Map<unknown, Snapshot>} [visited]
 * @returns {Snapshot}
 */
export function snapshot(value, forcedLevels = 0, visited = new Map()) {
  if (!isComposite(value)) return { value };
  if (isAtomic(value)) return { value, content: fingerprint(value) };
  if (forcedLevels <= 0 && isResource(value)) return { value };
  const existing = visited.get(value);
  if (existing) return existing;
  /** @type {Snapshot} */
  const taken = { value };
  visited.set(value, taken);
  if (!isPlain(value)) taken.privateState = privateFields(value).map(fingerprint).join();
  taken.entries = new Map(entriesOf(value).map(([key, child]) => [key, snapshot(child, forcedLevels - 1, visited)]));
  return taken;
}

/**
 * Matches the source of a getter that reads a private field without a call or an assignment:
 * `get a() { return this.#a; }`.
 */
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

/**
 * Returns a string that changes with the content of a value. If the value is not plain data, only its size counts.
 * @param {any} value
 */
function fingerprint(value) {
  try {
    return JSON.stringify(encode(value));
  } catch (error) {
    if (!(error instanceof NotData)) throw error;
    return `${value.size ?? value.length} members`;
  }
}

/**
 * Yields what has changed between two snapshots of one object. It throws NotData for a change that cannot be stored.
 *
 * Another value at a path gives one `set` with the whole new value. The same object is compared by its content: an
 * atomic one gives a `fill`, and any other gives the changes of its entries. For example, `list.push(7)` on an empty
 * array gives `["set", ["list", "0"], 7]` and `["set", ["list", "length"], 1]`, but `list = [7]` gives only
 * `["set", ["list"], ["array", [7]]]`.
 * @param {Snapshot} before
 * @param {Snapshot} after
 * @param {unknown[]} [path]
 * @param {Set<unknown>} [skipped] the objects not to visit again: the ancestors (for cycles), and unchanged objects
 * @returns {Generator<Change>}
 */
export function* changesBetween(before, after, path = [], skipped = new Set()) {
  if (!Object.is(before.value, after.value)) return yield ["set", storablePath(path), encode(after.value)];
  if (before.content !== after.content) return yield ["fill", storablePath(path), encode(after.value)];
  if (before.privateState !== after.privateState) throw new NotData(); // `apply` cannot write private fields
  const { entries, value } = after;
  if (!before.entries || !entries || skipped.has(value)) return;
  skipped.add(value);
  let changed = false;
  for (const change of changesOfEntries(before.entries, entries, path, skipped)) {
    changed = true;
    yield change;
  }
  // Report a changed object under each path that leads to it. On a new host, those paths may lead to separate copies.
  if (changed) skipped.delete(value);
}

/**
 * Yields the deletions in one object, and then the changes of its other entries.
 * @param {Map<unknown, Snapshot>} before
 * @param {Map<unknown, Snapshot>} after
 * @param {unknown[]} path of the object
 * @param {Set<unknown>} skipped
 * @returns {Generator<Change>}
 */
function* changesOfEntries(before, after, path, skipped) {
  for (const key of before.keys()) if (!after.has(key)) yield ["delete", storablePath([...path, key])];
  for (const [key, child] of after) yield* changesBetween(before.get(key) ?? absent, child, [...path, key], skipped);
}

/** The snapshot of an entry that did not exist. It differs from every value, also from undefined. */
const absent = { value: Symbol() };

/**
 * Returns a path, or throws NotData if JSON cannot hold one of its keys. A Map can have any key.
 * @param {unknown[]} path
 */
function storablePath(path) {
  if (path.every((key) => typeof key === "string" || Number.isFinite(key))) return /** @type {Change[1]} */ (path);
  throw new NotData();
}

/**
 * Applies a change to an object. It throws NotData if the object lacks the path of the change.
 * @param {unknown} root
 * @param {Change} change
 */
export function apply(root, [how, path, encoded]) {
  const key = /** @type {string | number} */ (path.at(-1));
  const target = (how === "fill" ? path : path.slice(0, -1)).reduce(childAt, root);
  if (!isComposite(target) || (how === "fill") !== isAtomic(target)) throw new NotData();
  if (how === "fill") return fill(target, decode(encoded));
  if (target instanceof Map) {
    if (how === "set") target.set(key, decode(encoded));
    else target.delete(key);
    return;
  }
  // An existing property keeps its attributes. A new one gets those of an ordinary assignment.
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
 * Returns a value in a form that survives JSON. Anything but a JSON scalar becomes `[type, content]`.
 * @param {unknown} value
 * @param {unknown[]} [outer] the objects that contain the value, to detect a cycle
 * @returns {unknown}
 */
function encode(value, outer = []) {
  if (value === null || typeof value === "string" || typeof value === "boolean" || Number.isFinite(value)) return value;
  if (value === undefined) return ["undefined"];
  if (typeof value === "number" || typeof value === "bigint") return [typeof value, String(value)];
  if (!isComposite(value) || outer.includes(value)) throw new NotData();
  const encodeAll = (/** @type {Iterable<unknown>} */ values) =>
    Array.from(values, (child) => encode(child, [...outer, value]));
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
