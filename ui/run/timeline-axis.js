// The labels on the time axis of the timeline, such as "12:00:05", "+2 s", "+4 s". Silent periods get none.
import { svg } from "../libraries/lit-html/lit-html.js";
import { clock, duration } from "../text/format.js";

/** @import { Scale } from "./timeline-scale.js" */

/** The possible distances between two labels of the time axis, in ms. */
const intervals = [0.1, 0.25, 0.5, 1, 2, 5, 10, 30, 60, 300, 900, 3600, 21_600, 86_400, 604_800].map((s) => s * 1000);

/**
 * @param {Scale} scale
 * @param {number} y in pixels
 */
export const drawAxis = (scale, y) =>
  ticks(scale).map(
    (tick) => svg`<text class="tick" x=${tick.x} y=${y} text-anchor=${tick.anchor}>${tick.label}</text>`,
  );

/**
 * The first label is a time of day, the others say how much later they are.
 * @param {Scale} scale
 */
function ticks(scale) {
  const labels = [{ x: 0, label: clock(scale.from), anchor: "start" }];
  const busy = scale.periods.reduce((sum, s) => sum + (s.silent ? 0 : s.to - s.from), 0);
  const step = intervals.find((s) => busy / s <= scale.width / 110) ?? intervals[intervals.length - 1];
  let end = 66; // where the last label ends, in pixels
  for (const s of scale.periods) {
    if (s.silent) continue;
    for (let n = Math.max(1, Math.ceil((s.from - scale.from) / step)); scale.from + n * step <= s.to; n++) {
      const x = scale.x(scale.from + n * step);
      const label =
        "+" +
        duration(n * step)
          .replace(".0", "")
          .replace(" 0 s", "");
      const half = label.length * 3.4; // half of the label's width in pixels
      if (x - half < end + 12 || x + half > scale.width) continue;
      labels.push({ x, label, anchor: "middle" });
      end = x + half;
    }
  }
  return labels;
}
