// Converts between the offsets of events and the rows of the tab "Events". Step records get no rows. So if the offsets
// 1 and 2 are step records, row 0 shows offset 0, and row 1 shows offset 3.

export class EventRows {
  /** @type {number[]} the offsets without a row, in order */
  #hidden = [];

  get hasHidden() {
    return this.#hidden.length > 0;
  }

  /** @param {number[]} offsets */
  hide(offsets) {
    this.#hidden = [...this.#hidden, ...offsets].sort((a, b) => a - b);
  }

  /**
   * For a hidden offset, this returns the row of the next visible event.
   * @param {number} offset
   */
  rowOf(offset) {
    const hiddenBefore = this.#hidden.findLastIndex((hidden) => hidden < offset) + 1;
    return offset - hiddenBefore;
  }

  /** @param {number} row */
  offsetIn(row) {
    // Of the offsets before the hidden one with the index i, i are hidden too. So it has `hidden - i` rows above it.
    const hiddenBefore = this.#hidden.findLastIndex((hidden, i) => hidden - i <= row) + 1;
    return row + hiddenBefore;
  }
}
