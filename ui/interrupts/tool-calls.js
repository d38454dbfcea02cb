// Loads the tool call of each interrupt of a thread, as it was when the interrupt was raised. The transcript is not
// enough, because a later call with the same id can replace the call there.
import { isUpgraded } from "../api/permissions.js";
import { get } from "../api/request.js";
import { isAnswered } from "./resolved.js";
import { keyOf } from "./cards.js";

/** @import { Interrupt, Question, Thread } from "../types.d.ts" */

/** Reads each call once, from the list of all interrupts. */
export class AskedCalls {
  /** @type {Map<string, Question["toolCall"]>} */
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
    if (!isUpgraded()) return interrupts;
    const sharesCall = (/** @type {Interrupt} */ asked) =>
      interrupts.some((other) => other !== asked && other.interrupt.toolCallId === asked.interrupt.toolCallId);
    const lacking = interrupts.filter(
      (asked) =>
        asked.interrupt.toolCallId && !this.#calls.has(keyOf(asked)) && (!isAnswered(asked) || sharesCall(asked)),
    );
    for (const status of new Set(lacking.map((asked) => asked.status))) await this.#read(status);
    return interrupts.map((asked) =>
      this.#calls.has(keyOf(asked)) ? { ...asked, toolCall: this.#calls.get(keyOf(asked)) } : asked,
    );
  }

  /** @param {string} status */
  async #read(status) {
    const query = new URLSearchParams({ threadId: this.threadId, status });
    for (;;) {
      const { interrupts, nextCursor } = await get(`/v1/interrupts?${query}`);
      for (const asked of interrupts) this.#calls.set(keyOf(asked), asked.toolCall);
      if (!nextCursor) return;
      query.set("cursor", nextCursor);
    }
  }
}
