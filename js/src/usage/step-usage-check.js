// Validates the argument of `step.usage`, such as { model: "gpt-5", inputTokens: 120 }.
import { isObject } from "../json.js";
import { warnOfUnknown } from "../options/option-checks.js";
import { checkName, optionError } from "../options/value-checks.js";
import { textFields } from "./entries.js";
/** @import { Usage } from "../types.js" */

/**
 * Returns the fields that have a value, and throws if one is invalid.
 * @param {any} usage
 * @returns {Usage}
 */
export function checkedUsage(usage) {
  if (!isObject(usage)) throw optionError("the argument of usage", "an object with model and inputTokens", usage);
  const given = Object.entries(usage).filter(([, value]) => value !== undefined && value !== null);
  for (const [name, value] of given) {
    if (textFields.includes(name)) checkName(`usage.${name}`, value);
    else if (!Number.isSafeInteger(value) || value < 0)
      throw optionError(`usage.${name}`, "a whole number that is 0 or more", value);
  }
  // Only warn of an unknown field. The model has replied already, and an error would lose the reply.
  warnOfUnknown("usage", usage);
  return Object.fromEntries(given);
}
