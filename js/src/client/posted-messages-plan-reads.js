// Some frontends post their whole list of messages with each request. conversation/posted-messages-plan.js compares
// such a list with the thread, and returns a plan: which messages stay, which are new, and which runs are replaced. It
// does no I/O. This module reads what the plan needs.
//
// A `Version` is a branch of the thread, together with its messages in the format of the list (`logged`).
//
// A `List` is the posted list. `sending` has its last messages, which the user is sending now. The *end* of the list is
// its last turn before those. `endIn(messages)` returns the position of that end in some messages, or undefined if they
// lack it. `shownRunId` is the last run that the frontend has received.
//
// Frontends differ, and `Rules` says how:
// - `removesTurns`: a list can lack the last turns of the thread. They are removed "always", "never", or "ifShown",
//   which means only if this frontend has received them.
// - `resultsForCalls`: the frontend may send results for all "open" tool calls, or only for the "pending" ones, which
//   the agent has left to it.
import { findBranch } from "../cluster/branch-search.js";
import { wasDeleted } from "../cluster/deleted-thread-check.js";
import { readBranch } from "../cluster/thread-and-branch-reads.js";
import { readRun, runPath } from "../cluster/api-paths.js";
import { hasMessage } from "../conversation/turns.js";
import { planOf } from "../conversation/posted-messages-plan.js";
import { queuedIn } from "../conversation/posted-queue-edits.js";
import { fallback } from "../errors.js";
/** @import { ThreadState, List, Rules, Version } from "../conversation/posted-messages-plan.js" */
/** @import { Branch, Json, Nodes, Thread } from "../types.js" */

/**
 * @template {Version} V
 * @typedef {Object} PlanInputs what the caller has read already, and how it converts a branch
 * @property {Thread} thread
 * @property {Branch} newest
 * @property {(branch: Branch) => V} convert gives a branch the format of the list
 * @property {(version: V) => Promise<Json[]>} [edit] returns the messages of a version with the changes that the app
 *   has made to them, for example with `setMessages`
 * @property {AbortSignal} [signal]
 */

/**
 * Reads what `planOf` needs to know about the thread, and returns the plan of a list. For a new message at the end of
 * the newest branch, it reads nothing more.
 * @template {Version} V
 * @param {Nodes} nodes
 * @param {List} list
 * @param {Rules} rules
 * @param {PlanInputs<V>} inputs
 */
export async function readPlan(nodes, list, rules, inputs) {
  const { thread, convert, edit, signal } = inputs;
  const newest = convert(inputs.newest);

  // The last message is in the thread's queue already, so the request repeats or edits a queued message. Other branches
  // do not matter for that.
  if (hasMessage(queuedIn(thread), list.sending.at(-1)?.id)) return planOf(list, { thread, newest }, rules);

  // With a new message, the user may have gone back to an earlier turn, which can be on another branch.
  const versions = list.sending.length > 0 ? await readVersions(nodes, list, rules, inputs, newest) : {};
  /** @type {ThreadState<V>} */
  const state = { thread, newest, ...versions };
  state.edited = await edit?.(state.followed ?? newest);
  // An empty thread imports the earlier messages of the list, if the list offers them with `oldChat`. But if the
  // thread is empty because it was deleted, an import would bring the deleted chat back.
  state.isDeleted = list.oldChat && newest.logged.length === 0 && (await wasDeleted(nodes, thread, signal));
  const plan = planOf(list, state, rules);

  // The list can also have results for the open tool calls of `plan.parent`, the version that the new run continues.
  // The plan is final if it has none, or if the rule allows results for all open calls.
  const { runIds, interrupts } = plan.parent.branch;
  if (rules.resultsForCalls === "open" || list.resultsFor(plan.parent).length === 0) return plan;
  // With the rule "pending", the plan must know which calls the agent has left to the frontend. So read the tool
  // history and plan again. Its brief form lacks the run of each call, which is needed to match calls with interrupts.
  const brief = interrupts.length === 0;
  const { toolCalls } = await nodes.json(
    runPath(runIds[runIds.length - 1], `/tools?scope=branch&brief=${brief}&consistency=linearizable`),
    { signal },
  );
  return planOf(list, { ...state, calls: toolCalls }, rules);
}

