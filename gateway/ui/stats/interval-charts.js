// The charts of the statistics over time. They stand one above the other, and each interval is a column through all
// of them, which is a link to its runs. The numbers beside the charts are those of the interval under the pointer or
// with the focus, and otherwise those of the newest one with runs. A finger cannot point without a tap, so its first
// tap only shows the numbers.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { legend } from "./charts.js";
import { gapsOfInterval, measuresOf } from "./interval-measures.js";
import { runsAddress } from "./runs-address.js";
import { runCount } from "./subtotal.js";
import { TimeAxis } from "./time-axis.js";

/** @import { Frame, IntervalStats } from "../types.d.ts" */
/** @import { Filters } from "../search/filters.js" */
/** @import { Measure } from "./interval-measures.js" */

export class IntervalCharts {
  /** Whether a finger or a pen has begun the next click. */
  #isTouch = false;
  /** @type {number | undefined} the index of the interval that was tapped last */
  #tapped;

  /**
   * @param {Frame} frame
   * @param {Filters} filters
   * @param {IntervalStats[]} intervals
   * @param {URLSearchParams} query of the request that has returned them
   */
  constructor(frame, filters, intervals, query) {
    this.frame = frame;
    this.axis = new TimeAxis(intervals, query);
    const shown = this.axis.intervals;
    // Each move of the pointer draws the view again, so all that it does not change is computed here.
    this.measures = measuresOf(shown);
    this.plots = this.measures.map((measure) => measure.plot(shown));
    this.links = shown.map((interval) => (runCount(interval) > 0 ? this.#linkTo(interval, filters) : undefined));
    /** The index of the link that the Tab key reaches. The arrow keys lead to the others. */
    this.tabStop = this.links.findLastIndex(Boolean);
    /** The index of the interval whose numbers are shown. */
    this.selected = this.tabStop;
  }

  /**
   * @param {IntervalStats} interval
   * @param {Filters} filters
   */
  #linkTo(interval, filters) {
    const numbers = this.measures.map(({ name, total, parts }) =>
      [`${name} ${total(interval)}`, ...Object.values(parts(interval))].join(", "),
    );
    return {
      href: runsAddress(filters, this.axis.covered(interval)),
      label: [this.axis.name(interval), ...numbers].join(". "),
      gaps: gapsOfInterval(interval),
    };
  }

  draw() {
    const { axis } = this;
    const interval = axis.intervals[this.selected];
    const tappedLink = this.#tapped === this.selected ? this.links[this.selected] : undefined;
    const onLeave = (/** @type {PointerEvent} */ e) => e.pointerType === "mouse" && this.#select(this.tabStop);
    const onDown = (/** @type {PointerEvent} */ e) => (this.#isTouch = e.pointerType !== "mouse");
    return html`<figure class="over-time">
      <figcaption><b>${axis.name(interval)}</b><span>by ${axis.unit}, ${axis.timeZone}</span>
        <span class="for-touch">${tappedLink ? html`<a href=${tappedLink.href}>Open these runs</a>` : "Tap a bar to see its figures."}</span></figcaption>
      <div class="measures">
        <div class="intervals" role="group" aria-label="The runs of each ${axis.unit}" @keydown=${moveFocus}
          @pointerdown=${onDown} @pointerleave=${onLeave}>${axis.intervals.map((_, i) => this.#column(i))}</div>
        ${this.measures.map((measure, i) => html`${readout(measure, interval)}${this.plots[i]}`)}
        ${axis.draw()}</div></figure>
      <p class="dim hint">The period covers only a part of a hatched ${axis.unit}.
        <span class="for-mouse">A click on a bar opens its runs.</span></p>`;
  }

  /** @param {number} index */
  #column(index) {
    const link = this.links[index];
    const onFocus = () => {
      this.tabStop = index;
      this.#select(index);
    };
    const onClick = (/** @type {MouseEvent} */ e) => {
      const isFirstTap = this.#isTouch && this.#tapped !== index;
      this.#isTouch = false;
      if (!isFirstTap) return;
      e.preventDefault();
      this.#tapped = index;
      this.#select(index);
    };
    // Without an address, the element is no link and takes no focus.
    return html`<a href=${link?.href ?? nothing} aria-label=${link?.label ?? nothing} title=${link?.gaps || nothing}
      tabindex=${link ? (index === this.tabStop ? 0 : -1) : nothing} ?data-selected=${index === this.selected}
      ?data-partial=${this.axis.covered(this.axis.intervals[index]).isPartial}
      @pointerenter=${() => this.#select(index)} @focus=${onFocus} @click=${onClick}></a>`;
  }

  /** @param {number} index */
  #select(index) {
    this.selected = index;
    this.frame.draw();
  }
}

/**
 * The name of a chart, and its numbers for one interval. They are also its legend.
 * @param {Measure} measure
 * @param {IntervalStats} interval
 */
function readout({ name, total, parts }, interval) {
  const words = parts(interval);
  return html`<div class="readout" data-measure=${name}><span>${name}</span> <b>${total(interval)}</b>
    ${legend(Object.keys(words), (kind) => words[kind])}</div>`;
}

/** @param {KeyboardEvent} e */
function moveFocus(e) {
  if (e.altKey || e.ctrlKey || e.metaKey) return; // the browser's own shortcuts, such as for "back"
  const links = [.../** @type {HTMLElement} */ (e.currentTarget).querySelectorAll("a")].filter((a) => a.href);
  const at = links.findIndex((link) => link === e.target);
  const to = { ArrowLeft: at - 1, ArrowRight: at + 1, Home: 0, End: links.length - 1 }[e.key];
  if (to === undefined) return;
  e.preventDefault();
  links[to]?.focus();
}
