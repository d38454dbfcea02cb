// Some events belong to no step, such as the result of a tool that is not durable. Each host that replays the run would
// append them again. So they have an idempotency key, which their append stores in the record { shown: key }.
import { hasCode } from "../errors.js";
import { resultEvent, stepRecord, toolFailedText, withheldResult } from "../events.js";
import { serializeEvent } from "../lease/append-size-limits.js";
/** @import { AppendQueue, HeldRun, Journal, Json } from "../types.js" */

/**
 * Appends events, unless a host has done so with the same key. It returns:
 *   - "stored" if this call has stored the events, or if the key was used before. A host tries each key only once.
 *   - The error code if the log rejects the events. They are then dropped, but a tool's result that is too large
 *     gets a short one in its place.
 *   - undefined if it has not tried to append: `events` is empty, or this host only reads the run.
 * @param {HeldRun} heldRun
 * @param {Journal} journal
 * @param {AppendQueue} appendQueue
 * @param {string} key
 * @param {Json[]} events
 * @returns {Promise<string | undefined>}
 */
export async function storeOnce(heldRun, journal, appendQueue, key, events) {
  const toolCallIds = journal.toolCalls.ids;
  if (journal.storedOnce.has(key)) return "stored";
  if (events.length === 0 || heldRun.test?.onlyReads) return undefined;
  journal.storedOnce.add(key);
  const store = (/** @type {Json[]} */ batch) =>
    appendQueue
      .store(() => [...batch, stepRecord({ shown: key })].map(serializeEvent))
      .then(
        () => "stored",
        (error) => (hasCode(error, "invalid_event", "too_large") ? error.code : Promise.reject(error)),
      );
  const outcome = await store(events);
  if (outcome === "too_large" && events[0].type === "TOOL_CALL_RESULT") await store([shortResultFor(events[0])]);
  for (const { type, toolCallId } of events) if (type === "TOOL_CALL_START") toolCallIds.add(toolCallId);
  return outcome;
}

/**
 * Returns a result that says only how the tool has ended. Without one, its call would count as cut off.
 * @param {Json} result
 */
const shortResultFor = ({ toolCallId, metadata }) =>
  metadata?.failed
    ? resultEvent(toolCallId, toolFailedText, { failed: true })
    : resultEvent(toolCallId, withheldResult);
