// A drain is the graceful stop of a host: it lets running steps finish, and releases its runs. It must end on time,
// even if a node hangs. So during a drain the host probes its current node with cheap requests, and moves all requests
// away from a node that does not respond. It also limits how long it waits for its last requests, such as the releases.
import { pause, settlesWithin } from "../platform/timers.js";

/**
 * When the time of a drain is over, it still waits while runs are being released. It gives up when none was released
 * for this long. The remaining leases then expire.
 */
const lastRequestsMs = 2000;
const betweenProbesMs = 250;
/** The timeout of the first probe. It grows after each timeout, or a slow cluster would never finish a request. */
const firstProbeMs = 500;
/** A probe counts as timed out if it has taken this share of its timeout. */
const timedOutShare = 0.9;
/** The factor by which the timeout grows if no request of a probe has got a response. */
const growthWithoutResponse = 2;
/** The factor if some request has got a response. A probe of a proxy has several requests, one for each node. */
const growthWithResponse = 1.25;

/**
 * Probes the current node until the signal aborts. Each probe moves all requests away if the node does not respond.
 * @param {import("../cluster/nodes.js").Nodes} nodes
 * @param {AbortSignal} signal
 */
export async function avoidSilentNodes(nodes, signal) {
  let timeoutMs = firstProbeMs;
  for (;;) {
    await pause(betweenProbesMs, signal);
    if (signal.aborted) return;
    const began = performance.now();
    const hasNoResponse = await nodes.probe(timeoutMs, signal);
    const hasTimedOut = performance.now() - began > timedOutShare * timeoutMs;
    if (hasTimedOut) timeoutMs *= hasNoResponse ? growthWithoutResponse : growthWithResponse;
  }
}

/**
 * Waits for the last requests of a client, and reports whether they have ended. When the time of the drain is over, it
 * waits only as long as the number of unreleased runs keeps falling.
 * @param {Promise<void>} requests
 * @param {number} leftMs what is left of the time of the drain
 * @param {() => number} countUnreleased counts the runs that are not released yet
 */
export async function endsInTime(requests, leftMs, countUnreleased) {
  if (await settlesWithin(requests, leftMs)) return true;
  let before = Infinity;
  while (countUnreleased() < before) {
    before = countUnreleased();
    if (await settlesWithin(requests, lastRequestsMs)) return true;
  }
  return false;
}
