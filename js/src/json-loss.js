// `JSON.stringify` silently drops getters, and the content of objects such as a Map. This module warns of that in the
// input or the result of a run. Their reader can use another language, and may not need these parts.
import { warnOnce } from "./warnings.js";

/**
 * Returns a replacer for one call of `JSON.stringify`. It changes nothing, and warns once about each kind of object.
 * @param {string} what names the value in the warning
 * @returns {(key: string, value: unknown) => unknown}
 */
export function lossWatcher(what) {
  let hasLostGetters = false; // the parts of such an object often have getters, too
  return (key, value) => {
    if (typeof value !== "object" || value === null || Array.isArray(value) || ArrayBuffer.isView(value)) return value;
    const where = () => (key ? `the field ${JSON.stringify(key)} of ${what}` : what);
    const type = emptiedTypeOf(value);
    if (type) {
      warnOnce(
        `${where()} has the type ${type}, whose content JSON drops. Use plain objects, arrays and texts`,
        `emptied ${type}`,
      );
    } else if (!hasLostGetters) {
      const getters = lostGettersOf(value).join(", ");
      hasLostGetters = getters !== "";
      if (hasLostGetters)
        warnOnce(
          `${where()} loses these fields, because JSON drops getters: ${getters}. Copy the fields that you need into a plain object`,
          `getters ${getters}`,
        );
    }
    return value;
  };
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
