// With `submit`, a frontend posts its whole list of messages. posted-messages-plan.js compares the list with the
// thread, and makes a *plan*: which messages stay, which are new, and what to cancel.
//
// This file carries out the plan if the user has changed the conversation instead of adding to it. An edit of a queued
// message cancels queued runs. Any other edit, and a regenerated reply, begins a new branch. A *point* is the option
// that says where a new run begins: `{ parentRunId }`, or `conversationStart`.
import { branchPointAfter, branchPointFor } from "../cluster/branch-point.js";
import { hasMessage, isUser } from "../conversation/turns.js";
import { askInChat } from "./ask.js";
import { cancellingResume, cancelReplacedInQueue } from "./replaced-run-cancels.js";
import { createRun } from "./submit-request.js";
/** @import { Plan } from "../conversation/posted-messages-plan.js" */
/** @import { Branch, Thread } from "../types.js" */
/** @import { Request } from "./submit-request.js" */

/**
 * Handles a list whose last message edits a queued one.
 *
 * Usually this only cancels those runs, and resolves with undefined. The caller must then make a new plan. If the
 * cluster accepts the edit at once, it resolves with the id of the new run.
 * @param {Request} request
 * @param {Thread} thread
 * @param {Plan} plan
 */
export function editQueued({ log, list: { earlier, sending }, input, options }, thread, { queuedToCancel }) {
  const [{ messages }] = queuedToCancel;
  const posted = [...earlier, ...sending.slice(0, -1)];
  // The oldest replaced run can have several messages. They stay up to the edited one, or else up to the first user
  // message that the list has dropped.
  let cutAt = messages.findIndex(({ id }) => id === sending.at(-1)?.id);
  if (cutAt < 0) cutAt = messages.findIndex((message) => isUser(message) && !hasMessage(posted, message.id));
  const kept = messages.slice(0, cutAt);
  return cancelReplacedInQueue(thread, queuedToCancel, {
    async ask(point) {
      const editedInput = { ...input, messages: [...kept, sending.at(-1)], resume: undefined };
      const { runId } = await askInChat(log, editedInput, { ...options, ...point });
      return runId;
    },
    cancel: (runId) => log.cancel(runId, { signal: options.signal }),
  });
}

/**
 * Creates a run on another branch than the newest, and cancels the interrupts of the turns that it replaces.
 *
 * `branch` is the branch that the run continues or cuts, which need not be `newest`. `before` has its messages that
 * stay. For example, run r1 has the user message u1 and its reply a1, r2 has u2 and a2, and the user edits u2. Then
 * `before` is u1 a1, `point` is after r1, and the open interrupts of r2 are cancelled. If one run has imported all four
 * messages, `point` is the start of a new branch, and `missing` is u1 a1.
 *
 * The run also brings the `results` of the frontend's tools, and the `added` messages.
 * @param {Request} request
 * @param {Thread} thread
 * @param {Branch} newest
 * @param {Plan} plan
 */
export async function replace(request, thread, newest, { parent: { branch }, before, results, added, dismissed }) {
  // Find the run after which the new branch begins. That run can lack some of the messages that stay, so the new run
  // brings them again.
  const isCut = before.length < branch.messages.length;
  const { point, missing } = isCut
    ? await branchPointFor(request.log._nodes, thread, branch, before)
    : { point: branchPointAfter(branch), missing: [] };

  // Cancel the interrupts of all runs after that point, and those that the list itself cancels.
  const keptRuns = "parentRunId" in point ? branch.runIds.slice(0, branch.runIds.indexOf(point.parentRunId) + 1) : [];
  const resume = cancellingResume(
    newest.interrupts.filter((entry) => !keptRuns.includes(entry.runId) || dismissed.includes(entry)),
  );
  return createRun(
    request,
    { messages: [...missing, ...results, ...added], resume },
    { ...point, onBusy: "interrupt" },
  );
}
