// The timeline of a run: which host held it, when it wrote, which steps and tools ran, and when nothing happened.
import { html } from "../libraries/lit-html/lit-html.js";
import { axisHeight, drawPicture } from "./timeline-picture.js";

/** @import { Call, NamedCall, Step } from "../types.d.ts" */
/** @import { Outline } from "./timeline-data.js" */
/** @import { Scale } from "./timeline-scale.js" */

/**
 * @typedef {object} TimelineProps
 * @property {Outline} outline the times of the run's epochs, events and messages
 * @property {Call[]} tools
 * @property {Step[]} steps
 * @property {NamedCall[] | undefined} earlierCalls the tool calls of earlier runs, from which steps get their names
 * @property {number} width in pixels
 * @property {number} offset the shown moment: the view shows the run as it was after this many events
 * @property {boolean} live the shown moment is the present one
 * @property {boolean} open the run has not ended
 * @property {(offset: number) => void} go shows the run at another offset
 * @property {(name: string) => void} openStep
 */

/**
 * What was drawn last. While only the shown moment changes, the same picture is used again.
 * @type {{key: string, outline?: Outline, tools?: Call[], steps?: Step[], picture?: ReturnType<typeof drawPicture>}}
 */
let last = { key: "" };

/** @param {TimelineProps} props */
export function timeline(props) {
  const { outline, width, live, go, openStep } = props;
  if (outline.activity.length === 0) return html`<div class="timeline empty">No event yet.</div>`;
  const { scale, height, drawing, words } = cachedPicture(props);
  const markX = playheadX(props, scale);
  const pick = (/** @type {MouseEvent} */ e) => {
    const step = /** @type {Element} */ (e.target).closest("[data-step]")?.getAttribute("data-step");
    if (step) return openStep(step);
    const left = /** @type {Element} */ (e.currentTarget).getBoundingClientRect().left;
    go(outline.offsetAt(scale.time(e.clientX - left)));
  };
  return html`<svg class="timeline" role="img" aria-label="Timeline: ${words}" width=${width} height=${height}
    viewBox="0 0 ${width} ${height}"
      data-epochs=${outline.epochs.length} data-silences=${scale.silences.length} @click=${pick}>
    ${drawing}<path class="playhead" data-live=${String(live)} d="M${markX} 0V${height - axisHeight + 2}"/></svg>`;
}

/** @param {TimelineProps} props */
function cachedPicture({ outline, tools, steps, earlierCalls, width, open }) {
  // The timeline of an open run ends now, in whole seconds, so that the clock changes the picture only once a second.
  const until = open ? Math.floor(Date.now() / 1000) * 1000 : outline.to;
  const key = [outline.tail, until, width, earlierCalls?.length, ...outline.epochs.map((e) => e.holder)].join();
  const isSame = last.key === key && last.outline === outline && last.tools === tools && last.steps === steps;
  if (isSame && last.picture) return last.picture;
  const picture = drawPicture(outline, tools, steps, earlierCalls ?? [], until, width);
  last = { key, outline, tools, steps, picture };
  return picture;
}

/**
 * The position of the line that marks the shown moment, in pixels.
 * @param {TimelineProps} props
 * @param {Scale} scale
 */
function playheadX({ outline, width, offset, live }, scale) {
  if (live) return width - 1;
  if (offset === 0) return 1;
  return Math.min(width - 1, Math.max(1, scale.x(outline.timeAt(offset))));
}
