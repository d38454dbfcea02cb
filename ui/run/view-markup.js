// The markup of the run view: header, facts, timeline, transcript and tabs. view-state.js has its state.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { copyCurl, curl } from "../copy-button.js";
import { downloadMarkdown } from "../markdown-download.js";
import { metadataChips } from "../metadata-chips.js";
import { may, whoIs } from "../api/permissions.js";
import { post, runPath } from "../api/request.js";
import { decidedList, isDecided } from "../interrupts/resolved-list.js";
import { statusesInRun } from "../interrupts/call-status.js";
import { interruptEntries } from "../interrupts/cards.js";
import { ago, count, epochMark, exactClock, number } from "../text/format.js";
import { tokensInWords } from "../token-counts.js";
import { agentLink, jobFacts, status } from "../wait-status.js";
import { cause } from "./failure-cause.js";
import { endingFacts } from "./stop-reason.js";
import { childrenTable, relatives } from "./related-runs.js";
import { importOf } from "./imported-times.js";
import { inputAndResult } from "./input-and-result.js";
import { keyList, showKeys, tabs } from "./keyboard-shortcuts.js";
import { jsonPanel, toolsPanel } from "./tab-panels.js";
import { statusSentence } from "./status-line.js";
import { causeOf, stepsAt } from "./step-data.js";
import { timeline } from "./timeline.js";
import { transcript } from "./transcript.js";

/** @import { Step } from "../types.d.ts" */
/** @import { Moment } from "./at-offset.js" */
/** @import { RunView } from "./view-state.js" */

/** @param {RunView} view */
export function runPage(view) {
  const { frame } = view;
  const live = view.at === null;
  const { moment, interrupts } = momentWithInterrupts(view);
  const { run } = moment;
  const found = run.status === "failed" ? causeOf(view.steps) : undefined;
  const statusLine = statusSentence(moment, live, view.outline?.waitAt(moment.offset), found !== undefined);
  const steps = live ? view.steps.steps : stepsAt(view.steps.steps, moment.offset, run.updatedAt);
  const visibleTabs = Object.entries(tabs).filter(([key]) => key !== "steps" || view.steps.steps.length > 0);
  const firstPanel = visibleTabs[1][0];
  const input = view.input.want(view.tail > 0);
  const silent = isSilentJob(view, input);
  const defaultTab = view.narrow && !silent ? "transcript" : firstPanel;
  const tab = visibleTabs.some(([key]) => key === view.tab) ? view.tab : defaultTab;
  const panelTab = tab === "transcript" ? firstPanel : tab; // the panel never shows the transcript
  const counts = /** @type {{[tab: string]: number}} */ ({ steps: steps.length, tools: moment.tools.length });
  const now = live && !run.ended ? Date.now() : run.updatedAt;
  const tabButtons = visibleTabs.map(([key, [name]]) => {
    const badge = key in counts ? html` <small>${number(counts[key])}</small>` : nothing;
    return html`<button role="tab" id="tab-${key}" data-tab=${key} aria-selected=${String(key === tab)}
      aria-controls="panel" tabindex=${key === tab ? 0 : -1} @click=${() => view.open(key)}
        @keydown=${nextTab}>${name}${badge}</button>`;
  });
  const scrollToEnd = () => {
    view.scroll.atEnd = true;
    frame.draw();
  };
  const threadLink =
    run.threadId === view.id
      ? nothing
      : html`<a class="thread" href="/ui/threads/${encodeURIComponent(run.threadId)}"
        title="The thread of this run">${run.threadId}</a>`;
  const onFindInput = (/** @type {InputEvent} */ e) => view.search(/** @type {HTMLInputElement} */ (e.target).value);
  const conversation = transcript({
    ...moment,
    statuses: statusesInRun(interrupts, moment.messages),
    now,
    outline: view.outline,
    find: view.find,
    more: () => view.earlier(),
  });
  return html`<section class="run" data-run-id=${view.id} data-status=${run.status} data-offset=${moment.offset}
    ?data-answered=${run.pendingInterrupts === 0} ?data-silent=${silent}>
    <div class="bar">
      <h1>${view.id}</h1>${status(live ? run : { ...run, wait: undefined })}
      ${threadLink}
      ${agentLink(run)}${relatives(run)}
      <span class="space"></span>
      ${downloadMarkdown(frame, `${runPath(view.id)}/markdown`, view.id)}
      ${copyCurl(() => curl(apiPath(view, tab)))}
      ${view.retry.draw(view.run)}
      ${view.run.ended || run.ended || !may("create", view.run) ? nothing : cancelButton(view)}
    </div>
    ${found ? cause(found, calls(view), (name) => view.openStep(name)) : nothing}
    <div class="now">
      <p role="status" data-tone=${statusLine.tone}>${statusLine.text}</p>
      <p class="dim">${originLine(view, moment)}</p>
    </div>
    ${facts(view, steps)}
    ${inputAndResult(input, view.run, view.steps.returned, run.ended)}
    ${view.cards.draw(interrupts.filter((q) => !isDecided(q)))}${decidedList(interrupts.filter(isDecided))}
    ${timelineAndSlider(view)}
    <div class="heads">
      <h2>Transcript</h2>
      <input type="search" aria-label="Find in this run" placeholder="Find" .value=${view.find} @input=${onFindInput}>
      <button class="quiet" aria-label="Keys" title="Keys" @click=${showKeys}>?</button>
      <div role="tablist" aria-label="Views">${tabButtons}</div>
    </div>
    <div class="columns" data-tab=${tab}>
      <div class="transcript" role="log" aria-live="off" aria-label="Transcript" tabindex="0">
        ${conversation}
        ${view.scroll.atEnd || !live ? nothing : html`<button class="newest" @click=${scrollToEnd}>↓ Newest</button>`}
      </div>
      <div class="panel" id="panel" role="tabpanel" aria-labelledby="tab-${panelTab}"
        tabindex="0">${panel(view, panelTab, moment, steps, now)}</div>
    </div>
    ${keyList()}</section>`;
}

