// The result of `run.usage`.
import { runPath } from "../cluster/api-paths.js";
/** @import { Nodes, UsageSoFar } from "../types.js" */

/**
 * Returns the tokens of a run, with those of its children that have ended. The node counts them.
 * @param {Nodes} nodes
 * @param {string} runId
 * @param {AbortSignal} signal
 * @returns {Promise<UsageSoFar>}
 */
export async function spentSoFar(nodes, runId, signal) {
  const { own, endedChildren } = await nodes.json(runPath(runId, "/usage?consistency=linearizable"), {
    signal,
    patienceMs: Infinity,
  });
  const sum = (/** @type {string} */ kind) => (own[kind] ?? 0) + (endedChildren[kind] ?? 0);
  const gaps = [...(own.gaps ?? []), ...(endedChildren.gaps ?? [])];
  return {
    inputTokens: sum("inputTokens"),
    outputTokens: sum("outputTokens"),
    cachedInputTokens: sum("cachedInputTokens"),
    totalTokens: sum("inputTokens") + sum("outputTokens"),
    complete: own.complete && endedChildren.complete,
    gaps: [...new Map(gaps.map((gap) => [JSON.stringify(gap), gap])).values()],
  };
}
