// Keeps the reader of a growing transcript at its end, but only a reader who is there.

/** How many pixels above the end still count as the end. */
const near = 48;

export class EndKeeper {
  atEnd = true;
  #top = 0;
  /** @type {number | undefined} */
  #below;

  /**
   * @param {() => Element | null} box returns the element that scrolls
   * @param {() => void} changed is called when the reader leaves or reaches the end
   */
  constructor(box, changed) {
    this.box = box;
    this.changed = changed;
    document.addEventListener(
      "scroll",
      (e) => {
        const el = box();
        if (!el || (e.target === document ? document.scrollingElement : e.target) !== el) return;
        const was = this.atEnd;
        const low = el.scrollHeight - el.scrollTop - el.clientHeight < near;
        this.atEnd = low || (was && el.scrollTop >= this.#top - 1); // a text that grows is no reason to leave the end
        this.#top = el.scrollTop;
        if (was !== this.atEnd) changed();
      },
      true,
    );
  }

  /** Keeps what is in view in its place while something is added above it. */
  hold() {
    const el = this.box();
    if (!el) return;
    this.atEnd = false;
    this.#below = el.scrollHeight - el.scrollTop;
  }

  /** Stays at the place that the page has just scrolled to. */
  stay() {
    this.atEnd = false;
    this.changed();
  }

  /** Must be called after each drawing. */
  drawn() {
    const el = this.box();
    if (!el) return;
    if (this.#below !== undefined) {
      el.scrollTop = el.scrollHeight - this.#below;
      this.#below = undefined;
    } else if (this.atEnd) {
      el.scrollTop = el.scrollHeight;
    } else if (el.scrollHeight <= el.clientHeight) {
      this.atEnd = true; // there is nothing to scroll
      this.changed();
    }
  }
}
