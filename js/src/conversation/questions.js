// Questions that only a credential with `write` may answer.
import { wrong } from "../options/checks.js";

/** @typedef {import("../../index.js").History["interrupts"][number]} Asked */

const needsKey = "runlog.needs";

/**
 * needsOf checks an option that says who may answer.
 * @param {string} option
 * @param {unknown} needs
 * @returns {"write" | undefined}
 */
export function needsOf(option, needs) {
  if ((needs ?? "write") !== "write") throw wrong(option, '"write"', needs);
  return needs === "write" ? needs : undefined;
}

/**
 * restricted returns an interrupt that needs a permission.
 * @template {{ id: string, metadata?: object }} T
 * @param {T} interrupt
 * @param {"write" | undefined} needs
 * @returns {T}
 */
export const restricted = (interrupt, needs) => (needs ? { ...interrupt, metadata: { ...interrupt.metadata, [needsKey]: needs } } : interrupt);

/** @param {any} interrupt */
export const isRestricted = (interrupt) => interrupt?.metadata?.[needsKey] !== undefined;

/**
 * isApprovedBy reports whether the `resume` of a run says yes. The cluster has checked who sent that. An approval that another
 * run has got does not count, or a page could use it again on a new branch.
 * @param {Asked} asked
 * @param {string} runId
 */
export const isApprovedBy = ({ byRunId, status, response }, runId) =>
  byRunId === runId && status === "resolved" && (/** @type {any} */ (response)?.approved ?? response) === true;
