// The timeline of a run: which host held it, when it wrote, which steps and tools ran, and when nothing happened.
import { html, nothing, svg } from "../libraries/lit-html/lit-html.js";
import { clock, count, duration, epochColour, roughly, shortened } from "../text/format.js";
import { awaited } from "../wait-status.js";
import { outcome } from "./tool-call.js";
import { arrangeSteps, drawSteps } from "./step-bars.js";
import { Scale } from "./timeline-scale.js";

/** @import { Call, NamedCall, Step } from "../types.d.ts" */
/** @import { Outline } from "./timeline-data.js" */

/** Rows, in pixels from the top: the epochs' names, the number of events, the messages, the steps and tool calls. */
const epochLabelY = 14;
const events = { y: 20, height: 28 };
const messageRow = { y: 52, height: 7 };
const calls = { y: 66, height: 16, row: 20 };
const maxRows = 5;
const axisHeight = 18;

/**
 * @typedef {object} TimelineProps
 * @property {Outline} outline
 * @property {Call[]} tools
 * @property {Step[]} steps
 * @property {NamedCall[] | undefined} earlierCalls
 * @property {number} width in pixels
 * @property {number} offset the shown moment
 * @property {boolean} live the shown moment is the present one
 * @property {boolean} open the run has not ended
 * @property {(offset: number) => void} go
 * @property {(name: string) => void} openStep
 */

/**
 * What was drawn last. While only the shown moment changes, the same picture is used again.
 * @type {{key: string, outline?: Outline, tools?: Call[], steps?: Step[], picture?: ReturnType<typeof draw>}}
 */
let last = { key: "" };

/** @param {TimelineProps} shown */
export function timeline({ outline, tools, steps, earlierCalls, width, offset, live, open, go, openStep }) {
  if (outline.activity.length === 0) return html`<div class="timeline empty">No event yet.</div>`;
  const until = open ? Math.floor(Date.now() / 1000) * 1000 : outline.to;
  const key = [outline.tail, until, width, earlierCalls?.length, ...outline.epochs.map((e) => e.holder)].join();
  if (last.key !== key || last.outline !== outline || last.tools !== tools || last.steps !== steps)
    last = { key, outline, tools, steps, picture: draw(outline, tools, steps, earlierCalls ?? [], until, width) };
  const { scale, height, drawing, words } = /** @type {ReturnType<typeof draw>} */ (last.picture);
  let head = width - 1;
  if (!live) head = offset === 0 ? 1 : Math.min(width - 1, Math.max(1, scale.x(outline.timeAt(offset))));
  const pick = (/** @type {MouseEvent} */ e) => {
    const step = /** @type {Element} */ (e.target).closest("[data-step]")?.getAttribute("data-step");
    if (step) return openStep(step);
    const left = /** @type {Element} */ (e.currentTarget).getBoundingClientRect().left;
    go(outline.offsetAt(scale.time(e.clientX - left)));
  };
  return html`<svg class="timeline" role="img" aria-label="Timeline: ${words}" width=${width} height=${height}
    viewBox="0 0 ${width} ${height}"
      data-epochs=${outline.epochs.length} data-silences=${scale.silences.length} @click=${pick}>
    ${drawing}<path class="playhead" data-live=${String(live)} d="M${head} 0V${height - axisHeight + 2}"/></svg>`;
}

/**
 * @param {Outline} outline
 * @param {Call[]} tools
 * @param {Step[]} steps
 * @param {NamedCall[]} earlierCalls
 * @param {number} until
 * @param {number} width
 */
function draw(outline, tools, steps, earlierCalls, until, width) {
  const scale = new Scale(outline.activity, until, width);
  const stepRows = arrangeSteps(steps, scale, scale.to);
  const inSteps = new Set(steps.map((s) => s.toolCallId));
  const rows = arrange(
    tools.filter((t) => !inSteps.has(t.toolCallId)),
    scale,
    until,
  );
  const top = calls.y + stepRows.length * calls.row;
  const height = calls.y + Math.max(1, stepRows.length + rows.length) * calls.row + axisHeight;
  const floor = height - axisHeight;
  const epochBands = epochs(outline, steps, scale).map(
    (e) => svg`<g class="band" data-colour=${epochColour(e.epoch)}>
      <rect x=${e.x} width=${e.width} height=${floor}/><rect class="edge" x=${e.x} width=${e.width} height="2"/>
      <text x=${e.x + 5}
        y=${epochLabelY}>${shortened(`epoch ${e.epoch}${e.holder ? ` · ${e.holder}` : ""}`, e.width)}</text></g>`,
  );
  const messageBars = messages(outline, scale).map((m) => {
    const tooltip = m.withdrawn ? svg`<title>withdrawn</title>` : nothing;
    return svg`<rect class="message" data-role=${m.role} data-withdrawn=${m.withdrawn ? "" : nothing} x=${m.x}
      y=${messageRow.y} width=${m.width} height=${messageRow.height} rx="2">${tooltip}</rect>`;
  });
  const callBars = rows.map((row, i) =>
    row.map((b) => {
      const callLabel = shortened(b.calls > 1 ? count(b.calls, "call") : b.name, b.width);
      const callTooltip = b.calls > 1 ? count(b.calls, "call") : `${b.name}: ${b.status}, ${duration(b.took)}`;
      return svg`<g class="call" data-status=${b.status}>
      <rect x=${b.x} y=${top + i * calls.row} width=${b.width} height=${calls.height} rx="3"/>
      <text x=${b.x + 5} y=${top + i * calls.row + 12}>${callLabel}</text>
      <title>${callTooltip}</title></g>`;
    }),
  );
  const tickLabels = ticks(scale).map(
    (t) => svg`<text class="tick" x=${t.x} y=${height - 4} text-anchor=${t.anchor}>${t.label}</text>`,
  );
  const drawing = svg`
    <defs><pattern id="silence" width="6" height="6" patternUnits="userSpaceOnUse" patternTransform="rotate(45)"><path
      d="M0 0v6"/></pattern></defs>
    ${epochBands}
    ${scale.silences.map((s) => silence(s, outline.waitDuring(s), floor))}
    <path class="events" d=${columns(outline, scale)}/>
    ${messageBars}
    ${drawSteps(stepRows, [...earlierCalls, ...tools], scale, calls)}
    ${callBars}
    ${tickLabels}`;
  const words = [
    `${count(outline.tail, "event")} in ${duration(scale.to - scale.from)}`,
    count(outline.epochs.length, "epoch"),
    ...(steps.length > 0 ? [count(steps.length, "step")] : []),
    count(tools.length, "tool call"),
    count(scale.silences.length, "silent period"),
  ].join(", ");
  return { scale, height, drawing, words };
}

