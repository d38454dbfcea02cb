// Whether the edits in the decisions of a run come from somebody who may choose the arguments of a tool.
import { firstRunOf } from "./history.js";
import { readRun, runPath } from "./nodes.js";
/** @import { Hold, Nodes } from "../types.js" */

/**
 * Reports whether a node has found that a credential with `write` has sent the edits, and has not
 * forwarded them. In a lenient run, the sender can have written the mark.
 * @param {Nodes} nodes
 * @param {Hold} hold
 */
export async function hasTrustedEdits(nodes, hold) {
  if (hold.tail === 0) return false;
  const runId = firstRunOf(hold);
  const init = { signal: hold.signal, patienceMs: Infinity };
  const { events } = await nodes.json(runPath(runId, "/events?limit=1&minOffset=1"), init);
  if (events[0].event.metadata?.["runlog.trustedEdits"] !== true) return false;
  return (await readRun(nodes, runId, init)).grammar === "strict";
}
