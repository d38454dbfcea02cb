// The view "Steps": the tree of a run's steps. A step opens to its attempts, its result and its error.
import { html, nothing, svg } from "../libraries/lit-html/lit-html.js";
import { repeat } from "../libraries/lit-html/directives/repeat.js";
import { stripControls, output } from "../text/markup.js";
import { bytes, count, counting, dateAndTime, duration, epochMark, exactClock, number, short } from "../text/format.js";
import { sumOf, tokensInWords } from "../token-counts.js";
import { replyLine, replyPart, instructionsOf, instructionParts } from "./model-call.js";
import { Scale } from "./timeline-scale.js";
import { isOpen, stepNamer, spansOf, statusOf, treeOf, attemptCount, withoutHashes } from "./step-data.js";

/** @import { Drawn, NamedCall, Step, ModelInstructions } from "../types.d.ts" */
/** @import { Outline } from "./timeline-data.js" */
/** @import { Branch, Span } from "./step-data.js" */

/**
 * @typedef {object} StepTreeProps
 * @property {Step[]} steps
 * @property {number} omitted how many steps the node has left out
 * @property {Record<string, ModelInstructions> | undefined} told
 * @property {NamedCall[]} tools
 * @property {string | undefined} retryOf
 * @property {Outline | undefined} outline
 * @property {number} now the time of the shown moment
 * @property {string} find shows only steps with this text
 * @property {string | null} picked the name of the step that is open
 * @property {(name: string | null) => void} pick
 * @property {(step: Step, label: (name: string) => string) => Drawn} retry
 */

/** How many steps are shown at first, and how many each click adds. Deeper steps are not indented further. */
const pageSize = 200;
const maxIndent = 6;

export class StepTree {
  #maxRows = pageSize;

  /** @param {() => void} draw */
  constructor(draw) {
    this.draw = draw;
  }

