// Draws values over time, as bars or as lines. In a plot, each interval is one unit wide, and the height is 100.
import { html, svg } from "../libraries/lit-html/lit-html.js";
import { roundDuration } from "../text/format.js";
import { DurationScale } from "./charts.js";

/** A part that is not 0 is at least this high, so that one failure among thousands of runs is visible. */
const lowest = 2.5;

/** The height of the mark on a bar whose value is incomplete. */
const markHeight = 8;

/**
 * A bar of several parts for each interval. The style sheet has a colour for each kind.
 * @param {{[kind: string]: number}[]} bars the parts of each bar, from the bottom up
 * @param {(value: number) => string} format for the top of the scale
 * @param {boolean[]} [incomplete] which bars get a mark
 */
export function barPlot(bars, format, incomplete = []) {
  const sums = bars.map((parts) => Object.values(parts).reduce((a, b) => a + b, 0));
  const top = roundUp(sums.reduce((a, b) => Math.max(a, b), 0));
  // A few bars do not fill the width. Each takes at most a twentieth of it.
  const width = Math.min(0.72, bars.length / 20);
  /** @type {Map<string, string>} the outlines of each kind */
  const paths = new Map();
  bars.forEach((parts, index) => {
    const heights = Object.entries(parts)
      .filter(([, value]) => value > 0)
      .map(([kind, value]) => ({ kind, height: Math.max(lowest, (100 * value) / top) }));
    if (incomplete[index]) heights.push({ kind: "unpriced", height: markHeight });
    let y = 100;
    for (const { kind, height } of heights) {
      paths.set(kind, `${paths.get(kind) ?? ""}M${index + (1 - width) / 2} ${y}h${width}v${-height}h${-width}z`);
      y -= height;
    }
  });
  const shapes = [...paths].map(([kind, d]) => svg`<path data-kind=${kind} d=${d}/>`);
  return plot(bars.length, shapes, top > 0 ? [{ y: 0, text: format(top) }] : []);
}

/**
 * The median and the 99th percentile of each interval, on a logarithmic scale.
 * @param {import("../types.d.ts").Percentiles[]} intervals
 */
export function durationPlot(intervals) {
  const times = intervals.flatMap((i) => [i.p50Ms, i.p99Ms]).filter((ms) => ms !== undefined);
  if (times.length === 0) return plot(intervals.length, [], []);
  const scale = new DurationScale(times);
  const y = (/** @type {number} */ ms) => 100 * (1 - scale.fraction(ms));
  /** @type {(kind: string, values: (number | undefined)[]) => unknown} */
  const line = (kind, values) => {
    const points = values.map((ms, index) => (ms === undefined ? "" : `${index + 0.5} ${y(ms)}`));
    // An interval without a value interrupts the line.
    const segments = points.map((point, index) => point && `${points[index - 1] ? "L" : "M"}${point}`);
    const dots = points.map((point) => point && `M${point}h0`);
    return svg`<path class="line" data-kind=${kind} d=${segments.join("")}/>
      <path class="line dots" data-kind=${kind} d=${dots.join("")}/>`;
  };
  const [medians, slowest] = [intervals.map((i) => i.p50Ms), intervals.map((i) => i.p99Ms)];
  const stride = Math.ceil(scale.marks.length / 4);
  const marks = scale.marks.filter((_, i) => i % stride === 0).map((ms) => ({ y: y(ms), text: roundDuration(ms) }));
  return plot(intervals.length, [line("slowest", slowest), line("median", medians)], marks);
}

/**
 * @param {number} intervals
 * @param {unknown[]} shapes
 * @param {{y: number, text: string}[]} marks the lines of the scale
 */
function plot(intervals, shapes, marks) {
  const lines = marks.map(({ y }) => svg`<line class="mark" x2="100%" y1="${y}%" y2="${y}%"/>`);
  const labels = marks.map(({ y, text }) => svg`<text x="100%" dx="8" y="${y}%" dy="4">${text}</text>`);
  // The inner picture is stretched to the width, which must not happen to the labels.
  return html`<svg class="plot" aria-hidden="true">${lines}${labels}<line x2="100%" y1="100%" y2="100%"/>
    <svg viewBox="0 0 ${intervals} 100" preserveAspectRatio="none">${shapes}</svg></svg>`;
}

/**
 * Rounds up to two digits, of which the second is 0 or 5.
 * @param {number} value
 */
function roundUp(value) {
  if (value <= 0) return 0;
  const step = 10 ** Math.floor(Math.log10(value)) / (value < 10 && Number.isInteger(value) ? 1 : 2);
  return Math.ceil(value / step) * step;
}
