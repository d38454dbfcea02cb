// The lines between the messages of a transcript. They mark where the run waited, where another host took over, or
// where a reply was withdrawn. An epoch is the time in which one host holds the run. So each new epoch follows either a
// wait, for which the last host has released the run, or a takeover.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { clock, duration, epochColour } from "../text/format.js";
import { awaited } from "../wait-status.js";

/** @import { Drawn, Epoch, MessageTiming } from "../types.d.ts" */
/** @import { Outline } from "./timeline-data.js" */

/** @typedef {{before: Epoch, after: Epoch}} Wake an epoch that ended with a wait, and the next one */
/**
 * `at` is the offset at which the note belongs. A note has either `wake` or `draw`, because wakes are drawn in groups.
 * @typedef {{at: number, wake?: Wake, draw?: () => Drawn}} Note
 */

/** Gives out the notes in the order of their offsets, while the messages are drawn from the oldest to the newest. */
export class TranscriptNotes {
  /**
   * @param {Outline} outline
   * @param {number} offset the shown moment
   * @param {boolean} hasOlderMessages the transcript lacks the oldest messages
   */
  constructor(outline, offset, hasOlderMessages) {
    /** @type {Note[]} */
    const starts = outline.epochs
      .slice(1)
      .map((e, i) => {
        const before = outline.epochs[i];
        return before.waitsFor
          ? { at: e.startedOffset, wake: { before, after: e } }
          : { at: e.startedOffset, draw: () => takeover(e, outline) };
      })
      // epochs[i] is the epoch before the note's. After epoch 0, which has no host, the first host takes nothing over.
      .filter(({ at }, i) => at < offset && outline.epochs[i].epoch > 0);
    const withdrawals = outline.messages
      .filter((m) => m.withdrawn && m.lastOffset < offset)
      .map((m) => ({ at: m.startedOffset, draw: () => withdrawal(m) }));
    /** @type {Note[]} */
    this.undrawn = [...starts, ...withdrawals].sort((a, b) => a.at - b.at);
    /** The notes before the first shown message belong between the omitted messages, so they are dropped. */
    this.skipsFirstNotes = hasOlderMessages;
  }

  /**
   * Draws and removes the notes that belong before the message at an offset.
   * @param {number | undefined} offset
   */
  before(offset) {
    if (offset === undefined) return nothing;
    const here = this.undrawn.filter((note) => note.at <= offset);
    this.undrawn = this.undrawn.slice(here.length);
    const skip = this.skipsFirstNotes;
    this.skipsFirstNotes = false;
    if (skip) return nothing;
    /** @type {Wake[]} A run can wake for each of its children. Such wakes share one line. */
    let wakes = [];
    return here.map(({ wake, draw }, i) => {
      if (!wake) return draw?.();
      wakes.push(wake);
      if (here[i + 1]?.wake?.before.waitsFor === wake.before.waitsFor) return nothing;
      const line = waited(wakes);
      wakes = [];
      return line;
    });
  }
}

/** @param {Wake[]} wakes after waits for the same thing */
function waited(wakes) {
  const { before, after } = wakes[wakes.length - 1];
  const ms = wakes.reduce((sum, w) => sum + w.after.startedAt - (w.before.waitAt ?? 0), 0);
  const reason = before.waitsFor ?? "";
  return html`<p class="waited" role="note" data-wait=${reason}>
    ${reason === "time" ? `Slept for ${duration(ms)}` : `Waited ${duration(ms)} for ${awaited(reason)}`}
    <a href="?at=${(before.waitOffset ?? 0) + 1}">${clock(after.startedAt)}</a></p>`;
}

/**
 * @param {Epoch} epoch
 * @param {Outline} outline
 */
function takeover(epoch, outline) {
  const silence = outline.silenceBefore(epoch);
  const afterSilence = silence > 1000 ? ` after ${duration(silence)} of silence` : "";
  return html`<p class="takeover" role="note" data-takeover-epoch=${epoch.epoch}
    data-colour=${epochColour(epoch.epoch)}>
    <b>${epoch.holder ?? "Another host"}</b> took over at epoch ${epoch.epoch}${afterSilence}
    <a href="?at=${epoch.startedOffset}">${clock(epoch.startedAt)}</a></p>`;
}

/**
 * The link leads to the last moment at which the message was there.
 * @param {MessageTiming} m
 */
function withdrawal(m) {
  return html`<p class="withdrawn" role="note" data-withdrawn-id=${m.messageId}>
    ${m.role === "reasoning" ? "Reasoning" : "A reply"} was withdrawn at ${clock(m.lastAt)} <a
      href="?at=${m.lastOffset}">Show it</a></p>`;
}
