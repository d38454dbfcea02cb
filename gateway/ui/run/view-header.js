// The top of the run view: the bar with the id and the buttons of a run, and the lines with its origin and its facts.
//
// The view can show the run as it was at an earlier offset, `view.at`, which is null for the present. That state is the
// shown "moment". `view.run` is always the run as it was last read, without an offset.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { copyCurl, curl } from "../copy-button.js";
import { costWithGaps } from "../cost.js";
import { downloadMarkdown } from "../markdown-download.js";
import { metadataChips } from "../metadata-chips.js";
import { may, whoIs } from "../api/permissions.js";
import { post, runPath } from "../api/request.js";
import { ago, count, dateAndTime, epochMark } from "../text/format.js";
import { markedTokens, missingTokens } from "../token-counts.js";
import { agentLink, jobFacts, status } from "../wait-status.js";
import { threadAtRun } from "../thread-link.js";
import { endingFacts } from "./stop-reason.js";
import { relatives } from "./related-runs.js";
import { importOf } from "./imported-times.js";
import { otherRunLinks } from "./calls-across-runs.js";

/** @import { Cost, Run, Step, TokenSum } from "../types.d.ts" */
/** @import { Moment } from "./at-offset.js" */
/** @import { RunView } from "./view-controller.js" */

/**
 * @param {RunView} view
 * @param {Run} run at the shown moment
 * @param {string} tab
 */
export function headerBar(view, run, tab) {
  const { frame } = view;
  const live = view.at === null;
  const threadLink =
    run.threadId === view.id
      ? nothing
      : html`<a class="thread" href=${threadAtRun(run)}
        title="The thread of this run">${run.threadId}</a>`;
  const canCancel = !view.run.ended && !run.ended && may("create", view.run);
  // What a run waits for is only shown for the present.
  return html`<div class="bar">
      <h1>${view.id}</h1>${status(live ? run : { ...run, wait: undefined })}
      ${threadLink}
      ${agentLink(run)}${relatives(run)}
      <span class="space"></span>
      ${downloadMarkdown(frame, `${runPath(view.id)}/markdown`, view.id)}
      ${copyCurl(() => curl(apiPath(view, tab)))}
      ${view.retry.draw(view.run)}
      ${canCancel ? cancelButton(view) : nothing}
    </div>`;
}

/**
 * The address of what is shown, in the API.
 * @param {RunView} view
 * @param {string} tab
 */
function apiPath(view, tab) {
  const path = runPath(view.id) + (tab === "run" ? "" : `/${tab}`);
  if (tab === "state") return `${path}?scope=branch${view.at === null ? "" : `&at=${view.at}`}`;
  if (view.at === null || tab === "steps") return path;
  // The moment has `at` events, so this list begins with its last one.
  if (tab === "events") return path + `?from=${Math.max(0, view.at - 1)}`;
  return path + `?at=${view.at}`;
}

/** @param {RunView} view */
function cancelButton(view) {
  const { stoppedBy, cancelRequested } = view.run;
  let label = "Cancel run";
  if (stoppedBy === "timeout") label = "Stopping…";
  else if (cancelRequested) label = "Cancelling…";
  return html`<button class="danger" ?disabled=${cancelRequested} @click=${() => cancel(view)}>${label}</button>`;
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
 * The number of events, and where they come from: an imported file or a host.
 * @param {RunView} view
 * @param {Moment} moment
 */
export function originLine(view, { run, offset }) {
  const imported = importOf(run);
  const recorded = run.recorded?.startedAt ? ` · recorded on ${dateAndTime(run.recorded.startedAt)}` : "";
  if (imported)
    return html`${count(offset, "event")} · imported from ${imported.file} ${ago(run.startedAt)}${recorded}`;
  const host = run.lease ? html`${epochMark(run.epoch)} ${holder(view)} · ` : nothing;
  return html`${host}${count(offset, "event")} · began ${ago(run.startedAt)}${recorded}`;
}

/**
 * Who had the lease at the shown moment.
 * @param {RunView} view
 */
function holder({ outline, moment }) {
  return outline?.epochs.find((e) => e.epoch === moment.run.epoch)?.holder ?? moment.run.lease?.holder ?? "";
}

/**
 * Who has created the run, what can end it, its tokens and its metadata.
 * @param {RunView} view
 * @param {Step[]} steps at the shown moment
 */
export function facts(view, steps) {
  const { run } = view;
  const creator = run.createdBy ? html`<p>Created by <b>${whoIs(run.createdBy)}</b></p>` : nothing;
  return html`<div
    class="facts">${creator}${jobFacts(run)}${endingFacts(run)}${otherRunLinks(view.id, view.calls.related)}${usageFacts(view, steps)}${metadataChips(run.metadata, "/ui/runs")}</div>`;
}

/**
 * The tokens of the run, also with its children, and their cost. The node knows only the present sums. An earlier
 * moment shows the tokens of its steps.
 * @param {RunView} view
 * @param {Step[]} steps at the shown moment
 */
function usageFacts({ moment, at, data }, steps) {
  const { ended, epoch } = moment.run;
  const ofSteps = markedTokens(
    steps.flatMap((s) => s.usage ?? []),
    steps.some((s) => s.tokensIncomplete),
  );
  if (at !== null && !ended) return ofSteps ? html`<p>${ofSteps} in the steps so far</p>` : nothing;
  // `want` starts the request the first time and for each new key. It returns undefined until a response is there.
  const usage = data.usage.want(`${ended} ${epoch} ${ofSteps}`);
  const hasChildren = at === null && (data.children.want("")?.runs.length ?? 0) > 0;
  const own = usage && spending(usage.own, usage.cost?.own);
  const family = usage && hasChildren && spending(usage.withChildren, usage.cost?.withChildren);
  const familyLine = family ? html`<p data-with-children>With children: ${family}</p>` : nothing;
  return html`${own ? html`<p>${own}</p>` : nothing}${familyLine}`;
}

/**
 * Tokens and their cost, with what they lack. It returns undefined if nothing was used.
 * @param {TokenSum} sum
 * @param {Cost | undefined} cost
 */
function spending(sum, cost) {
  const words = markedTokens([sum], !sum.complete);
  if (!words && !cost?.usd && (cost?.complete ?? true)) return undefined;
  // The gaps of a cost include those of its tokens.
  const gaps = cost ? "" : ` (${missingTokens(sum)})`;
  const tokens = sum.complete ? words || "no tokens" : html`<span class="warn">${words}${gaps}</span>`;
  if (!cost) return tokens;
  return html`${tokens} · estimated cost <span class=${cost.complete ? nothing : "warn"}>${costWithGaps(cost)}</span>`;
}
