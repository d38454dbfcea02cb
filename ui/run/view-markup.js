// The layout of the run view, from its header down to the transcript and the panel. view-state.js has its state.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { decidedList, isDecided } from "../interrupts/resolved-list.js";
import { statusesInRun } from "../interrupts/call-status.js";
import { interruptEntries } from "../interrupts/entry.js";
import { cause } from "./failure-cause.js";
import { inputAndResult } from "./input-and-result.js";
import { keyList, showKeys } from "./keyboard-shortcuts.js";
import { statusSentence } from "./status-line.js";
import { stepsAt } from "./step-data.js";
import { causeOf } from "./step-failure.js";
import { transcript } from "./transcript.js";
import { callsOfSteps, chooseTab, panel, tabButtons } from "./view-tabs.js";
import { facts, headerBar, originLine } from "./view-header.js";
import { timelineAndSlider } from "./offset-slider.js";

/** @import { Drawn, Interrupt } from "../types.d.ts" */
/** @import { Moment } from "./at-offset.js" */
/** @import { RunView } from "./view-state.js" */

/** @param {RunView} view */
export function runPage(view) {
  const live = view.at === null;
  const { moment, interrupts } = momentWithInterrupts(view);
  const { run } = moment;
  const steps = live ? view.steps.steps : stepsAt(view.steps.steps, moment.offset, run.updatedAt);
  const input = view.data.input.want(view.tail > 0);
  const silent = isSilentJob(view, input);
  const { tab, panelTab } = chooseTab(view, silent);
  const now = live && !run.ended ? Date.now() : run.updatedAt;
  return html`<section class="run" data-run-id=${view.id} data-status=${run.status} data-offset=${moment.offset}
    ?data-answered=${run.pendingInterrupts === 0} ?data-silent=${silent}>
    ${headerBar(view, run, tab)}
    ${causeAndStatus(view, moment)}
    ${facts(view, steps)}
    ${inputAndResult(input, view.run, view.steps.returned, run.ended)}
    ${view.cards.draw(interrupts.filter((entry) => !isDecided(entry)))}${decidedList(interrupts.filter(isDecided))}
    ${timelineAndSlider(view)}
    ${columnHeads(view, tabButtons(view, tab, { steps: steps.length, tools: moment.tools.length }))}
    <div class="columns" data-tab=${tab}>
      ${transcriptColumn(view, moment, interrupts, now)}
      <div class="panel" id="panel" role="tabpanel" aria-labelledby="tab-${panelTab}"
        tabindex="0">${panel(view, panelTab, moment, steps, now)}</div>
    </div>
    ${keyList()}</section>`;
}

/**
 * Why the run has failed, if its steps tell it, and the sentence about its status.
 * @param {RunView} view
 * @param {Moment} moment
 */
function causeAndStatus(view, moment) {
  const failure = moment.run.status === "failed" ? causeOf(view.steps) : undefined;
  const statusLine = statusSentence(
    moment,
    view.at === null,
    view.outline?.waitAt(moment.offset),
    failure !== undefined,
  );
  return html`${failure ? cause(failure, callsOfSteps(view), (name) => view.openStep(name)) : nothing}
    <div class="now">
      <p role="status" data-tone=${statusLine.tone}>${statusLine.text}</p>
      <p class="dim">${originLine(view, moment)}</p>
    </div>`;
}

/**
 * @param {RunView} view
 * @param {Drawn[]} buttons of the tabs
 */
function columnHeads(view, buttons) {
  const onFindInput = (/** @type {InputEvent} */ e) => view.search(/** @type {HTMLInputElement} */ (e.target).value);
  return html`<div class="heads">
      <h2>Transcript</h2>
      <input type="search" aria-label="Find in this run" placeholder="Find" .value=${view.find} @input=${onFindInput}>
      <button class="quiet" aria-label="Keys" title="Keys" @click=${showKeys}>?</button>
      <div role="tablist" aria-label="Views">${buttons}</div>
    </div>`;
}

/**
 * @param {RunView} view
 * @param {Moment} moment
 * @param {Interrupt[]} interrupts
 * @param {number} now
 */
function transcriptColumn(view, moment, interrupts, now) {
  const live = view.at === null;
  const scrollToEnd = () => {
    view.scroll.atEnd = true;
    view.frame.draw();
  };
  const conversation = transcript({
    ...moment,
    statuses: statusesInRun(interrupts, moment.messages),
    now,
    outline: view.outline,
    find: view.find,
    more: () => view.earlier(),
  });
  return html`<div class="transcript" role="log" aria-live="off" aria-label="Transcript" tabindex="0">
        ${conversation}
        ${view.scroll.atEnd || !live ? nothing : html`<button class="newest" @click=${scrollToEnd}>↓ Newest</button>`}
      </div>`;
}

/**
 * Whether a run has steps or the input of a job, but no messages. The whole run counts, so that the slider keeps the
 * layout.
 * @param {RunView} view
 * @param {string | undefined} input
 */
function isSilentJob({ steps, outline, live, moment }, input) {
  return (
    (steps.steps.length > 0 || Boolean(input)) &&
    !outline?.messages.length &&
    (live?.moment ?? moment).messages.length === 0
  );
}

/**
 * The shown moment, and the interrupts of the run as they are now. When none is open, no call is pending.
 * @param {RunView} view
 */
function momentWithInterrupts(view) {
  const { moment } = view;
  if (moment.run.status !== "waiting") return { moment, interrupts: [] };
  const interrupts = interruptEntries(view.data.interrupts.want("") ?? [], view.run.threadId, moment.messages);
  const pendingInterrupts =
    interrupts.length > 0 ? interrupts.filter((q) => q.status === "pending").length : view.run.pendingInterrupts;
  const tools = moment.tools.map((t) =>
    pendingInterrupts === 0 && t.status === "pending" ? { ...t, status: /** @type {const} */ ("asked") } : t,
  );
  return { moment: { ...moment, tools, run: { ...moment.run, pendingInterrupts } }, interrupts };
}
