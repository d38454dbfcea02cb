// The actions that a user can apply to all runs of a filter: cancel and retry. Each says which runs it changes, in
// which order, and with which request.
import { get, Problem, runPath, send } from "../api/request.js";

/** @import { Run } from "../types.d.ts" */

/**
 * @typedef {Pick<Run, "runId" | "pendingInterrupts" | "startedAt" | "wait" | "callerRunId" | "deferOn" | "retryOf">}
 *   ListedRun
 */

/**
 * @typedef {object} Action
 * @property {string} verb the label of its button
 * @property {string} changedLabel the word for a run that it has changed
 * @property {string} unchangedLabel the words for a run that did not need it
 * @property {string} effect the explanation in the dialog that asks for confirmation
 * @property {boolean} [leavesInterruptsOpen] the dialog offers to cancel open interrupts, too. By default they stay
 * @property {string[]} statuses of the runs that it can change
 * @property {(runs: ListedRun[], query: URLSearchParams) => ListedRun[][]} rounds
 *   selects the runs to change, and groups them into rounds. A round ends before the next begins
 * @property {(runId: string) => Promise<boolean>} [check] asks the node whether `send` would change the run. It throws
 *   the refusal that `send` would get
 * @property {(runId: string, withInterrupts: boolean) => Promise<boolean>} send
 *   reports whether it has changed the run. It is safe to retry
 */

/** @type {Action[]} */
export const actions = [
  {
    verb: "Cancel",
    changedLabel: "cancelled",
    unchangedLabel: "had ended",
    statuses: ["running"],
    leavesInterruptsOpen: true,
    effect:
      "Waiting runs end at once, and hosts are asked to end theirs. A cancel also reaches the children of a run. Deferred children still run, because they clean up.",
    rounds: cancelRounds,
    send: cancelRun,
  },
  {
    verb: "Retry",
    changedLabel: "retried",
    unchangedLabel: "retried before",
    statuses: ["failed", "lost"],
    effect:
      "Each failed or lost run continues in a new run. Finished steps do not run again. Children continue with the retry of their caller. A retry can keep a failure, and then end with its old error. The page of that retry names the steps, and can try them again.",
    rounds: retryRounds,
    check: async (runId) => !(await get(`${runPath(runId)}/retry`)).retriedAs,
    // 201 means a new retry. With 200, the retry existed already.
    send: async (runId) => (await request(runId, "retry", {})) === 201,
  },
];

/** The node's own texts for these refusals of a retry name the option force, which only the page of a run offers. */
const needsForce = "Its page can still retry it";
const refusalTexts = new Map([
  ["thread_moved_on", "its thread has gone on after it"],
  ["later_step", `a step after its failure may have undone earlier work. ${needsForce}`],
  ["cleaned_up", `a deferred child has started. ${needsForce}`],
  ["child", `the child that has failed it cannot be retried. ${needsForce}`],
]);

/**
 * Says why the cluster does not change a run.
 * @param {Problem} refusal
 */
export const whyRefused = ({ body, message }) => refusalTexts.get(body?.reason) ?? message;

/**
 * Returns those of an action's statuses that the list's filter lets through. The filter `status` allows only that
 * status. The filter `wait` allows only "running", because it selects open runs without a host.
 * @param {Action} action
 * @param {URLSearchParams} query
 */
export const statusesOf = (action, query) =>
  action.statuses.filter((s) => (query.get("status") ?? s) === s && (s === "running" || !query.has("wait")));

/**
 * The end of one run must not start work in another. It could free a thread or a concurrency slot, or fail the call of
 * its caller. So the order is: runs in a thread's queue, other runs that wait, runs that work, and then the children of
 * all these.
 * @param {ListedRun[]} runs
 */
function cancelRounds(runs) {
  // Deferred children (`deferOn`) clean up after their caller, so they are not cancelled.
  const chosen = runs.filter((run) => !run.deferOn);
  const ids = new Set(chosen.map((run) => run.runId));
  const roundOf = (/** @type {ListedRun} */ run) => {
    if (ids.has(run.callerRunId ?? "")) return "child";
    if (!run.wait) return "working";
    return run.wait.for === "thread" ? "queued" : "waiting";
  };
  return ["queued", "waiting", "working", "child"].map((round) => chosen.filter((run) => roundOf(run) === round));
}

/** @type {Action["send"]} */
function cancelRun(runId, withInterrupts) {
  // `questions` is the API's word for interrupts.
  const body = { reason: "cancelled on the web page", questions: withInterrupts || undefined };
  return request(runId, "cancel", body).then(
    () => true,
    (e) => {
      if (e instanceof Problem && ["run_ended", "run_deleted", "run_not_found"].includes(e.code ?? "")) return false;
      throw e;
    },
  );
}

/**
 * Retries need only one round, the oldest run first. A run is left out if its retry is in the list, too. So is a child,
 * which continues with the retry of its caller, unless the user has filtered for the children of one run.
 * @param {ListedRun[]} runs
 * @param {URLSearchParams} query
 */
function retryRounds(runs, query) {
  const retriedIds = new Set(runs.map((run) => run.retryOf));
  const chosen = runs.filter((run) => !retriedIds.has(run.runId) && (!run.callerRunId || query.has("callerRunId")));
  return [chosen.sort((a, b) => a.startedAt - b.startedAt)];
}

/**
 * Posts to a route of a run, and returns the status of the response.
 * @param {string} runId
 * @param {string} route the last part of the path
 * @param {object} body
 */
async function request(runId, route, body) {
  const response = await send(`${runPath(runId)}/${route}`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(body),
  });
  await response.text();
  return response.status;
}
