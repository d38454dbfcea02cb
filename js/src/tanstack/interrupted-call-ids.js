// A tool call that has raised an interrupt can have two ids. `chat`, the agent loop of TanStack AI, finds the decision
// on the call by the id that the model has sent. But models can reuse an id, and the transcript then renames the newer
// call. This file translates between the two.
import { findCall, openCallIds } from "../conversation/tool-call-ids.js";
import { idInChatOf } from "./approved-call-enforcement.js";
/** @import { History } from "../types.js" */

/**
 * @typedef {Object} CallIds the ids of a tool call that has raised an interrupt
 * @property {string} idInChat the id that the call had in `chat`
 * @property {string} idInTranscript the id that it has in the transcript
 */

/**
 * Returns the two ids of the call of each interrupt. They differ if the model has used an id before.
 * @param {History["interrupts"]} interrupts
 * @returns {CallIds[]}
 */
export function interruptedCalls(interrupts) {
  return interrupts
    .filter(({ interrupt }) => interrupt.toolCallId)
    .map(({ interrupt }) => ({ idInChat: idInChatOf(interrupt), idInTranscript: interrupt.toolCallId }));
}

/**
 * Returns the ids that a new call must not have: those of interrupted and of open calls. `chat` names an interrupt
 * after its call, so an old decision would fit a new call with the same id.
 * @param {History} history
 */
export function takenCallIds({ messages, interrupts }) {
  const interruptedIds = interruptedCalls(interrupts).map(({ idInChat }) => idInChat);
  return new Set([...interruptedIds, ...openCallIds(messages)]);
}

/**
 * Returns the history with the tool call id of each interrupt as the messages of this branch have it. An interrupt has
 * the id from the transcript of the whole thread. If only another branch had used that id before, the thread has
 * renamed the call, but this branch has not.
 * @param {History} history
 * @returns {History}
 */
export function withIdsOfBranch({ messages, interrupts }) {
  const ids = messages.flatMap(({ toolCalls }) => toolCalls ?? []).map(({ id }) => id);
  return {
    messages,
    interrupts: interrupts.map((entry) => {
      const toolCallId = entry.interrupt.toolCallId && findCall(ids, entry.interrupt.toolCallId);
      return toolCallId ? { ...entry, interrupt: { ...entry.interrupt, toolCallId } } : entry;
    }),
  };
}

/**
 * Renames the decided tool calls back to the ids by which `chat` finds their decisions. An older call with such an id
 * gets the other id in exchange.
 * @param {History["messages"]} messages
 * @param {CallIds[]} decided
 */
export function withIdsInChat(messages, decided) {
  const swaps = new Map();
  for (const { idInChat, idInTranscript } of decided) {
    swaps.set(idInChat, idInTranscript);
    swaps.set(idInTranscript, idInChat);
  }
  return messages.map(({ toolCallId, toolCalls, ...message }) => ({
    ...message,
    ...(toolCallId !== undefined && { toolCallId: swaps.get(toolCallId) ?? toolCallId }),
    ...(toolCalls && {
      toolCalls: toolCalls.map((/** @type {any} */ call) => ({ ...call, id: swaps.get(call.id) ?? call.id })),
    }),
  }));
}
