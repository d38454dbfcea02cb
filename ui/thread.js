// The thread view: one branch of the conversation, with the thread's runs and interrupts. Editing a message or
// regenerating a reply forks a thread into branches. `?head=RUN` chooses the branch that ends with that run, and
// without it the view shows the newest one.
//
// "Summary" has two meanings here. A run's summary is its title with its counts of tool calls and tokens. A summary
// message (`isSummary`) is a text that the model gets instead of the older messages of a long chat.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { inTurnOrder, isSummary, firstMessageAfterSummary, Versions } from "./thread-branch.js";
import { FailureCauses } from "./list-failure-causes.js";
import { copyCurl, curl } from "./copy-button.js";
import { downloadMarkdown } from "./markdown-download.js";
import { FailedTurns } from "./failed-turns.js";
import { metadataChips } from "./metadata-chips.js";
import { throttled } from "./api/change-feed.js";
import { LatestRequest } from "./api/latest-request.js";
import { follow } from "./api/stream.js";
import { decidedList, isDecided } from "./interrupts/resolved-list.js";
import { statusesInThread } from "./interrupts/call-status.js";
import { InterruptCards } from "./interrupts/cards.js";
import { interruptEntries } from "./interrupts/entry.js";
import { transcript } from "./run/transcript.js";
import { AutoScroll } from "./auto-scroll.js";
import { Title } from "./thread-title.js";
import { queue, status } from "./wait-status.js";
import { summariesOf, ThreadLoader } from "./thread-loader.js";
import { runTable, totals } from "./thread-runs.js";

/** @import { Frame, Run } from "./types.d.ts" */
/** @import { LoadedThread } from "./thread-loader.js" */

const pollMs = 3000;

/** Stands above the oldest message that the model still gets in full. */
const modelViewNote = html`<p class="turning" role="note"
  data-summarized>The model's view begins here. It gets a summary of the messages above.</p>`;

/** @param {Frame} frame */
export async function open(frame) {
  const loader = new ThreadLoader(frame.id, frame.query.get("head"));
  const view = new ThreadView(frame, loader, await loader.read());
  view.followThread();
  frame.show(
    frame.id,
    () => view.draw(),
    () => view.drawn(),
  );
}

class ThreadView {
  /**
   * @param {Frame} frame
   * @param {ThreadLoader} loader
   * @param {LoadedThread} loaded
   */
  constructor(frame, loader, { thread, branch }) {
    this.frame = frame;
    this.loader = loader;
    this.thread = thread;
    this.branch = branch;
    this.causes = new FailureCauses(frame.draw);
    // `want(key)` of a LatestRequest returns the last loaded value, and loads again if the key is new. The next two
    // requests use their keys only as that trigger, so their functions ignore them.
    this.summaries = new LatestRequest((/** @type {string} */ _) => summariesOf(frame.id), frame.draw, frame.fail);
    // The id of the oldest message that the model still gets in full.
    this.viewStart = new LatestRequest(
      (/** @type {string} */ _) => firstMessageAfterSummary(this.branch),
      frame.draw,
      frame.fail,
    );
    this.reloadSoon = throttled(() => this.#load(), frame.fail);
    this.cards = new InterruptCards(frame, this.reloadSoon);
    this.title = new Title(frame, () => this.#load());
    this.scroll = new AutoScroll(() => document.querySelector(".transcript"), frame.draw);
  }

  async #load() {
    const { thread, branch } = await this.loader.read();
    this.thread = thread;
    this.branch = branch;
    this.frame.draw();
  }

  async #loadOlderMessages() {
    this.loader.includeOlderMessages();
    await this.#load().catch(this.frame.fail);
    this.scroll.keepPosition();
    this.frame.draw();
  }

  /** Reloads the thread whenever it can have changed. */
  followThread() {
    let { cursor } = this.thread;
    follow(
      () => `${this.loader.path}/events?after=${encodeURIComponent(cursor)}`,
      (events) => {
        cursor = events[events.length - 1].id;
        this.reloadSoon();
      },
      this.frame.live,
    ).catch(this.frame.fail);
    // No event reports that a run is ready or has got a host, or that an interrupt has expired.
    setInterval(() => {
      const canExpire = this.thread.interrupts.some((i) => i.status === "pending" && i.interrupt.expiresAt);
      if (this.thread.activeRun?.wait || canExpire) this.reloadSoon();
    }, pollMs);
  }

