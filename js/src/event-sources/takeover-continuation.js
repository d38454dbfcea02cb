// With `onTakeover: "continue"`, a source sends only new events after a takeover. It cannot know which ids earlier
// hosts have used, and what they have left open. This module corrects its events for that.
import { tail } from "../cluster/tail.js";
import { hasCode } from "../errors.js";
import { withdrawal } from "../events.js";
/** @import { HeldRun, Nodes } from "../types.js" */

/**
 * Fits the events of a source to those that the run has already.
 *
 * `agentEvents` numbers its messages from 1 on each host. A number that an earlier host has used gets the epoch as a
 * suffix, so that new text does not become part of an old message. What earlier hosts have left open is ended, unless
 * the source continues it. A partial text stays, and a partial tool call is withdrawn.
 * @param {AsyncIterable<any>} events
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {string} runId as the source knows it
 * @returns {AsyncGenerator<any, void, void>}
 */
export async function* afterEarlierHosts(events, nodes, heldRun, runId) {
  const { used, open } = await earlierEvents(nodes, heldRun);
  const isNumbered = (/** @type {string} */ id) => used.has(id) && id.includes(runId) && /:\d+$/.test(id);
  /** @type {Map<string, string>} */
  const renamed = new Map();
  for await (const event of events) {
    const { edge, key } = edgeOf(event);
    if (edge === "START" && isNumbered(event.messageId))
      renamed.set(event.messageId, `${event.messageId}-${heldRun.epoch}`);
    const startsAnew = edge === "START" && (renamed.has(event.messageId) || open.has(key));
    if (event?.type === "RUN_FINISHED" || startsAnew) {
      yield* open.values();
      open.clear();
    }
    if (edge === "END") open.delete(key);
    const messageId = renamed.get(event?.messageId);
    yield messageId ? { ...event, messageId } : event;
  }
}

/**
 * Returns the message ids of a run, and an END event for each message and call that is open.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 */
async function earlierEvents(nodes, { runId, signal }) {
  /** @type {Set<string>} */
  const used = new Set();
  /** @type {Map<string, object>} */
  const open = new Map();
  try {
    for await (const { event } of tail(nodes, runId, { live: false, signal })) {
      const { kind, edge, key } = edgeOf(event);
      const { messageId, toolCallId } = event;
      if (edge === "END") open.delete(key);
      if (edge !== "START") continue;
      if (kind !== "TOOL_CALL") used.add(messageId);
      open.set(key, kind === "TOOL_CALL" ? withdrawal("CALL", toolCallId) : { type: `${kind}_END`, messageId });
    }
  } catch (error) {
    if (!hasCode(error, "forbidden")) throw error; // a host that may only write must know the run itself
  }
  return { used, open };
}

/**
 * Tells whether an event is the START or END of a message or tool call. `key` is the same for both.
 * @param {any} event
 */
function edgeOf(event) {
  const [, kind, edge] = /^(TEXT_MESSAGE|REASONING_MESSAGE|TOOL_CALL)_(START|END)$/.exec(event?.type) ?? [];
  return { kind, edge, key: `${kind} ${kind === "TOOL_CALL" ? event.toolCallId : event?.messageId}` };
}
