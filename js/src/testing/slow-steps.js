// Two branches each await a lookup outside steps, and then call the step "invoice". A host finds out that these calls
// have no fixed order only if the steps overlap. In a test, they are often too quick for that. So the crash test makes a
// further trial, in which invoice#1 is slow, and the host dies when invoice#2 begins. A loop only waits longer.
import { withoutNumber } from "../records/step-record.js";
/** @import { Point } from "./crashing-host.js" */

/**
 * @typedef {Object} SlowStep
 * @property {Point} slow the point before the function of a step, at which the host waits
 * @property {number} ms how long it waits
 * @property {Point} next the first point of the next step with that name
 */

/** The wait is twice the time that has passed between the two steps, and this much more. */
const marginMs = 100;
/** A longer wait would make the test too slow. */
const longestMs = 5000;

/**
 * Returns the steps after which a timer or a request has led to the next step with the same name.
 * @param {Point[]} points of a trial without a crash
 * @returns {SlowStep[]}
 */
export function stepsToSlowDown(points) {
  /** @type {Map<string, Point>} */
  const lastByName = new Map();
  const found = [];
  for (const point of points.filter(({ kind }) => kind === "before")) {
    const name = JSON.stringify([point.agent, withoutNumber(point.step)]);
    const slow = lastByName.get(name);
    lastByName.set(name, point);
    // The attempts of one step have the same burst, too.
    if (!slow || !point.burst || point.burst === slow.burst || point.burst.beganWithResult) continue;
    found.push({ slow, ms: Math.min(2 * (point.at - slow.at) + marginMs, longestMs), next: point });
  }
  return found;
}

/** @type {(a: Point, b: Point) => boolean} */
export const isSamePoint = (a, b) => a.kind === b.kind && a.step === b.step && a.agent === b.agent;
