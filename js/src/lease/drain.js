// What lets a drain end on time, although nodes are silent.
import { pause, settlesWithin } from "../platform/timers.js";

/**
 * After the time of a drain, the last requests end when no run has been released for this time. The leases then expire.
 */
const lastRequestsMs = 2000;
const betweenProbesMs = 250;
/** The time for the answer to a probe. It grows with each failure, so that a slow cluster still gets the requests. */
const firstProbeMs = 500;

/**
 * Moves all requests away from a node that does not answer, until the signal aborts.
 * @param {import("../cluster/nodes.js").Nodes} nodes
 * @param {AbortSignal} signal
 */
export async function avoidSilentNodes(nodes, signal) {
  let ms = firstProbeMs;
  for (await pause(betweenProbesMs, signal); !signal.aborted; await pause(betweenProbesMs, signal)) {
    const began = performance.now();
    const isAllSilent = await nodes.probe(ms, signal);
    if (performance.now() - began > 0.9 * ms) ms *= isAllSilent ? 2 : 1.25;
  }
}

/**
 * Reports whether the last requests of a client end before they are overdue.
 * @param {Promise<void>} requests
 * @param {number} leftMs of the time of the drain
 * @param {() => number} unreleased counts runs
 */
export async function endsInTime(requests, leftMs, unreleased) {
  if (await settlesWithin(requests, leftMs)) return true;
  for (let before = Infinity; unreleased() < before;) {
    before = unreleased();
    if (await settlesWithin(requests, lastRequestsMs)) return true;
  }
  return false;
}
