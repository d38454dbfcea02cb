// For tests of the transport whose mocks count or script each request.
import { runlog } from "../index.js";
import { Nodes } from "../src/cluster/nodes.js";

/**
 * Returns a transport that has seen the level of its cluster already.
 * @param {ConstructorParameters<typeof Nodes>} given
 */
export function checkedNodes(...given) {
  const nodes = new Nodes(...given);
  nodes.levelCheck.hasPassed = true;
  return nodes;
}

/**
 * Returns a client that has seen the level of its cluster already.
 * @param {Parameters<typeof runlog>} given
 */
export function checkedClient(...given) {
  const log = runlog(...given);
  /** @type {import("../src/types.js").Client} */ (log)._nodes.levelCheck.hasPassed = true;
  return log;
}
