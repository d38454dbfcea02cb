// The numbers that follow from the figures of the totals, of an interval or of a group.

/** @import { Subtotal, Tokens } from "../types.d.ts" */

/**
 * The runs of all statuses.
 * @param {Pick<Subtotal, "runs">} subtotal
 */
export const runCount = ({ runs }) => Object.values(runs).reduce((sum, n) => sum + n, 0);

/**
 * The runs that have failed or are lost.
 * @param {Pick<Subtotal, "runs">} subtotal
 */
export const failureCount = ({ runs }) => (runs.failed ?? 0) + (runs.lost ?? 0);

/** @param {Tokens} tokens */
export const tokenCount = ({ inputTokens, outputTokens }) => inputTokens + outputTokens;

/**
 * The parts of a bar of tokens. `inputTokens` includes the cached tokens, which are a part of their own here.
 * @param {Tokens} tokens
 */
export const tokenParts = ({ inputTokens, outputTokens, cachedInputTokens: cached = 0 }) => ({
  cached,
  input: Math.max(0, inputTokens - cached),
  output: outputTokens,
});

/**
 * The API counts an open run without a host as `running`. Such a run does not work, so the charts show it as "queued".
 * @param {Subtotal["runs"]} runs
 * @param {number} queued
 * @returns {Subtotal["runs"]}
 */
export const withQueued = (runs, queued) => ({ ...runs, running: (runs.running ?? 0) - queued, queued });
