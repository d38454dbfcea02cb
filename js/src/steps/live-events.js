// *Live events* are written in the background while a step still runs, such as the text deltas of a model's reply. This
// file merges and splits such deltas, and sends a list of live events so that one bad event does not stop the others.
import { serializeEvent, splitIntoBatches } from "../lease/append-size-limits.js";
import { isRefusedEvent } from "../lease/held-run-errors.js";
/** @import { HeldRun } from "../types.js" */

/**
 * @typedef {Object} LiveEvent
 * @property {string | Content} event serialized, unless it is a text delta
 * @property {LiveSource} source
 * @property {boolean} [isDeferred]
 * @property {() => void} [onStored]
 */

/**
 * @typedef {Object} LiveSource the source of live events, usually an attempt of a step
 * @property {unknown} [refused] why the log has refused one of them. The later ones are then dropped
 * @typedef {{ type: string, messageId: string, delta: string }} Content a part of a message. It can grow until its
 *   append begins
 */

/** A longer text becomes several events, so that proxies accept each append. */
const maxDeltaChars = 100_000;

/**
 * Appends live events. If the log refuses one, it drops all further events of that source, and sends the others again.
 * @param {HeldRun} heldRun
 * @param {LiveEvent[]} liveEvents
 */
export async function sendLiveEvents(heldRun, liveEvents) {
  let rest = liveEvents.map((live) => ({
    ...live,
    event: typeof live.event === "string" ? live.event : serializeEvent(live.event),
  }));
  for (;;) {
    rest = rest.filter(({ source }) => !source.refused);
    if (rest.length === 0) return;
    const [batch] = splitIntoBatches(rest.map(({ event }) => event));
    try {
      await heldRun.appendWhole(batch);
      for (const { onStored } of rest.splice(0, batch.length)) onStored?.();
    } catch (error) {
      if (!isRefusedEvent(error)) throw error;
      const index = error.problem?.index ?? likelyRefusedIndex(rest.slice(0, batch.length));
      // The index is -1 if the batch has only deferred records. Then the first one is blamed.
      rest[Math.max(index, 0)].source.refused = error;
    }
  }
}

/**
 * A proxy does not say which event it rejects. This blames the first that is not a deferred record, because those
 * are small.
 * @param {LiveEvent[]} batch
 */
const likelyRefusedIndex = (batch) => batch.findIndex(({ isDeferred }) => !isDeferred);

/**
 * Adds a delta to the last unsent delta of its source, if that belongs to the same message, and reports whether it has
 * done so. The merged text thus moves ahead of the deltas that parallel steps have queued in between. It never moves
 * ahead of another kind of event: the search stops at one.
 * @param {LiveEvent[]} unsent
 * @param {LiveSource} source
 * @param {Content} content
 */
export function mergeDelta(unsent, source, { type, messageId, delta }) {
  const last = unsent.findLast((live) => live.source === source || !isTextDelta(live))?.event;
  const canMerge =
    typeof last === "object" &&
    last.messageId === messageId &&
    last.type === type &&
    last.delta.length + delta.length <= maxDeltaChars;
  if (canMerge) last.delta += delta;
  return canMerge;
}

/** @param {LiveEvent} live */
export const isTextDelta = ({ event }) => typeof event !== "string";

/**
 * Divides a text into deltas. It keeps surrogate pairs together.
 * @param {string} text
 */
export function splitIntoDeltas(text) {
  const parts = [];
  let start = 0;
  while (start < text.length) {
    let end = start + maxDeltaChars;
    const splitsPair = (text.codePointAt(end - 1) ?? 0) > 0xffff;
    if (splitsPair) end--;
    parts.push(text.slice(start, end));
    start = end;
  }
  return parts;
}
