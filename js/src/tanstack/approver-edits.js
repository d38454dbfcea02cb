// An approver can change the arguments of a tool call, for example from 500 euros to 50. The transcript must then show
// what has really run. This file makes the events that state the call again, with the new arguments.
import { callIn } from "../cluster/interrupt-call-lookup.js";
import { callEvents } from "../events.js";
import { idInChatOf } from "./approved-call-enforcement.js";
import { decisionOn } from "./resume-decisions.js";
/** @import { ApprovedCall } from "../steps/approved-call-checks.js" */
/** @import { History } from "../types.js" */

/**
 * Returns the events for each call whose arguments an approver has edited, by the id that the call has in `chat`.
 * @param {ApprovedCall[]} calls
 * @param {any[] | undefined} decisions
 * @param {History["messages"]} messages
 */
export function approverEdits(calls, decisions, messages) {
  /** @type {Map<string, object[]>} */
  const edits = new Map();
  for (const call of calls) {
    const { editedArgs = null } = decisionOn(call, decisions).payload ?? {}; // the program can pass its own `resume`
    if (editedArgs !== null) edits.set(idInChatOf(call.interrupt), editOf({ ...call, editedArgs }, messages));
  }
  return edits;
}

/**
 * Returns the events that give a call the arguments of its approver.
 * @param {ApprovedCall} call
 * @param {History["messages"]} messages
 */
function editOf({ id, name, interrupt, editedArgs }, messages) {
  const caller = messages.findLast(({ toolCalls }) => toolCalls?.some((/** @type {any} */ call) => call.id === id));
  return callEvents({
    parentMessageId: caller?.id,
    toolCallId: idInChatOf(interrupt),
    toolCallName: name,
    args: JSON.stringify(editedArgs),
    metadata: callIn(messages, id)?.metadata,
  });
}
