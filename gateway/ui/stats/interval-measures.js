// What the charts over time show. Each measure draws all intervals, and puts one interval into words.
import { costInWords, dollars, gapsOf } from "../cost.js";
import { duration, number, percent, short } from "../text/format.js";
import { missingTokens } from "../token-counts.js";
import { barPlot, durationPlot } from "./interval-plots.js";
import { runCount, tokenCount, tokenParts, withQueued } from "./subtotal.js";

/** @import { IntervalStats } from "../types.d.ts" */

/**
 * @typedef {object} Measure
 * @property {string} name
 * @property {(intervals: IntervalStats[]) => unknown} plot
 * @property {(interval: IntervalStats) => string} total
 * @property {(interval: IntervalStats) => {[kind: string]: string}} parts the words for each colour
 */

/** Failures are at the bottom of a bar, where they have a common base line. */
const statuses = ["failed", "lost", "cancelled", "waiting", "completed", "running", "queued"];

/** @param {IntervalStats} interval */
function runParts({ runs, queued = 0 }) {
  const shown = withQueued(runs, queued);
  return Object.fromEntries(statuses.map((status) => [status, shown[status] ?? 0]));
}

/** @param {IntervalStats} interval */
const callParts = ({ toolCalls, failedToolCalls: failed }) => ({ failed, "not failed": toolCalls - failed });

/** @param {IntervalStats} interval */
const costOf = ({ cost }) => cost ?? { usd: 0, complete: false };

/**
 * Puts the parts of a bar into words. Failures get their share, by which intervals can be compared.
 * @param {{[kind: string]: number}} parts
 */
function inWords(parts) {
  const total = Object.values(parts).reduce((a, b) => a + b, 0);
  const words = Object.entries(parts)
    .filter(([, n]) => n > 0)
    .map(([kind, n]) => [kind, `${short(n)} ${kind}${kind === "failed" ? ` (${percent(n, total)})` : ""}`]);
  return Object.fromEntries(words);
}

/** @type {Measure} */
const runs = {
  name: "Runs",
  plot: (intervals) => barPlot(intervals.map(runParts), short),
  total: (interval) => number(runCount(interval)),
  parts: (interval) => inWords(runParts(interval)),
};

/** @type {Measure} */
const toolCalls = {
  name: "Tool calls",
  plot: (intervals) => barPlot(intervals.map(callParts), short),
  total: (interval) => number(interval.toolCalls),
  parts: (interval) => inWords(callParts(interval)),
};

/** @type {Measure} */
const tokens = {
  name: "Tokens",
  plot(intervals) {
    const incomplete = intervals.map((interval) => Boolean(interval.tokensIncomplete));
    return barPlot(intervals.map(tokenParts), short, incomplete);
  },
  total: (interval) => `${interval.tokensIncomplete ? "≥ " : ""}${short(tokenCount(interval))}`,
  parts: (interval) => ({
    ...inWords(tokenParts(interval)),
    ...(interval.tokensIncomplete && { unpriced: "incomplete" }),
  }),
};

/** @type {Measure} */
const cost = {
  name: "Estimated cost",
  plot(intervals) {
    const costs = intervals.map(costOf);
    const bars = costs.map(({ usd }) => ({ cost: usd }));
    const incomplete = costs.map(({ complete }) => !complete);
    return barPlot(bars, (usd) => dollars(usd).replace(/\.00$/, ""), incomplete);
  },
  total: (interval) => costInWords(costOf(interval)),
  parts: (interval) => ({ ...(!costOf(interval).complete && { unpriced: "incomplete" }) }),
};

/** @type {Measure} */
const durations = {
  name: "Duration",
  plot: durationPlot,
  total({ p50Ms, spansPages }) {
    if (spansPages) return "unknown";
    return p50Ms === undefined ? "–" : duration(p50Ms);
  },
  /** @returns {{[kind: string]: string}} */
  parts({ p50Ms, p99Ms, spansPages }) {
    if (spansPages) return { unknown: "counted in several parts" };
    if (p50Ms === undefined || p99Ms === undefined) return {};
    return { median: "median", slowest: `99 % within ${duration(p99Ms)}` };
  },
};

/**
 * Says what the sums of an interval lack, or returns "". The text is too long for the legend of a chart.
 * @param {IntervalStats} interval
 */
export function gapsOfInterval({ cost, tokensIncomplete }) {
  if (cost && !cost.complete) return `Incomplete: ${gapsOf(cost)}`;
  return tokensIncomplete ? `Incomplete: ${missingTokens(cost)}` : "";
}

/**
 * The measures of these intervals. They have a cost only if the node has prices.
 * @param {IntervalStats[]} intervals
 */
export const measuresOf = (intervals) =>
  intervals.some((interval) => interval.cost)
    ? [runs, toolCalls, tokens, cost, durations]
    : [runs, toolCalls, tokens, durations];
