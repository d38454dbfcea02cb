// The left column of the thread view: the messages of one branch. Notes between them show other versions of a turn,
// failed turns, and where a summary replaces the older messages for the model.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { isSummary, firstMessageAfterSummary, VersionNotes } from "./thread-branch.js";
import { FailureCauses } from "./list-failure-causes.js";
import { deletedTurnNotes } from "./deleted-turns.js";
import { FailedTurns } from "./failed-turns.js";
import { LatestRequest } from "./api/latest-request.js";
import { statusesInThread } from "./interrupts/call-status.js";
import { transcript } from "./run/transcript.js";
import { stoppedTurnNotes } from "./stopped-turns.js";
import { AutoScroll } from "./auto-scroll.js";
import { briefId, count } from "./text/format.js";
import { queue } from "./wait-status.js";

/** @import { Frame, Run } from "./types.d.ts" */
/** @import { LoadedThread, ThreadLoader } from "./thread-loader.js" */

/** Stands for a message id after the last message. */
const endOfBranch = "";

/** For how many runs the note about removed messages has a link. */
const maxRemovals = 5;

/** Stands above the oldest message that the model still gets in full. */
const modelViewNote = html`<p class="turning" role="note"
  data-summarized>The model's view begins here. It gets a summary of the messages above.</p>`;

export class ThreadTranscript {
  #frame;
  #loader;
  #loadOlder;
  #causes;
  /** Loads the id of the oldest message that the model still gets in full. */
  #modelViewStart;

  /**
   * @param {Frame} frame
   * @param {ThreadLoader} loader
   * @param {() => LoadedThread["branch"]} currentBranch
   * @param {() => Promise<void>} loadOlder
   */
  constructor(frame, loader, currentBranch, loadOlder) {
    this.#frame = frame;
    this.#loader = loader;
    this.#loadOlder = loadOlder;
    this.#causes = new FailureCauses(frame.draw);
    this.#modelViewStart = new LatestRequest(frame, (/** @type {string} */ _) =>
      firstMessageAfterSummary(currentBranch()),
    );
    this.scroll = new AutoScroll(() => document.querySelector(".transcript"), frame.draw);
  }

  /**
   * @param {LoadedThread} loaded
   * @param {Run[]} runs of the thread
   */
  draw({ thread, branch, calls }, runs) {
    const causes = this.#causes;
    const { messages, messagesOmitted: omitted = 0, messageRunIds = [] } = branch;
    const versions = new VersionNotes(branch, runs);
    // `want` returns the last loaded value. It loads again when its key changes, so with each new summary.
    const summaryMessagesKey = messages.flatMap((m, i) => (isSummary(m) ? [m.id, messageRunIds[i]] : [])).join();
    const modelViewStart = this.#modelViewStart.want(summaryMessagesKey);
    const deletedAbove = deletedTurnNotes(branch);
    const failed = new FailedTurns(branch, runs);
    // Starts to load the errors of the failed runs, which the notes about failed turns show.
    causes.read(failed.runs);
    const stoppedAbove = stoppedTurnNotes(branch, runs);
    const messageList = transcript({
      messages,
      omitted,
      tools: [],
      statuses: statusesInThread(thread, branch, calls),
      // `transcript` expects one run. This stand-in only tells it whether more events can come.
      run: /** @type {Run} */ ({ ended: !thread.activeRun, tail: 0 }),
      now: Date.now(),
      runIds: new Map(messageRunIds.map((runId, i) => [messages[i].id, runId])),
      above: (m) =>
        html`${stoppedAbove(m.id)}${failed.above(m.id, causes)}${deletedAbove(m.id)}${versions.above(m.id)}${m.id === modelViewStart ? modelViewNote : nothing}`,
      more: this.#loadOlder,
    });
    // The loader has a `head` if the user has chosen the run at which the branch ends. Then the queue is not shown.
    return html`<div class="transcript" role="log" aria-live="off" aria-label="Transcript" tabindex="0">
      ${missingRunNote(branch)}${removalNote(branch)}
      ${messageList}${stoppedAbove(endOfBranch)}
      ${deletedAbove(endOfBranch)}${versions.above(endOfBranch)}${failed.above(endOfBranch, causes)}
      ${this.#loader.head ? olderVersionNote() : queue(thread.queued ?? [])}
      ${this.#newestButton()}</div>`;
  }

  #newestButton() {
    if (this.scroll.atEnd) return nothing;
    const scrollToEnd = () => {
      this.scroll.atEnd = true;
      this.#frame.draw();
    };
    return html`<button class="newest" @click=${scrollToEnd}>↓ Newest</button>`;
  }
}

/** @param {LoadedThread["branch"]} branch */
function missingRunNote({ missingRunId, messagesOmitted = 0 }) {
  if (!missingRunId || messagesOmitted !== 0) return nothing;
  return html`<p class="turning"
      role="note">This branch follows the run ${missingRunId}, which the thread does not have.</p>`;
}

/** @param {LoadedThread["branch"]} branch */
function removalNote({ removals = [] }) {
  if (removals.length === 0) return nothing;
  // A graph that keeps only its newest messages removes some in each turn.
  const newest = removals.slice(-maxRemovals);
  const older = removals.slice(0, -maxRemovals).reduce((sum, { messages }) => sum + messages, 0);
  const sentences = newest.map(
    ({ runId, messages }) =>
      html`<a href="/ui/runs/${encodeURIComponent(runId)}" title=${runId}>Run ${briefId(runId)}</a> has removed
        ${count(messages, "earlier message")}. `,
  );
  return html`<p class="turning" role="note" data-removals><span>${older > 0 ? `Older runs have removed ${count(older, "message")}. ` : ""}${sentences}The
    pages of the earlier runs still show them.</span></p>`;
}

function olderVersionNote() {
  return html`<p class="turning" role="note">This version ends here. <a
      href=${location.pathname}>Show the newest one</a></p>`;
}