/** @param {RunView} view */
function cancelButton(view) {
  const { stoppedBy, cancelRequested } = view.run;
  let label = "Cancel run";
  if (stoppedBy === "timeout") label = "Stopping…";
  else if (cancelRequested) label = "Cancelling…";
  return html`<button class="danger" ?disabled=${cancelRequested} @click=${() => cancel(view)}>${label}</button>`;
}

/**
 * The number of events, and where they come from: an imported file or a host.
 * @param {RunView} view
 * @param {Moment} moment
 */
function originLine(view, { run, offset }) {
  const imported = importOf(run);
  if (imported) return html`${count(offset, "event")} · imported from ${imported.file} ${ago(run.startedAt)}`;
  const host = run.lease ? html`${epochMark(run.epoch)} ${holder(view)} · ` : nothing;
  return html`${host}${count(offset, "event")} · began ${ago(run.startedAt)}`;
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
  const interrupts = interruptEntries(view.interrupts.want("") ?? [], view.run.threadId, moment.messages);
  const pendingInterrupts =
    interrupts.length > 0 ? interrupts.filter((q) => q.status === "pending").length : view.run.pendingInterrupts;
  const tools = moment.tools.map((t) =>
    pendingInterrupts === 0 && t.status === "pending" ? { ...t, status: /** @type {const} */ ("asked") } : t,
  );
  return { moment: { ...moment, tools, run: { ...moment.run, pendingInterrupts } }, interrupts };
}

/**
 * Who has created the run, what can end it, its tokens and its metadata.
 * @param {RunView} view
 * @param {Step[]} steps at the shown moment
 */
function facts(view, steps) {
  const { run, moment } = view;
  const { createdBy, usage, metadata } = run;
  const tokens = tokensInWords(moment.run.ended && Array.isArray(usage) ? usage : steps.flatMap((s) => s.usage ?? []));
  const hasChildren = view.at === null && (view.children.want("")?.runs.length ?? 0) > 0;
  const all = hasChildren ? tokensInWords([view.familyTokens.want("")]) : "";
  const creator = createdBy ? html`<p>Created by <b>${whoIs(createdBy)}</b></p>` : nothing;
  const ownTokens = tokens ? html`<p>${tokens}</p>` : nothing;
  const totalTokens = all ? html`<p data-with-children>With children: ${all}</p>` : nothing;
  return html`<div
    class="facts">${creator}${jobFacts(run)}${endingFacts(run)}${ownTokens}${totalTokens}${metadataChips(metadata, "/ui/runs")}</div>`;
}

/**
 * @param {RunView} view
 * @param {string} tab
 * @param {Moment} moment
 * @param {Step[]} steps at that moment
 * @param {number} now
 */
