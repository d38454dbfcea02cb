// `JSON.stringify` silently drops getters, and the content of objects such as a Map. This module finds that in the
// input or the result of a run. A getter only gets a warning: it is often computed from the stored fields, and the
// reader, who can use another language, may not need it.
import { warnOnce } from "./warnings.js";

/**
 * Returns a replacer for one call of `JSON.stringify`. It changes nothing. It throws for an object whose content would
 * be lost, and warns once about each set of getters.
 * @param {string} what names the value in the messages
 * @returns {(key: string, value: unknown) => unknown}
 */
export function lossWatcher(what) {
  let hasLostGetters = false; // the parts of such an object often have getters, too
  return (key, value) => {
    if (typeof value !== "object" || value === null || Array.isArray(value) || ArrayBuffer.isView(value)) return value;
    const type = emptiedTypeOf(value);
    if (type) throw notJsonError(what, key, type);
    const getters = hasLostGetters ? "" : lostGettersOf(value).join(", ");
    if (getters) {
      hasLostGetters = true;
      const where = key ? `the field ${JSON.stringify(key)} of ${what}` : what;
      warnOnce(
        `${where} loses these fields, because JSON drops getters: ${getters}. Copy the fields that you need into a plain object`,
        `getters ${getters}`,
      );
    }
    return value;
  };
}

/**
 * Returns the error for a part of a value that JSON cannot hold.
 * @param {string} what names the value
 * @param {string} key of the part. It is empty for the value itself
 * @param {string} type of the part
 */
export function notJsonError(what, key, type) {
  const part = key ? `its field ${JSON.stringify(key)}` : "it";
  return new TypeError(`runlog: ${what} must be JSON, but ${part} has the type ${type}`);
}

/**
 * Returns the type of an object whose content JSON drops, such as Map, Response or Error. Such an object has a tag of
 * its own, and its content is not in enumerable properties.
 * @param {object} value
 */
function emptiedTypeOf(value) {
  if (value.constructor === Object) return undefined;
  const type = Object.prototype.toString.call(value).slice("[object ".length, -1);
  if (["Object", "Number", "String", "Boolean"].includes(type)) return undefined;
  const keepsContent = Object.keys(value).length > 0 && !(value instanceof Error);
  return keepsContent ? undefined : type;
}

/**
 * Returns the names of the public getters that JSON does not read. It calls none, because they can throw or begin work.
 * @param {object} value
 */
function lostGettersOf(value) {
  /** @type {string[]} */
  const lost = [];
  for (let owner = value; owner !== null && owner !== Object.prototype; owner = Object.getPrototypeOf(owner)) {
    for (const name of Object.getOwnPropertyNames(owner)) {
      if (Object.prototype.propertyIsEnumerable.call(value, name) || name.startsWith("_") || lost.includes(name))
        continue;
      if (Object.getOwnPropertyDescriptor(owner, name)?.get) lost.push(name);
    }
  }
  return lost;
}
