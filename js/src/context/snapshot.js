// A tool may change the context object of its framework. To find these changes, a host takes a snapshot of the object
// before and after the tool, and compares the two (snapshot-diff.js). This file takes the snapshots.
//
// Only data is recorded. Of a *resource*, such as a database client or a stream, only the identity counts.
import { NotData, encode, entriesOf, isAtomic, isComposite, isPlain } from "./context-codec.js";

/**
 * @typedef {Object} Snapshot
 * @property {unknown} value the value itself, to compare identities
 * @property {Map<unknown, Snapshot>} [entries] of an object, an array or a Map
 * @property {string} [content] the fingerprint of an atomic object: a Set, a Date or bytes
 * @property {string} [privateState] the fingerprint of the private fields that getters expose
 */

/** An instance with one of these methods is a connection, a stream or a lock. Its inner state is not tracked. */
const methodsOfResources = ["on", "addEventListener", "close", "end", "destroy", "connect", "query", "acquire", "then"];

/**
 * Records the content of a value. Of a resource it records only the identity.
 * @param {unknown} value
 * @param {number} [forcedLevels] how many levels are read even if they look like resources. The context object itself
 *   must be read, whichever methods it has
 * @param {Map<unknown, Snapshot>} [visited]
 * @returns {Snapshot}
 */
export function snapshot(value, forcedLevels = 0, visited = new Map()) {
  if (!isComposite(value)) return { value }; // a primitive or a function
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
  let prototype = Object.getPrototypeOf(instance);
  while (prototype && prototype !== Object.prototype) {
    for (const { get } of Object.values(Object.getOwnPropertyDescriptors(prototype))) {
      try {
        if (get && plainGetter.test(String(get))) values.push(get.call(instance));
      } catch {
        values.push(undefined); // for example, a proxy has no private fields
      }
    }
    prototype = Object.getPrototypeOf(prototype);
  }
  return values;
}

/**
 * Reports whether an instance of a class is a client or a similar thing, and not data.
 * @param {Record<string, unknown>} value
 */
function isResource(value) {
  if (isPlain(value)) return false;
  if (methodsOfResources.some((name) => name in value && typeof value[name] === "function")) return true;
  // An instance with a function in one of its own fields counts as a resource, too.
  return entriesOf(value).some(([, child]) => typeof child === "function");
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