/**
 * A time without events.
 * @param {import("./timeline-scale.js").Period} s
 * @param {string | undefined} waitsFor
 * @param {number} floor
 */
function silence(s, waitsFor, floor) {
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
 * The width that each epoch worked in. Its first step can begin before its first event. Epoch 0 is a run without a
 * lease.
 * @param {Outline} outline
 * @param {Step[]} steps
 * @param {Scale} scale
 */
function epochs(outline, steps, scale) {
  const begins = new Map(outline.epochs.map((e) => [e.epoch, e.startedAt]));
  for (const { epoch, startedAt } of steps.flatMap((s) => s.attempts))
    begins.set(epoch, Math.min(startedAt, begins.get(epoch) ?? startedAt));
  const edges = outline.epochs.map((e, i) => (i === 0 ? 0 : scale.x(begins.get(e.epoch) ?? e.startedAt)));
  return outline.epochs
    .map((e, i) => ({ ...e, x: edges[i], width: Math.max(0, (edges[i + 1] ?? scale.width) - edges[i]) }))
    .filter((e) => e.epoch > 0);
}

/**
 * One column for every four pixels, as high as the root of its number of events.
 * @param {Outline} outline
 * @param {Scale} scale
 */
function columns(outline, scale) {
  const wide = 4;
  const counts = new Float64Array(Math.ceil(scale.width / wide));
  outline.activity.forEach((a, i) => {
    const n = (outline.activity[i + 1]?.startedOffset ?? outline.tail) - a.startedOffset;
    const from = column(scale.x(a.startedAt));
    const to = column(scale.x(a.lastAt));
    for (let c = from; c <= to; c++) counts[c] += n / (to - from + 1);
  });
  function column(/** @type {number} */ x) {
    return Math.min(counts.length - 1, Math.floor(x / wide));
  }
  const most = Math.max(...counts);
  const bottom = events.y + events.height;
  const strokes = [...counts].map((n, c) => {
    const height = Math.max(2, events.height * Math.sqrt(n / most)).toFixed(1);
    return n > 0 ? `M${c * wide + 1.5} ${bottom}v${-height}` : "";
  });
  return strokes.join("");
}

/**
 * The messages. Neighbours that touch are one bar.
 * @param {Outline} outline
 * @param {Scale} scale
 */
function messages(outline, scale) {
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

/**
 * Arranges tool calls in rows, so that calls of the same time are below each other. Short calls in the same few pixels
 * are one bar. So a run with thousands of calls is drawn as fast as one with ten.
 * @param {Call[]} tools
 * @param {Scale} scale
 * @param {number} until
 */
function arrange(tools, scale, until) {
  /** @type {{x: number, width: number, name: string, status: string, took: number, calls: number}[][]} */
  const rows = [];
  for (const t of tools) {
    const runs = t.status === "called" || t.status === "streaming";
    const to = t.resultAt ?? (runs ? until : (t.endedAt ?? t.startedAt));
    const x = Math.min(scale.width - 3, scale.x(t.startedAt));
    const width = Math.max(3, scale.x(to) - x);
    const end = (/** @type {{x: number, width: number}[]} */ row) => {
      const last = row[row.length - 1];
      return last.x + last.width;
    };
    const endsWithShortNeighbour = (/** @type {(typeof rows)[number]} */ row) => {
      const last = row[row.length - 1];
      return (last.width < 6 || last.calls > 1) && x - end(row) < 2;
    };
    const near = width < 6 ? rows.find(endsWithShortNeighbour) : undefined;
    if (near) {
      const last = near[near.length - 1];
      last.width = Math.max(last.width, x + width - last.x);
      last.calls++;
      if (t.status === "interrupted" || t.failed) last.status = outcome(t);
      continue;
    }
    let row = rows.find((row) => end(row) <= x + 0.5);
    if (!row) {
      // When no more rows are allowed, calls overlap in the last one.
      if (rows.length < maxRows) rows.push([]);
      row = rows[rows.length - 1];
    }
    row.push({
      x,
      width,
      name: t.name,
      status: outcome(t),
      took: to - t.startedAt,
      calls: 1,
    });
  }
  return rows;
}

/** The possible distances between two labels of the time axis, in ms. */
const intervals = [0.1, 0.25, 0.5, 1, 2, 5, 10, 30, 60, 300, 900, 3600, 21_600, 86_400, 604_800].map((s) => s * 1000);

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
