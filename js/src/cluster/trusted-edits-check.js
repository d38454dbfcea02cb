// The decision on an interrupt can edit the arguments of a tool call. This module checks whether such edits come from
// somebody who may choose those arguments.
import { firstRunOf } from "./run-history.js";
import { readRun, runPath } from "./api-paths.js";
/** @import { HeldRun, Nodes } from "../types.js" */

/**
 * Reports whether a node has marked the edits of a run as trusted. It does so if a credential with `write` has sent
 * them, and has not only forwarded them. The mark counts only in a run with the strict grammar. In a lenient run, the
 * sender could have written it.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 */
export async function hasTrustedEdits(nodes, heldRun) {
  // The mark is in the run's first event, and this run has no events yet.
  if (heldRun.tail === 0) return false;
  const runId = firstRunOf(heldRun);
  const init = { signal: heldRun.signal, patienceMs: Infinity };
  const { events } = await nodes.json(runPath(runId, "/events?limit=1&minOffset=1"), init);
  if (events[0].event.metadata?.["runlog.trustedEdits"] !== true) return false;
  return (await readRun(nodes, runId, init)).grammar === "strict";
}
