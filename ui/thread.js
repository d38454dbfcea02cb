// The thread view: one branch of the conversation, with the thread's runs and interrupts.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { inTurnOrder, isSummary, readBranch, startOfView, Versions } from "./thread-branch.js";
import { FailureCauses } from "./list-failure-causes.js";
import { copyCurl, curl } from "./copy-button.js";
import { downloadMarkdown } from "./markdown-download.js";
import { FailedTurns } from "./failed-turns.js";
import { metadataChips } from "./metadata-chips.js";
import { whoIs } from "./api/permissions.js";
import { throttled } from "./api/change-feed.js";
import { LatestRequest } from "./api/latest-request.js";
import { get, getExact, threadPath } from "./api/request.js";
import { follow } from "./api/stream.js";
import { decidedList, isDecided } from "./interrupts/resolved-list.js";
import { InterruptCalls } from "./interrupts/tool-call-loader.js";
import { statusesInThread } from "./interrupts/call-status.js";
import { InterruptCards, interruptEntries } from "./interrupts/cards.js";
import { relatives } from "./run/related-runs.js";
import { transcript } from "./run/transcript.js";
import { AutoScroll } from "./auto-scroll.js";
import { titleCell } from "./list-cells.js";
import { ago, count } from "./text/format.js";
import { Title } from "./thread-title.js";
import { tokensInWords } from "./token-counts.js";
import { queue, status } from "./wait-status.js";

/** @import { Frame, Message, InterruptEntry, Run, Summary, Thread } from "./types.d.ts" */

const pollMs = 3000;

/** How many messages are loaded at first, and how many each click adds. */
const initialMessages = 60;
const messagesPerClick = 200;

const viewMark = html`<p class="turning" role="note"
  data-summarized>The model's view begins here. It gets a summary of the messages above.</p>`;

