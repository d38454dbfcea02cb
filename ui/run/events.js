// The events of a run in rows of the same height. Only the rows in sight exist, so the last of a million events is as
// near as the first.
import { html, nothing } from "../vendor/lit-html/lit-html.js";
import { repeat } from "../vendor/lit-html/directives/repeat.js";
import { get, getText, isOfArchive, runPath } from "../node/request.js";
import { json } from "../text/markup.js";
import { count, epochColour, exactClock, number } from "../text/words.js";
import { awaited } from "../waiting.js";
import { waitIn, withdraws } from "./outline.js";

/** @import { Event, Frame, Record } from "../types.d.ts" */

/** Heights in pixels. Browsers do not make an element much higher than the second one. */
const row = 26, tallest = 15_000_000;
/** How many events one request gets, and how many rows exist. */
const page = 200, rows = 60;

/** The node does not show the content of a step record. @param {Event} e */
const isStepRecord = (e) => e.type === "RAW" && e.source === "runlog.record";

/** Deltas and step records are not worth a stop. @param {Event | undefined} e */
const isMinor = (e) => e !== undefined && (/_(CONTENT|CHUNK|ARGS)$/.test(e.type) || isStepRecord(e));

export class Events {
  /** @type {Map<number, Promise<void>>} the pages that are being loaded, by their number */
  #pages = new Map();
  /** @type {Map<number, Record>} */
  #known = new Map();
  #top = 0;
  #atEnd = true;
  /** @type {number | undefined} the offset that the list was last scrolled to */
  #shown;
  /** @type {{offset: number, text?: string} | undefined} */
  #picked;

  /** @param {Frame} frame @param {string} id */
  constructor(frame, id) {
    this.frame = frame;
    this.id = id;
  }

