// Loads the tool call of each interrupt of a thread, as it was when the interrupt was raised. The transcript is not
// enough, because a later call with the same id can replace the call there.
import { get } from "../api/request.js";
import { isDecided } from "./resolved-list.js";
import { keyOf } from "./entry.js";

/** @import { Interrupt, InterruptEntry, Thread } from "../types.d.ts" */

/** Reads each call once, from the list of all interrupts. */
export class ToolCallLoader {
  /** @type {Map<string, InterruptEntry["toolCall"]>} */
  #calls = new Map();

  /** @param {string} threadId */
  constructor(threadId) {
    this.threadId = threadId;
  }

  /**
   * Returns the interrupts of the thread. Those for which the transcript can be wrong get their call.
   * @param {Thread} thread
   */
  async addTo({ interrupts }) {
    const sharesCall = (/** @type {Interrupt} */ entry) =>
      interrupts.some((other) => other !== entry && other.interrupt.toolCallId === entry.interrupt.toolCallId);
    // An undecided interrupt always needs its call. A decided one needs it only if another has the same call id.
    const lacking = interrupts.filter(
      (entry) =>
        entry.interrupt.toolCallId && !this.#calls.has(keyOf(entry)) && (!isDecided(entry) || sharesCall(entry)),
    );
    for (const status of new Set(lacking.map((entry) => entry.status))) await this.#read(status);
    return interrupts.map((entry) =>
      this.#calls.has(keyOf(entry)) ? { ...entry, toolCall: this.#calls.get(keyOf(entry)) } : entry,
    );
  }

  /** @param {string} status */
  async #read(status) {
    const query = new URLSearchParams({ threadId: this.threadId, status });
    for (;;) {
      const { interrupts, nextCursor } = await get(`/v1/interrupts?${query}`);
      for (const entry of interrupts) this.#calls.set(keyOf(entry), entry.toolCall);
      if (!nextCursor) return;
      query.set("cursor", nextCursor);
    }
  }
}
