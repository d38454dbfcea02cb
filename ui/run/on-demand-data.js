// The data of a run that only some parts of the run view need. Each value is a LatestRequest: it is loaded when a
// drawing first calls its `want(key)`, and again when the key changes. A loader with the parameter `_` does not need
// the key for its request.
import { getExact, getText, lacksThread, Problem, runPath, threadPath } from "../api/request.js";
import { LatestRequest, paced } from "../api/latest-request.js";
import { fieldText } from "../text/json.js";
import { childrenOf, tokensWithChildren } from "./related-runs.js";
import { inputOf } from "./input-and-result.js";
import { callsAcrossRuns } from "./calls-across-runs.js";

/** @import { Frame, Interrupt, Run } from "../types.d.ts" */

const interruptPollMs = 5000;

export class OnDemandData {
  /**
   * @param {Frame} frame
   * @param {Run} run
   */
  constructor(frame, run) {
    const path = runPath(run.runId);
    this.state = new LatestRequest((/** @type {number} */ offset) => stateAt(path, offset), frame.draw, frame.fail);
    // The key begins with "open" if the run has ended with a call that has no result.
    this.callsAcrossRuns = new LatestRequest(
      paced((key) => callsAcrossRuns(run, key.startsWith("open"))),
      frame.draw,
      logOnly,
    );
    /** The run itself at an offset, as JSON text. */
    this.record = new LatestRequest(
      (/** @type {number} */ offset) => getText(`${path}?at=${offset}`),
      frame.draw,
      frame.fail,
    );
    this.interrupts = new LatestRequest((/** @type {string} */ _) => interruptsOf(run), frame.draw, frame.fail);
    // An open interrupt can expire, or somebody else can decide on it. Neither adds an event to this run.
    setInterval(() => {
      if (document.hidden) return;
      if (this.interrupts.value?.some((i) => i.status === "pending")) this.interrupts.reload();
    }, interruptPollMs);
    this.children = new LatestRequest((/** @type {string} */ _) => childrenOf(run.runId), frame.draw, frame.fail);
    // The key says whether the run has its first event, which holds the input. The request can fail for a retry, whose
    // first run may have been deleted.
    this.input = new LatestRequest((/** @type {boolean} */ _) => inputOf(run), frame.draw, logOnly);
    // The tokens of the run together with its children. `paced` puts pauses between the requests. They fail on an older
    // node, which does not have the route.
    this.familyTokens = new LatestRequest(
      paced(() => tokensWithChildren(run.runId)),
      frame.draw,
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
    const text = fieldText(await getText(`${path}/state?at=${offset}`), "state");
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
 * Loads the interrupts of a run from its thread. The query keeps the rest of the response small.
 * @param {Run} run
 * @returns {Promise<Interrupt[]>}
 */
async function interruptsOf({ runId, threadId }) {
  try {
    const thread = await getExact(`${threadPath(threadId)}?messages=false&limit=1`);
    return thread.interrupts.filter((/** @type {Interrupt} */ i) => i.runId === runId);
  } catch (e) {
    if (e instanceof Problem && e.status === 403) return []; // this user can see the run, but not its thread
    throw e;
  }
}

/**
 * Handles the failure of a request that the view can do without.
 * @param {unknown} error
 */
export const logOnly = (error) => console.info(error);
