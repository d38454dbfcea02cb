// Some frontends post their whole list of messages with each request. conversation/posted-messages-plan.js compares
// such a list with the thread, and returns a plan: which messages stay, which are new, and which runs are replaced. It
// does no I/O. This module reads what the plan needs, and cancels the runs that the plan replaces.
//
// A `Version` is a branch of the thread, together with its messages in the format of the list (`logged`).
import { findBranch } from "../cluster/branch-search.js";
import { wasDeleted } from "../cluster/deleted-thread-check.js";
import { readBranch, readThread } from "../cluster/history.js";
import { changesLevel } from "../cluster/levels.js";
import { readRun, runPath } from "../cluster/nodes.js";
import { hasMessage, planOf, queuedIn } from "../conversation/posted-messages-plan.js";
import { fallback } from "../errors.js";
/** @import { ThreadState, List, Queued, Rules, Version } from "../conversation/posted-messages-plan.js" */
/** @import { AskOptions, Branch, Client, Json, Nodes, Thread } from "../types.js" */

/**
 * @template {Version} V
 * @typedef {Object} PlanInputs what the caller has read already, and how it converts a branch
 * @property {Thread} thread
 * @property {Branch} newest
 * @property {(branch: Branch) => V} convert gives a branch the format of the list
 * @property {(version: V) => Promise<Json[]>} [edit] returns the `edited` messages of the thread's state
 * @property {AbortSignal} [signal]
 */

/**
 * Returns the plan of a list. For a new message at the end of the newest branch, it reads nothing more.
 * @template {Version} V
 * @param {Nodes} nodes
 * @param {List} list
 * @param {Rules} rules
 * @param {PlanInputs<V>} inputs
 */
export async function readPlan(nodes, list, rules, inputs) {
  const { thread, convert, edit, signal } = inputs;
  const newest = convert(inputs.newest);
  if (hasMessage(queuedIn(thread), list.sending.at(-1)?.id)) return planOf(list, { thread, newest }, rules);
  const versions = list.sending.length > 0 ? await readVersions(nodes, list, rules, inputs, newest) : {};
  /** @type {ThreadState<V>} */
  const state = { thread, newest, ...versions };
  state.edited = await edit?.(state.followed ?? newest);
  state.isDeleted = list.oldChat && newest.logged.length === 0 && (await wasDeleted(nodes, thread, signal));
  const plan = planOf(list, state, rules);
  const { runIds, interrupts } = plan.parent.branch;
  if (rules.resultsForCalls === "open" || list.resultsFor(plan.parent).length === 0) return plan;
  // The list has results of tools. The tool history shows which calls were left to the frontend.
  const brief = interrupts.length === 0; // only the full form names the run of a call
  const { toolCalls } = await nodes.json(
    runPath(runIds[runIds.length - 1], `/tools?scope=branch&brief=${brief}&consistency=linearizable`),
    { signal },
  );
  return planOf(list, { ...state, calls: toolCalls }, rules);
}

/**
 * Finds the branches to which a list can return: the one that the frontend has loaded (`shown`), and the one that has
 * the end of the list (`followed`).
 * @template {Version} V
 * @param {Nodes} nodes
 * @param {List} list
 * @param {Rules} rules
 * @param {PlanInputs<V>} reading
 * @param {V} newest
 * @returns {Promise<{ shown?: V, followed?: V }>}
 */
async function readVersions(nodes, { sending, shownRunId, endIn }, { removesTurns }, { thread, convert }, newest) {
  const versionOf = (/** @type {Branch | undefined} */ branch) => {
    if (branch === newest.branch) return newest;
    return branch && convert(branch);
  };
  const hasEnd = (/** @type {V | undefined} */ version) => version !== undefined && endIn(version.logged) !== undefined;
  const search = async () =>
    versionOf(await findBranch(nodes, thread, newest.branch, (branch) => hasEnd(versionOf(branch))));
  if (removesTurns === "always") {
    const followsQueue = !hasEnd(newest) && hasEnd(convert({ messages: queuedIn(thread), interrupts: [], runIds: [] }));
    return followsQueue ? {} : { followed: await search() };
  }
  if (!shownRunId || hasMessage(newest.logged, sending.at(-1)?.id)) return {};
  // The frontend's last run can be deleted. A list with one new message is then compared with the newest branch, so it
  // can still cut turns. With several, an earlier message without a reply can be that of the deleted run.
  const ifDeleted = sending.length === 1 ? newest.branch : undefined;
  const branch = await shownBranch(nodes, thread, newest.branch, shownRunId).catch(
    fallback(ifDeleted, "run_not_found", "run_deleted"),
  );
  const shown = versionOf(branch);
  return { shown, followed: shown && !hasEnd(shown) ? await search() : undefined };
}

