// The timeline and the slider below it, with which the user looks at a run's past. They choose an offset, and the view
// then shows that "moment": the run as it was after so many events. `view.at` is that offset, or null for the end.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { exactClock, number } from "../text/format.js";
import { importOf } from "./imported-times.js";
import { timeline } from "./timeline.js";

/** @import { RunView } from "./view-controller.js" */

/**
 * Draws the timeline and the slider. The number beside the slider is padded to a fixed width. Otherwise the slider
 * would change its size while the user drags it.
 * @param {RunView} view
 */
export function timelineAndSlider(view) {
  const { offset, tail, run } = view;
  const showsEnd = view.at === null;
  // An imported run was written all at once. It has useful times only if its events have timestamps (`view.times`).
  const hasTimes = !importOf(run) || view.times;
  const onSlide = (/** @type {InputEvent} */ e) => view.go(Number(/** @type {HTMLInputElement} */ (e.target).value));
  // The second argument of `go` adds an entry to the browser's history.
  const endControl = showsEnd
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
    tools: view.calls.ofWholeRun,
    steps: view.steps.steps,
    earlierCalls: view.earlierCalls,
    // As wide as the page's content, which is at most 1680 pixels less the padding (`main` in page.css).
    width: Math.max(280, Math.min(document.documentElement.clientWidth, 1680) - (view.narrow ? 24 : 48)),
    offset: view.offset,
    live: view.at === null,
    // Whether the run is open now, whichever offset is shown. `view.present` holds the present state.
    open: !view.present?.moment.run.ended,
    go: (to) => view.go(to, true),
    openStep: (name) => view.openStep(name),
  });
}

/**
 * The time of the chosen offset. Until its moment is loaded, the timeline's data (the outline) gives an estimate.
 * @param {RunView} view
 */
function clockText(view) {
  const { outline, offset, tail } = view;
  if (!outline || tail <= 0) return "";
  const isLoaded = offset > 0 && view.moment.offset === offset;
  return ` · ${exactClock(isLoaded ? view.moment.run.updatedAt : outline.timeAt(offset))}`;
}
