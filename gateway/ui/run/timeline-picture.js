// Draws the layers of the timeline as SVG: epochs, silences, events, messages, steps, tool calls and the axis.
// timeline.js adds the line that marks the shown offset.
import { nothing, svg } from "../libraries/lit-html/lit-html.js";
import { clock, count, duration, epochColour, roughly, shortened } from "../text/format.js";
import { awaited } from "../wait-status.js";
import { arrangeSteps, drawSteps } from "./step-bars.js";
import { Scale } from "./timeline-scale.js";
import { arrangeCalls, drawCalls } from "./call-bars.js";
import { drawAxis } from "./timeline-axis.js";

/** @import { Call, NamedCall, Step } from "../types.d.ts" */
/** @import { Outline } from "./timeline-data.js" */

// The rows, in pixels from the top: the epochs' names, the number of events, the messages, the steps and tool calls.
const epochLabelY = 14;
const eventRow = { y: 20, height: 28 };
const messageRow = { y: 52, height: 7 };
/** Steps and tool calls can need several rows. `height` is that of a bar, and `row` the distance between two rows. */
const callRows = { y: 66, height: 16, row: 20 };
export const axisHeight = 18;

/**
 * @param {Outline} outline the times of the run's epochs, messages and bursts of events (`activity`)
 * @param {Call[]} tools
 * @param {Step[]} steps
 * @param {NamedCall[]} earlierCalls the tool calls of earlier runs, from which steps get their names
 * @param {number} until the time at the right edge
 * @param {number} width in pixels
 */
export function drawPicture(outline, tools, steps, earlierCalls, until, width) {
  const scale = new Scale(outline.activity, until, width);
  const stepRows = arrangeSteps(steps, scale, scale.to);
  // A tool call that has a step is drawn as that step. Only the other calls get bars of their own.
  const inSteps = new Set(steps.map((s) => s.toolCallId));
  const rows = arrangeCalls(
    tools.filter((t) => !inSteps.has(t.toolCallId)),
    scale,
    until,
  );
  const top = callRows.y + stepRows.length * callRows.row;
  const height = callRows.y + Math.max(1, stepRows.length + rows.length) * callRows.row + axisHeight;
  const floor = height - axisHeight;
  const drawing = svg`
    <defs><pattern id="silence" width="6" height="6" patternUnits="userSpaceOnUse" patternTransform="rotate(45)"><path
      d="M0 0v6"/></pattern></defs>
    ${epochBands(outline, steps, scale, floor)}
    ${scale.silences.map((s) => silenceBand(s, outline.waitDuring(s), floor))}
    <path class="events" d=${eventColumns(outline, scale)}/>
    ${messageBars(outline, scale)}
    ${drawSteps(stepRows, [...earlierCalls, ...tools], scale, callRows)}
    ${drawCalls(rows, { ...callRows, y: top })}
    ${drawAxis(scale, height - 4)}`;
  return { scale, height, drawing, words: describe(outline, steps, tools, scale) };
}

/**
 * The picture in words, for screen readers.
 * @param {Outline} outline
 * @param {Step[]} steps
 * @param {Call[]} tools
 * @param {Scale} scale
 */
function describe(outline, steps, tools, scale) {
  return [
    `${count(outline.tail, "event")} in ${duration(scale.to - scale.from)}`,
    count(outline.epochs.length, "epoch"),
    ...(steps.length > 0 ? [count(steps.length, "step")] : []),
    count(tools.length, "tool call"),
    count(scale.silences.length, "silent period"),
  ].join(", ");
}

/**
 * @param {Outline} outline
 * @param {Step[]} steps
 * @param {Scale} scale
 * @param {number} floor where the axis begins, in pixels from the top
 */
function epochBands(outline, steps, scale, floor) {
  return epochExtents(outline, steps, scale).map(
    (e) => svg`<g class="band" data-colour=${epochColour(e.epoch)}>
      <rect x=${e.x} width=${e.width} height=${floor}/><rect class="edge" x=${e.x} width=${e.width} height="2"/>
      <text x=${e.x + 5}
        y=${epochLabelY}>${shortened(`epoch ${e.epoch}${e.holder ? ` · ${e.holder}` : ""}`, e.width)}</text></g>`,
  );
}

/**
 * @param {Outline} outline
 * @param {Scale} scale
 */
