// What each step shows in the view "Steps" before it is opened: its status, its attempts as bars, its duration, and a
// line about its result.
import { html, nothing, svg } from "../libraries/lit-html/lit-html.js";
import { stripControls } from "../text/safe-html.js";
import { count, counting, dateAndTime, duration, short } from "../text/format.js";
import { sumOf } from "../token-counts.js";
import { replyLine } from "./model-call.js";
import { isOpen, statusOf } from "./step-data.js";
import { attemptCount } from "./step-attempts.js";

/** @import { NamedCall, Step } from "../types.d.ts" */
/** @import { Span } from "./step-attempts.js" */
/** @import { Scale } from "./timeline-scale.js" */

/**
 * What is unusual about a step.
 * @param {Step} step
 */
export const marks = (step) => {
  const statusMark = step.status === "finished" ? nothing : html` <b class="state">${statusOf(step)}</b>`;
  const attemptsMark =
    attemptCount(step) > 1 ? html` <span class="attempts">${count(attemptCount(step), "attempt")}</span>` : nothing;
  return html`${statusMark}${attemptsMark}`;
};

/**
 * Where the attempts are in the run. It has the scale of the timeline.
 * @param {Span[]} spans
 * @param {Scale} scale
 */
export const waterfall = (spans, scale) => {
  const rectangles = spans.map(({ from, to, status }) => {
    // In percent of the width. A bar is at least 2 wide, so it begins at 98 at the latest.
    const x = Math.min(98, scale.x(from));
    return svg`<rect data-status=${status} x="${x}%" width="${Math.max(2, scale.x(to) - x)}%" height="12" rx="2"/>`;
  });
  return html`<svg class="waterfall" aria-hidden="true"><rect class="track" y="5" width="100%"
    height="2"/>${rectangles}</svg>`;
};

/**
 * The duration of a step. It is unknown for a step that was cut off, which means that its host has gone.
 * @param {Step} step
 * @param {number} now
 */
export function took(step, now) {
  if (isOpen(step)) return counting(now - step.startedAt);
  return step.endedAt === undefined ? "–" : duration(Math.max(0, step.endedAt - step.startedAt));
}

/**
 * The second line of a step: its model and tokens, and its error or result.
 * @param {Step} step
 * @param {NamedCall | undefined} call
 */
export function gist(step, call) {
  const error = step.error ?? (isOpen(step) ? step.attempts.at(-1)?.error : undefined);
  const text = modelText(step) || waitText(step) || (error ? "" : resultText(step, call));
  const textLine = text ? html`<span class="gist">${stripControls(text.slice(0, 300))}</span>` : nothing;
  const errorLine = error ? html`<span class="gist bad">${stripControls(error.slice(0, 300))}</span>` : nothing;
  return html`${textLine}${errorLine}`;
}

/**
 * Returns a text such as "gpt · 120 in / 30 out · Hello", or "" if the step has called no model.
 * @param {Step} step
 */
function modelText(step) {
  const { inputTokens: input, outputTokens: output, cachedInputTokens: cached } = sumOf(step.usage ?? []);
  const cachedText = cached > 0 ? ` (${short(cached)} cached)` : "";
  let tokens = input + output > 0 ? `${short(input)} in${cachedText} / ${short(output)} out` : "";
  if (step.tokensIncomplete) tokens = tokens ? `≥ ${tokens}` : "unknown tokens";
  return [models(step).join(", "), tokens, step.answer && replyLine(step.answer)].filter(Boolean).join(" · ");
}

/** @param {Step} step */
const waitText = ({ status, until }) => (status === "waiting" && until ? `until ${dateAndTime(until)}` : "");

/**
 * @param {Step} step
 * @param {NamedCall | undefined} call
 */
const resultText = ({ result }, call) => [call?.arguments, result && `← ${result}`].filter(Boolean).join(" ");

/** @param {Step} step */
export const models = (step) => [...new Set(step.usage?.flatMap((u) => (u?.model ? [String(u.model)] : [])))];