  /** Loads the page that has an offset. @param {number} offset @param {number} tail */
  #load(offset, tail) {
    const n = Math.floor(offset / page), end = Math.min(tail, (n + 1) * page);
    const loading = this.#pages.get(n) ?? (async () => {
      for (let next = n * page; next < end;) { // an answer with large events has only some of them
        if (this.#known.has(next)) { next++; continue; }
        const { events } = await get(`${runPath(this.id)}/events?from=${next}&limit=${end - next}`);
        for (const record of events) this.#known.set(record.offset, record);
      }
    })();
    this.#pages.set(n, loading);
    loading.then(() => this.#pages.delete(n), () => setTimeout(() => { // a node that does not answer is asked again later
      this.#pages.delete(n);
      this.frame.draw();
    }, 1000));
    return loading;
  }

  /**
   * Returns the next moment after an event that is neither a delta nor a step record, or the one before.
   * @param {number} offset the present moment @param {1 | -1} step @param {number} tail
   */
  async beyondDeltas(offset, step, tail) {
    for (let next = offset + step; next > 0 && next <= tail; next += step) {
      if (!this.#known.has(next - 1)) await this.#load(next - 1, tail);
      if (!isMinor(this.#known.get(next - 1)?.event)) return next;
    }
    return step > 0 ? tail : 0;
  }

  /** @param {number} offset */
  async #pick(offset) {
    this.#picked = { offset };
    this.frame.draw();
    try {
      const text = await getText(`${runPath(this.id)}/events?from=${offset}&limit=1&live=false`, "application/x-ndjson");
      if (this.#picked.offset === offset) this.#picked = { offset, text };
      this.frame.draw();
    } catch (e) {
      this.frame.fail(e);
    }
  }

  /** @param {number} offset the shown moment @param {number} tail */
  panel(offset, tail) {
    const height = Math.min(tallest, tail * row), scale = Math.max(1, tail * row / tallest);
    // While the run grows, only a reader at the end stays at the end.
    if (this.#shown !== offset && (offset < tail || this.#atEnd)) this.#scrollTo(offset, scale);
    const first = Math.max(0, Math.min(tail - rows, Math.floor(this.#top * scale / row) - 10)), end = Math.min(tail, first + rows);
    for (let n = Math.floor(first / page); n * page < end; n++) {
      const missing = Math.max(first, n * page);
      const complete = this.#known.has(missing) && this.#known.has(Math.min(end, (n + 1) * page) - 1);
      if (!complete && !this.#pages.has(n)) this.#load(missing, tail).then(this.frame.draw, (e) => isOfArchive(e) && this.frame.fail(e)); // it is asked again
    }
    // A very long list has no place of its own for each row. There, the rows move with the reader.
    const start = scale === 1 ? first * row : this.#top + (first - Math.floor(this.#top * scale / row)) * row;
    const picked = this.#picked, record = picked && this.#known.get(picked.offset);
    return html`<div class="events">
      <div class="rows" role="table" aria-label="Events" aria-rowcount=${tail} tabindex="0" @scroll=${this.#scrolled}><div role="rowgroup" .style=${`height:${height}px`}>${repeat(Array.from({ length: Math.max(0, end - first) }, (_, i) => first + i), (i) => i, (i) =>
        this.#row(i, start + (i - first) * row, i === offset - 1))}</div></div>
      ${picked ? html`<section class="picked" aria-label="Event ${picked.offset}"><p><b>Event ${number(picked.offset)}</b>
        ${record ? html` · ${exactClock(record.time)} · epoch ${record.epoch}` : nothing} · <a href="?at=${picked.offset + 1}">the run at this moment</a></p>
        ${picked.text === undefined ? html`<p class="empty">Loading…</p>` : json(picked.text.trim())}</section>` : html`<p class="dim">${count(tail, "event")}. Click one to see it as it was sent.</p>`}</div>`;
  }

  /** @param {number} offset @param {number} top @param {boolean} here */
  #row(offset, top, here) {
    const record = this.#known.get(offset);
    return html`<div class="event" role="row" aria-rowindex=${offset + 1} data-offset=${offset} data-here=${String(here)} ?data-step-record=${record && isStepRecord(record.event)} .style=${`top:${top}px`} @click=${() => this.#pick(offset)}>
      <span class="number" role="cell">${offset}</span><span class="epoch" role="cell" data-colour=${record ? epochColour(record.epoch) : nothing}></span>
      <span role="cell">${record?.event.type ?? "…"}</span><span class="about" role="cell">${record ? about(record.event) : ""}</span></div>`;
  }

  /** @param {UIEvent} e */
  #scrolled = (e) => {
    const el = /** @type {Element} */ (e.currentTarget);
    this.#top = el.scrollTop;
    this.#atEnd = el.scrollHeight - el.scrollTop - el.clientHeight < 2 * row;
    this.frame.draw();
  };

  /** Scrolls to the shown moment after the next drawing. @param {number} offset @param {number} scale */
  #scrollTo(offset, scale) {
    this.#shown = offset;
    this.#top = Math.max(0, (offset - 8) * row / scale);
    requestAnimationFrame(() => requestAnimationFrame(() => document.querySelector(".rows")?.scrollTo(0, this.#top)));
  }
}

/** The most useful member of an event, in one line. @param {Event} e */
function about(e) {
  if (isStepRecord(e)) return "step record";
  if (withdraws(e)) return `withdraws ${e.toolCallId ?? e.messageId}`.slice(0, 160);
  if (waitIn(e)) return `waits for ${awaited(waitIn(e) ?? "")}`.slice(0, 160);
  const patch = Array.isArray(e.delta) ? e.delta.map((op) => `${op?.op} ${op?.path}`).join(", ") : undefined;
  const text = e.toolCallName ?? e.stepName ?? e.name ?? patch ?? [e.delta, e.content, e.message].find((v) => typeof v === "string") ?? e.toolCallId ?? e.messageId ?? "";
  return String(text).slice(0, 160);
}
