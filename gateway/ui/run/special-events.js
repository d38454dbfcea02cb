// Recognises the AG-UI events to which runlog gives a meaning of its own.

/** @import { Event, Message } from "../types.d.ts" */

/**
 * Whether an event withdraws its message or tool call, which removes it from the transcript.
 * @param {Event} e
 */
export const withdraws = (e) =>
  /^(TEXT_MESSAGE|REASONING_MESSAGE|TOOL_CALL)_END$/.test(e.type) && e.metadata?.["runlog.withdrawn"] === true;

/**
 * Whether an event is a step record, in which a host stores a step for later hosts. The node does not show its content.
 * @param {Event} e
 */
export const isStepRecord = (e) => e.type === "RAW" && e.source === "runlog.record";

/**
 * A host can release its run until something happens, and an event marks that. This returns what the run waits for,
 * such as "time" or "message". For any other event, it returns undefined.
 * @param {Event} e
 */
export const waitReason = (e) =>
  e.type === "CUSTOM" && e.name === "runlog.waiting" && typeof e.value?.for === "string" ? e.value.for : undefined;

/**
 * Messages that arrive while an agent works are queued in its thread. If the agent takes them into its own run, an
 * event brings them. This returns the user's messages in such an event, and none for any other event.
 * @param {Event} e
 * @returns {Message[]}
 */
export const takenMessages = (e) =>
  e.type === "CUSTOM" && e.name === "runlog.taken" && Array.isArray(e.value?.messages)
    ? e.value.messages.filter((m) => m?.role === "user")
    : [];
