// The steps on the timeline: each step is a bar, and the steps inside it are below it.
import { nothing, svg } from "../libraries/lit-html/lit-html.js";
import { count, duration, shortened } from "../text/format.js";
import { attemptCount, spansOf } from "./step-attempts.js";
import { statusOf, treeOf } from "./step-data.js";
import { stepNamer } from "./step-names.js";

/** @import { NamedCall, Step } from "../types.d.ts" */
/** @import { Scale } from "./timeline-scale.js" */
/** @import { Span } from "./step-attempts.js" */
/** @import { StepNode } from "./step-data.js" */

/**
 * @typedef {object} Bar it stands for one step, or for several short ones
 * @property {number} x its left edge, in pixels
 * @property {number} end its right edge
 * @property {Step} step
 * @property {Span[]} spans the attempts of its first step
 * @property {number} steps the number of steps that it stands for
 */

/** Steps that would need more rows are only in the view "Steps". */
const maxRows = 6;
/** Neighbouring bars that are narrower than this many pixels are joined. */
const minBarWidth = 6;

/**
 * Arranges steps in rows. A step takes the first free row below its parent.
 * @param {Step[]} steps
 * @param {Scale} scale
 * @param {number} until the time at which the bars of open steps end
 */
export function arrangeSteps(steps, scale, until) {
  /** @type {Bar[][]} */
  const rows = [];
  /**
   * @param {StepNode} branch
   * @param {number} top the first row to try
   */
  const addBar = ({ step, children }, top) => {
    const spans = spansOf(step, until);
    const start = scale.x(spans[0].from);
    const stop = scale.x(spans[spans.length - 1].to);
    // A bar is at least 3 pixels wide, also at the right edge of the picture.
    const x = Math.min(scale.width - 3, start);
    const end = Math.max(x + 3, stop);
    const rowIndex = insertBar(rows, top, { x, end, step, spans, steps: 1 });
    if (rowIndex === undefined) return;
    for (const child of children) addBar(child, rowIndex + 1);
  };
  for (const root of treeOf(steps)) addBar(root, 0);
  return rows;
}

/**
 * Adds a bar to the first row that has room for it, and returns the index of that row. undefined: all are occupied.
 * @param {Bar[][]} rows
 * @param {number} top the first row to try
 * @param {Bar} bar
 */
function insertBar(rows, top, bar) {
  for (let n = top; n < maxRows; n++) {
    rows[n] ??= [];
    const last = rows[n].at(-1);
    if (last && canJoin(last, bar)) {
      last.end = Math.max(last.end, bar.end);
      last.steps++;
      // A joined bar shows the status of a step that has not finished.
      if (bar.step.status !== "finished") last.step = bar.step;
      return n;
    }
    // A bar is at least 3 pixels wide, so consecutive steps can overlap by that much. They still share a row.
    const isOccupied = last && last.end > bar.x + 3;
    if (isOccupied) continue;
    rows[n].push(bar);
    return n;
  }
  return undefined;
}

/**
 * Reports whether two bars are short, and touch each other.
 * @param {Bar} last
 * @param {Bar} next
 */
function canJoin(last, next) {
  const lastIsShort = last.steps > 1 || last.end - last.x < minBarWidth;
  return lastIsShort && next.end - next.x < minBarWidth && next.x >= last.x && next.x - last.end < 2;
}

/**
 * @param {Bar[][]} rows
 * @param {NamedCall[]} tools
 * @param {Scale} scale
 * @param {{y: number, height: number, row: number}} layout in pixels: the top of the first row, the height of a bar,
 *   and the distance from one row to the next
 */
export function drawSteps(rows, tools, scale, { y, height, row }) {
  const nameOf = stepNamer(tools);
  return rows.map((bars, n) =>
    bars.map(({ x, end, step, spans, steps }) => {
      const top = y + n * row;
      const name = steps > 1 ? count(steps, "step") : nameOf(step);
      const repeated = steps === 1 && attemptCount(step) > 1;
      const took = step.endedAt === undefined ? "" : `, ${duration(Math.max(0, step.endedAt - step.startedAt))}`;
      const attempts = repeated ? `, ${count(attemptCount(step), "attempt")}` : "";
      const words = steps > 1 ? name : `${name}: ${statusOf(step)}${took}${attempts}`;
      const attemptBars = repeated
        ? spans.map(({ from, to, status }) => {
            const left = Math.min(end - 3, scale.x(from));
            return svg`<rect data-status=${status} x=${left} y=${top} width=${Math.max(3, scale.x(to) - left)}
              height=${height} rx="3"/>`;
          })
        : nothing;
      const label = shortened(repeated ? `${name} ×${attemptCount(step)}` : name, end - x);
      return svg`<g class="span" data-step=${step.name} data-status=${step.status}>
      <rect class=${repeated ? "between" : ""} x=${x} y=${top} width=${end - x} height=${height} rx="3"/>
      ${attemptBars}
      <text x=${x + 6} y=${top + 12}>${label}</text><title>${words}</title></g>`;
    }),
  );
}
