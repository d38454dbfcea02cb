// A drain must end on time, even if nodes do not respond. This module moves requests away from such nodes, and limits
// the wait for the last requests.
import { pause, settlesWithin } from "../platform/timers.js";

/**
 * When the time of a drain is over, it still waits while runs are being released. It gives up when none was released
 * for this long. The remaining leases then expire.
 */
const lastRequestsMs = 2000;
const betweenProbesMs = 250;
/** The first timeout of a probe. It grows with each slow probe, so that a slow cluster still gets the requests. */
const firstProbeMs = 500;

/**
 * Moves all requests away from a node that does not respond, until the signal aborts.
 * @param {import("../cluster/nodes.js").Nodes} nodes
 * @param {AbortSignal} signal
 */
export async function avoidSilentNodes(nodes, signal) {
  let timeoutMs = firstProbeMs;
  for (;;) {
    await pause(betweenProbesMs, signal);
    if (signal.aborted) return;
    const began = performance.now();
    const isAllSilent = await nodes.probe(timeoutMs, signal);
    const hasTimedOut = performance.now() - began > 0.9 * timeoutMs;
    if (hasTimedOut) timeoutMs *= isAllSilent ? 2 : 1.25;
  }
}

/**
 * Waits for the last requests of a client, and reports whether they have ended. After the time of the drain, it waits
 * only while they make progress.
 * @param {Promise<void>} requests
 * @param {number} leftMs what is left of the time of the drain
 * @param {() => number} unreleased counts the runs that are not released yet
 */
export async function endsInTime(requests, leftMs, unreleased) {
  if (await settlesWithin(requests, leftMs)) return true;
  let before = Infinity;
  while (unreleased() < before) {
    before = unreleased();
    if (await settlesWithin(requests, lastRequestsMs)) return true;
  }
  return false;
}