/** @param {Frame} frame */
export async function open(frame) {
  const path = threadPath(frame.id);
  const head = frame.query.get("head");
  const calls = new InterruptCalls(frame.id);
  const causes = new FailureCauses(frame.draw);
  let maxMessages = initialMessages;
  const read = async () => {
    /** @type {Thread} */
    const thread = await getExact(`${path}?messages=false`);
    thread.interrupts = await calls.addTo(thread);
    return {
      thread,
      branch: await readBranch(head ?? (inTurnOrder(thread.runs).at(-1) ?? thread.activeRun)?.runId, maxMessages),
    };
  };
  let { thread, branch } = await read();
  const summaries = new LatestRequest((/** @type {string} */ _) => summariesOf(frame.id), frame.draw, frame.fail);
  const viewStart = new LatestRequest((/** @type {string} */ _) => startOfView(branch), frame.draw, frame.fail);
  const load = async () => {
    ({ thread, branch } = await read());
    frame.draw();
  };
  const again = throttled(load, frame.fail);
  const cards = new InterruptCards(frame, again);
  const title = new Title(frame, load);
  let { cursor } = thread;
  follow(
    () => `${path}/events?after=${encodeURIComponent(cursor)}`,
    (events) => {
      cursor = events[events.length - 1].id;
      again();
    },
    frame.live,
  ).catch(frame.fail);
  // No event reports that a run is ready or has got a host, or that an interrupt has expired.
  setInterval(() => {
    const canExpire = thread.interrupts.some((i) => i.status === "pending" && i.interrupt.expiresAt);
    if (thread.activeRun?.wait || canExpire) again();
  }, pollMs);

  const scroll = new AutoScroll(() => document.querySelector(".transcript"), frame.draw);
  const more = async () => {
    maxMessages += messagesPerClick;
    await load().catch(frame.fail);
    scroll.keepPosition();
    frame.draw();
  };
  const scrollToEnd = () => {
    scroll.atEnd = true;
    frame.draw();
  };
  frame.show(
    frame.id,
    () => {
      const run = /** @type {Run} */ ({ ended: !thread.activeRun, tail: 0 });
      const interrupts = interruptEntries(thread.interrupts, frame.id, branch.messages);
      const open = interrupts.filter((q) => !isDecided(q));
      const isCurrent = (/** @type {InterruptEntry} */ q) =>
        q.status === "pending" || q.runId === thread.runs[0]?.runId;
      const pending = (/** @type {Run} */ r) => r.pendingInterrupts ?? open.filter((q) => q.runId === r.runId).length;
      // They are read again when a run begins or ends.
      const runSummaries = summaries.want(thread.runs.map((r) => r.runId + r.status).join());
      const { messages, messagesOmitted: omitted = 0, messageRunIds = [], missingRunId } = branch;
      const versions = new Versions(branch, runSummaries?.runs ?? thread.runs);
      const runIds = new Map(messageRunIds.map((runId, i) => [messages[i].id, runId]));
      const firstSeen = viewStart.want(
        messages.flatMap((m, i) => (isSummary(m) ? [m.id, messageRunIds[i]] : [])).join(),
      );
      const failed = new FailedTurns(branch, runSummaries?.runs ?? thread.runs);
      causes.read(failed.runs);
      const above = (/** @type {Message} */ m) =>
        html`${failed.above(m.id, causes)}${versions.above(m.id)}${m.id === firstSeen ? viewMark : nothing}`;
      // A thread without messages counts as a job only after a run has ended. Until then, it can be a new chat.
      const silent = messages.length === 0 && inTurnOrder(thread.runs).some((r) => r.ended);
      const runRow = (/** @type {Run} */ r) => {
        const creator = r.createdBy ? html`<span class="below">created by ${whoIs(r.createdBy)}</span>` : nothing;
        const nameCell = titleCell(
          `/ui/runs/${encodeURIComponent(r.runId)}`,
          r.runId,
          runSummaries?.byRun.get(r.runId),
          html`${relatives(r)}${creator}`,
        );
        return html`<tr data-run-id=${r.runId} data-status=${r.status}>
            ${nameCell}
            <td>${status({ ...r, pendingInterrupts: pending(r) })}</td><td>${ago(r.updatedAt)}</td></tr>`;
      };
      const activeStatus = thread.activeRun ? status(thread.activeRun) : nothing;
      const missingRunNote =
        missingRunId && omitted === 0
          ? html`<p class="turning"
            role="note">This branch follows the run ${missingRunId}, which the thread does not have.</p>`
          : nothing;
      const conversation = transcript({
        messages,
        omitted,
        tools: [],
        statuses: statusesInThread(thread, branch),
        run,
        now: Date.now(),
        runIds,
        above,
        more,
      });
      const branchEnd = head
        ? html`<p class="turning" role="note">This version ends here. <a
          href=${location.pathname}>Show the newest one</a></p>`
        : queue(thread.queued ?? []);
      return html`<section class="run" data-thread-id=${frame.id} ?data-silent=${silent}>
      <div class="bar">${title.draw(thread)}${activeStatus}<span class="space"></span>
        ${head ? nothing : downloadMarkdown(frame, `${path}/markdown`, frame.id)}${copyCurl(() => curl(path))}</div>
      ${metadataChips(thread.metadata, "/ui/threads", "title")}
      <div class="now"><p class="dim">${runSummaries?.complete ? totals([...runSummaries.byRun.values()]) : nothing}
        <a href="/ui/stats?${new URLSearchParams({ threadId: frame.id, last: "all" })}">By tool and model</a></p></div>
      ${cards.draw(open.filter(isCurrent))}
      <div class="columns" data-tab="thread">
        <div class="transcript" role="log" aria-live="off" aria-label="Transcript" tabindex="0">
          ${missingRunNote}
          ${conversation}
          ${versions.above("")}${failed.above("", causes)}
          ${branchEnd}
          ${scroll.atEnd ? nothing : html`<button class="newest" @click=${scrollToEnd}>↓ Newest</button>`}</div>
        <div class="panel" tabindex="0">${decidedList(interrupts.filter(isDecided))}<table class="list"
          aria-label="Runs">
          <thead><tr><th scope="col">Run</th><th scope="col">Status</th><th scope="col">Last event</th></tr></thead>
          <tbody>${thread.runs.map(runRow)}</tbody></table></div>
      </div></section>`;
    },
    () => {
      scroll.drawn();
      title.drawn();
    },
  );
}

/**
 * Returns the summaries of a thread's newest runs.
 * @param {string} threadId
 */
async function summariesOf(threadId) {
  /** @type {{runs: Run[], nextCursor?: string}} */
  const { runs, nextCursor } = await get(
    `/v1/runs?${new URLSearchParams({ threadId, summary: "true", limit: "1000" })}`,
  );
  return { runs, byRun: new Map(runs.map((r) => [r.runId, r.summary])), complete: !nextCursor };
}

/** @param {(Summary | undefined)[]} summaries of all runs */
function totals(summaries) {
  const calls = summaries.reduce((total, s) => total + (s?.toolCalls ?? 0), 0);
  return (
    [count(summaries.length, "run"), count(calls, "tool call"), tokensInWords(summaries)].filter(Boolean).join(" · ") +
    " · "
  );
}
