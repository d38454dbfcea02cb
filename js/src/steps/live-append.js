// An append of live events, such as the text deltas of a model's reply. It collects events until it is sent.
//
// While it has only text, it is *paced*: a client has only a few such appends in flight, so this one may have to wait,
// and meanwhile collects more text. The pacing stops as soon as anything else depends on the append.
import { isTextDelta, sendLiveEvents } from "./live-events.js";
/** @import { LiveEvent } from "./live-events.js" */

export class LiveAppend {
  #heldRun;
  /**
   * Stands for this append in the client's pacer, `heldRun.pace`. An append that begins with text has one.
   * @type {import("../cluster/append-pacing.js").Ticket | undefined}
   */
  #ticket;
  #isPaced;

  /**
   * @param {import("../lease/held-run.js").HeldRun} heldRun
   * @param {LiveEvent} first
   */
  constructor(heldRun, first) {
    this.#heldRun = heldRun;
    this.events = [first];
    this.#isPaced = isTextDelta(first);
    if (this.#isPaced) this.#ticket = {};
  }

  /** @param {LiveEvent} live */
  add(live) {
    if (!isTextDelta(live)) this.stopPacing();
    this.events.push(live);
  }

  /** Lets the append overtake the text of other runs. */
  stopPacing() {
    if (this.#ticket && this.#isPaced) this.#heldRun.pace.leave(this.#ticket);
    this.#isPaced = false;
  }

  /**
   * Waits for the pacer if it must, and sends the events.
   * @param {() => void} onSending is called when no further event may be added
   */
  async send(onSending) {
    const { pace } = this.#heldRun;
    const ticket = this.#ticket;
    if (ticket && this.#isPaced) await pace.enter(ticket);
    onSending();
    try {
      await sendLiveEvents(this.#heldRun, this.events);
    } finally {
      if (ticket) pace.leave(ticket);
    }
  }
}
