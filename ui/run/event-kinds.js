// Recognises the AG-UI events to which runlog gives a meaning of its own.

/** @import { Event, Message } from "../types.d.ts" */

/**
 * Whether an event withdraws its message or tool call.
 * @param {Event} e
 */
export const withdraws = (e) =>
  /^(TEXT_MESSAGE|REASONING_MESSAGE|TOOL_CALL)_END$/.test(e.type) && e.metadata?.["runlog.withdrawn"] === true;

/**
 * Whether an event is a step record. The node does not show its content.
 * @param {Event} e
 */
export const isStepRecord = (e) => e.type === "RAW" && e.source === "runlog.record";

/**
 * What a host has let its run wait for, if an event says so.
 * @param {Event} e
 */
export const waitIn = (e) =>
  e.type === "CUSTOM" && e.name === "runlog.waiting" && typeof e.value?.for === "string" ? e.value.for : undefined;

/**
 * The user's messages that an event brings from an inbox.
 * @param {Event} e
 * @returns {Message[]}
 */
export const takenIn = (e) =>
  e.type === "CUSTOM" && e.name === "runlog.taken" && Array.isArray(e.value?.messages)
    ? e.value.messages.filter((m) => m?.role === "user")
    : [];
