// The result of `run.usage`.
import { runPath } from "../cluster/api-paths.js";
/** @import { Nodes, Usage, UsageSoFar } from "../types.js" */

/**
 * Returns the tokens of a run, with those of its children that have ended.
 * @param {Nodes} nodes
 * @param {string} runId
 * @param {Usage[]} ownUsage as the host has counted them
 * @param {AbortSignal} signal
 * @returns {Promise<UsageSoFar>}
 */
export async function spentSoFar(nodes, runId, ownUsage, signal) {
  const { endedChildren } = await nodes.json(runPath(runId, "/usage?consistency=linearizable"), {
    signal,
    patienceMs: Infinity,
  });
  const sum = (/** @type {string} */ kind) =>
    [...ownUsage, endedChildren].reduce((total, tokens) => total + (tokens[kind] ?? 0), 0);
  const inputTokens = sum("inputTokens");
  const outputTokens = sum("outputTokens");
  return {
    inputTokens,
    outputTokens,
    cachedInputTokens: sum("cachedInputTokens"),
    totalTokens: inputTokens + outputTokens,
  };
}
