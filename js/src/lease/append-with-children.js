// Sends the append that also creates deferred children. It has a producer number like any other append.
import { runPath } from "../cluster/api-paths.js";
import { headersOf } from "../cluster/append-batching.js";
import { CallInDoubt, lookUpAppend } from "../cluster/proxy-rejected-writes.js";
import { ChildrenRefused } from "./held-run-errors.js";
/** @import { Appended, AppendHead, AppendInit } from "../cluster/append-batching.js" */
/** @import { Init, Nodes } from "../types.js" */

/**
 * @param {Nodes} nodes
 * @param {AppendHead} head
 * @param {string} events a JSON array of step records
 * @param {string[]} children their calls, as JSON
 * @param {AppendInit} init
 * @returns {Promise<Appended>}
 */
export async function appendWithChildren(nodes, head, events, children, init) {
  const post = (/** @type {string} */ route, /** @type {Init} */ request) =>
    nodes.json(runPath(head.runId, route), { ...init, method: "POST", ...request });
  const headers = headersOf(head);
  const lookUpEvents = lookUpAppend((request) => post("/events", request), headers, init.onFence);
  const response = await post("/calls", {
    body: `{"calls":[${children.join(",")}],"events":${events}}`,
    headers,
    async lookUp(rejection, isUnknown) {
      const appended = await lookUpEvents(rejection, isUnknown);
      // Only the last child is created together with the events.
      if (!appended && isUnknown && children.length > 1)
        throw new CallInDoubt(
          rejection.code,
          `${rejection.message}, but an earlier attempt may still create the child`,
        );
      return appended;
    },
  });
  if (response.tail === undefined) throw new ChildrenRefused(response.calls);
  return response;
}
