// The labels on the time axis of the timeline, such as "12:00:05", "+2 s", "+4 s". The scale draws a long time without
// events (a "silent" period) shorter than it was, so such a period gets no labels.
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
  const busyMs = scale.periods.reduce((sum, s) => sum + (s.silent ? 0 : s.to - s.from), 0);
  // The shortest interval that leaves at least 110 pixels for each label.
  const step = intervals.find((s) => busyMs / s <= scale.width / 110) ?? intervals[intervals.length - 1];
  let lastLabelEnd = 66; // in pixels
  for (const s of scale.periods) {
    if (s.silent) continue;
    // The multiples of `step` since the beginning of the run that fall into this period.
    for (let n = Math.max(1, Math.ceil((s.from - scale.from) / step)); scale.from + n * step <= s.to; n++) {
      const x = scale.x(scale.from + n * step);
      // Parts that are zero are dropped: "+2.0 s" becomes "+2 s".
      const label =
        "+" +
        duration(n * step)
          .replace(".0", "")
          .replace(" 0 s", "");
      const halfWidth = label.length * 3.4; // an estimate in pixels
      // A label needs a gap of 12 pixels after the last one, and must end inside the picture.
      if (x - halfWidth < lastLabelEnd + 12 || x + halfWidth > scale.width) continue;
      labels.push({ x, label, anchor: "middle" });
      lastLabelEnd = x + halfWidth;
    }
  }
  return labels;
}
