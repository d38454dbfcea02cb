// An agent can return its AG-UI events as an iterable, the source. With `onTakeover: "continue"`, a source sends only
// new events after a takeover. It cannot know which message ids earlier hosts have used, and which messages and tool
// calls they have left open. This module reads that from the log, and corrects the events of the source.
import { tail } from "../cluster/tail.js";
import { hasCode } from "../errors.js";
import { withdrawal } from "../events.js";
/** @import { HeldRun, Nodes } from "../types.js" */

/**
 * Fits the events of a source to those that the run has already.
 *
 * The helper `agentEvents` numbers its message ids from 1 on each host. An id that an earlier host has used gets the
 * epoch as a suffix, so that new text does not become part of an old message.
 *
 * The messages and tool calls that earlier hosts have left open are closed when the source finishes or starts over,
 * unless the source has ended them itself. It starts over if it sends a START for an open id, or for a numbered id that
 * was used. A partial text stays, and a partial tool call is withdrawn.
 *
 * For example, the log ends in the middle of the message `run:1`, and the source of epoch 2 starts `run:1` again. This
 * yields the END of `run:1`, and then the START of `run:1-2`.
 * @param {AsyncIterable<any>} events
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {string} runId as the source knows it
 * @returns {AsyncGenerator<any, void, void>}
 */
export async function* afterEarlierHosts(events, nodes, heldRun, runId) {
  const { usedIds, closingEvents } = await earlierEvents(nodes, heldRun);
  const isReusedNumberedId = (/** @type {string} */ id) => usedIds.has(id) && id.includes(runId) && /:\d+$/.test(id);
  /** @type {Map<string, string>} */
  const newIds = new Map();
  for await (const event of events) {
    const { edge, key } = edgeOf(event);
    let startsOver = false;
    if (edge === "START") {
      if (isReusedNumberedId(event.messageId)) newIds.set(event.messageId, `${event.messageId}-${heldRun.epoch}`);
      startsOver = newIds.has(event.messageId) || closingEvents.has(key);
    }
    if (event?.type === "RUN_FINISHED" || startsOver) {
      yield* closingEvents.values();
      closingEvents.clear();
    }
    if (edge === "END") closingEvents.delete(key);
    yield withMessageId(event, newIds.get(event?.messageId));
  }
}

/**
 * @param {any} event
 * @param {string | undefined} messageId replaces the id of the event, if it is set
 */
const withMessageId = (event, messageId) => (messageId ? { ...event, messageId } : event);

/**
 * Returns the message ids that a run has used, and the event that closes each open message or tool call.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 */
async function earlierEvents(nodes, { runId, signal }) {
  /** @type {Set<string>} */
  const usedIds = new Set();
  /** @type {Map<string, object>} */
  const closingEvents = new Map();
  try {
    for await (const { event } of tail(nodes, runId, { live: false, signal })) {
      const { kind, edge, key } = edgeOf(event);
      const { messageId, toolCallId } = event;
      if (edge === "END") closingEvents.delete(key);
      if (edge !== "START") continue;
      if (kind !== "TOOL_CALL") usedIds.add(messageId);
      closingEvents.set(
        key,
        kind === "TOOL_CALL" ? withdrawal("CALL", toolCallId) : { type: `${kind}_END`, messageId },
      );
    }
  } catch (error) {
    // A host without the permission to read gets no correction.
    if (!hasCode(error, "forbidden")) throw error;
  }
  return { usedIds, closingEvents };
}

/**
 * Parses the START or END (the `edge`) of a message or tool call. A START and its END have the same `key`. For other
 * events, `edge` is undefined.
 * @param {any} event
 */
function edgeOf(event) {
  const [, kind, edge] = /^(TEXT_MESSAGE|REASONING_MESSAGE|TOOL_CALL)_(START|END)$/.exec(event?.type) ?? [];
  return { kind, edge, key: `${kind} ${kind === "TOOL_CALL" ? event.toolCallId : event?.messageId}` };
}
