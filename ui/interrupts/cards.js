// The cards on which a person approves, denies or cancels interrupts, grouped by run. card.js has the markup of one
// card.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { repeat } from "../libraries/lit-html/directives/repeat.js";
import { curl } from "../copy-button.js";
import { post } from "../api/request.js";
import { count } from "../text/format.js";
import { keyOf, origin } from "./entry.js";
import { card } from "./card.js";
import { decisions, errorText, expiredIds, proposedDecision, requestOf } from "./decisions.js";

/** @import { Frame, InterruptEntry } from "../types.d.ts" */
/** @import { Decision } from "./decisions.js" */

/**
 * When an interrupt moves to the position of another one, clicks are ignored for this many ms. They may be meant for
 * the old interrupt.
 */
const clickGuardMs = 1000;

/**
 * Draws the cards, and collects the decisions. An agent expects the decisions on all interrupts of a run together, so
 * they are sent when the user has chosen the last one.
 */
export class InterruptCards {
  /** @type {Map<string, Decision>} decisions that are not sent yet */
  #chosen = new Map();
  #sending = false;
  /** @type {string[]} the interrupts of the last drawing */
  #drawnKeys = [];
  #ignoreClicksUntil = 0;

  /**
   * @param {Frame} frame
   * @param {() => void} again loads the interrupts again
   * @param {(runId: string) => void} [onDecided] gets the new run. By default, its page is opened
   */
  constructor(frame, again, onDecided = (runId) => location.assign(`/ui/runs/${encodeURIComponent(runId)}`)) {
    this.frame = frame;
    this.again = again;
    this.onDecided = onDecided;
  }

  /** @param {InterruptEntry[]} entries that are pending or expired */
  draw(entries) {
    this.#guardClicks(entries.map(keyOf));
    const runs = [...new Set(entries.map((item) => item.runId))].map((runId) =>
      entries.filter((item) => item.runId === runId),
    );
    return repeat(
      runs,
      (ofRun) => ofRun[0].runId,
      (ofRun) => this.#runSection(ofRun),
    );
  }

  /** @param {InterruptEntry[]} ofRun */
  #runSection(ofRun) {
    const pendingCount = pendingIn(ofRun).length;
    const togetherNote =
      pendingCount > 1
        ? html`<p
          class="dim together">These ${count(pendingCount, "decision")} are sent together when you have chosen the last one.</p>`
        : nothing;
    return html`<section class="questions" data-open=${String(pendingCount > 0)}>
      ${origin(ofRun[0])}${repeat(ofRun, keyOf, (entry) => this.#card(entry, ofRun))}
      ${togetherNote}</section>`;
  }

  /**
   * Ignores clicks for a moment, if a card has moved to the position of another one.
   * @param {string[]} keys of the interrupts that are drawn now
   */
  #guardClicks(keys) {
    const hasMoved = keys.some((key, i) => i < this.#drawnKeys.length && key !== this.#drawnKeys[i]);
    this.#drawnKeys = keys;
    if (!hasMoved) return;
    this.#ignoreClicksUntil = performance.now() + clickGuardMs;
    // Shortly after that time, a drawing shows the buttons as enabled again.
    setTimeout(this.frame.draw, clickGuardMs + 20);
  }

  /**
   * @param {InterruptEntry} entry
   * @param {InterruptEntry[]} ofRun
   */
  #card(entry, ofRun) {
    return card({
      entry,
      pendingCount: pendingIn(ofRun).length,
      chosen: this.#chosen.get(keyOf(entry)),
      isSending: this.#sending,
      ignoresClicks: () => performance.now() < this.#ignoreClicksUntil,
      choose: (decision) => this.#choose(entry, decision, ofRun),
      curlCommand: () => this.#curlCommand(entry, ofRun),
      notice: (text) => this.frame.notice(text),
    });
  }

  /**
   * @param {InterruptEntry} entry
   * @param {InterruptEntry[]} ofRun
   */
  #curlCommand(entry, ofRun) {
    /** @type {[string, Decision][]} */
    const proposed = pendingIn(ofRun).map((item) => [
      item.interruptId,
      this.#chosen.get(keyOf(item)) ?? proposedDecision(item),
    ]);
    return curl("/v1/runs", requestOf(entry, proposed));
  }

  /**
   * Records a decision. If it is the last one that the run needs, it sends all.
   * @param {InterruptEntry} entry
   * @param {Decision} decision
   * @param {InterruptEntry[]} ofRun
   */
  async #choose(entry, decision, ofRun) {
    if (this.#sending) return;
    this.#chosen.set(keyOf(entry), decision);
    this.frame.draw();
    if (!pendingIn(ofRun).every((item) => this.#chosen.has(keyOf(item)))) return;
    this.#sending = true;
    try {
      // `entry` is added because it need not be pending: the user can cancel an expired interrupt.
      const chosenById = new Map(
        [...pendingIn(ofRun), entry].map((item) => [
          item.interruptId,
          /** @type {Decision} */ (this.#chosen.get(keyOf(item))),
        ]),
      );
      // An expired interrupt can only be cancelled. The same request does that.
      for (const id of await expiredIds(entry, ofRun)) if (!chosenById.has(id)) chosenById.set(id, decisions.withdraw);
      const created = await post("/v1/runs", requestOf(entry, [...chosenById]));
      this.onDecided(created.runId);
    } catch (e) {
      this.frame.notice(errorText(e));
    }
    for (const item of ofRun) this.#chosen.delete(keyOf(item));
    this.#sending = false;
    this.again();
    this.frame.draw();
  }
}

/** @param {InterruptEntry[]} entries */
const pendingIn = (entries) => entries.filter((entry) => entry.status === "pending");
