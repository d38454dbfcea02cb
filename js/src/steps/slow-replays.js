/** A host warns of a replay that takes longer. */
const slowMs = 1000;
/** The host forgets the oldest of so many runs. */
const maxRuns = 10_000;

/** @type {Set<string>} */
const warned = new Set();

/**
 * checkReplay warns, once for each run, if a host has needed too long to catch up with the earlier ones.
 * @param {string} runId
 * @param {number} steps
 * @param {number} ms
 */
export function checkReplay(runId, steps, ms) {
  if (ms <= slowMs || warned.has(runId)) return;
  if (warned.add(runId).size > maxRuns) warned.delete(warned.values().next().value ?? "");
  console.warn(`runlog: the replay of run ${runId} took ${(ms / 1000).toFixed(1)} s for ${steps} steps, and each wake repeats it. `
    + `Continue in a new run (see "Agents that never end" in queues.md), and put slow code into steps.`);
}
