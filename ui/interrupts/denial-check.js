// Reads the payload of a decision on an interrupt, to tell an approval from a denial.

/** @import { Interrupt } from "../types.d.ts" */

/** The values of `approved` that runlog's packages for agents treat as a denial, so that the tool does not run. */
const denialValues = [false, null, 0, "", "false"];

/**
 * Returns the `approved` field of the payload, or the payload itself if it is a boolean.
 * @param {Interrupt} entry its `response` is the payload
 */
export const approvedIn = ({ response }) =>
  typeof response === "boolean" ? response : /** @type {any} */ (response)?.approved;

/** @param {Interrupt} entry */
export const isDenial = (entry) => entry.status === "resolved" && denialValues.includes(approvedIn(entry));
