// The lines in a conversation that say where a turn has failed, and why.
import { html } from "./libraries/lit-html/lit-html.js";
import { turnsOf } from "./thread-branch.js";

/** @import { Branch } from "./thread-branch.js" */
/** @import { FailureCauses } from "./list-failure-causes.js" */
/** @import { Run } from "./types.d.ts" */

export class FailedTurns {
  /** The failed and lost runs among the visible messages, the newest first. Runs that were retried are left out. */
  runs;
  /** By the id of each visible run: `next` is the id of the first message after that run's messages. */
  #turns;

  /**
   * @param {Branch} branch
   * @param {Run[]} runs of the thread, the newest first
   */
  constructor(branch, runs) {
    this.#turns = turnsOf(branch);
    const visibleRuns = runs.filter((r) => this.#turns.has(r.runId));
    const retried = new Set(visibleRuns.map((r) => r.retryOf));
    this.runs = visibleRuns.filter((r) => (r.status === "failed" || r.status === "lost") && !retried.has(r.runId));
  }

  /**
   * The lines to show above a message.
   * @param {string} messageId "" is the end of the branch
   * @param {FailureCauses} causes
   */
  above(messageId, causes) {
    return this.runs
      .filter((r) => this.#turns.get(r.runId)?.next === messageId)
      .reverse()
      .map(
        (run) =>
          html`<p class="failed-turn" role="note" data-failed-run=${run.runId}><a
            href="/ui/runs/${encodeURIComponent(run.runId)}">Show the run</a>
        <b class="bad">This turn ${run.status === "lost" ? "was lost" : "failed"}.</b> ${causes.of(run)}</p>`,
      );
  }
}
