// Adds up the pages of GET /v1/stats. Each page covers other runs.
import { joinGaps } from "../usage-gaps.js";
import { addRankings } from "./ranking-sum.js";
import { runCount, tokenCount } from "./subtotal.js";

/** @import { Cost, GroupStats, Percentiles, Stats, Subtotal, Tokens, ToolStats, UsageStats } from "../types.d.ts" */

/** How many groups a sum has beside the rest. A response has the same limit. */
export const maxGroups = 10_000;

/**
 * @param {Stats} newer the sum of the pages so far
 * @param {Stats} older the next page
 * @param {string | null} by the grouping of the request
 * @returns {Stats}
 */
export function addPage(newer, older, by) {
  // The pages have these two lists only if the request has `interval` or `by`.
  const intervals =
    newer.intervals && older.intervals && merge(newer.intervals, older.intervals, (i) => i.start, addSubtotals);
  const groups = newer.groups && older.groups && addGroups(newer.groups, older.groups, by);
  return {
    runs: addCounts(newer.runs, older.runs),
    waits: addCounts(newer.waits, older.waits),
    tools: merge(newer.tools, older.tools, (t) => JSON.stringify([t.name, t.rest]), addTools),
    usage: merge(newer.usage, older.usage, (u) => JSON.stringify([u.provider, u.model, u.rest]), addUsage),
    tokens: {
      complete: Boolean(newer.tokens?.complete && older.tokens?.complete),
      gaps: joinGaps(newer.tokens?.gaps, older.tokens?.gaps),
    },
    cost: addCosts(newer.cost, older.cost),
    archivedRuns: (newer.archivedRuns ?? 0) + (older.archivedRuns ?? 0),
    since: older.since,
    complete: older.complete,
    intervals: intervals?.sort((a, b) => a.start - b.start),
    groups,
  };
}

/**
 * Joins two lists, and adds up the rows that have the same key.
 * @template T
 * @param {T[]} first
 * @param {T[]} second
 * @param {(row: T) => string | number} keyOf
 * @param {(a: T, b: T) => T} add
 */
function merge(first, second, keyOf, add) {
  const rows = new Map(first.map((row) => [keyOf(row), row]));
  for (const row of second) {
    const key = keyOf(row);
    const known = rows.get(key);
    rows.set(key, known ? add(known, row) : row);
  }
  return [...rows.values()];
}

/**
 * @param {GroupStats[]} first
 * @param {GroupStats[]} second
 * @param {string | null} by
 * @returns {GroupStats[]} in the order of a response
 */
function addGroups(first, second, by) {
  const all = merge(first, second, (g) => JSON.stringify([g.value, g.exception, g.rest]), addGroup);
  const ranked = all.filter((g) => !g.rest).sort(by === "cause" ? byFrequency : byExpense);
  const others = [...all.filter((g) => g.rest), ...ranked.splice(maxGroups)];
  if (others.length === 0) return ranked;
  const rest = others.reduce(addGroup);
  return [
    ...ranked,
    { ...rest, rest: true, value: undefined, exception: undefined, cause: undefined, example: undefined },
  ];
}

/** @type {(a: GroupStats, b: GroupStats) => number} */
const byFrequency = (a, b) => runCount(b) - runCount(a);

/** @type {(a: GroupStats, b: GroupStats) => number} */
const byExpense = (a, b) =>
  (b.cost?.usd ?? 0) - (a.cost?.usd ?? 0) || tokenCount(b) - tokenCount(a) || byFrequency(a, b);

/**
 * A cause keeps the example that has ended last. That run can have begun earlier, and so be on the older page.
 * @type {(a: GroupStats, b: GroupStats) => GroupStats}
 */
const addGroup = (a, b) => ({
  ...((b.latestAt ?? 0) > (a.latestAt ?? 0) ? addSubtotals(b, a) : addSubtotals(a, b)),
  messages: addRankings(a.messages, b.messages),
  steps: addRankings(a.steps, b.steps),
  hiddenRuns: (a.hiddenRuns ?? 0) + (b.hiddenRuns ?? 0),
});

/**
 * @template {Subtotal} T
 * @param {T} a gives the fields that are no figures
 * @param {T} b
 * @returns {T}
 */
function addSubtotals(a, b) {
  return {
    ...a,
    runs: addCounts(a.runs, b.runs),
    queued: (a.queued ?? 0) + (b.queued ?? 0),
    toolCalls: a.toolCalls + b.toolCalls,
    failedToolCalls: a.failedToolCalls + b.failedToolCalls,
    ...addTokens(a, b),
    cost: addCosts(a.cost, b.cost),
    ...joinPercentiles(a, b),
  };
}

/** @type {(a: ToolStats, b: ToolStats) => ToolStats} */
const addTools = (a, b) => ({
  ...a,
  calls: a.calls + b.calls,
  failed: a.failed + b.failed,
  interrupted: a.interrupted + b.interrupted,
  denied: a.denied + b.denied,
  ...joinPercentiles(a, b),
});

/** @type {(a: UsageStats, b: UsageStats) => UsageStats} */
const addUsage = (a, b) => ({
  ...a,
  ...addTokens(a, b),
  cost: addCosts(a.cost, b.cost),
  priceKey: a.priceKey ?? b.priceKey,
});

/** @typedef {Tokens & {tokensIncomplete?: boolean}} MarkedTokens */

/** @type {(a: MarkedTokens, b: MarkedTokens) => MarkedTokens} */
const addTokens = (a, b) => ({
  inputTokens: a.inputTokens + b.inputTokens,
  outputTokens: a.outputTokens + b.outputTokens,
  cachedInputTokens: (a.cachedInputTokens ?? 0) + (b.cachedInputTokens ?? 0),
  tokensIncomplete: a.tokensIncomplete || b.tokensIncomplete,
});

/**
 * @param {{[name: string]: number}} a
 * @param {{[name: string]: number}} b
 */
function addCounts(a = {}, b = {}) {
  const sum = { ...a };
  for (const [name, n] of Object.entries(b)) sum[name] = (sum[name] ?? 0) + n;
  return sum;
}

/**
 * A page without a cost comes from a node without prices, and makes the sum incomplete.
 * @param {Cost | undefined} a
 * @param {Cost | undefined} b
 * @returns {Cost | undefined}
 */
function addCosts(a, b) {
  if (!a && !b) return undefined;
  return {
    usd: (a?.usd ?? 0) + (b?.usd ?? 0),
    complete: Boolean(a?.complete && b?.complete),
    gaps: joinGaps(a?.gaps, b?.gaps),
  };
}

/**
 * Percentiles cannot be added up. They stay only if all durations are on one page.
 * @param {Percentiles} a
 * @param {Percentiles} b
 * @returns {Percentiles}
 */
function joinPercentiles(a, b) {
  const timed = [a, b].filter((row) => row.spansPages || row.p50Ms !== undefined);
  if (timed.length === 2) return { p50Ms: undefined, p99Ms: undefined, spansPages: true };
  const { p50Ms, p99Ms, spansPages } = timed[0] ?? a;
  return { p50Ms, p99Ms, spansPages };
}
