// What the payload of a decision means.

/** @import { Interrupt } from "../types.d.ts" */

/** The values of `approved` after which no tool runs. */
const refusals = [false, null, 0, "", "false"];

/**
 * What a decision says about an approval.
 * @param {Interrupt} asked
 */
export const approvedIn = ({ response }) =>
  typeof response === "boolean" ? response : /** @type {any} */ (response)?.approved;

/** @param {Interrupt} asked */
export const isDenial = (asked) => asked.status === "resolved" && refusals.includes(approvedIn(asked));
