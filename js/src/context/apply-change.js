// A step record stores how a tool has changed the context object of its framework. A new host skips the finished tool,
// and makes the same changes in its own context object. This file makes one such change.
import { NotData, decode, isAtomic, isComposite } from "./context-codec.js";
/** @import { Change } from "./snapshot-diff.js" */

/**
 * Applies a change to an object. It throws NotData if the object lacks the path of the change.
 *
 * For example, `["set", ["user", "age"], 7]` sets `root.user.age`, and `["delete", ["user"]]` deletes `root.user`.
 * `fill` replaces the content of a Set, a Date or bytes (an "atomic" object), and keeps the object itself.
 * @param {unknown} root
 * @param {Change} change
 */
export function apply(root, [how, path, encoded]) {
  if (how === "fill") {
    const target = path.reduce(childAt, root);
    if (!isAtomic(target)) throw new NotData();
    fill(target, decode(encoded));
    return;
  }
  const key = /** @type {string | number} */ (path.at(-1));
  const parent = path.slice(0, -1).reduce(childAt, root);
  if (!isComposite(parent) || isAtomic(parent)) throw new NotData();
  const succeeded = how === "set" ? setEntry(parent, key, decode(encoded)) : deleteEntry(parent, key);
  if (!succeeded) throw new NotData();
}

/**
 * Sets a property or an entry of a Map, and reports whether that was possible.
 * @param {object} parent
 * @param {string | number} key
 * @param {unknown} value
 */
function setEntry(parent, key, value) {
  if (parent instanceof Map) {
    parent.set(key, value);
    return true;
  }
  // An existing property keeps its attributes. A new one gets those of an ordinary assignment.
  const attributes = Object.hasOwn(parent, key) ? {} : { writable: true, enumerable: true, configurable: true };
  return Reflect.defineProperty(parent, key, { value, ...attributes });
}

/**
 * Deletes a property or an entry of a Map, and reports whether that was possible.
 * @param {object} parent
 * @param {string | number} key
 */
function deleteEntry(parent, key) {
  if (!(parent instanceof Map)) return Reflect.deleteProperty(parent, key);
  parent.delete(key);
  return true;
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
