// One thread: the conversation across its runs, its runs, and its questions.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { copyCurl, curl } from "./copy.js";
import { downloadMarkdown } from "./download.js";
import { metadataChips } from "./metadata.js";
import { whoIs } from "./node/caller.js";
import { soon } from "./node/changes.js";
import { Latest } from "./node/latest.js";
import { get, getExact, threadPath } from "./node/request.js";
import { follow } from "./node/stream.js";
import { answered, isAnswered } from "./question/answered.js";
import { Cards, questionsOf } from "./question/cards.js";
import { relatives } from "./run/family.js";
import { transcript } from "./run/transcript.js";
import { EndKeeper } from "./scroll.js";
import { named } from "./summary.js";
import { ago, count } from "./text/words.js";
import { Title } from "./title.js";
import { tokensInWords } from "./tokens.js";
import { queue, status } from "./waiting.js";

/** @import { Frame, Question, Run, Summary, Thread } from "./types.d.ts" */

const first = 60, further = 200;

/** @param {Frame} frame */
export async function open(frame) {
  const path = threadPath(frame.id), wide = matchMedia("(min-width: 901px)");
  let most = first, thread = /** @type {Thread} */ (await getExact(`${path}?messages=${most}`));
  const summaries = new Latest((/** @type {string} */ _) => summariesOf(frame.id), frame.draw, frame.fail);
  const load = async () => {
    thread = await getExact(`${path}?messages=${most}`);
    frame.draw();
  };
  const again = soon(load, frame.fail), cards = new Cards(frame, again), title = new Title(frame, load);
  let { cursor } = thread;
  follow(() => `${path}/events?after=${encodeURIComponent(cursor)}`, (events) => {
    cursor = events[events.length - 1].id;
    again();
  }, frame.live).catch(frame.fail);
  // No event tells that a run is ready or has got a host, or that a question has expired.
  setInterval(() => (thread.activeRun?.wait || thread.interrupts.some((i) => i.status === "pending" && i.interrupt.expiresAt)) && again(), 3000);

  const scroll = new EndKeeper(() => wide.matches ? document.querySelector(".transcript") : document.scrollingElement, frame.draw);
  scroll.atEnd = wide.matches;
  const more = async () => {
    most += further;
    await load().catch(frame.fail);
    scroll.hold();
    frame.draw();
  };
  frame.show(frame.id, () => {
    const run = /** @type {Run} */ ({ ended: !thread.activeRun, tail: 0 }), questions = questionsOf(thread.interrupts, frame.id, thread.messages);
    const open = questions.filter((q) => !isAnswered(q)), isCurrent = (/** @type {Question} */ q) => q.status === "pending" || q.runId === thread.runs[0]?.runId;
    const pending = (/** @type {Run} */ r) => r.pendingInterrupts ?? open.filter((q) => q.runId === r.runId).length;
    const known = summaries.want(thread.runs.map((r) => r.runId + r.status).join()); // they are read again when a run begins or ends
    return html`<section class="run" data-thread-id=${frame.id}>
      <div class="bar">${title.draw(thread)}${thread.activeRun ? status(thread.activeRun) : nothing}<span class="space"></span>
        ${downloadMarkdown(frame, `${path}/markdown`, frame.id)}${copyCurl(() => curl(path))}</div>
      ${metadataChips(thread.metadata, "/ui/threads", "title")}
      <div class="now"><p class="dim">${known?.complete ? totals([...known.byRun.values()]) : nothing}
        <a href="/ui/stats?${new URLSearchParams({ threadId: frame.id, last: "all" })}">By tool and model</a></p></div>
      ${cards.draw(open.filter(isCurrent))}
      <div class="columns" data-tab="thread">
        <div class="transcript" role="log" aria-live="off" aria-label="Transcript" tabindex="0">
          ${transcript({ messages: thread.messages, omitted: thread.messagesOmitted ?? 0, tools: [], run, now: Date.now(), more })}
          ${queue(thread.queued ?? [])}
          ${scroll.atEnd ? nothing : html`<button class="newest" @click=${() => { scroll.atEnd = true; frame.draw(); }}>↓ Newest</button>`}</div>
        <div class="panel" tabindex="0">${answered(questions.filter(isAnswered))}<table class="list" aria-label="Runs">
          <thead><tr><th scope="col">Run</th><th scope="col">Status</th><th scope="col">Last event</th></tr></thead>
          <tbody>${thread.runs.map((r) => html`<tr data-run-id=${r.runId} data-status=${r.status}>
            ${named(`/ui/runs/${encodeURIComponent(r.runId)}`, r.runId, known?.byRun.get(r.runId), html`${relatives(r)}${r.createdBy ? html`<span class="below">created by ${whoIs(r.createdBy)}</span>` : nothing}`)}
            <td>${status({ ...r, pendingInterrupts: pending(r) })}</td><td>${ago(r.updatedAt)}</td></tr>`)}</tbody></table></div>
      </div></section>`;
  }, () => {
    scroll.drawn();
    title.drawn();
  });
}

/** Returns the summaries of a thread's newest runs. @param {string} threadId */
async function summariesOf(threadId) {
  /** @type {{runs: Run[], nextCursor?: string}} */
  const { runs, nextCursor } = await get(`/v1/runs?${new URLSearchParams({ threadId, summary: "true", limit: "1000" })}`);
  return { byRun: new Map(runs.map((r) => [r.runId, r.summary])), complete: !nextCursor };
}

/** @param {(Summary | undefined)[]} summaries of all runs */
function totals(summaries) {
  const calls = summaries.reduce((total, s) => total + (s?.toolCalls ?? 0), 0);
  return [count(summaries.length, "run"), count(calls, "tool call"), tokensInWords(summaries)].filter(Boolean).join(" · ") + " · ";
}
