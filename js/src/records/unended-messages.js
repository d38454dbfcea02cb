// A host can die in the middle of a streamed message or tool call. The next host executes that step again, so it must
// first withdraw the partial one. This file finds the messages and tool calls that have a START but no END.
import { withdrawal } from "../events.js";
/** @import { Json, Kind } from "../types.js" */

/** Matches the START or END of a message or a tool call. For a tool call, the first group is undefined. */
const startOrEnd = /^(?:(TEXT|REASONING)_MESSAGE|TOOL_CALL)_(START|END)$/;

/** Follows the events of one run. */
export class UnendedMessages {
  /** @type {Map<string, ReturnType<typeof withdrawal>>} */
  #withdrawals = new Map();

  /** @param {Json} event the next one in the log */
  add(event) {
    const [, messageKind, edge] = startOrEnd.exec(event.type) ?? [];
    if (!edge) return;
    const kind = /** @type {Kind | undefined} */ (messageKind) ?? "CALL";
    const id = messageKind ? event.messageId : event.toolCallId;
    if (edge === "START") this.#withdrawals.set(`${kind} ${id}`, withdrawal(kind, id));
    else this.#withdrawals.delete(`${kind} ${id}`);
  }

  /** Returns the events that withdraw all that is still open. */
  withdrawals() {
    return [...this.#withdrawals.values()];
  }
}
