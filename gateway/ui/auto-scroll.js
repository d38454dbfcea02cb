// Scrolls a growing transcript to its end, unless the user has scrolled up.

/** How many pixels above the end still count as the end. */
const endTolerance = 48;

export class AutoScroll {
  atEnd = true;
  /** The scroll position at the last scroll event. */
  #lastScrollTop = 0;
  /** @type {number | undefined} the distance from the top of the visible part to the end. The next drawing keeps it */
  #distanceToEnd;

  /**
   * @param {() => Element | null} box returns the element that scrolls
   * @param {() => void} changed is called when the user leaves or reaches the end
   */
  constructor(box, changed) {
    this.box = box;
    this.changed = changed;
    document.addEventListener(
      "scroll",
      (e) => {
        const el = box();
        const scrolled = e.target === document ? document.scrollingElement : e.target;
        if (!el || scrolled !== el) return;
        const wasAtEnd = this.atEnd;
        const isNearEnd = el.scrollHeight - el.scrollTop - el.clientHeight < endTolerance;
        // New content moves the end away, too. So only scrolling up, by more than a pixel, leaves the end.
        this.atEnd = isNearEnd || (wasAtEnd && el.scrollTop >= this.#lastScrollTop - 1);
        this.#lastScrollTop = el.scrollTop;
        if (wasAtEnd !== this.atEnd) changed();
      },
      true, // scroll events of elements do not bubble, so they are captured
    );
  }

  /** Keeps the visible content still when the next drawing adds content above it. */
  keepPosition() {
    const el = this.box();
    if (!el) return;
    this.atEnd = false;
    this.#distanceToEnd = el.scrollHeight - el.scrollTop;
  }

  /** Stops following the end, so that the current scroll position stays. */
  stopFollowing() {
    this.atEnd = false;
    this.changed();
  }

  /** Must be called after each drawing. */
  drawn() {
    const el = this.box();
    if (!el) return;
    if (this.#distanceToEnd !== undefined) {
      el.scrollTop = el.scrollHeight - this.#distanceToEnd;
      this.#distanceToEnd = undefined;
    } else if (this.atEnd) {
      el.scrollTop = el.scrollHeight;
    } else if (el.scrollHeight <= el.clientHeight) {
      this.atEnd = true; // there is nothing to scroll
      this.changed();
    }
  }
}
