// Reads what a decision says about the tool call that its interrupt asks to approve. All adapters use this one table,
// and so do the Python package and the node. test/answers.json has examples.
import { RunlogError } from "../errors.js";
import { canonicalJson, isObject } from "../json.js";

/** @typedef {"approved" | "denied" | "unclear"} Verdict */

/** Forms and databases can turn `false` into the other values. */
const denialValues = [false, null, 0, "", "false"];

/** The types of LangChain's decisions. With `edit` and `respond`, the call does not run as it was shown. */
const reviewVerdicts = /** @type {Map<unknown, Verdict>} */ (
  new Map([
    ["approve", "approved"],
    ["reject", "denied"],
    ["edit", "unclear"],
    ["respond", "unclear"],
  ])
);

/**
 * Returns whether a decision is a clear yes, a denial, or neither. All fields of its payload must say the same.
 * @param {{ status?: string, payload?: unknown }} decision
 * @returns {Verdict}
 */
export function verdictOf({ status, payload }) {
  if (status === "cancelled") return "denied";
  const [first = "unclear", ...others] = verdictsIn(typeof payload === "boolean" ? { approved: payload } : payload);
  return others.every((verdict) => verdict === first) ? first : "unclear";
}

/**
 * Yields what each field of a payload says.
 * @param {unknown} payload
 * @returns {Generator<Verdict>}
 */
function* verdictsIn(payload) {
  if (!isObject(payload)) return;
  const { approved, type, decisions } = payload;
  if (approved === true) yield "approved";
  else if (approved !== undefined) yield denialValues.includes(approved) ? "denied" : "unclear";
  // An app can have a field `type` of its own.
  const ofType = reviewVerdicts.get(type);
  if (ofType) yield ofType;
  if (Array.isArray(decisions)) yield* decisions.map((review) => reviewVerdicts.get(review?.type) ?? "unclear");
}

/**
 * Reports whether an approver has changed a call. A form can send `editedArgs` that equal what it has shown, and that
 * is no edit.
 * @param {unknown} editedArgs
 * @param {unknown[]} shown the forms of the call's arguments, such as before and after the tool's schema
 */
export const isEdit = (editedArgs, shown) =>
  editedArgs !== undefined &&
  editedArgs !== null &&
  shown.every((args) => canonicalJson(args) !== canonicalJson(editedArgs));

/**
 * Returns the error for a decision that is neither a yes nor a denial.
 * @param {string} interruptId
 */
export const unclearDecisionError = (interruptId) =>
  new RunlogError(
    "unclear_decision",
    `The decision about the interrupt ${interruptId} is neither a yes nor a denial, so its tool has not run. Decide again, with the payload {"approved": true} or {"approved": false}.`,
  );
