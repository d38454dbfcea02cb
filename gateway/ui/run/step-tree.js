// The view "Steps": the tree of a run's steps. A step opens to its attempts, its result and its error.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { repeat } from "../libraries/lit-html/directives/repeat.js";
import { count } from "../text/format.js";
import { instructionsOf, replyLine } from "./model-call.js";
import { Scale } from "./timeline-scale.js";
import { stepNamer, withoutHashes } from "./step-names.js";
import { statusOf, treeOf } from "./step-data.js";
import { spansOf } from "./step-attempts.js";
import { gist, marks, models, took, waterfall } from "./step-summary.js";
import { stepDetails } from "./step-details.js";

/** @import { Drawn, ModelInstructions, NamedCall, Step } from "../types.d.ts" */
/** @import { Outline } from "./timeline-data.js" */
/** @import { StepNode } from "./step-data.js" */

/**
 * @typedef {object} StepTreeProps
 * @property {Step[]} steps
 * @property {number} omitted how many steps the node has left out
 * @property {Record<string, ModelInstructions> | undefined} told what the models got beside the conversation
 * @property {NamedCall[]} tools
 * @property {string | undefined} retryOf
 * @property {Outline | undefined} outline the times of the run's epochs and events, once they are loaded
 * @property {number} now the time of the shown moment
 * @property {string} find shows only steps with this text
 * @property {string | null} picked the name of the step that is open
 * @property {(name: string | null) => void} pick
 * @property {(step: Step, label: (name: string) => string) => Drawn} retry draws the button "Retry from here". `label`
 *   turns the stored name of a step into one for people
 */

/** How many steps are shown at first, and how many each click adds. */
const pageSize = 200;
/** Steps that are nested deeper than this are not indented further. */
const maxIndent = 6;

export class StepTree {
  #maxRows = pageSize;

  /** @param {() => void} draw */
  constructor(draw) {
    this.draw = draw;
  }

  /** @param {StepTreeProps} props */
  panel(props) {
    const { steps, omitted, picked } = props;
    const nameOf = stepNamer(props.tools);
    const all = matchingBranches(props, nameOf);
    if (all.length === 0)
      return html`<p class="empty">${steps.length > 0 ? "No step contains this." : "No step has begun."}</p>`;
    const rows = this.#newestRows(all, picked);
    const items = repeat(rows, (branch) => branch.step.name, itemDrawer(props, nameOf));
    const retryNote = props.retryOf
      ? html`<p class="dim before">The steps that had finished before are in <a
        href="/ui/runs/${encodeURIComponent(props.retryOf)}?tab=steps">the run that this one retries</a>.</p>`
      : nothing;
    const omittedNote =
      omitted > 0
        ? html`<p class="dim">The node has left out ${count(omitted, "step")} of this long run.</p>`
        : nothing;
    return html`${retryNote}
      ${this.#earlierButton(rows.length, all.length)}
      <ol class="steps" aria-label="Steps">${items}</ol>
      ${omittedNote}`;
  }

  /**
   * Returns the newest steps, and earlier ones back to the open step.
   * @param {StepNode[]} all
   * @param {string | null} picked
   */
  #newestRows(all, picked) {
    const pickedIndex = all.findIndex((branch) => branch.step.name === picked);
    const newestFrom = Math.max(0, all.length - this.#maxRows);
    return all.slice(pickedIndex < 0 ? newestFrom : Math.min(pickedIndex, newestFrom));
  }

  /**
   * @param {number} visibleCount
   * @param {number} total
   */
  #earlierButton(visibleCount, total) {
    if (visibleCount >= total) return nothing;
    const showEarlier = () => {
      this.#maxRows = visibleCount + pageSize;
      this.draw();
    };
    return html`<button class="earlier" @click=${showEarlier}>${count(total - visibleCount, "earlier step")}</button>`;
  }
}

/**
 * Flattens the tree to the steps that contain the text to find, and their ancestors. Each item, a "branch", is a
 * StepNode: a step with its depth and its children.
 * @param {StepTreeProps} props
 * @param {(step: Step) => string} nameOf
 */
function matchingBranches({ steps, find, told }, nameOf) {
  const wanted = find.toLowerCase();
  const matches = (/** @type {Step} */ step) => {
    const result = step.answer ? replyLine(step.answer) : step.result;
    const instructions = instructionsOf(step, told)?.instructions;
    const texts = [nameOf(step), step.name, statusOf(step), result, step.error, instructions, ...models(step)];
    return texts.join("\n").toLowerCase().includes(wanted);
  };
  /** @type {(branch: StepNode) => StepNode[]} */
  const flatten = (branch) => {
    const inner = branch.children.flatMap(flatten);
    return inner.length > 0 || !wanted || matches(branch.step) ? [branch, ...inner] : [];
  };
  return treeOf(steps).flatMap(flatten);
}

/**
 * Returns a function that draws one step of the list.
 * @param {StepTreeProps} props
 * @param {(step: Step) => string} nameOf
 */
function itemDrawer(props, nameOf) {
  const { steps, tools, outline, now, picked } = props;
  // The width is 100, so that positions are percentages.
  const scale = outline?.activity.length ? new Scale(outline.activity, now, 100) : undefined;
  const calls = new Map(tools.map((call) => [call.toolCallId, call]));
  const label = (/** @type {string} */ name) => {
    const tool = calls.get(steps.find((step) => step.name === name)?.toolCallId ?? "");
    return tool ? `${tool.name} (${name})` : withoutHashes(name);
  };
  return (/** @type {StepNode} */ { step, depth }) => {
    // A span is the time of one attempt. `waterfall` draws the spans as bars on the run's time scale.
    const spans = spansOf(step, now).map((span) => ({
      ...span,
      host: span.attempt.host ?? outline?.epochs.find((e) => e.epoch === span.attempt.epoch)?.holder,
    }));
    const open = step.name === picked;
    const call = calls.get(step.toolCallId ?? "");
    const bars = scale ? waterfall(spans, scale) : html`<span></span>`;
    const expanded = open ? stepDetails(step, spans, call, instructionsOf(step, props.told)) : nothing;
    const retryButton = hasResultForEarlierCall(step, call) ? nothing : props.retry(step, label);
    return html`<li data-step=${step.name} data-status=${step.status} data-depth=${Math.min(maxIndent, depth)}>
          <button class="step" aria-expanded=${String(open)} @click=${() => props.pick(open ? null : step.name)}>
            <span class="what"><span class="name">${nameOf(step)}</span>${marks(step)}</span>
            ${bars}<span class="took">${took(step, now)}</span>${gist(step, call)}</button>
          ${expanded}${retryButton}</li>`;
  };
}

/**
 * Reports whether a step has given a result to a call that was made before the step. A retry cannot begin at such a
 * step, because the call would get two results.
 * @param {Step} step
 * @param {NamedCall | undefined} call
 */
function hasResultForEarlierCall(step, call) {
  if (!call || (call.startedOffset ?? 0) > step.offset) return false;
  return step.status === "finished" || call.resultOffset !== undefined;
}
