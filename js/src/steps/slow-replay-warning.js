// A host releases a run that only waits. When the wait is over, a host calls the agent again, and replays all its
// steps. So a very long run becomes slow, and this file warns of that.

/** A host warns of a replay that takes longer. */
const slowMs = 1000;
/** With fewer steps, a new run would not help. */
const manySteps = 100;
/** The most runs for which the host stores that it has warned. */
const maxRuns = 10_000;

/** @type {Set<string>} */
const warned = new Set();

/**
 * Warns, once for each run, if a host has needed too long to catch up with many earlier steps.
 * @param {string} runId
 * @param {number} steps
 * @param {number} ms
 */
export function warnIfReplayIsSlow(runId, steps, ms) {
  if (ms <= slowMs || steps < manySteps || warned.has(runId)) return;
  warned.add(runId);
  if (warned.size > maxRuns) warned.delete(warned.values().next().value ?? ""); // the oldest
  console.warn(
    `runlog: the replay of run ${runId} took ${(ms / 1000).toFixed(1)} s for ${steps} steps, and each wake repeats it. ` +
      `Continue in a new run (see "Agents that never end" in queues.md), and put slow code into steps.`,
  );
}
