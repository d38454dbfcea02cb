// An agent that returns events has no step records, so after a takeover it begins again. If the log has a tool call,
// that tool would have its effect twice. Only the program knows whether this is safe, and says so with `onTakeover`.
// Without that option, the run fails before the agent is called, because the call alone can start its tools.
import { runPath } from "../cluster/api-paths.js";
import { isUser } from "../conversation/turns.js";
import { RunlogError } from "../errors.js";
import { isStepRecord } from "../events.js";
import { isUsageRecord } from "../usage/call-meter.js";
import { closeUnreadSource } from "./agent-execution.js";
/** @import { Execution, HeldRun, Nodes } from "../types.js" */

/**
 * Reports whether the log of a run must be checked before its agent or its source begins.
 * @param {HeldRun} heldRun
 * @param {unknown} source an agent, or a source of events
 * @param {string | undefined} onTakeover
 */
export function needsReplayCheck(heldRun, source, onTakeover) {
  const logHasReply = heldRun.tail > 1;
  const runsCode = !Array.isArray(source);
  return logHasReply && runsCode && !onTakeover;
}

/**
 * Throws if an earlier host has called a tool, and has used no steps.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {Execution} execution
 */
export async function rejectReplayOfTools(nodes, heldRun, execution) {
  if (execution.used) return;
  // Before its first step, a host with steps copies these results from the runs that resumed the same interrupt.
  const inheritedIds = new Set(execution.earlier.results.map(({ event }) => event.toolCallId));
  let hasToolCall = false;
  for await (const event of eventsOf(nodes, heldRun)) {
    if (isStepRecord(event) && !isUsageRecord(event)) return;
    hasToolCall ||= callIdsIn(event).some((id) => !inheritedIds.has(id));
  }
  if (!hasToolCall) return;
  throw new RunlogError(
    "tool_not_durable",
    'An earlier host has called a tool, and an agent that returns events would run it again. Use steps, or `invoke` of an adapter. If the tools may run twice, set onTakeover to "replay".',
  );
}

/**
 * Returns the calls that an event reports. A snapshot also has earlier turns, whose tools the agent does not run again.
 * @param {any} event
 * @returns {Array<string | undefined>}
 */
function callIdsIn(event) {
  if (event.type.startsWith("TOOL_CALL_")) return [event.toolCallId];
  if (event.type !== "MESSAGES_SNAPSHOT") return [];
  /** @type {Array<{ toolCalls?: Array<{ id: string }> }>} */
  const reply = event.messages.slice(event.messages.findLastIndex(isUser) + 1);
  return reply.flatMap(({ toolCalls }) => toolCalls?.map(({ id }) => id) ?? []);
}

/**
 * Returns a source that the program has passed instead of an agent. If the check fails, it closes that source.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {Execution} execution
 * @param {unknown} source
 */
export async function checkedSource(nodes, heldRun, execution, source) {
  try {
    await rejectReplayOfTools(nodes, heldRun, execution);
    return source;
  } catch (error) {
    closeUnreadSource(Promise.resolve(source));
    throw error;
  }
}

/**
 * Yields the events of the earlier hosts.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @returns {AsyncGenerator<any>}
 */
async function* eventsOf(nodes, { runId, signal, tail, served }) {
  const init = { signal, patienceMs: served ? Infinity : undefined };
  for (let from = 0; from < tail;) {
    const path = runPath(runId, `/events?from=${from}&limit=10000&minOffset=${tail}`);
    const { events } = await nodes.json(path, init);
    for (const { event } of events) yield event;
    from += events.length;
  }
}
