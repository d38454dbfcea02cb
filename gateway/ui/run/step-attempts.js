// The attempts of a step: how many there were, and the time and status of each.

/** @import { Attempt, Step } from "../types.d.ts" */

/**
 * @typedef {object} Span an attempt in time
 * @property {Attempt} attempt
 * @property {number} from
 * @property {number} to its end. An attempt that has lost its host ("cut off") has no known end, so this is the last
 *   time at which it can have run
 * @property {Step["status"]} status
 */

/**
 * @param {Step} step
 * @param {number} now the time of the shown moment
 * @returns {Span[]}
 */
export function spansOf(step, now) {
  return step.attempts.map((attempt, i) => {
    const next = step.attempts[i + 1];
    const from = attempt.startedAt;
    const status = attemptStatus(step, attempt, !next);
    return { attempt, from, to: Math.max(from, attempt.endedAt ?? next?.startedAt ?? step.endedAt ?? now), status };
  });
}

/**
 * @param {Step} step
 * @param {Attempt} attempt
 * @param {boolean} isLast
 * @returns {Step["status"]}
 */
function attemptStatus(step, attempt, isLast) {
  if (attempt.error !== undefined) return "failed";
  if (isLast) return step.status;
  if (isWait(step)) return "waiting";
  return attempt.endedAt === undefined ? "cutOff" : "finished";
}

/**
 * How often a step was tried.
 * @param {Step} step
 */
export const attemptCount = (step) => (isWait(step) ? 1 : step.attempts.length + (step.attemptsOmitted ?? 0));

/**
 * Reports whether a step waits for a time or a message. Such a step begins again on each host, which is no new attempt.
 * It has `until`, the end of its wait. So has a step that waits for its next attempt, but that one has an error.
 * @param {Step} step
 */
export const isWait = ({ until, attempts }) => until !== undefined && attempts.every((a) => a.error === undefined);
