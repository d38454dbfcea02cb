// The tab "Events": a virtual list of a run's events. All rows have the same height, and only the visible ones are in
// the DOM, so a run can have a million events. Step records get no rows.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { repeat } from "../libraries/lit-html/directives/repeat.js";
import { get, getText, isArchiveError, runPath } from "../api/request.js";
import { json } from "../text/markup.js";
import { count, epochColour, exactClock, number } from "../text/format.js";
import { awaited } from "../wait-status.js";
import { isStepRecord, waitIn, withdraws } from "./timeline-data.js";

/** @import { Event, Frame, Record } from "../types.d.ts" */

/** Heights in pixels, of a row and of the whole list. Browsers do not allow much higher elements. */
const rowHeight = 26;
const maxListHeight = 15_000_000;
/** How many events one request gets, and how many rows exist. */
const pageSize = 200;
const renderedRows = 60;

/**
 * Reports whether the keys j and k skip an event. They skip deltas and step records.
 * @param {Event | undefined} e
 */
const isMinor = (e) => e !== undefined && (/_(CONTENT|CHUNK|ARGS)$/.test(e.type) || isStepRecord(e));

export class EventList {
  /** @type {Map<number, Promise<void>>} the pages that are being loaded, by their number */
  #pages = new Map();
  /** @type {Map<number, Record>} */
  #records = new Map();
  /** @type {number[]} the offsets of the step records among the known events, in order */
  #stepOffsets = [];
  #top = 0;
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
  }

  /**
   * Loads the page that has an offset.
   * @param {number} offset
   * @param {number} tail
   */
  #load(offset, tail) {
    const n = Math.floor(offset / pageSize);
    const end = Math.min(tail, (n + 1) * pageSize);
    const loading = this.#pages.get(n) ?? this.#loadRange(n * pageSize, end);
    this.#pages.set(n, loading);
    loading.then(
      () => this.#pages.delete(n),
      () =>
        setTimeout(() => {
          // After a failure, the next drawing requests the page again.
          this.#pages.delete(n);
          this.frame.draw();
        }, 1000),
    );
    return loading;
  }

  /**
   * Loads the missing events from an offset up to, but not including, another.
   * @param {number} from
   * @param {number} end
   */
  async #loadRange(from, end) {
    let next = from;
    while (next < end) {
      if (this.#records.has(next)) {
        next++;
        continue;
      }
      // If the events are large, a response has only some of them.
      const { events } = await get(`${runPath(this.id)}/events?from=${next}&limit=${end - next}`);
      this.#store(events);
    }
  }

  /**
   * Stores loaded events. Step records among them lose their rows, so it scrolls to keep the visible rows still.
   * @param {Record[]} records
   */
  #store(records) {
    const found = records.filter((r) => isStepRecord(r.event) && !this.#records.has(r.offset)).map((r) => r.offset);
    for (const record of records) this.#records.set(record.offset, record);
    if (found.length === 0) return;
    const topmost = this.#offsetIn(Math.floor((this.#top * this.#scale) / rowHeight));
    const above = found.filter((offset) => offset < topmost).length;
    this.#stepOffsets = [...this.#stepOffsets, ...found].sort((a, b) => a - b);
    if (this.#isAutoScrolled) this.#scrolledTo = undefined;
    else if (above > 0) this.#scrollTo(this.#top - (above * rowHeight) / this.#scale);
  }

  /**
   * The number of the row that has an offset, or the next event after it.
   * @param {number} offset
   */
  #rowOf(offset) {
    return offset - (this.#stepOffsets.findLastIndex((hidden) => hidden < offset) + 1);
  }

  /**
   * The offset of the event in a row.
   * @param {number} n
   */
  #offsetIn(n) {
    return n + this.#stepOffsets.findLastIndex((hidden, i) => hidden - i <= n) + 1;
  }

  /**
   * Returns the next moment after an event that is neither a delta nor a step record, or the one before.
   * @param {number} offset the present moment
   * @param {1 | -1} step
   * @param {number} tail
   */
  async beyondDeltas(offset, step, tail) {
    for (let next = offset + step; next > 0 && next <= tail; next += step) {
      if (!this.#records.has(next - 1)) await this.#load(next - 1, tail);
      if (!isMinor(this.#records.get(next - 1)?.event)) return next;
    }
    return step > 0 ? tail : 0;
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
    // While the run grows, only a user at the end stays at the end.
    if (this.#scrolledTo !== offset && (offset < tail || this.#atEnd)) {
      this.#scrolledTo = offset;
      this.#isAutoScrolled = true;
      this.#scrollTo(((this.#rowOf(offset) - 8) * rowHeight) / scale);
    }
    const first = Math.max(0, Math.min(total - renderedRows, Math.floor((this.#top * scale) / rowHeight) - 10));
    const offsets = Array.from({ length: Math.max(0, Math.min(renderedRows, total - first)) }, (_, i) =>
      this.#offsetIn(first + i),
    );
    for (const missing of offsets.filter((o) => !this.#records.has(o))) {
      if (!this.#pages.has(Math.floor(missing / pageSize)))
        // A page that fails to load is requested again, so only errors of the archive are reported.
        this.#load(missing, tail).then(this.frame.draw, (e) => isArchiveError(e) && this.frame.fail(e));
    }
    // A very long list is scaled down, and has no fixed position for each row. Its rows follow the scroll position.
    const start =
      scale === 1 ? first * rowHeight : this.#top + (first - Math.floor((this.#top * scale) / rowHeight)) * rowHeight;
    const here = this.#rowOf(offset) - 1;
    const footer = this.#picked ? this.#pickedEvent(this.#picked) : this.#hint(tail);
    const visibleRows = repeat(
      offsets,
      (o) => o,
      (o, i) => this.#row(o, first + i, start + i * rowHeight, first + i === here),
    );
    return html`<div class="events">
      <div class="rows" role="table" aria-label="Events" aria-rowcount=${total} tabindex="0"
        @scroll=${this.#scrolled}><div role="rowgroup" .style=${`height:${height}px`}>${visibleRows}</div></div>
      ${footer}</div>`;
  }

  /** @param {{offset: number, text?: string}} picked */
  #pickedEvent({ offset, text }) {
    const record = this.#records.get(offset);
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
   * @param {boolean} here
   */
  #row(offset, n, top, here) {
    const record = this.#records.get(offset);
    const colour = record ? epochColour(record.epoch) : nothing;
    const summary = record ? eventSummary(record.event) : "";
    return html`<div class="event" role="row" aria-rowindex=${n + 1} data-offset=${offset} data-here=${String(here)}
      .style=${`top:${top}px`} @click=${() => this.#pick(offset)}>
      <span class="number" role="cell">${offset}</span><span class="epoch" role="cell" data-colour=${colour}></span>
      <span role="cell">${record?.event.type ?? "…"}</span><span class="about" role="cell">${summary}</span></div>`;
  }

  /** @param {UIEvent} e */
  #scrolled = (e) => {
    const el = /** @type {Element} */ (e.currentTarget);
    if (Math.abs(el.scrollTop - Math.min(this.#top, el.scrollHeight - el.clientHeight)) > 1)
      this.#isAutoScrolled = false;
    this.#top = el.scrollTop;
    this.#atEnd = el.scrollHeight - el.scrollTop - el.clientHeight < 2 * rowHeight;
    this.frame.draw();
  };

  /**
   * Scrolls after the next drawing.
   * @param {number} top
   */
  #scrollTo(top) {
    this.#top = Math.max(0, top);
    requestAnimationFrame(() => requestAnimationFrame(() => document.querySelector(".rows")?.scrollTo(0, this.#top)));
  }
}

/**
 * The most useful field of an event, in one line.
 * @param {Event} e
 */
function eventSummary(e) {
  if (withdraws(e)) return `withdraws ${e.toolCallId ?? e.messageId}`.slice(0, 160);
  if (waitIn(e)) return `waits for ${awaited(waitIn(e) ?? "")}`.slice(0, 160);
  const patch = Array.isArray(e.delta) ? e.delta.map((op) => `${op?.op} ${op?.path}`).join(", ") : undefined;
  const text =
    e.toolCallName ??
    e.stepName ??
    e.name ??
    patch ??
    [e.delta, e.content, e.message].find((v) => typeof v === "string") ??
    e.toolCallId ??
    e.messageId ??
    "";
  return String(text).slice(0, 160);
}