  /** @param {StepTreeProps} props */
  panel(props) {
    const { steps, omitted, tools, outline, now, picked } = props;
    const nameOf = stepNamer(tools);
    const wanted = props.find.toLowerCase();
    const matches = (/** @type {Step} */ s) =>
      [
        nameOf(s),
        s.name,
        statusOf(s),
        s.answer ? replyLine(s.answer) : s.result,
        s.error,
        instructionsOf(s, props.told)?.instructions,
        ...models(s),
      ]
        .join("\n")
        .toLowerCase()
        .includes(wanted);
    /** @type {(branch: Branch) => Branch[]} a step stays if a step inside it matches */
    const flatten = (branch) => {
      const inner = branch.children.flatMap(flatten);
      return inner.length > 0 || !wanted || matches(branch.step) ? [branch, ...inner] : [];
    };
    const all = treeOf(steps).flatMap(flatten);
    if (all.length === 0)
      return html`<p class="empty">${steps.length > 0 ? "No step contains this." : "No step has begun."}</p>`;
    // The newest steps are shown, and earlier ones back to the open step.
    const pickedIndex = all.findIndex((b) => b.step.name === picked);
    const newestFrom = Math.max(0, all.length - this.#maxRows);
    const rows = all.slice(pickedIndex < 0 ? newestFrom : Math.min(pickedIndex, newestFrom));
    const scale = outline?.activity.length ? new Scale(outline.activity, now, 100) : undefined;
    const calls = new Map(tools.map((t) => [t.toolCallId, t]));
    const label = (/** @type {string} */ name) => {
      const tool = calls.get(steps.find((s) => s.name === name)?.toolCallId ?? "");
      return tool ? `${tool.name} (${name})` : withoutHashes(name);
    };
    const showEarlier = () => {
      this.#maxRows = rows.length + pageSize;
      this.draw();
    };
    /** @param {Branch} branch */
    const stepItem = ({ step, depth }) => {
      const spans = spansOf(step, now).map((span) => ({
        ...span,
        host: span.attempt.host ?? outline?.epochs.find((e) => e.epoch === span.attempt.epoch)?.holder,
      }));
      const open = step.name === picked;
      const call = calls.get(step.toolCallId ?? "");
      const bars = scale ? waterfall(spans, scale) : html`<span></span>`;
      const expanded = open ? details(step, spans, call, instructionsOf(step, props.told)) : nothing;
      const retryButton = hasResultForEarlierCall(step, call) ? nothing : props.retry(step, label);
      return html`<li data-step=${step.name} data-status=${step.status} data-depth=${Math.min(maxIndent, depth)}>
          <button class="step" aria-expanded=${String(open)} @click=${() => props.pick(open ? null : step.name)}>
            <span class="what"><span class="name">${nameOf(step)}</span>${marks(step)}</span>
            ${bars}<span class="took">${took(step, now)}</span>${gist(step, call)}</button>
          ${expanded}${retryButton}</li>`;
    };
    const retryNote = props.retryOf
      ? html`<p class="dim before">The steps that had finished before are in <a
        href="/ui/runs/${encodeURIComponent(props.retryOf)}?tab=steps">the run that this one retries</a>.</p>`
      : nothing;
    const earlierButton =
      rows.length < all.length
        ? html`<button class="earlier"
          @click=${showEarlier}>${count(all.length - rows.length, "earlier step")}</button>`
        : nothing;
    return html`${retryNote}
      ${earlierButton}
      <ol class="steps" aria-label="Steps">${repeat(rows, (b) => b.step.name, stepItem)}</ol>
      ${
        omitted > 0
          ? html`<p
        class="dim">The node has left out ${count(omitted, "step")} of this long run.</p>`
          : nothing
      }`;
  }
}

/** @param {Step} step */
const models = (step) => [...new Set(step.usage?.flatMap((u) => (u?.model ? [String(u.model)] : [])))];

/**
 * What is unusual about a step.
 * @param {Step} step
 */
const marks = (step) => {
  const statusMark = step.status === "finished" ? nothing : html` <b class="state">${statusOf(step)}</b>`;
  const attemptsMark =
    attemptCount(step) > 1 ? html` <span class="attempts">${count(attemptCount(step), "attempt")}</span>` : nothing;
  return html`${statusMark}${attemptsMark}`;
};

/**
 * The duration of a step. It is unknown for a step that was cut off.
 * @param {Step} step
 * @param {number} now
 */
function took(step, now) {
  if (isOpen(step)) return counting(now - step.startedAt);
  return step.endedAt === undefined ? "–" : duration(Math.max(0, step.endedAt - step.startedAt));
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

/**
 * The second line of a step: its model and tokens, and its error or result.
 * @param {Step} step
 * @param {NamedCall | undefined} call
 */
function gist(step, call) {
  const { inputTokens: input, outputTokens: output, cachedInputTokens: cached } = sumOf(step.usage ?? []);
  const cachedText = cached > 0 ? ` (${short(cached)} cached)` : "";
  const tokens = input + output > 0 ? `${short(input)} in${cachedText} / ${short(output)} out` : "";
  const usage = [models(step).join(", "), tokens].filter(Boolean).join(" · ");
  const error = step.error ?? (isOpen(step) ? step.attempts.at(-1)?.error : undefined);
  const until = step.status === "waiting" && step.until ? `until ${dateAndTime(step.until)}` : "";
  const modelLine = [usage, step.answer && replyLine(step.answer)].filter(Boolean).join(" · ");
  const resultLine = error ? "" : [call?.arguments, step.result && `← ${step.result}`].filter(Boolean).join(" ");
  const plain = modelLine || until || resultLine;
  const plainLine = plain ? html`<span class="gist">${stripControls(plain.slice(0, 300))}</span>` : nothing;
  const errorLine = error ? html`<span class="gist bad">${stripControls(error.slice(0, 300))}</span>` : nothing;
  return html`${plainLine}${errorLine}`;
}

/**
 * Where the attempts are in the run. It has the scale of the timeline.
 * @param {Span[]} spans
 * @param {Scale} scale
 */
const waterfall = (spans, scale) => {
  const rectangles = spans.map(({ from, to, status }) => {
    const x = Math.min(98, scale.x(from));
    return svg`<rect data-status=${status} x="${x}%" width="${Math.max(2, scale.x(to) - x)}%" height="12" rx="2"/>`;
  });
  return html`<svg class="waterfall" aria-hidden="true"><rect class="track" y="5" width="100%"
    height="2"/>${rectangles}</svg>`;
};

/**
 * One entry in the list of a step's details.
 * @param {string} name
 * @param {unknown} content
 */
const part = (name, content) => html`<dt>${name}</dt><dd>${content}</dd>`;

/**
 * @param {Step} step
 * @param {(Span & {host?: string})[]} spans
 */
function attemptsPart(step, spans) {
  const items = spans.map(({ attempt, host, from, status }, i) => {
    const position = i + 1 + (step.attemptsOmitted ?? 0);
    const lasted = attempt.endedAt === undefined ? "" : duration(Math.max(0, attempt.endedAt - from));
    const epoch = attempt.epoch > 0 ? epochMark(attempt.epoch) : nothing;
    // An error is left out if the attempt before had the same one, or if the part "Error" shows it.
    const isNewError = attempt.error !== spans[i - 1]?.attempt.error && (i < spans.length - 1 || !step.error);
    return html`<li data-status=${status}>
      <span>${position}.</span> <span>${exactClock(from)}</span> <span>${lasted}</span>
      <b class="state">${statusOf({ ...step, status })}</b> <span class="host"
        title=${host ?? nothing}>${epoch} ${host}</span>
      ${attempt.error && isNewError ? html`<span class="why">${stripControls(attempt.error)}</span>` : nothing}</li>`;
  });
  return part(spans.length > 1 ? "Attempts" : "Attempt", html`<ol class="tries">${items}</ol>`);
}

/** @param {Step} step */
function modelPart({ usage }) {
  if (!usage?.length) return nothing;
  const lines = usage.map(
    (u) =>
      html`<p><span class="name">${u?.model}</span> <span class="dim">${u?.provider}</span> ${tokensInWords([u])}</p>`,
  );
  return part("Model", lines);
}

/** @param {Step} step */
function errorPart({ error, stack }) {
  if (error === undefined) return nothing;
  const text = stack?.includes(error) ? stack : [error, stack].filter(Boolean).join("\n\n");
  return part("Error", html`<pre tabindex="0">${stripControls(text)}</pre>`);
}

/** @param {Step} step */
function resultPart(step) {
  if (step.answer) return replyPart(step.answer);
  if (step.result === undefined) return nothing;
  const fullBytes = step.resultBytes ?? 0;
  const isCut = fullBytes > new TextEncoder().encode(step.result ?? "").length;
  const cutNote = isCut ? html`<p class="cut">This is the beginning of ${bytes(fullBytes)}.</p>` : nothing;
  return part("Result", html`${output(step.result)}${cutNote}`);
}

/**
 * @param {Step} step
 * @param {(Span & {host?: string})[]} spans
 * @param {NamedCall | undefined} call
 * @param {ModelInstructions | undefined} told
 */
function details(step, spans, call, told) {
  const nameLine = part(
    "Name",
    html`<code>${step.name}</code> · <a href="?at=${step.offset + 1}"
      title="Show the run at the start of this step">event ${number(step.offset)}</a>`,
  );
  return html`<dl class="details">
    ${attemptsPart(step, spans)}
    ${modelPart(step)}
    ${instructionParts(step, told)}
    ${call?.arguments ? part("Arguments", output(call.arguments)) : nothing}
    ${errorPart(step)}
    ${resultPart(step)}
    ${nameLine}</dl>`;
}
