// `historyFor` and `invoke` build their prompts from the log, and not from `run.messages`. If an agent has masked a
// card number in that list, the model would still get the number. So they throw.
import { executionSymbol } from "../steps/scope.js";
/** @import { Json } from "../types.js" */

/**
 * Throws if the agent has changed or removed a message of `run.messages`. It may add messages, and reorder them.
 * @param {any} run
 * @param {string} caller
 * @param {string} advice
 */
export function rejectChangedMessages(run, caller, advice) {
  /** @type {Json[] | undefined} */
  const originals = run[executionSymbol].initialMessages;
  if (!originals || !Array.isArray(run.messages)) return;
  const { messages } = run;
  /** @type {Map<unknown, unknown> | undefined} */
  let byId;
  const isKept = (/** @type {Json} */ original, /** @type {number} */ at) => {
    if (isEqual(original, messages[at])) return true;
    byId ??= new Map(messages.map((/** @type {any} */ message) => [message?.id, message]));
    return isEqual(original, byId.get(original.id));
  };
  if (!originals.every(isKept))
    throw new TypeError(
      `${caller}: a message of run.messages was changed or removed, which it would ignore. ${advice}`,
    );
}

/**
 * Compares two JSON values. A copy shares its strings with the original, so long texts and attachments cost nothing.
 * @param {any} a
 * @param {any} b
 * @returns {boolean}
 */
function isEqual(a, b) {
  if (a === b) return true;
  if (!a || !b || typeof a !== "object" || typeof b !== "object") return false;
  return (
    Object.keys(a).every((name) => isEqual(a[name], b[name])) &&
    Object.keys(b).every((name) => name in a || b[name] === undefined)
  );
}
