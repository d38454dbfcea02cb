// `JSON.stringify` silently drops getters, and the content of objects such as a Map. This module finds that in the
// input or the result of a run.
import { isGetter } from "./lost-fields.js";

/**
 * Throws for an object whose content JSON drops.
 * @param {string} what names the whole value in the error
 * @param {string} key of the part. It is empty for the value itself
 * @param {unknown} part
 */
export function rejectLostContent(what, key, part) {
  const type = isRecord(part) && emptiedTypeOf(part);
  if (type) throw notJsonError(what, key, type);
}

/**
 * Throws for an object with getters.
 * @param {string} what names the whole value in the error
 * @param {string} key of the part. It is empty for the value itself
 * @param {unknown} part
 */
export function rejectLostGetters(what, key, part) {
  const getters = isRecord(part) ? lostGettersOf(part).join(", ") : "";
  if (!getters) return;
  const where = key ? `the field ${JSON.stringify(key)} of ${what}` : what;
  const advice = "Copy the fields that you need into a plain object";
  throw new TypeError(`runlog: ${where} would lose these fields, because JSON drops getters: ${getters}. ${advice}`);
}

/**
 * @param {unknown} value
 * @returns {value is object}
 */
const isRecord = (value) =>
  typeof value === "object" && value !== null && !Array.isArray(value) && !ArrayBuffer.isView(value);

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
      if (isGetter(Object.getOwnPropertyDescriptor(owner, name))) lost.push(name);
    }
  }
  return lost;
}
