// The decision on an interrupt can edit the arguments of a tool call. This module checks whether such edits come from
// somebody who may choose those arguments.
import { firstRunOf } from "./agent-conversation-reads.js";
import { readRun, runPath } from "./api-paths.js";
/** @import { HeldRun, Nodes } from "../types.js" */

/**
 * Reports whether a node has marked the edits of a run as trusted. It does so if they come from a credential with the
 * permission `write`, unless the sender says that it has only forwarded them from a browser.
 *
 * The mark counts only in a run with the strict grammar, which is the set of rules for its events. With the lenient
 * grammar, the sender could have written the mark itself.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 */
export async function hasTrustedEdits(nodes, heldRun) {
  // The mark is in the run's first event, and this run has no events yet.
  if (heldRun.tail === 0) return false;
  // A retry has no input of its own, so read the run that it repeats.
  const runId = firstRunOf(heldRun);
  const init = { signal: heldRun.signal, patienceMs: Infinity };
  // With `minOffset=1`, a node that lags behind does not respond without the first event.
  const { events } = await nodes.json(runPath(runId, "/events?limit=1&minOffset=1"), init);
  if (events[0].event.metadata?.["runlog.trustedEdits"] !== true) return false;
  return (await readRun(nodes, runId, init)).grammar === "strict";
}
