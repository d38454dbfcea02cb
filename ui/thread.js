// One thread: the conversation across its runs, its runs, and its questions.
import { html, nothing } from "./vendor/lit-html/lit-html.js";
import { copyCurl, curl } from "./copy.js";
import { downloadMarkdown } from "./download.js";
import { soon } from "./node/changes.js";
import { Latest } from "./node/latest.js";
import { get, threadPath } from "./node/request.js";
import { follow } from "./node/stream.js";
import { questions } from "./questions.js";
import { relatives } from "./run/family.js";
import { transcript } from "./run/transcript.js";
import { EndKeeper } from "./scroll.js";
import { named } from "./summary.js";
import { ago, count, number } from "./text/words.js";
import { queue, status } from "./waiting.js";

/** @import { Frame, Run, Summary, Thread } from "./types.d.ts" */

const first = 60, further = 200;

/** @param {Frame} frame */
export async function open(frame) {
  const path = threadPath(frame.id), wide = matchMedia("(min-width: 901px)");
  let most = first, thread = /** @type {Thread} */ (await get(`${path}?messages=${most}`));
  const summaries = new Latest((/** @type {string} */ _) => summariesOf(frame.id), frame.draw, frame.fail);
  const load = async () => {
    thread = await get(`${path}?messages=${most}`);
    frame.draw();
  };
  const again = soon(load, frame.fail);
  let { cursor } = thread;
  follow(() => `${path}/events?after=${encodeURIComponent(cursor)}`, (events) => {
    cursor = events[events.length - 1].id;
    again();
  }, frame.live).catch(frame.fail);
  setInterval(() => thread.activeRun?.wait && again(), 3000); // no event tells that a run is ready or has got a host

  const scroll = new EndKeeper(() => wide.matches ? document.querySelector(".transcript") : document.scrollingElement, frame.draw);
  scroll.atEnd = wide.matches;
  const more = async () => {
    most += further;
    await load().catch(frame.fail);
    scroll.hold();
    frame.draw();
  };
  frame.show(frame.id, () => {
    const run = /** @type {Run} */ ({ ended: !thread.activeRun, tail: 0 }), pending = thread.interrupts.filter((i) => i.status === "pending");
    const known = summaries.want(thread.runs.map((r) => r.runId + r.status).join()); // they are read again when a run begins or ends
    return html`<section class="run" data-thread-id=${frame.id}>
      <div class="bar"><h1>${frame.id}</h1>${thread.activeRun ? status(thread.activeRun) : nothing}<span class="space"></span>
        ${downloadMarkdown(frame, `${path}/markdown`, frame.id)}${copyCurl(() => curl(path))}</div>
      <div class="now"><p class="dim">${known?.complete ? totals([...known.byRun.values()]) : nothing}
        <a href="/ui/stats?${new URLSearchParams({ threadId: frame.id, last: "all" })}">By tool and model</a></p></div>
      ${questions(frame, frame.id, pending, again)}
      <div class="columns" data-tab="thread">
        <div class="transcript" role="log" aria-live="off" aria-label="Transcript" tabindex="0">
          ${transcript({ messages: thread.messages, omitted: thread.messagesOmitted ?? 0, tools: [], run, now: Date.now(), more })}
          ${queue(thread.queued ?? [])}
          ${scroll.atEnd ? nothing : html`<button class="newest" @click=${() => { scroll.atEnd = true; frame.draw(); }}>↓ Newest</button>`}</div>
        <div class="panel"><table class="list" aria-label="Runs">
          <thead><tr><th scope="col">Run</th><th scope="col">Status</th><th scope="col">Last event</th></tr></thead>
          <tbody>${thread.runs.map((r) => html`<tr data-run-id=${r.runId} data-status=${r.status}>
            ${named(`/ui/runs/${encodeURIComponent(r.runId)}`, r.runId, known?.byRun.get(r.runId), relatives(r))}<td>${status(r)}</td><td>${ago(r.updatedAt)}</td></tr>`)}</tbody></table></div>
      </div></section>`;
  }, () => scroll.drawn());
}

/** Returns the summaries of a thread's newest runs. @param {string} threadId */
async function summariesOf(threadId) {
  /** @type {{runs: Run[], nextCursor?: string}} */
  const { runs, nextCursor } = await get(`/v1/runs?${new URLSearchParams({ threadId, summary: "true", limit: "1000" })}`);
  return { byRun: new Map(runs.map((r) => [r.runId, r.summary])), complete: !nextCursor };
}

/** @param {(Summary | undefined)[]} summaries of all runs */
function totals(summaries) {
  const sum = (/** @type {Exclude<keyof Summary, "title">} */ name) => summaries.reduce((total, s) => total + (s?.[name] ?? 0), 0);
  const input = sum("inputTokens"), output = sum("outputTokens");
  return `${count(summaries.length, "run")} · ${count(sum("toolCalls"), "tool call")} · ${input + output > 0 ? `${number(input)} input and ${number(output)} output tokens · ` : ""}`;
}
