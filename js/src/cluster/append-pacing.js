// Under load, text deltas should wait in the host, where later deltas can be merged with them. In the queues of the
// nodes they cannot be merged. So a client limits its appends in flight that have only text.

/** @typedef {{ sentAt?: number, go?: () => void }} Ticket stands for one append. `go` lets it be sent */

/** A semaphore for the text-only appends of one client. A slow append loses its permit. */
export class AppendPacer {
  #limit;
  #slowMs;
  /**
   * The appends in flight, the oldest first.
   * @type {Set<Ticket>}
   */
  #inFlight = new Set();
  /**
   * The appends that wait, the oldest first.
   * @type {Set<Ticket>}
   */
  #waiting = new Set();
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;

  /**
   * @param {number} limit while this many appends have no response, further ones wait
   * @param {number} slowMs an older append no longer counts. So a distant or silent node does not hold text back
   */
  constructor(limit, slowMs) {
    this.#limit = limit;
    this.#slowMs = slowMs;
  }

  /**
   * Resolves when an append may be sent.
   * @param {Ticket} ticket
   * @returns {Promise<void>}
   */
  enter(ticket) {
    return new Promise((go) => {
      ticket.go = go;
      this.#waiting.add(ticket);
      this.#advance();
    });
  }

  /**
   * Removes an append that has its response, or that must not wait any longer.
   * @param {Ticket} ticket
   */
  leave(ticket) {
    if (this.#waiting.delete(ticket)) ticket.go?.();
    this.#inFlight.delete(ticket);
    this.#advance();
  }

  /**
   * Lets waiting appends go while there is room. If some remain, it sets a timer for when the oldest in flight is slow.
   */
  #advance() {
    if (this.#inFlight.size < this.#limit) {
      for (const ticket of this.#waiting) {
        this.#waiting.delete(ticket);
        ticket.sentAt = performance.now();
        ticket.go?.();
        this.#inFlight.add(ticket);
        if (this.#inFlight.size === this.#limit) break;
      }
    }
    if (this.#waiting.size === 0) return this.#stopTimer();
    if (this.#timer !== undefined) return;
    // Appends still wait, so all permits are taken. The first ticket in flight is the oldest.
    const [{ sentAt = 0 }] = this.#inFlight;
    const untilSlowMs = Math.ceil(sentAt + this.#slowMs - performance.now());
    this.#timer = setTimeout(() => this.#forgetSlow(), Math.max(untilSlowMs, 1));
  }

  #stopTimer() {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  #forgetSlow() {
    this.#stopTimer();
    const slowIfSentBy = performance.now() - this.#slowMs;
    for (const ticket of this.#inFlight) if (Number(ticket.sentAt) <= slowIfSentBy) this.#inFlight.delete(ticket);
    this.#advance();
  }
}
