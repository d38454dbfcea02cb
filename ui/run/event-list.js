// The tab "Events": a virtual list of a run's events. All rows have the same height, and only the visible ones are in
// the DOM, so a run can have a million events. Step records, the events in which hosts store the results of steps, get
// no rows. So the number of an event's row can be lower than its offset.
//
// The user can look at the run as it was earlier. The "shown moment" is that point: the offset after its last event.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { repeat } from "../libraries/lit-html/directives/repeat.js";
import { getText, runPath } from "../api/request.js";
import { json } from "../text/safe-html.js";
import { count, epochColour, exactClock, number } from "../text/format.js";
import { isStepRecord } from "./special-events.js";
import { EventPages } from "./event-pages.js";
import { eventSummary } from "./event-summary.js";

/** @import { Frame, Record } from "../types.d.ts" */

/** Heights in pixels, of a row and of the whole list. Browsers do not allow much higher elements. */
const rowHeight = 26;
const maxListHeight = 15_000_000;
/** How many rows are in the DOM. */
const renderedRows = 60;

export class EventList {
  /** @type {number[]} the offsets of the step records among the known events, in order */
  #stepOffsets = [];
  #scrollTop = 0;
  /** How many pixels of rows one pixel of scrolling passes. It is above 1 only in a very long list. */
  #scale = 1;
  #atEnd = true;
  /** @type {number | undefined} the offset that the list was last scrolled to */
  #scrolledTo;
  /** Whether the code, and not the user, has set the current scroll position. */
  #isAutoScrolled = false;
  /** @type {{offset: number, text?: string} | undefined} */
  #picked;

  /**
   * @param {Frame} frame
   * @param {string} id
   */
  constructor(frame, id) {
    this.frame = frame;
    this.id = id;
    this.pages = new EventPages(frame, id, (records) => this.#hideStepRecords(records));
  }

  /**
   * An event that is not loaded yet has a row. If it turns out to be a step record, that row vanishes, and the rows
   * below move up. This removes such rows, and corrects the scroll position so that the visible rows stay where they
   * are.
   * @param {Record[]} records
   */
  #hideStepRecords(records) {
    const found = records.filter((record) => isStepRecord(record.event)).map((record) => record.offset);
    if (found.length === 0) return;
    const topmost = this.#offsetIn(Math.floor((this.#scrollTop * this.#scale) / rowHeight));
    const above = found.filter((offset) => offset < topmost).length;
    this.#stepOffsets = [...this.#stepOffsets, ...found].sort((a, b) => a - b);
    // If `panel` has chosen the position, clearing #scrolledTo makes it scroll to the shown moment again.
    if (this.#isAutoScrolled) this.#scrolledTo = undefined;
    else if (above > 0) this.#scrollTo(this.#scrollTop - (above * rowHeight) / this.#scale);
  }

  /**
   * The number of the row of an offset. For a step record, it is the row of the next visible event.
   * @param {number} offset
   */
  #rowOf(offset) {
    return offset - (this.#stepOffsets.findLastIndex((hidden) => hidden < offset) + 1);
  }

  /**
   * The offset of the event in a row: the row's number plus the number of step records before it. The step record with
   * the index i has `hidden - i` rows above it. For example, if the offsets 1 and 2 are hidden, row 1 has offset 3.
   * @param {number} n
   */
  #offsetIn(n) {
    return n + this.#stepOffsets.findLastIndex((hidden, i) => hidden - i <= n) + 1;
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

  /**
   * @param {number} offset the shown moment
   * @param {number} tail
   */
  panel(offset, tail) {
    const total = this.#rowOf(tail);
    const height = Math.min(maxListHeight, total * rowHeight);
    const scale = Math.max(1, (total * rowHeight) / maxListHeight);
    this.#scale = scale;
    // Scroll to the shown moment when it changes. If it is the run's tail, scroll only if the user is at the list's
    // end, so that new events do not move the rows that the user is reading.
    if (this.#scrolledTo !== offset && (offset < tail || this.#atEnd)) {
      this.#scrolledTo = offset;
      this.#isAutoScrolled = true;
      // Eight rows stay visible above the shown moment.
      this.#scrollTo(((this.#rowOf(offset) - 8) * rowHeight) / scale);
    }
    // The DOM begins ten rows above the visible ones, so that scrolling up shows no gap.
    const first = Math.max(0, Math.min(total - renderedRows, Math.floor((this.#scrollTop * scale) / rowHeight) - 10));
    const offsets = Array.from({ length: Math.max(0, Math.min(renderedRows, total - first)) }, (_, i) =>
      this.#offsetIn(first + i),
    );
    this.pages.want(offsets, tail);
    // A very long list is scaled down, and has no fixed position for each row. Its rows follow the scroll position.
    const start =
      scale === 1
        ? first * rowHeight
        : this.#scrollTop + (first - Math.floor((this.#scrollTop * scale) / rowHeight)) * rowHeight;
    const hereRow = this.#rowOf(offset) - 1; // the last event of the shown moment
    const footer = this.#picked ? this.#pickedEvent(this.#picked) : this.#hint(tail);
    const visibleRows = repeat(
      offsets,
      (o) => o,
      (o, i) => this.#row(o, first + i, start + i * rowHeight, first + i === hereRow),
    );
    return html`<div class="events">
      <div class="rows" role="table" aria-label="Events" aria-rowcount=${total} tabindex="0"
        @scroll=${this.#scrolled}><div role="rowgroup" .style=${`height:${height}px`}>${visibleRows}</div></div>
      ${footer}</div>`;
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
    const omission = this.#stepOffsets.length > 0 ? " Step records are left out." : "";
    return html`<p class="dim">${count(tail, "event")}. Click one to see it as it was sent.${omission}</p>`;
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

  /** @param {UIEvent} e */
  #scrolled = (e) => {
    const el = /** @type {Element} */ (e.currentTarget);
    // #scrollTo causes this event, too. A position other than the one that it has asked for comes from the user.
    if (Math.abs(el.scrollTop - Math.min(this.#scrollTop, el.scrollHeight - el.clientHeight)) > 1)
      this.#isAutoScrolled = false;
    this.#scrollTop = el.scrollTop;
    this.#atEnd = el.scrollHeight - el.scrollTop - el.clientHeight < 2 * rowHeight;
    this.frame.draw();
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
