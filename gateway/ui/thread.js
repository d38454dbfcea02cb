// The thread view: one branch of the conversation, with the thread's runs and interrupts. Editing a message or
// regenerating a reply forks a thread into branches. `?head=RUN` chooses the branch that ends with that run, and
// without it the view shows the newest one. `?run=RUN` chooses the newest branch that contains the run.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { inTurnOrder } from "./thread-branch.js";
import { copyCurl, curl } from "./copy-button.js";
import { downloadMarkdown } from "./markdown-download.js";
import { metadataChips } from "./metadata-chips.js";
import { wakeOnEvents } from "./api/change-feed.js";
import { LatestRequest, paced } from "./api/latest-request.js";
import { decidedList, isDecided } from "./interrupts/resolved-list.js";
import { InterruptCards } from "./interrupts/cards.js";
import { ThreadTitle } from "./thread-title.js";
import { ThreadTranscript } from "./thread-transcript.js";
import { status } from "./wait-status.js";
import { headOfBranchWith, summariesOf, ThreadLoader } from "./thread-loader.js";
import { runTable, totals } from "./thread-runs.js";

/** @import { Frame } from "./types.d.ts" */
/** @import { LoadedThread } from "./thread-loader.js" */

const pollMs = 3000;

/** @param {Frame} frame */
export async function open(frame) {
  await resolveRunInAddress(frame);
  const loader = new ThreadLoader(frame.id, frame.query.get("head"));
  const view = new ThreadView(frame, loader, await frame.untilLoaded(() => loader.read()));
  frame.show(
    frame.id,
    () => view.draw(),
    () => view.drawn(),
  );
}

/**
 * Replaces `?run=` by the head of that run's branch.
 * @param {Frame} frame
 */
async function resolveRunInAddress({ id, query, untilLoaded }) {
  const runId = query.get("run");
  if (!runId) return;
  const head = await untilLoaded(() => headOfBranchWith(id, runId));
  query.delete("run");
  if (head) query.set("head", head);
  history.replaceState(null, "", location.pathname + (query.size > 0 ? `?${query}` : ""));
}

class ThreadView {
  /**
   * @param {Frame} frame
   * @param {ThreadLoader} loader
   * @param {LoadedThread} loaded
   */
  constructor(frame, loader, loaded) {
    this.frame = frame;
    this.loader = loader;
    this.loaded = loaded;
    this.transcript = new ThreadTranscript(
      frame,
      loader,
      () => this.loaded.branch,
      () => this.#loadOlderMessages(),
    );
    /** Loads the title of each run, and its counts of tool calls and tokens. */
    this.summaries = new LatestRequest(
      frame,
      paced(() => summariesOf(frame.id)),
    );
    this.follower = frame.follow(() => this.#load(), { everyMs: pollMs, isLoaded: true });
    wakeOnEvents(this.follower, loader.path, () => this.loaded.thread.cursor);
    this.cards = new InterruptCards(frame, () => this.follower.reload());
    this.title = new ThreadTitle(frame, () => this.follower.reload());
  }

  async #load() {
    this.loaded = await this.loader.read();
  }

  async #loadOlderMessages() {
    this.loader.includeOlderMessages();
    await this.follower.reload();
    this.transcript.scroll.keepPosition();
    this.frame.draw();
  }

  draw() {
    const { frame } = this;
    const { thread, branch, interrupts } = this.loaded;
    const undecided = thread.interrupts.filter((entry) => !isDecided(entry));
    // `want` returns the last loaded value. It loads again when its key changes, so when a run begins, grows or ends.
    const summaries = this.summaries.want(thread.runs.map((run) => run.runId + run.status + run.tail).join());
    const conversation = this.transcript.draw(this.loaded, summaries?.runs ?? thread.runs);
    // A job is background work without messages. Its attribute `data-silent` hides the empty transcript. A thread
    // counts as a job only after a run has ended. Until then, it can be a new chat. `inTurnOrder` leaves out the runs
    // that are queued or were skipped.
    const isJob = branch.messages.length === 0 && inTurnOrder(thread.runs).some((run) => run.ended);
    const runs = runTable(thread.runs, summaries?.byRun, undecided);
    // The summaries are not `complete` if the thread has more runs than one request lists. The totals are then hidden.
    return html`<section class="run" data-thread-id=${frame.id} ?data-silent=${isJob}>
      ${this.#header()}
      ${metadataChips(thread.metadata, "/ui/threads", "title")}
      <div class="now"><p class="dim">${summaries?.complete ? totals([...summaries.byRun.values()], summaries.toolCalls, thread.threadId) : nothing}
        <a href="/ui/stats?${new URLSearchParams({ threadId: frame.id, last: "all" })}">By tool and model</a></p></div>
      ${this.cards.draw(interrupts.filter((entry) => !isDecided(entry)))}
      <div class="columns" data-tab="thread">
        ${conversation}
        <div class="panel" tabindex="0">${decidedList(interrupts.filter(isDecided))}${runs}</div>
      </div></section>`;
  }

  drawn() {
    this.transcript.scroll.drawn();
    this.title.drawn();
  }

  #header() {
    const { frame, title } = this;
    const { thread } = this.loaded;
    const { head, path } = this.loader;
    const activeStatus = thread.activeRun ? status(thread.activeRun) : nothing;
    const markdown = `${path}/markdown${head ? `?${new URLSearchParams({ head })}` : ""}`;
    return html`<div class="bar">${title.draw(thread)}${activeStatus}<span class="space"></span>
        ${downloadMarkdown(frame, markdown, head ? `${frame.id}-${head}` : frame.id)}${copyCurl(() => curl(path))}</div>`;
  }
}
