// The tool calls on the timeline, for calls that belong to no step. Calls of the same time are below each other, and
// short calls in the same few pixels are one bar. So a run with thousands of calls is drawn as fast as one with ten.
import { svg } from "../libraries/lit-html/lit-html.js";
import { count, duration, shortened } from "../text/format.js";

/** @import { Call } from "../types.d.ts" */
/** @import { Scale } from "./timeline-scale.js" */

/**
 * @typedef {object} CallBar it stands for one call, or for several short ones
 * @property {number} x in pixels
 * @property {number} width in pixels
 * @property {string} name
 * @property {string} status
 * @property {number} took in ms
 * @property {number} calls how many it stands for
 */

const maxRows = 5;
/** Bars that are narrower than this many pixels are joined. */
const minBarWidth = 6;

/**
 * Arranges tool calls in rows.
 * @param {Call[]} tools
 * @param {Scale} scale
 * @param {number} until the end of the calls that still run
 */
export function arrangeCalls(tools, scale, until) {
  /** @type {CallBar[][]} */
  const rows = [];
  for (const call of tools) {
    const bar = barOf(call, scale, until);
    const neighbour = shortNeighbour(rows, bar);
    if (!neighbour) {
      rowWithRoom(rows, bar).push(bar);
      continue;
    }
    neighbour.width = Math.max(neighbour.width, rightEdge(bar) - neighbour.x);
    neighbour.calls++;
    if (["interrupted", "failed", "denied"].includes(call.outcome)) neighbour.status = bar.status;
  }
  return rows;
}

/**
 * @param {Call} call
 * @param {Scale} scale
 * @param {number} until
 * @returns {CallBar}
 */
function barOf(call, scale, until) {
  const isRunning = call.status === "called" || call.status === "streaming";
  const to = call.resultAt ?? (isRunning ? until : (call.endedAt ?? call.startedAt));
  // A bar is at least 3 pixels wide, also at the right edge.
  const x = Math.min(scale.width - 3, scale.x(call.startedAt));
  const width = Math.max(3, scale.x(to) - x);
  return { x, width, name: call.name, status: call.outcome, took: to - call.startedAt, calls: 1 };
}

const rightEdge = (/** @type {CallBar} */ bar) => bar.x + bar.width;
const lastBar = (/** @type {CallBar[]} */ row) => row[row.length - 1];

/**
 * Returns the bar that a short bar can join, if there is one. It is the last of its row, is short or joined itself, and
 * leaves a gap of less than 2 pixels.
 * @param {CallBar[][]} rows
 * @param {CallBar} bar
 */
function shortNeighbour(rows, bar) {
  const canJoin = (/** @type {CallBar} */ last) =>
    (last.width < minBarWidth || last.calls > 1) && bar.x - rightEdge(last) < 2;
  return bar.width < minBarWidth ? rows.map(lastBar).find(canJoin) : undefined;
}

/**
 * Returns the first row that has room for a bar, or adds a new one. Half a pixel of overlap still counts as room. When
 * no more rows are allowed, calls overlap in the last.
 * @param {CallBar[][]} rows
 * @param {CallBar} bar
 */
function rowWithRoom(rows, bar) {
  const free = rows.find((row) => rightEdge(lastBar(row)) <= bar.x + 0.5);
  if (free) return free;
  if (rows.length < maxRows) rows.push([]);
  return rows[rows.length - 1];
}

/**
 * @param {CallBar[][]} rows
 * @param {{y: number, height: number, row: number}} layout in pixels: the top of the first row, the height of a bar,
 *   and the distance between two rows
 */
export function drawCalls(rows, layout) {
  return rows.map((row, i) =>
    row.map(({ x, width, name, status, took, calls }) => {
      const top = layout.y + i * layout.row;
      const label = shortened(calls > 1 ? count(calls, "call") : name, width);
      const tooltip = calls > 1 ? count(calls, "call") : `${name}: ${status}, ${duration(took)} after its start`;
      return svg`<g class="call" data-status=${status}>
      <rect x=${x} y=${top} width=${width} height=${layout.height} rx="3"/>
      <text x=${x + 5} y=${top + 12}>${label}</text>
      <title>${tooltip}</title></g>`;
    }),
  );
}
