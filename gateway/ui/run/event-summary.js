// Describes an event in one line, for its row in the tab "Events".
import { awaited } from "../wait-status.js";
import { waitReason, withdraws } from "./special-events.js";

/** @import { Event } from "../types.d.ts" */

const maxLength = 160;

/** @param {Event} e */
export function eventSummary(e) {
  // An event can withdraw a message or a tool call, which removes it from the transcript.
  if (withdraws(e)) return `withdraws ${e.toolCallId ?? e.messageId}`.slice(0, maxLength);
  const waitsFor = waitReason(e);
  if (waitsFor) return `waits for ${awaited(waitsFor)}`.slice(0, maxLength);
  return String(nameIn(e) ?? contentIn(e) ?? e.toolCallId ?? e.messageId ?? "").slice(0, maxLength);
}

/** @param {Event} e */
const nameIn = (e) => e.toolCallName ?? e.stepName ?? e.name;

/**
 * The operations of an event's JSON patch, or its text.
 * @param {Event} e
 */
function contentIn(e) {
  if (Array.isArray(e.delta)) return e.delta.map((op) => `${op?.op} ${op?.path}`).join(", ");
  return [e.delta, e.content, e.message].find((value) => typeof value === "string");
}
