// The controls that choose the shown moment of a run: the timeline, and the slider below it.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { exactClock, number } from "../text/format.js";
import { importOf } from "./imported-times.js";
import { timeline } from "./timeline.js";

/** @import { RunView } from "./view-state.js" */

/**
 * The timeline and the slider. While somebody drags the slider, its width must stay the same.
 * @param {RunView} view
 */
export function timelineAndSlider(view) {
  const { offset, tail, run } = view;
  const live = view.at === null;
  const hasTimes = !importOf(run) || view.times;
  const onSlide = (/** @type {InputEvent} */ e) => view.go(Number(/** @type {HTMLInputElement} */ (e.target).value));
  const endControl = live
    ? html`<span class="end">${run.ended ? "end" : "now"}</span>`
    : html`<button class="primary"
      @click=${() => view.go(null, true)}>Back to ${run.ended ? "the end" : "now"}</button>`;
  return html`<figure class="time">
    ${hasTimes ? chart(view) : nothing}
    <div class="slider">
      <input type="range" aria-label="Offset" aria-valuetext="event ${offset} of ${tail}" min="0" max=${tail}
        .value=${String(offset)} @input=${onSlide}>
      <output>${number(offset).padStart(number(tail).length, "\u00a0")} / ${number(tail)}${hasTimes ? clockText(view) : ""}</output>
      ${endControl}
    </div></figure>`;
}

/** @param {RunView} view */
function chart(view) {
  const { outline } = view;
  if (!outline) return html`<div class="timeline" aria-busy="true"></div>`;
  return timeline({
    outline,
    tools: view.tools,
    steps: view.steps.steps,
    earlierCalls: view.earlierCalls,
    width: Math.max(280, Math.min(document.documentElement.clientWidth, 1680) - (view.narrow ? 24 : 48)),
    offset: view.offset,
    live: view.at === null,
    open: !view.live?.moment.run.ended,
    go: (to) => view.go(to, true),
    openStep: (name) => view.openStep(name),
  });
}

/**
 * The time of the chosen offset. Until its moment is loaded, the outline estimates it.
 * @param {RunView} view
 */
function clockText(view) {
  const { outline, offset, tail } = view;
  if (!outline || tail <= 0) return "";
  const isLoaded = offset > 0 && view.moment.offset === offset;
  return ` · ${exactClock(isLoaded ? view.moment.run.updatedAt : outline.timeAt(offset))}`;
}