  draw() {
    const { frame, thread, branch } = this;
    const interrupts = interruptEntries(thread.interrupts, frame.id, branch.messages);
    const undecided = interrupts.filter((entry) => !isDecided(entry));
    // The undecided interrupts are pending or expired. An expired one gets a card only if it belongs to the newest run.
    const withCards = undecided.filter((entry) => entry.status === "pending" || entry.runId === thread.runs[0]?.runId);
    // The summaries of the runs are read again when a run begins or ends.
    const summaries = this.summaries.want(thread.runs.map((run) => run.runId + run.status).join());
    const conversation = this.#conversation(summaries?.runs ?? thread.runs);
    // A job is background work without messages. Its attribute `data-silent` hides the empty transcript. A thread
    // counts as a job only after a run has ended. Until then, it can be a new chat.
    const isJob = branch.messages.length === 0 && inTurnOrder(thread.runs).some((run) => run.ended);
    const runs = runTable(thread.runs, summaries?.byRun, undecided);
    return html`<section class="run" data-thread-id=${frame.id} ?data-silent=${isJob}>
      ${this.#header()}
      ${metadataChips(thread.metadata, "/ui/threads", "title")}
      <div class="now"><p class="dim">${summaries?.complete ? totals([...summaries.byRun.values()]) : nothing}
        <a href="/ui/stats?${new URLSearchParams({ threadId: frame.id, last: "all" })}">By tool and model</a></p></div>
      ${this.cards.draw(withCards)}
      <div class="columns" data-tab="thread">
        ${conversation}
        <div class="panel" tabindex="0">${decidedList(interrupts.filter(isDecided))}${runs}</div>
      </div></section>`;
  }

  drawn() {
    this.scroll.drawn();
    this.title.drawn();
  }

  #header() {
    const { frame, thread, title } = this;
    const { head, path } = this.loader;
    const activeStatus = thread.activeRun ? status(thread.activeRun) : nothing;
    return html`<div class="bar">${title.draw(thread)}${activeStatus}<span class="space"></span>
        ${head ? nothing : downloadMarkdown(frame, `${path}/markdown`, frame.id)}${copyCurl(() => curl(path))}</div>`;
  }

  /**
   * The messages of the branch, with notes about other versions and failed turns between them.
   * @param {Run[]} runs of the thread
   */
  #conversation(runs) {
    const { thread, branch, causes } = this;
    const { messages, messagesOmitted: omitted = 0, messageRunIds = [] } = branch;
    const versions = new Versions(branch, runs);
    const summaryMessagesKey = messages.flatMap((m, i) => (isSummary(m) ? [m.id, messageRunIds[i]] : [])).join();
    const modelViewStart = this.viewStart.want(summaryMessagesKey);
    const failed = new FailedTurns(branch, runs);
    // Starts to load the errors of the failed runs, which the notes about failed turns show.
    causes.read(failed.runs);
    const messageList = transcript({
      messages,
      omitted,
      tools: [],
      statuses: statusesInThread(thread, branch),
      // `transcript` expects one run. This stand-in only tells it whether more events can come.
      run: /** @type {Run} */ ({ ended: !thread.activeRun, tail: 0 }),
      now: Date.now(),
      runIds: new Map(messageRunIds.map((runId, i) => [messages[i].id, runId])),
      above: (m) =>
        html`${failed.above(m.id, causes)}${versions.above(m.id)}${m.id === modelViewStart ? modelViewNote : nothing}`,
      more: () => this.#loadOlderMessages(),
    });
    // `above("")` draws the notes that come after the last message.
    return html`<div class="transcript" role="log" aria-live="off" aria-label="Transcript" tabindex="0">
      ${this.#missingRunNote()}
      ${messageList}
      ${versions.above("")}${failed.above("", causes)}
      ${this.#branchEnd()}
      ${this.#newestButton()}</div>`;
  }

  #missingRunNote() {
    const { missingRunId, messagesOmitted = 0 } = this.branch;
    if (!missingRunId || messagesOmitted !== 0) return nothing;
    return html`<p class="turning"
      role="note">This branch follows the run ${missingRunId}, which the thread does not have.</p>`;
  }

  #branchEnd() {
    if (!this.loader.head) return queue(this.thread.queued ?? []);
    return html`<p class="turning" role="note">This version ends here. <a
      href=${location.pathname}>Show the newest one</a></p>`;
  }

  #newestButton() {
    if (this.scroll.atEnd) return nothing;
    const scrollToEnd = () => {
      this.scroll.atEnd = true;
      this.frame.draw();
    };
    return html`<button class="newest" @click=${scrollToEnd}>↓ Newest</button>`;
  }
}
