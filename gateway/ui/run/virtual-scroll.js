// The scrolling of the list of events, which can have a million rows. All rows have the same height, and only those
// near the visible part are in the DOM. This file says which rows those are, and where they stand.

export const rowHeight = 26;
/** Browsers do not allow much higher elements. A longer list is scaled down to this many pixels. */
const maxListHeight = 15_000_000;
const rowsInDom = 60;
/** So many of them are above the visible part, so that scrolling up shows no gap. */
const spareRowsAbove = 10;

export class VirtualScroll {
  #rowCount = 0;
  #scrollTop = 0;
  /** How many pixels of rows one pixel of scrolling passes. It is above 1 only in a very long list. */
  #scale = 1;
  /** Whether the list follows new events, because it is scrolled to its end. The run's view also sets this. */
  atEnd = true;
  /** Whether `scrollToRow` has set the position, and the user has not scrolled since. The event list reads this. */
  isAutoScrolled = false;
  #changed;

  /** @param {() => void} changed is called after each scroll event */
  constructor(changed) {
    this.#changed = changed;
  }

  /** @param {number} rowCount */
  resize(rowCount) {
    this.#rowCount = rowCount;
    this.#scale = Math.max(1, (rowCount * rowHeight) / maxListHeight);
  }

  get height() {
    return Math.min(maxListHeight, this.#rowCount * rowHeight);
  }

  /** The first visible row. */
  get topRow() {
    return Math.floor((this.#scrollTop * this.#scale) / rowHeight);
  }

  /** Returns the rows that must be in the DOM: the first one, its position in pixels, and their number. */
  renderedRows() {
    const first = Math.max(0, Math.min(this.#rowCount - rowsInDom, this.topRow - spareRowsAbove));
    const length = Math.max(0, Math.min(rowsInDom, this.#rowCount - first));
    // A scaled list has no fixed position for each row. Its rows follow the scroll position.
    const top = this.#scale === 1 ? first * rowHeight : this.#scrollTop + (first - this.topRow) * rowHeight;
    return { first, top, length };
  }

  /** @param {number} row becomes the first visible one */
  scrollToRow(row) {
    this.isAutoScrolled = true;
    this.#scrollTo((row * rowHeight) / this.#scale);
  }

  /** @param {number} rows */
  scrollUpBy(rows) {
    this.#scrollTo(this.#scrollTop - (rows * rowHeight) / this.#scale);
  }

  /** @param {UIEvent} e */
  onScroll = (e) => {
    const el = /** @type {Element} */ (e.currentTarget);
    // #scrollTo causes this event, too. A position other than the one that it has asked for comes from the user.
    const expectedTop = Math.min(this.#scrollTop, el.scrollHeight - el.clientHeight);
    if (Math.abs(el.scrollTop - expectedTop) > 1) this.isAutoScrolled = false;
    this.#scrollTop = el.scrollTop;
    this.atEnd = el.scrollHeight - el.scrollTop - el.clientHeight < 2 * rowHeight;
    this.#changed();
  };

  /**
   * Scrolls two animation frames later, so that the next drawing can first give the list its new height.
   * @param {number} top
   */
  #scrollTo(top) {
    this.#scrollTop = Math.max(0, top);
    requestAnimationFrame(() =>
      requestAnimationFrame(() => document.querySelector(".rows")?.scrollTo(0, this.#scrollTop)),
    );
  }
}
