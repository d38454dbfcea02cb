// Scrolls the run view once to what a link or a click has named: a step (`?step=charge%231`), or a message that a
// search has found (`?message=m7&q=rain`). That is possible only after a drawing has put it into the DOM.
import { reveal } from "./search-hit.js";

export class ScrollTargets {
  #frame;
  /** Whether the next drawing scrolls to the open step. */
  wantsStep;
  /** The id of the message that the next drawing scrolls to, or null. */
  #messageId;

  /** @param {import("../types.d.ts").Frame} frame */
  constructor(frame) {
    this.#frame = frame;
    this.wantsStep = frame.query.get("step") !== null;
    this.#messageId = frame.query.get("message");
  }

  /** @param {import("../auto-scroll.js").AutoScroll} autoScroll must not move away from the message again */
  drawn(autoScroll) {
    if (this.wantsStep) {
      document.querySelector(".steps li:has(.details)")?.scrollIntoView({ block: "nearest" });
      this.wantsStep = false;
    }
    if (this.#messageId === null) return;
    if (reveal(this.#messageId, this.#frame.query.get("q") ?? "")) autoScroll.stopFollowing();
    else this.#frame.notice("This run no longer shows the message that the link names.");
    this.#messageId = null;
  }
}
