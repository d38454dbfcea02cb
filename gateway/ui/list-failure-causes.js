// Says why each failed run in a list has failed. The error of a run has the same message for every exception of an
// agent. The exception itself is only in the run's steps, which need an extra request.
import { get, isArchiveError, isTemporary, runPath } from "./api/request.js";
import { causeOf, headline } from "./run/failure-cause.js";
import { stepsOf } from "./run/step-data.js";
import { stripControls } from "./text/safe-html.js";

/** @import { Run } from "./types.d.ts" */

/** The exceptions are read for this many runs of a list. */
const maxRuns = 100;

const brief = (text = "") => stripControls(text.slice(0, 400));

/**
 * Reports whether a list lacks the cause of a run's failure.
 * @param {Run} run
 */
const needsRequest = ({ status, error }) =>
  (status === "failed" || status === "lost") && (!error || error.code === "agent_failed");

/**
 * Returns the error of a run, or "" if it cannot be read. It throws only after a temporary failure of the node, so that
 * a later call tries again. A failure of the archive gives "".
 * @param {Run} listed
 * @returns {Promise<string>}
 */
async function readCause(listed) {
  try {
    // A list lacks an error that only the archive has.
    const { error } = listed.error ? listed : /** @type {Run} */ (await get(runPath(listed.runId)));
    const cause = error?.code === "agent_failed" ? causeOf(await stepsOf(listed)) : undefined;
    return brief((cause && headline(cause)) || error?.message || error?.code);
  } catch (e) {
    if (isTemporary(e) && !isArchiveError(e)) throw e;
    return "";
  }
}

export class FailureCauses {
  /** @type {Map<string, string>} by the id of the run. It is "" if the error cannot be read */
  #causes = new Map();
  /** @type {Run[]} */
  #wanted = [];
  #busy = false;

  /** @param {() => void} changed */
  constructor(changed) {
    this.changed = changed;
  }

  /**
   * The error of a run in one line, or "".
   * @param {Run} run
   */
  of(run) {
    return needsRequest(run) ? (this.#causes.get(run.runId) ?? "") : brief(run.error?.message || run.error?.code);
  }

  /**
   * Reads the causes of the first failed runs, one after the other.
   * @param {Run[]} runs
   */
  async read(runs) {
    this.#wanted = runs.filter(needsRequest).slice(0, maxRuns);
    if (this.#busy) return;
    this.#busy = true;
    try {
      for (;;) {
        // Another call can replace the wanted runs during the await.
        const run = this.#wanted.find((r) => !this.#causes.has(r.runId));
        if (!run) break;
        this.#causes.set(run.runId, await readCause(run));
        this.changed();
      }
    } catch {
      /* read is called again when the list changes */
    }
    this.#busy = false;
  }
}