function panel(view, tab, moment, steps, now) {
  switch (tab) {
    case "steps":
      return html`${childrenTable(view.id, view.children.want(""), now, view.at === null)}${view.tree.panel({
        steps,
        omitted: view.steps.stepsOmitted ?? 0,
        told: view.steps.told,
        tools: calls(view),
        retryOf: view.run.retryOf,
        outline: view.outline,
        now,
        find: view.find,
        picked: view.step,
        pick: (name) => view.openStep(name),
        retry: (step, label) => view.retry.from(view.run, step, label),
      })}`;
    case "state":
      return jsonPanel(view.state.want(moment.offset));
    case "events":
      return view.events.panel(moment.offset, view.tail);
    case "run":
      return jsonPanel(view.record.want(moment.offset));
    default:
      return html`${childrenTable(view.id, view.children.want(""), now, view.at === null)}${toolsPanel(moment, view.find, now)}`;
  }
}

/**
 * The calls to which steps can belong.
 * @param {RunView} view
 */
const calls = (view) => [...(view.earlierCalls ?? []), ...view.tools];

/**
 * The timeline and the slider. While somebody drags the slider, its width must stay the same.
 * @param {RunView} view
 */
function timelineAndSlider(view) {
  const { outline, offset, tail, run } = view;
  const live = view.at === null;
  const width = Math.max(280, Math.min(document.documentElement.clientWidth, 1680) - (view.narrow ? 24 : 48));
  const timed = !importOf(run) || view.times;
  const chart = () => {
    if (!outline) return html`<div class="timeline" aria-busy="true"></div>`;
    return timeline({
      outline,
      tools: view.tools,
      steps: view.steps.steps,
      earlierCalls: view.earlierCalls,
      width,
      offset,
      live,
      open: !view.live?.moment.run.ended,
      go: (to) => view.go(to, true),
      openStep: (name) => view.openStep(name),
    });
  };
  const clockText = () => {
    if (!timed || !outline || tail <= 0) return "";
    const isLoaded = offset > 0 && view.moment.offset === offset;
    return ` · ${exactClock(isLoaded ? view.moment.run.updatedAt : outline.timeAt(offset))}`;
  };
  const onSlide = (/** @type {InputEvent} */ e) => view.go(Number(/** @type {HTMLInputElement} */ (e.target).value));
  const endControl = live
    ? html`<span class="end">${run.ended ? "end" : "now"}</span>`
    : html`<button class="primary"
      @click=${() => view.go(null, true)}>Back to ${run.ended ? "the end" : "now"}</button>`;
  return html`<figure class="time">
    ${timed ? chart() : nothing}
    <div class="slider">
      <input type="range" aria-label="Offset" aria-valuetext="event ${offset} of ${tail}" min="0" max=${tail}
        .value=${String(offset)} @input=${onSlide}>
      <output>${number(offset).padStart(number(tail).length, "\u00a0")} / ${number(tail)}${clockText()}</output>
      ${endControl}
    </div></figure>`;
}

/**
 * Who had the lease at the shown moment.
 * @param {RunView} view
 */
function holder({ outline, moment }) {
  return outline?.epochs.find((e) => e.epoch === moment.run.epoch)?.holder ?? moment.run.lease?.holder ?? "";
}

/**
 * The address of what is shown, in the API.
 * @param {RunView} view
 * @param {string} tab
 */
function apiPath(view, tab) {
  const path = runPath(view.id) + (tab === "run" ? "" : `/${tab}`);
  if (view.at === null || tab === "steps") return path;
  if (tab === "events") return path + `?from=${Math.max(0, view.at - 1)}`;
  return path + `?at=${view.at}`;
}

/** @param {RunView} view */
async function cancel(view) {
  const effect = view.run.wait ? "It has no host, so it ends at once." : "Its host is asked to end it.";
  if (!confirm(`Cancel the run ${view.id}? ${effect}`)) return;
  try {
    view.run = await post(`${runPath(view.id)}/cancel`, '{"reason":"cancelled on the web page"}');
    view.frame.draw();
  } catch (e) {
    view.frame.notice(e instanceof Error ? e.message : String(e));
  }
}

/**
 * The arrow keys move between tabs, as in other tab lists.
 * @param {KeyboardEvent} e
 */
function nextTab(e) {
  const step = { ArrowLeft: "previousElementSibling", ArrowRight: "nextElementSibling" }[e.key];
  if (!step) return;
  e.stopPropagation();
  e.preventDefault();
  const next = /** @type {any} */ (e.currentTarget)[step];
  next?.focus();
  next?.click();
}
