// The cards on which a person approves, denies or cancels interrupts, grouped by run. card.js has the markup of one
// card.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { repeat } from "../libraries/lit-html/directives/repeat.js";
import { curl } from "../copy-button.js";
import { post, Problem } from "../api/request.js";
import { briefId, count } from "../text/format.js";
import { interruptText, keyOf, origin, revisionKeyOf } from "./entry.js";
import { card } from "./card.js";
import { decisions, errorText, expiredWith, proposedDecision, requestOf } from "./decisions.js";

/** @import { Frame, Interrupt, InterruptEntry } from "../types.d.ts" */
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
  /** @type {Map<string, Decision>} decisions that are not sent yet, by `revisionKeyOf` */
  #chosen = new Map();
  #sending = false;
  /** @type {string[]} the interrupts of the last drawing */
  #drawnKeys = [];
  #ignoreClicksUntil = 0;
  /** @type {{runId: string, about: string} | undefined} the run that the last request has created */
  #sent;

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

  /** Says that the last request has succeeded, for a view that stays open. */
  sentNote() {
    if (!this.#sent) return nothing;
    const { runId, about } = this.#sent;
    return html`<p class="note sent" role="status" data-tone="good">Your decision was sent: ${about}. <a
      href="/ui/runs/${encodeURIComponent(runId)}">See the run that has it</a>.</p>`;
  }

  /** @param {InterruptEntry[]} entries that are pending or expired */
  draw(entries) {
    this.#guardClicks(entries.map(revisionKeyOf));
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
   * Ignores clicks for a moment, if a card has moved to the position of another one, or has reopened.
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
      chosen: this.#chosen.get(revisionKeyOf(entry)),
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
    /** @type {[Interrupt, Decision][]} */
    const proposed = pendingIn(ofRun).map((item) => [
      item,
      this.#chosen.get(revisionKeyOf(item)) ?? proposedDecision(item),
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
    this.#chosen.set(revisionKeyOf(entry), decision);
    this.#sent = undefined;
    this.frame.draw();
    if (!pendingIn(ofRun).every((item) => this.#chosen.has(revisionKeyOf(item)))) return;
    this.#sending = true;
    // `entry` need not be pending: the user can cancel an expired interrupt.
    await this.#send(entry.status === "pending" ? pendingIn(ofRun) : [...pendingIn(ofRun), entry], ofRun);
    for (const item of ofRun) this.#chosen.delete(revisionKeyOf(item));
    this.#sending = false;
    this.again();
    this.frame.draw();
  }

  /**
   * @param {InterruptEntry[]} decided they all have a choice
   * @param {InterruptEntry[]} ofRun
   */
  async #send(decided, ofRun) {
    /** @type {[Interrupt, Decision][]} */
    const chosen = decided.map((item) => [item, /** @type {Decision} */ (this.#chosen.get(revisionKeyOf(item)))]);
    try {
      // An expired interrupt can only be cancelled. The same request does that.
      for (const expired of await expiredWith(decided[0], ofRun))
        if (!decided.some((item) => keyOf(item) === keyOf(expired))) chosen.push([expired, decisions.withdraw]);
      const { runId } = await post("/v1/runs", requestOf(decided[0], chosen));
      this.#sent = { runId, about: describe(decided) };
      this.frame.notice(""); // it can be about an earlier request
      this.onDecided(runId);
    } catch (e) {
      const blamed = decided.filter((item) => e instanceof Problem && item.interruptId === e.body?.interruptId);
      this.frame.notice(`${describe(blamed.length > 0 ? blamed : decided)}: ${errorText(e)}`);
    }
  }
}

/**
 * Names the interrupts of one run in a notice.
 * @param {InterruptEntry[]} entries
 */
function describe(entries) {
  const text = interruptText(entries[0]);
  const others = entries.length > 1 ? ` and ${entries.length - 1} more` : "";
  return `“${text.length > 80 ? `${text.slice(0, 80)}…` : text}”${others} in thread ${briefId(entries[0].threadId)}`;
}

/** @param {InterruptEntry[]} entries */
const pendingIn = (entries) => entries.filter((entry) => entry.status === "pending");
