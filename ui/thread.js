// The thread view: one branch of the conversation, with the thread's runs and interrupts.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { inTurnOrder, isSummary, readBranch, startOfView, Versions } from "./thread-branch.js";
import { Causes } from "./failure-causes.js";
import { copyCurl, curl } from "./copy-button.js";
import { downloadMarkdown } from "./markdown-download.js";
import { FailedTurns } from "./failed-turns.js";
import { metadataChips } from "./metadata.js";
import { whoIs } from "./api/permissions.js";
import { soon } from "./api/change-feed.js";
import { Latest } from "./api/latest-request.js";
import { get, getExact, threadPath } from "./api/request.js";
import { follow } from "./api/stream.js";
import { answered, isAnswered } from "./interrupts/resolved.js";
import { AskedCalls } from "./interrupts/tool-calls.js";
import { statusesInThread } from "./interrupts/call-status.js";
import { Cards, questionsOf } from "./interrupts/cards.js";
import { relatives } from "./run/related-runs.js";
import { transcript } from "./run/transcript.js";
import { EndKeeper } from "./auto-scroll.js";
import { named } from "./list-summary.js";
import { ago, count } from "./text/format.js";
import { Title } from "./thread-title.js";
import { tokensInWords } from "./token-counts.js";
import { queue, status } from "./waiting-runs.js";

/** @import { Frame, Message, Question, Run, Summary, Thread } from "./types.d.ts" */

const pollMs = 3000;

/** How many messages are loaded at first, and how many each click adds. */
const first = 60;
const further = 200;

const viewMark = html`<p class="turning" role="note" data-summarized>The model's view begins here. It gets a summary of the messages above.</p>`;

/** @param {Frame} frame */
export async function open(frame) {
  const path = threadPath(frame.id);
  const head = frame.query.get("head");
  const calls = new AskedCalls(frame.id);
  const causes = new Causes(frame.draw);
  let most = first;
  const read = async () => {
    /** @type {Thread} */
    const thread = await getExact(`${path}?messages=false`);
    thread.interrupts = await calls.addTo(thread);
    return {
      thread,
      branch: await readBranch(head ?? (inTurnOrder(thread.runs).at(-1) ?? thread.activeRun)?.runId, most),
    };
  };
  let { thread, branch } = await read();
  const summaries = new Latest((/** @type {string} */ _) => summariesOf(frame.id), frame.draw, frame.fail);
  const viewStart = new Latest((/** @type {string} */ _) => startOfView(branch), frame.draw, frame.fail);
  const load = async () => {
    ({ thread, branch } = await read());
    frame.draw();
  };
  const again = soon(load, frame.fail);
  const cards = new Cards(frame, again);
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

  const scroll = new EndKeeper(() => document.querySelector(".transcript"), frame.draw);
  const more = async () => {
    most += further;
    await load().catch(frame.fail);
    scroll.hold();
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
      const questions = questionsOf(thread.interrupts, frame.id, branch.messages);
      const open = questions.filter((q) => !isAnswered(q));
      const isCurrent = (/** @type {Question} */ q) => q.status === "pending" || q.runId === thread.runs[0]?.runId;
      const pending = (/** @type {Run} */ r) => r.pendingInterrupts ?? open.filter((q) => q.runId === r.runId).length;
      // They are read again when a run begins or ends.
      const known = summaries.want(thread.runs.map((r) => r.runId + r.status).join());
      const { messages, messagesOmitted: omitted = 0, messageRunIds = [], missingRunId } = branch;
      const versions = new Versions(branch, known?.runs ?? thread.runs);
      const runIds = new Map(messageRunIds.map((runId, i) => [messages[i].id, runId]));
      const firstSeen = viewStart.want(
        messages.flatMap((m, i) => (isSummary(m) ? [m.id, messageRunIds[i]] : [])).join(),
      );
      const failed = new FailedTurns(branch, known?.runs ?? thread.runs);
      causes.read(failed.runs);
      const above = (/** @type {Message} */ m) =>
        html`${failed.above(m.id, causes)}${versions.above(m.id)}${m.id === firstSeen ? viewMark : nothing}`;
      // A thread without messages counts as a job only after a run has ended. Until then, it can be a new chat.
      const silent = messages.length === 0 && inTurnOrder(thread.runs).some((r) => r.ended);
      const runRow = (/** @type {Run} */ r) => {
        const creator = r.createdBy ? html`<span class="below">created by ${whoIs(r.createdBy)}</span>` : nothing;
        const nameCell = named(
          `/ui/runs/${encodeURIComponent(r.runId)}`,
          r.runId,
          known?.byRun.get(r.runId),
          html`${relatives(r)}${creator}`,
        );
        return html`<tr data-run-id=${r.runId} data-status=${r.status}>
            ${nameCell}
            <td>${status({ ...r, pendingInterrupts: pending(r) })}</td><td>${ago(r.updatedAt)}</td></tr>`;
      };
      const activeStatus = thread.activeRun ? status(thread.activeRun) : nothing;
      const missingRunNote =
        missingRunId && omitted === 0
          ? html`<p class="turning" role="note">This branch follows the run ${missingRunId}, which the thread does not have.</p>`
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
        ? html`<p class="turning" role="note">This version ends here. <a href=${location.pathname}>Show the newest one</a></p>`
        : queue(thread.queued ?? []);
      return html`<section class="run" data-thread-id=${frame.id} ?data-silent=${silent}>
      <div class="bar">${title.draw(thread)}${activeStatus}<span class="space"></span>
        ${head ? nothing : downloadMarkdown(frame, `${path}/markdown`, frame.id)}${copyCurl(() => curl(path))}</div>
      ${metadataChips(thread.metadata, "/ui/threads", "title")}
      <div class="now"><p class="dim">${known?.complete ? totals([...known.byRun.values()]) : nothing}
        <a href="/ui/stats?${new URLSearchParams({ threadId: frame.id, last: "all" })}">By tool and model</a></p></div>
      ${cards.draw(open.filter(isCurrent))}
      <div class="columns" data-tab="thread">
        <div class="transcript" role="log" aria-live="off" aria-label="Transcript" tabindex="0">
          ${missingRunNote}
          ${conversation}
          ${versions.above("")}${failed.above("", causes)}
          ${branchEnd}
          ${scroll.atEnd ? nothing : html`<button class="newest" @click=${scrollToEnd}>↓ Newest</button>`}</div>
        <div class="panel" tabindex="0">${answered(questions.filter(isAnswered))}<table class="list" aria-label="Runs">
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
