// Bars for the rows of a table. Each bar has its numbers beside it, and says them to a screen reader.
import { html, svg } from "../libraries/lit-html/lit-html.js";
import { duration, roundDuration } from "../text/format.js";

/** A part that is not 0 is at least this many percent wide, so that one failure among thousands of calls is visible. */
const thinnest = 0.6;

/**
 * A bar of several parts. The style sheet has a colour for each kind.
 * @param {{[kind: string]: number}} parts
 * @param {number} fullSum the sum that fills the whole width
 */
export function stackedBar(parts, fullSum) {
  const nonEmptyParts = Object.entries(parts).filter(([, n]) => n > 0);
  const words = nonEmptyParts.map(([kind, n]) => `${n} ${kind}`).join(", ") || "none";
  const widths = nonEmptyParts.map(([, n]) => Math.max(thinnest, (100 * n) / fullSum));
  // Widening the thin parts can make the bar too long. Then all parts shrink.
  const totalWidth = widths.reduce((a, b) => a + b, 0);
  const fit = 100 / Math.max(100, totalWidth);
  let x = 0;
  const rectangles = nonEmptyParts.map(([kind], i) => {
    const from = x;
    x += fit * widths[i];
    return svg`<rect data-kind=${kind} x="${from}%" width="${x - from}%" height="100%"/>`;
  });
  return html`<svg class="chart" role="img" aria-label=${words}><title>${words}</title>${rectangles}</svg>`;
}

/**
 * A bar of one colour. It only repeats a number of its row, so a screen reader skips it.
 * @param {number} value
 * @param {number} full the value that fills the whole width
 */
export function shareBar(value, full) {
  const width = value > 0 ? Math.max(thinnest, (100 * value) / full) : 0;
  return html`<svg class="chart" aria-hidden="true"><rect data-kind="share" width="${width}%" height="100%"/></svg>`;
}

/**
 * Says which colour each kind has.
 * @param {string[]} kinds
 * @param {(kind: string) => unknown} [label]
 */
export const legend = (kinds, label = (kind) => kind) =>
  html`<ul class="legend">${kinds.map((kind) => html`<li data-kind=${kind}>${label(kind)}</li>`)}</ul>`;

/** Round durations in ms. Each is about ten times the one before. */
const marks = [1, 10, 100, 1000, 10_000, 60_000, 600_000, 3_600_000, 86_400_000];

/** A logarithmic scale of durations: one tool takes milliseconds, and another one takes minutes. */
export class DurationScale {
  /** @param {number[]} times in ms, all that the scale must have */
  constructor(times) {
    const shortest = times.reduce((a, b) => Math.min(a, b), Infinity);
    const longest = times.reduce((a, b) => Math.max(a, b), 0);
    // The scale has at least two marks.
    const markBelow = marks.findLastIndex((m) => m <= shortest);
    const first = Math.min(marks.length - 2, Math.max(0, markBelow));
    const last = marks.findIndex((m) => m >= longest);
    this.marks = marks.slice(first, last < 0 ? undefined : Math.max(last, first + 1) + 1);
  }

  /**
   * @param {number} ms
   * @returns {string} the distance from the left
   */
  #x(ms) {
    // The scale spans 88 % of the width, with a margin of 6 % on each side.
    return `${6 + 88 * this.fraction(ms)}%`;
  }

  /**
   * @param {number} ms
   * @returns {number} from 0 at the first mark to 1 at the last one
   */
  fraction(ms) {
    const from = this.marks[0];
    const to = this.marks[this.marks.length - 1];
    return Math.log(Math.min(to, Math.max(from, ms)) / from) / Math.log(to / from);
  }

  /** The labels of the scale. */
  axis() {
    const stride = this.marks.length > 6 ? 2 : 1; // a long scale labels only every second mark
    const labels = this.marks
      .filter((_, i) => i % stride === 0)
      .map((m) => svg`<text x=${this.#x(m)} y="90%">${roundDuration(m)}</text>`);
    return html`<svg class="chart" aria-hidden="true">${labels}</svg>`;
  }

  /**
   * A line from the median to the 99th percentile.
   * @param {number} p50
   * @param {number} p99
   */
  range(p50, p99) {
    const words = `half within ${duration(p50)}, 99 % within ${duration(p99)}`;
    return html`<svg class="chart" role="img" aria-label=${words}><title>${words}</title>
      ${this.marks.map((m) => svg`<line class="grid" x1=${this.#x(m)} x2=${this.#x(m)} y1="-10" y2="24"/>`)}
      <line class="range" x1=${this.#x(p50)} x2=${this.#x(p99)} y1="50%" y2="50%"/>
      <circle data-kind="p99" cx=${this.#x(p99)} cy="50%" r="4"/><circle data-kind="p50" cx=${this.#x(p50)} cy="50%"
        r="4.5"/></svg>`;
  }
}

/**
 * The value that fills a whole bar: the highest one of a list, and at least 1.
 * @template T
 * @param {T[]} list
 * @param {(item: T) => number} value
 */
export const highest = (list, value) => list.reduce((most, item) => Math.max(most, value(item)), 1);
