// Reads and merges the JSON of a model provider, in which any field can be missing or have another type.
import { isObject } from "../../json.js";
/** @import { Json } from "../../types.js" */

/**
 * Returns the objects of a list. Anything else has none.
 * @param {unknown} list
 */
export const objectsIn = (list) => (Array.isArray(list) ? list.filter(isObject) : []);

/**
 * Returns a text, or the texts of a list of parts.
 * @param {unknown} content
 */
export const textIn = (content) =>
  typeof content === "string"
    ? content
    : objectsIn(content)
        .map(({ text }) => (typeof text === "string" ? text : ""))
        .join("");

/**
 * Returns some fields of an object, without those that are null.
 * @param {Json} object
 * @param {(name: string) => boolean} isWanted
 */
export const pickFields = (object, isWanted) =>
  Object.fromEntries(Object.entries(object).filter(([name, value]) => value !== null && isWanted(name)));

/**
 * Returns an object for fields with any name, also `__proto__`.
 * @returns {Json}
 */
export const emptyObject = () => Object.create(null);

/**
 * Copies the fields of a later frame (one event of a stream) into an object. `null` overwrites no earlier value.
 * @param {Json} into
 * @param {Json} from
 */
export function overlay(into, from) {
  for (const [name, value] of Object.entries(from)) into[name] = value ?? into[name] ?? null;
}
