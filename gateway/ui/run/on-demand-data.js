// The data of a run that only some parts of the run view need. Each value is a LatestRequest: it is loaded when a
// drawing first calls its `want(key)`, and again when the key changes. A loader with the parameter `_` does not need
// the key for its request.
import { get, getExact, getText, lacksThread, runPath, threadPath } from "../api/request.js";
import { LatestRequest, paced } from "../api/latest-request.js";
import { withOutcomes } from "../interrupts/call-outcome-loader.js";
import { fieldText } from "../text/json.js";
import { childrenOf } from "./related-runs.js";
import { inputOf } from "./input-and-result.js";

/** @import { Frame, InterruptEntry, Run, RunUsage, Thread } from "../types.d.ts" */

/** @typedef {{thread: Thread, interrupts: InterruptEntry[]}} ThreadOfRun `interrupts` are those of the run */

export class OnDemandData {
  /**
   * @param {Frame} frame
   * @param {Run} run
   */
  constructor(frame, run) {
    const path = runPath(run.runId);
    this.state = new LatestRequest(frame, (/** @type {number} */ offset) => stateAt(path, offset));
    /** The run itself at an offset, as JSON text. */
    this.record = new LatestRequest(frame, (/** @type {number} */ offset) => getText(`${path}?at=${offset}`));
    /** @type {LatestRequest<string, ThreadOfRun | undefined>} */
    this.thread = new LatestRequest(frame, () => threadOf(run, this.thread.value));
    this.children = new LatestRequest(frame, (/** @type {string} */ _) => childrenOf(run.runId));
    // The key says whether the run has its first event, which holds the input. The request can fail for a retry, whose
    // first run may have been deleted.
    this.input = new LatestRequest(frame, (/** @type {boolean} */ _) => inputOf(run), logOnly);
    // The tokens and the cost of the run, also with its children. `paced` puts pauses between the requests. If they
    // fail for good, the view does without these numbers.
    /** @type {LatestRequest<string, RunUsage>} */
    this.usage = new LatestRequest(
      frame,
      paced(() => get(`${path}/usage`)),
      logOnly,
    );
  }
}

/**
 * Loads the state of a run's branch as JSON text. `note` says why it can lack what earlier runs have set.
 * @param {string} path of the run
 * @param {number} offset
 * @returns {Promise<{text: string | undefined, note?: string}>}
 */
async function stateAt(path, offset) {
  try {
    const response = await getText(`${path}/state?scope=branch&at=${offset}`);
    return { text: fieldText(response, "state"), note: gapNote(JSON.parse(response)) };
  } catch (e) {
    if (!lacksThread(e)) throw e;
    const text = fieldText(await getText(`${path}/state?scope=run&at=${offset}`), "state");
    return { text, note: "Your key or ticket may not read the thread." };
  }
}

/**
 * Says which runs a branch lacks, if any.
 * @param {{missingRunId?: string, deletedRuns?: number}} branch
 * @returns {string | undefined}
 */
function gapNote({ missingRunId, deletedRuns }) {
  if (missingRunId) return `The thread does not have the run ${missingRunId}.`;
  return deletedRuns ? "The thread does not have all earlier runs any more." : undefined;
}

/**
 * Loads the thread of a run, for its interrupts and its active run. The query keeps the rest of the response small.
 * @param {Run} run
 * @param {ThreadOfRun | undefined} last what was loaded before
 * @returns {Promise<ThreadOfRun | undefined>}
 */
async function threadOf({ runId, threadId }, last) {
  try {
    /** @type {Thread} */
    const thread = await getExact(`${threadPath(threadId)}?messages=false&limit=1`);
    const ofRun = thread.interrupts.filter((entry) => entry.runId === runId).map((entry) => ({ ...entry, threadId }));
    const current = last?.thread.cursor === thread.cursor ? last.interrupts : [];
    return { thread, interrupts: await withOutcomes(ofRun, current) };
  } catch (e) {
    if (lacksThread(e)) return undefined; // this user can see the run, but not its thread
    throw e;
  }
}

/**
 * Handles a lasting failure of a request that the view can do without.
 * @param {unknown} error
 */
export const logOnly = (error) => console.info(error);