function messageBars(outline, scale) {
  return messageExtents(outline, scale).map((m) => {
    const tooltip = m.withdrawn ? svg`<title>withdrawn</title>` : nothing;
    return svg`<rect class="message" data-role=${m.role} data-withdrawn=${m.withdrawn ? "" : nothing} x=${m.x}
      y=${messageRow.y} width=${m.width} height=${messageRow.height} rx="2">${tooltip}</rect>`;
  });
}

/**
 * Draws a time without events. It has a label only if it is wide enough for one.
 * @param {import("./timeline-scale.js").Period} s
 * @param {string | undefined} waitsFor what the run has waited for, if its host had released it for that
 * @param {number} floor
 */
function silenceBand(s, waitsFor, floor) {
  const label =
    s.width > 76
      ? svg`<text x=${s.x + s.width / 2} y="38"
        text-anchor="middle">${roughly(s.to - s.from)} ${waitsFor ? "waiting" : "silent"}</text>`
      : nothing;
  const reason = waitsFor ? `Waited for ${awaited(waitsFor)}:` : "No event for";
  return svg`<g class="silence" data-wait=${waitsFor ?? nothing}><rect x=${s.x} y=${epochLabelY + 4} width=${s.width}
    height=${floor - epochLabelY - 4}/>
    ${label}
    <title>${reason} ${duration(s.to - s.from)} from ${clock(s.from)} on</title></g>`;
}

/**
 * Returns the left edge and the width of each epoch's band. A band begins with the epoch's first event or its first
 * attempt of a step, whichever is earlier, and ends at the next band. Epoch 0 means "no lease", and gets no band.
 * @param {Outline} outline
 * @param {Step[]} steps
 * @param {Scale} scale
 */
function epochExtents(outline, steps, scale) {
  const begins = new Map(outline.epochs.map((e) => [e.epoch, e.startedAt]));
  for (const { epoch, startedAt } of steps.flatMap((s) => s.attempts))
    begins.set(epoch, Math.min(startedAt, begins.get(epoch) ?? startedAt));
  const edges = outline.epochs.map((e, i) => (i === 0 ? 0 : scale.x(begins.get(e.epoch) ?? e.startedAt)));
  return outline.epochs
    .map((e, i) => ({ ...e, x: edges[i], width: Math.max(0, (edges[i + 1] ?? scale.width) - edges[i]) }))
    .filter((e) => e.epoch > 0);
}

/**
 * Returns the SVG path of a histogram of the events. The events of a burst are spread evenly over the columns that it
 * covers. A column's height follows the square root of its count, so that small counts stay visible.
 * @param {Outline} outline
 * @param {Scale} scale
 */
function eventColumns(outline, scale) {
  const columnWidth = 4;
  const counts = new Float64Array(Math.ceil(scale.width / columnWidth));
  outline.activity.forEach((a, i) => {
    const n = (outline.activity[i + 1]?.startedOffset ?? outline.tail) - a.startedOffset;
    const from = column(scale.x(a.startedAt));
    const to = column(scale.x(a.lastAt));
    for (let c = from; c <= to; c++) counts[c] += n / (to - from + 1);
  });
  function column(/** @type {number} */ x) {
    return Math.min(counts.length - 1, Math.floor(x / columnWidth));
  }
  const most = Math.max(...counts);
  const bottom = eventRow.y + eventRow.height;
  const strokes = [...counts].map((n, c) => {
    const height = Math.max(2, eventRow.height * Math.sqrt(n / most)).toFixed(1);
    return n > 0 ? `M${c * columnWidth + 1.5} ${bottom}v${-height}` : "";
  });
  return strokes.join("");
}

/**
 * The messages. Neighbours that touch are one bar.
 * @param {Outline} outline
 * @param {Scale} scale
 */
function messageExtents(outline, scale) {
  /** @type {{x: number, width: number, role: string, withdrawn: boolean}[]} */
  const bars = [];
  for (const m of outline.messages) {
    const x = Math.min(scale.width - 2, scale.x(m.startedAt));
    const end = Math.max(x + 2, scale.x(m.lastAt));
    const last = bars.at(-1);
    if (last && last.role === m.role && last.withdrawn === Boolean(m.withdrawn) && x - last.x - last.width < 1)
      last.width = Math.max(last.width, end - last.x);
    else bars.push({ x, width: end - x, role: m.role, withdrawn: Boolean(m.withdrawn) });
  }
  return bars;
}