/**
 * Finds the branches on which the user may have gone back to an earlier turn:
 * - `shown` is the branch that the frontend has loaded. It is absent if it is not needed, or if there is none.
 * - `followed` is the branch that has the end of the list. It is absent if no search was made, or if none was found.
 *
 * For example, a tab has loaded the turns 1, 2a and 3a. Another tab edits turn 2, so `newest` is 1, 2b. The first tab
 * then posts 1, 2a and a new message, so the end of the list is 2a.
 * - With the rule "ifShown", `shown` is 1, 2a, 3a. It has the end, so no search is made.
 * - With "always", `shown` is not needed. The search finds 1, 2a, 3a, which becomes `followed`.
 * @template {Version} V
 * @param {Nodes} nodes
 * @param {List} list
 * @param {Rules} rules
 * @param {PlanInputs<V>} inputs
 * @param {V} newest
 * @returns {Promise<{ shown?: V, followed?: V }>}
 */
async function readVersions(nodes, { sending, shownRunId, endIn }, { removesTurns }, { thread, convert }, newest) {
  const versionOf = (/** @type {Branch | undefined} */ branch) => {
    if (branch === newest.branch) return newest;
    return branch && convert(branch);
  };
  const hasEnd = (/** @type {V | undefined} */ version) => version !== undefined && endIn(version.logged) !== undefined;
  const findVersionWithEnd = async () =>
    versionOf(await findBranch(nodes, thread, newest.branch, (branch) => hasEnd(versionOf(branch))));

  // With the rule "always", the new message follows the end of the list, whatever the frontend has loaded.
  if (removesTurns === "always") {
    // If that end still waits in the queue, no branch has it, and the new message just joins the queue. `convert` takes
    // only branches, so the queued messages are wrapped in one.
    const endsInQueue = !hasEnd(newest) && hasEnd(convert({ messages: queuedIn(thread), interrupts: [], runIds: [] }));
    return endsInQueue ? {} : { followed: await findVersionWithEnd() };
  }

  // There is nothing to search for if the frontend has received no run, or if the newest branch has the last message.
  // In the second case, the id of that message gives the position of the edit.
  if (!shownRunId || hasMessage(newest.logged, sending.at(-1)?.id)) return {};

  // The frontend's last run may have been deleted. If the list has one new message, the newest branch counts as the
  // loaded one, so that the user can still remove turns from it. If the list has several, the first of them may be the
  // message of the deleted run. Then no branch counts as loaded.
  const branchIfDeleted = sending.length === 1 ? newest.branch : undefined;
  const branch = await readShownBranch(nodes, thread, newest.branch, shownRunId).catch(
    fallback(branchIfDeleted, "run_not_found", "run_deleted"),
  );
  const shown = versionOf(branch);
  return { shown, followed: shown && !hasEnd(shown) ? await findVersionWithEnd() : undefined };
}

/**
 * Returns the branch of the last run that a frontend has received, or undefined if that run is of another thread.
 *
 * A run has no branch while it is queued, or if it was skipped (it has left the queue without starting). If such a run
 * was an edit, this returns the newest branch, so that the next message repeats the edit. Otherwise it returns
 * undefined.
 * @param {Nodes} nodes
 * @param {Thread} thread
 * @param {Branch} newest
 * @param {string} runId
 */
async function readShownBranch(nodes, thread, newest, runId) {
  if (runId === thread.runs[0]?.runId) return newest;
  const { threadId, skipped, wait, parentRunId } =
    thread.queued?.find((run) => run.runId === runId) ?? (await readRun(nodes, runId));
  if (threadId !== thread.threadId) return undefined;
  // A run that waits for "thread" is still queued. A queued or skipped run names its parent if it is an edit.
  if (skipped || wait?.for === "thread") return parentRunId ? newest : undefined;
  return readBranch(nodes, thread, { runId });
}
