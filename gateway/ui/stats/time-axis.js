// The time axis that the charts of the statistics share: its intervals, their names and its labels.
import { html, svg } from "../libraries/lit-html/lit-html.js";
import { runCount } from "./subtotal.js";

/** @import { IntervalStats } from "../types.d.ts" */

/** An axis with more intervals begins at its first run, so that the bars are as wide as they can be. */
const maxIntervals = 100;

/** The axis has at most so many labels. A narrow screen shows every second one. */
const maxLabels = 10;

/** The distances between labels that divide a day. */
const hourStrides = [1, 2, 3, 6, 12];

/**
 * The time that gives an interval its date. The browser can have other rules for a zone than the node, and so put the
 * start of a day into the day before.
 * @param {IntervalStats} interval
 */
const middleOf = ({ start, end }) => (start + end) / 2;

export class TimeAxis {
  /**
   * @param {IntervalStats[]} intervals
   * @param {URLSearchParams} query of the request that has returned them
   */
  constructor(intervals, query) {
    const firstWithRuns = intervals.findIndex((interval) => runCount(interval) > 0);
    this.intervals = intervals.length > maxIntervals ? intervals.slice(Math.max(0, firstWithRuns)) : intervals;
    this.unit = query.get("interval");
    this.since = Number(query.get("since"));
    this.until = Number(query.get("until"));
    this.timeZone = query.get("timeZone") ?? "UTC";
    const format = (/** @type {Intl.DateTimeFormatOptions} */ options) =>
      new Intl.DateTimeFormat("en-GB", { ...options, timeZone: this.timeZone }).format;
    this.clock = format({ timeStyle: "short" });
    this.shortDate = format({ day: "numeric", month: "short" });
    this.longDate = format({ weekday: "short", day: "numeric", month: "short", year: "numeric" });
  }

  /**
   * The part of an interval that is in the period.
   * @param {IntervalStats} interval
   */
  covered({ start, end }) {
    const since = Math.max(start, this.since);
    const until = Math.min(end, this.until);
    return { since, until, isPartial: since > start || until < end };
  }

  /**
   * "Mon, 4 Jan 2027", with the times unless it is a whole day.
   * @param {IntervalStats} interval
   */
  name(interval) {
    const { since, until, isPartial } = this.covered(interval);
    const date = this.longDate(middleOf(interval));
    if (this.unit === "day" && !isPartial) return date;
    // The last minute, because the end of an hour has the time of its start when the clocks go back.
    const times = `${this.clock(since)}–${this.clock(Math.max(since, until - 1))}`;
    return `${date}, ${times}${isPartial ? ` (partial ${this.unit})` : ""}`;
  }

  draw() {
    const { length } = this.intervals;
    const labels = this.unit === "day" ? this.#dayLabels() : this.#hourLabels();
    const texts = labels.map(({ index, text, isMinor }) => {
      const x = `${(100 * (index + 0.5)) / length}%`;
      return svg`<text x=${x} y="90%" class=${isMinor && labels.length > maxLabels / 2 ? "wide" : ""}>${text}</text>`;
    });
    return html`<svg class="chart axis" aria-hidden="true">${texts}</svg>`;
  }

  /** The labels count back from the last day, which so always has one. */
  #dayLabels() {
    const { intervals } = this;
    const stride = Math.ceil(intervals.length / maxLabels);
    return intervals.flatMap((interval, index) => {
      const daysBack = intervals.length - 1 - index;
      if (daysBack % stride) return [];
      return [{ index, text: this.shortDate(middleOf(interval)), isMinor: daysBack % (2 * stride) > 0 }];
    });
  }

  /** The labels are at round hours, and that of midnight is the date. */
  #hourLabels() {
    const stride = hourStrides.find((hours) => this.intervals.length <= hours * maxLabels) ?? 24;
    return this.intervals.flatMap(({ start }, index) => {
      const hour = parseInt(this.clock(start));
      const text = hour === 0 ? this.shortDate(start) : this.clock(start);
      return hour % stride ? [] : [{ index, text, isMinor: hour % (2 * stride) > 0 }];
    });
  }
}
