// The layout of the run view, from its header down to the transcript and the panel. view-controller.js has its state.
//
// The view shows a "moment": the run with its messages and tool calls after a number of events. `view.at` is that
// number, or null for the present. `view.data.X.want(key)` returns the last loaded value of X, and starts a request if
// the key is new. So a constant key, such as "", loads X once.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { decidedList, isDecided } from "../interrupts/resolved-list.js";
import { interruptEntries } from "../interrupts/entry.js";
import { cause } from "./failure-cause-panel.js";
import { inputAndResult } from "./input-and-result.js";
import { keyList, showKeys } from "./keyboard-shortcuts.js";
import { statusSentence } from "./status-line.js";
import { stepsAt } from "./step-data.js";
import { causeOf } from "./failure-cause.js";
import { transcript } from "./transcript.js";
import { callsOfSteps, chooseTab, panel, tabButtons } from "./view-tabs.js";
import { facts, headerBar, originLine } from "./view-header.js";
import { timelineAndSlider } from "./offset-slider.js";

/** @import { Drawn } from "../types.d.ts" */
/** @import { Moment } from "./at-offset.js" */
/** @import { RunView } from "./view-controller.js" */

/** @param {RunView} view */
export function runPage(view) {
  const live = view.at === null;
  const { moment, interrupts } = momentWithInterrupts(view);
  const { run } = moment;
  const steps = live ? view.steps.steps : stepsAt(view.steps.steps, moment.offset, run.updatedAt);
  // The input is in the first event, so it is loaded again when that event arrives.
  const input = view.data.input.want(view.tail > 0);
  const isJob = isSilentJob(view, input);
  const { tab, panelTab } = chooseTab(view, isJob);
  const now = live && !run.ended ? Date.now() : run.updatedAt;
  return html`<section class="run" data-run-id=${view.id} data-status=${run.status} data-offset=${moment.offset}
    ?data-answered=${run.pendingInterrupts === 0} ?data-silent=${isJob}>
    ${headerBar(view, run, tab)}
    ${causeAndStatus(view, moment)}
    ${facts(view, steps)}
    ${inputAndResult(input, view.run, view.steps.returned, run.ended)}
    ${view.cards.draw(interrupts.filter((entry) => !isDecided(entry)))}${decidedList(interrupts.filter(isDecided))}
    ${timelineAndSlider(view)}
    ${columnHeads(view, tabButtons(view, tab, { steps: steps.length, tools: view.calls.shown.length }))}
    <div class="columns" data-tab=${tab}>
      ${transcriptColumn(view, moment, now)}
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
    ${view.at === null ? view.retry.keptFailures(view.run) : nothing}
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
 * @param {number} now
 */
function transcriptColumn(view, moment, now) {
  const live = view.at === null;
  const scrollToEnd = () => {
    view.scroll.atEnd = true;
    view.frame.draw();
  };
  const calls = view.calls.shown;
  const conversation = transcript({
    ...moment,
    shownCalls: calls,
    statuses: new Map(calls.map((call) => [call.toolCallId, call.shownStatus])),
    now,
    outline: view.outline,
    find: view.find,
    more: () => view.loadOlderMessages(),
  });
  return html`<div class="transcript" role="log" aria-live="off" aria-label="Transcript" tabindex="0">
        ${conversation}
        ${view.scroll.atEnd || !live ? nothing : html`<button class="newest" @click=${scrollToEnd}>↓ Newest</button>`}
      </div>`;
}

/**
 * Reports whether a run is a job without a conversation: it has steps or an input, but no messages. Then the panel gets
 * the room of the transcript. This looks at the whole run and not at the shown moment, so that the layout does not jump
 * while the user drags the slider.
 * @param {RunView} view
 * @param {string | undefined} input
 */
function isSilentJob({ steps, outline, present, moment }, input) {
  const hasWork = steps.steps.length > 0 || Boolean(input);
  const newestMoment = present?.moment ?? moment; // `present` is still missing while the view opens
  return hasWork && !outline?.messages.length && newestMoment.messages.length === 0;
}

/**
 * Returns the shown moment, and the interrupts of the run as they are now. A decision adds no event to this run.
 * @param {RunView} view
 */
function momentWithInterrupts(view) {
  const { moment } = view;
  if (moment.run.status !== "waiting") return { moment, interrupts: [] };
  const ofRun = view.data.thread.want("")?.interrupts ?? [];
  const interrupts = interruptEntries(ofRun, view.run.threadId, moment.messages);
  const pendingInterrupts =
    interrupts.length > 0 ? interrupts.filter((i) => i.status === "pending").length : view.run.pendingInterrupts;
  return { moment: { ...moment, run: { ...moment.run, pendingInterrupts } }, interrupts };
}
