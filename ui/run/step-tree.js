// The view "Steps": the tree of a run's steps. A step opens to its attempts, its result and its error.
import { html, nothing, svg } from "../libraries/lit-html/lit-html.js";
import { repeat } from "../libraries/lit-html/directives/repeat.js";
import { bare, output } from "../text/markup.js";
import { bytes, count, counting, dateAndTime, duration, epochMark, exactClock, number, short } from "../text/format.js";
import { sumOf, tokensInWords } from "../token-counts.js";
import { answerLine, answerPart, toldOf, toldParts } from "./model-call.js";
import { Scale } from "./timeline-scale.js";
import { isOpen, namer, spansOf, statusOf, treeOf, tries, withoutHashes } from "./steps.js";

/** @import { Drawn, NamedCall, Step, Told } from "../types.d.ts" */
/** @import { Outline } from "./outline.js" */
/** @import { Branch, Span } from "./steps.js" */

/**
 * @typedef {object} Shown
 * @property {Step[]} steps
 * @property {number} omitted how many steps the node has left out
 * @property {Record<string, Told> | undefined} told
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
const first = 200;
const deepest = 6;

export class Tree {
  #most = first;

  /** @param {() => void} draw */
  constructor(draw) {
    this.draw = draw;
  }

  /** @param {Shown} shown */
  panel(shown) {
    const { steps, omitted, tools, outline, now, picked } = shown;
    const nameOf = namer(tools);
    const wanted = shown.find.toLowerCase();
    const matches = (/** @type {Step} */ s) =>
      [
        nameOf(s),
        s.name,
        statusOf(s),
        s.answer ? answerLine(s.answer) : s.result,
        s.error,
        toldOf(s, shown.told)?.instructions,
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
    const at = all.findIndex((b) => b.step.name === picked);
    const rows = all.slice(Math.max(0, Math.min(at < 0 ? Infinity : at, all.length - this.#most)));
    const scale = outline?.activity.length ? new Scale(outline.activity, now, 100) : undefined;
    const calls = new Map(tools.map((t) => [t.toolCallId, t]));
    const label = (/** @type {string} */ name) => {
      const tool = calls.get(steps.find((s) => s.name === name)?.toolCallId ?? "");
      return tool ? `${tool.name} (${name})` : withoutHashes(name);
    };
    return html`${shown.retryOf ? html`<p class="dim before">The steps that had finished before are in <a href="/ui/runs/${encodeURIComponent(shown.retryOf)}?tab=steps">the run that this one retries</a>.</p>` : nothing}
      ${
        rows.length < all.length
          ? html`<button class="earlier" @click=${() => {
              this.#most = rows.length + first;
              this.draw();
            }}>${count(all.length - rows.length, "earlier step")}</button>`
          : nothing
      }
      <ol class="steps" aria-label="Steps">${repeat(
        rows,
        (b) => b.step.name,
        ({ step, depth }) => {
          const spans = spansOf(step, now).map((span) => ({
            ...span,
            host: span.attempt.host ?? outline?.epochs.find((e) => e.epoch === span.attempt.epoch)?.holder,
          }));
          const open = step.name === picked;
          const call = calls.get(step.toolCallId ?? "");
          return html`<li data-step=${step.name} data-status=${step.status} data-depth=${Math.min(deepest, depth)}>
          <button class="step" aria-expanded=${String(open)} @click=${() => shown.pick(open ? null : step.name)}>
            <span class="what"><span class="name">${nameOf(step)}</span>${marks(step)}</span>
            ${scale ? waterfall(spans, scale) : html`<span></span>`}<span class="took">${took(step, now)}</span>${gist(step, call)}</button>
          ${open ? details(step, spans, call, toldOf(step, shown.told)) : nothing}${hasAnswered(step, call) ? nothing : shown.retry(step, label)}</li>`;
        },
      )}</ol>
      ${omitted > 0 ? html`<p class="dim">The node has left out ${count(omitted, "step")} of this long run.</p>` : nothing}`;
  }
}

/** @param {Step} step */
const models = (step) => [...new Set(step.usage?.flatMap((u) => (u?.model ? [String(u.model)] : [])))];

/**
 * What is unusual about a step.
 * @param {Step} step
 */
const marks = (step) =>
  html`${step.status === "finished" ? nothing : html` <b class="state">${statusOf(step)}</b>`}${
    tries(step) > 1 ? html` <span class="attempts">${count(tries(step), "attempt")}</span>` : nothing
  }`;

/**
 * The duration of a step. It is unknown for a step that was cut off.
 * @param {Step} step
 * @param {number} now
 */
const took = (step, now) =>
  isOpen(step)
    ? counting(now - step.startedAt)
    : step.endedAt === undefined
      ? "–"
      : duration(Math.max(0, step.endedAt - step.startedAt));

/**
 * Reports whether a step has given a result to a call that was made before the step. A retry cannot begin at such a
 * step, because the call would get two results.
 * @param {Step} step
 * @param {NamedCall | undefined} call
 */
function hasAnswered(step, call) {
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
  const tokens =
    input + output > 0
      ? `${short(input)} in${cached > 0 ? ` (${short(cached)} cached)` : ""} / ${short(output)} out`
      : "";
  const usage = [models(step).join(", "), tokens].filter(Boolean).join(" · ");
  const error = step.error ?? (isOpen(step) ? step.attempts.at(-1)?.error : undefined);
  const until = step.status === "waiting" && step.until ? `until ${dateAndTime(step.until)}` : "";
  const plain =
    [usage, step.answer && answerLine(step.answer)].filter(Boolean).join(" · ") ||
    until ||
    (error ? "" : [call?.arguments, step.result && `← ${step.result}`].filter(Boolean).join(" "));
  return html`${plain ? html`<span class="gist">${bare(plain.slice(0, 300))}</span>` : nothing}${error ? html`<span class="gist bad">${bare(error.slice(0, 300))}</span>` : nothing}`;
}

/**
 * Where the attempts are in the run. It has the scale of the timeline.
 * @param {Span[]} spans
 * @param {Scale} scale
 */
const waterfall = (spans, scale) =>
  html`<svg class="waterfall" aria-hidden="true"><rect class="track" y="5" width="100%" height="2"/>${spans.map(
    ({ from, to, status }) => {
      const x = Math.min(98, scale.x(from));
      return svg`<rect data-status=${status} x="${x}%" width="${Math.max(2, scale.x(to) - x)}%" height="12" rx="2"/>`;
    },
  )}</svg>`;

/**
 * @param {Step} step
 * @param {(Span & {host?: string})[]} spans
 * @param {NamedCall | undefined} call
 * @param {Told | undefined} told
 */
function details(step, spans, call, told) {
  const kept = new TextEncoder().encode(step.result ?? "").length;
  /**
   * @param {string} name
   * @param {unknown} content
   */
  const part = (name, content) => html`<dt>${name}</dt><dd>${content}</dd>`;
  return html`<dl class="details">
    ${part(
      spans.length > 1 ? "Attempts" : "Attempt",
      html`<ol class="tries">${spans.map(
        ({ attempt, host, from, status }, i) => html`<li data-status=${status}>
      <span>${i + 1 + (step.attemptsOmitted ?? 0)}.</span> <span>${exactClock(from)}</span> <span>${attempt.endedAt === undefined ? "" : duration(Math.max(0, attempt.endedAt - from))}</span>
      <b class="state">${statusOf({ ...step, status })}</b> <span class="host" title=${host ?? nothing}>${attempt.epoch > 0 ? epochMark(attempt.epoch) : nothing} ${host}</span>
      ${attempt.error && attempt.error !== spans[i - 1]?.attempt.error && (i < spans.length - 1 || !step.error) ? html`<span class="why">${bare(attempt.error)}</span>` : nothing}</li>`,
      )}</ol>`,
    )}
    ${
      step.usage?.length
        ? part(
            "Model",
            step.usage.map(
              (u) =>
                html`<p><span class="name">${u?.model}</span> <span class="dim">${u?.provider}</span> ${tokensInWords([u])}</p>`,
            ),
          )
        : nothing
    }
    ${toldParts(step, told)}
    ${call?.arguments ? part("Arguments", output(call.arguments)) : nothing}
    ${step.error === undefined ? nothing : part("Error", html`<pre tabindex="0">${bare(step.stack?.includes(step.error) ? step.stack : [step.error, step.stack].filter(Boolean).join("\n\n"))}</pre>`)}
    ${step.answer ? answerPart(step.answer) : step.result === undefined ? nothing : part("Result", html`${output(step.result)}${(step.resultBytes ?? 0) > kept ? html`<p class="cut">This is the beginning of ${bytes(step.resultBytes ?? 0)}.</p>` : nothing}`)}
    ${part("Name", html`<code>${step.name}</code> · <a href="?at=${step.offset + 1}" title="Show the run at the start of this step">event ${number(step.offset)}</a>`)}</dl>`;
}
