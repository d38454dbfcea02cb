// The tab "Events": a row for each event of a run, and below them the event that the user has clicked. Step records,
// the events in which hosts store the results of steps, get no rows.
//
// The user can look at the run as it was earlier. The "shown moment" is that point: the offset after its last event.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { repeat } from "../libraries/lit-html/directives/repeat.js";
import { getText, runPath } from "../api/request.js";
import { json } from "../text/safe-html.js";
import { count, epochColour, exactClock, number } from "../text/format.js";
import { isStepRecord } from "./special-events.js";
import { EventPages } from "./event-pages.js";
import { EventRows } from "./event-rows.js";
import { eventSummary } from "./event-summary.js";
import { rowHeight, VirtualScroll } from "./virtual-scroll.js";

/** @import { Frame, Record } from "../types.d.ts" */

const rowsAboveMoment = 8;

export class EventList {
  #rows = new EventRows();
  #scroll;
  /** @type {number | undefined} the moment that the list was last scrolled to */
  #scrolledTo;
  /** @type {{offset: number, text?: string} | undefined} */
  #picked;

  /**
   * @param {Frame} frame
   * @param {string} id
   */
  constructor(frame, id) {
    this.frame = frame;
    this.id = id;
    this.#scroll = new VirtualScroll(() => frame.draw());
    this.pages = new EventPages(frame, id, (records) => this.#hideStepRecords(records));
  }

  /**
   * @param {number} offset the shown moment
   * @param {number} tail
   */
  panel(offset, tail) {
    const total = this.#rows.rowOf(tail);
    this.#scroll.resize(total);
    this.#followMoment(offset, tail);
    const { first, top, length } = this.#scroll.renderedRows();
    const offsets = Array.from({ length }, (_, i) => this.#rows.offsetIn(first + i));
    this.pages.want(offsets, tail); // starts to load the missing events, and draws again when they arrive
    const hereRow = this.#rows.rowOf(offset) - 1; // the last event of the shown moment
    const footer = this.#picked ? this.#pickedEvent(this.#picked) : this.#hint(tail);
    const visibleRows = repeat(
      offsets,
      (o) => o,
      (o, i) => this.#row(o, first + i, top + i * rowHeight, first + i === hereRow),
    );
    const { height, onScroll } = this.#scroll;
    return html`<div class="events">
      <div class="rows" role="table" aria-label="Events" aria-rowcount=${total} tabindex="0"
        @scroll=${onScroll}><div role="rowgroup" .style=${`height:${height}px`}>${visibleRows}</div></div>
      ${footer}</div>`;
  }

  /**
   * Scrolls to the shown moment when it changes.
   * @param {number} offset
   * @param {number} tail
   */
  #followMoment(offset, tail) {
    if (this.#scrolledTo === offset) return;
    // New events must not move the rows that the user is reading.
    if (offset >= tail && !this.#scroll.atEnd) return;
    this.#scrolledTo = offset;
    this.#scroll.scrollToRow(this.#rows.rowOf(offset) - rowsAboveMoment);
  }

  /**
   * An event has a row until it is loaded and turns out to be a step record. This removes such rows, and keeps the
   * visible ones where they are.
   * @param {Record[]} records
   */
  #hideStepRecords(records) {
    const found = records.filter((record) => isStepRecord(record.event)).map((record) => record.offset);
    if (found.length === 0) return;
    const topmost = this.#rows.offsetIn(this.#scroll.topRow);
    const above = found.filter((offset) => offset < topmost).length;
    this.#rows.hide(found);
    if (this.#scroll.isAutoScrolled) {
      this.#scrolledTo = undefined; // the next drawing scrolls to the shown moment again
    } else if (above > 0) {
      this.#scroll.scrollUpBy(above);
    }
  }

  /**
   * @param {number} offset
   * @param {number} n the number of the row
   * @param {number} top
   * @param {boolean} isHere it is the last event of the shown moment
   */
  #row(offset, n, top, isHere) {
    const record = this.pages.get(offset);
    const colour = record ? epochColour(record.epoch) : nothing;
    const summary = record ? eventSummary(record.event) : "";
    return html`<div class="event" role="row" aria-rowindex=${n + 1} data-offset=${offset} data-here=${String(isHere)}
      .style=${`top:${top}px`} @click=${() => this.#pick(offset)}>
      <span class="number" role="cell">${offset}</span><span class="epoch" role="cell" data-colour=${colour}></span>
      <span role="cell">${record?.event.type ?? "…"}</span><span class="about" role="cell">${summary}</span></div>`;
  }

  /** @param {number} offset */
  async #pick(offset) {
    this.#picked = { offset };
    this.frame.draw();
    try {
      const text = await getText(
        `${runPath(this.id)}/events?from=${offset}&limit=1&live=false`,
        "application/x-ndjson",
      );
      if (this.#picked.offset === offset) this.#picked = { offset, text };
      this.frame.draw();
    } catch (e) {
      this.frame.fail(e);
    }
  }

  /** @param {{offset: number, text?: string}} picked */
  #pickedEvent({ offset, text }) {
    const record = this.pages.get(offset);
    const timeAndEpoch = record ? html` · ${exactClock(record.time)} · epoch ${record.epoch}` : nothing;
    return html`<section class="picked" aria-label="Event ${offset}"><p><b>Event ${number(offset)}</b>
        ${timeAndEpoch} · <a href="?at=${offset + 1}">the run at this moment</a></p>
        ${text === undefined ? html`<p class="empty">Loading…</p>` : json(text.trim())}</section>`;
  }

  /** @param {number} tail */
  #hint(tail) {
    const omission = this.#rows.hasHidden ? " Step records are left out." : "";
    return html`<p class="dim">${count(tail, "event")}. Click one to see it as it was sent.${omission}</p>`;
  }
}
