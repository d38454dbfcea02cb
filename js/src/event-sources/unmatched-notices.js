// After a takeover, an agent that returns events sends them all again, and alignment.js compares this replay with the
// log. CUSTOM and RAW events, the *notices*, may be missing on either side. This file keeps the stored notices that the
// replay may still send, so that they are not appended twice.
//
// The position of a notice is given by the *strict* events around it, which both sides must have in the same order.
// Those are numbered, and that number is their `sequence`.

/** Beyond this number, the oldest notice is forgotten. */
const maxNotices = 4096;

/** The stored notices that the replay has not sent yet, in the order of the log. */
export class UnmatchedNotices {
  /** @type {Array<{ fingerprint: string | undefined, afterSequence: number }>} */
  #notices = [];

  get isEmpty() {
    return this.#notices.length === 0;
  }

  /**
   * @param {string | undefined} fingerprint the same for equal notices
   * @param {number} afterSequence of the strict event before the notice
   */
  add(fingerprint, afterSequence) {
    if (this.#notices.length === maxNotices) this.#notices.shift();
    this.#notices.push({ fingerprint, afterSequence });
  }

  /**
   * Removes an equal notice that lies before a strict event, and reports whether there was one.
   * @param {string | undefined} fingerprint
   * @param {number} sequence of the strict event
   */
  takeBefore(fingerprint, sequence) {
    const index = this.#notices.findIndex(
      (notice) => notice.afterSequence < sequence && notice.fingerprint === fingerprint,
    );
    if (index < 0) return false;
    this.#notices.splice(index, 1);
    return true;
  }

  /**
   * Forgets the notices before a strict event.
   * @param {number} sequence
   */
  dropBefore(sequence) {
    const firstKept = this.#notices.findIndex((notice) => notice.afterSequence >= sequence);
    this.#notices.splice(0, firstKept < 0 ? this.#notices.length : firstKept);
  }
}
