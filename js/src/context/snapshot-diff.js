// A tool may change the context object of its framework, and its step record stores these changes for the next host.
// This file finds them: it compares two snapshots of the object, from before and after the tool. For example,
// `user.name = "Ann"` becomes the change `["set", ["user", "name"], "Ann"]`.
//
// A snapshot has the `value` itself, and for an object, an array or a Map the snapshots of its `entries`. An *atomic*
// object (a Set, a Date or bytes) has only a fingerprint of its `content`. `privateState` is a fingerprint of the
// private fields that getters expose.
import { NotData, encode } from "./context-codec.js";
/** @import { Snapshot } from "./snapshot.js" */

/**
 * @typedef {[how: "set" | "fill" | "delete", path: Array<string | number>, encoded?: unknown]} Change
 *   `set` assigns a property or a Map entry, and `fill` replaces the content of an atomic object in place
 */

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
  if (before.privateState !== after.privateState) throw new NotData(); // a new host cannot write private fields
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
