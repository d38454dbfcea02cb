// Some frontends post their whole list of messages with each request. `planOf` compares such a list with the thread,
// and plans the next run, but does no I/O. This file reads what it needs, and calls it. Usually the list only adds a
// message to the newest branch, which the caller has read already, and nothing more is read.
import { wasDeleted } from "../cluster/deleted-thread-check.js";
import { readToolCalls } from "../cluster/pending-call-reads.js";
import { hasMessage } from "../conversation/turns.js";
import { planOf } from "../conversation/posted-messages-plan.js";
import { queuedIn } from "../conversation/posted-queue-edits.js";
import { readVersions } from "./posted-messages-branch-reads.js";
/** @import { ThreadState, List, Rules, Version } from "../conversation/posted-messages-plan.js" */
/** @import { Branch, Json, Nodes, Thread } from "../types.js" */

/**
 * @template {Version} V
 * @typedef {Object} PlanInputs what the caller has read already, and how it converts a branch
 * @property {Thread} thread
 * @property {Branch} newest
 * @property {(branch: Branch) => V} convert converts a branch to the frontend's format
 * @property {(version: V) => Promise<Json[]>} [edit] returns the messages of a version with the changes that the app
 *   has made to them, for example with `setMessages`
 * @property {AbortSignal} [signal]
 */

/**
 * @template {Version} V
 * @param {Nodes} nodes
 * @param {List} list
 * @param {Rules} rules for this kind of frontend
 * @param {PlanInputs<V>} inputs
 */
export async function readPlan(nodes, list, rules, inputs) {
  const { thread, convert, edit, signal } = inputs;
  const newest = convert(inputs.newest);

  // A list that repeats or edits a queued message concerns only the queue.
  if (hasMessage(queuedIn(thread), list.sending.at(-1)?.id)) return planOf(list, { thread, newest }, rules);

  // With a new message, the user may have gone back to an earlier turn. If that is on another branch, `followed` has
  // it.
  const versions = list.sending.length > 0 ? await readVersions(nodes, list, rules, inputs, newest) : {};
  /** @type {ThreadState<V>} */
  const state = { thread, newest, ...versions };
  state.edited = await edit?.(state.followed ?? newest);
  // An empty thread imports the list's earlier messages. That must not bring a deleted chat back.
  state.isDeleted = list.oldChat && newest.logged.length === 0 && (await wasDeleted(nodes, thread, signal));
  const plan = planOf(list, state, rules);

  // The list can have tool results for the branch that the new run continues. Some are allowed only if the agent has
  // left their calls to the frontend, which the tool history tells. In that case, read it and plan again.
  if (plan.results.length === list.resultsFor(plan.parent).length) return plan;
  return planOf(list, { ...state, calls: await readToolCalls(nodes, plan.parent.branch, { signal }) }, rules);
}
