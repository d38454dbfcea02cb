// A transcript does not say why a tool call has no result. Its run may have failed, or the agent may have left the call
// to the frontend, whose result can still come after later turns. This file reads the tool history, which knows that.
import { isLeftToFrontend } from "../conversation/posted-result-rules.js";
import { runPath } from "./api-paths.js";
/** @import { Branch, Init, Json, Nodes } from "../types.js" */

/**
 * Returns the tool history of a branch that has runs.
 * @param {Nodes} nodes
 * @param {Branch} branch
 * @param {Init} [init]
 * @returns {Promise<Json[]>}
 */
export async function readToolCalls(nodes, { runIds }, init) {
  const path = runPath(runIds[runIds.length - 1], "/tools?scope=branch&brief=true&consistency=linearizable");
  return (await nodes.json(path, init)).toolCalls;
}

/**
 * Returns a branch with `pendingToolCallIds`, if some of its calls wait for a result from the frontend.
 * @param {Nodes} nodes
 * @param {Branch} branch
 * @param {Init} [init]
 * @param {() => Promise<Json[]>} [readCalls] returns the tool history, for a caller that needs it, too
 * @returns {Promise<Branch>}
 */
export async function withPendingCalls(nodes, branch, init, readCalls = () => readToolCalls(nodes, branch, init)) {
  const { messages, interrupts } = branch;
  // Usually each call has a result or an interrupt, and nothing is read.
  const settled = new Set([...messages, ...interrupts.map(({ interrupt }) => interrupt)].map((one) => one?.toolCallId));
  const openIds = messages.flatMap(({ toolCalls }) => toolCalls ?? []).flatMap(({ id }) => (settled.has(id) ? [] : id));
  if (openIds.length === 0) return branch;
  const calls = await readCalls();
  const pendingToolCallIds = openIds.filter((id) => isLeftToFrontend(id, calls, interrupts));
  return pendingToolCallIds.length > 0 ? { ...branch, pendingToolCallIds } : branch;
}