/**
 * Returns the branch of the last run that a frontend has got. A queued or skipped run has no branch. If such a run was
 * an edit, this returns the newest branch, so that the next message repeats the edit.
 * @param {Nodes} nodes
 * @param {Thread} thread
 * @param {Branch} newest
 * @param {string} runId
 */
async function shownBranch(nodes, thread, newest, runId) {
  if (runId === thread.runs[0]?.runId) return newest;
  const { threadId, skipped, wait, parentRunId } =
    thread.queued?.find((run) => run.runId === runId) ?? (await readRun(nodes, runId));
  if (threadId !== thread.threadId) return undefined;
  if (skipped || wait?.for === "thread") return parentRunId ? newest : undefined;
  return readBranch(nodes, thread, { runId });
}

/**
 * Cancels the queued runs that an edit replaces, and resolves with undefined. The caller must then plan again.
 *
 * Nothing must be cancelled for an invalid request, or for a retry whose run exists already. So this first sends the
 * edit with `onBusy: "reject"`. If that returns a run instead of `thread_busy`, this resolves with the run's id.
 * @param {Thread} thread
 * @param {Queued[]} replaced
 * @param {{ ask: (options: AskOptions) => Promise<string>, cancel: (runId: string) => Promise<unknown> }} requests
 */
export async function unqueue({ runs, queued = [] }, replaced, { ask, cancel }) {
  // If the queue has run empty meanwhile, the edit begins a branch where the first replaced run began.
  const [first] = replaced;
  const parentRunId = first.parentRunId ?? (queued[queued.indexOf(first) - 1] ?? runs[0])?.runId;
  const point = parentRunId === first.runId ? { newBranch: true } : { parentRunId };
  const createdRunId = await ask({ ...point, onBusy: "reject" }).catch(fallback(undefined, "thread_busy"));
  if (createdRunId) return createdRunId;
  // The newest run is cancelled first, so that none of them can start meanwhile.
  for (const { runId } of [...replaced].reverse()) await cancel(runId);
  return undefined;
}

/**
 * Cancels the runs that a queued edit replaces, the newest first. For any other run, it does nothing.
 * `onBusy: "interrupt"` is not enough: a ticket can turn it into `enqueue`, and it lets the approvals of those runs
 * reopen.
 * @param {Client} log
 * @param {{ runId: string, threadId: string }} run
 * @param {AbortSignal} [signal]
 */
export async function cancelAhead(log, { runId, threadId }, signal) {
  const { activeRun, queued = [] } = await readThread(log._nodes, log._tenant.inCluster(threadId), { signal });
  const edit = queued.find((run) => run.runId === log._tenant.inCluster(runId));
  if (!edit?.parentRunId) return;
  // The interrupt of a child must reopen, or its call cannot go on in the edit. An older cluster can only cancel the
  // run, and not its interrupts.
  const closesInterrupts = !activeRun?.callerRunId && (await log._level.has(changesLevel, signal));
  const json = closesInterrupts ? { questions: true } : {};
  for (const run of [activeRun, ...queued.slice(0, queued.indexOf(edit))].reverse()) {
    if (!run || run.runId === edit.parentRunId) return;
    await log._nodes
      .json(runPath(run.runId, "/cancel"), { method: "POST", json, signal })
      .catch(fallback(null, "run_ended"));
  }
}

/**
 * Returns the `resume` that cancels the open interrupts.
 * @param {Branch["interrupts"]} interrupts
 */
export function cancelsOf(interrupts) {
  const open = interrupts.filter(({ status }) => status === "pending" || status === "expired");
  return open.length > 0 ? open.map(({ interruptId }) => ({ interruptId, status: "cancelled" })) : undefined;
}
