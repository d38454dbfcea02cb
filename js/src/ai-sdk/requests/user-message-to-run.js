// Creates the run for a request that ends with a user message. A plan (chat-request-plan.js) compares the request with
// the thread. For example, the log has the user message u1 and its reply a1:
//
//   the request sends                     what happens
//   a new u2                              a run with u2 follows a1
//   the same u2 again                     nothing: its run exists
//   an edited u1                          a run with the new u1 begins a branch
//   an edit of u2, which is still queued  the queued run is cancelled, and another one gets the edit
import { cancelRunsBeforeEdit, cancellingResume, cancelReplacedInQueue } from "../../client/replaced-run-cancels.js";
import { branchPointAfter } from "../../cluster/branch-point.js";
import { planFor, threadOf } from "./chat-request-plan.js";
import { ask, cancel } from "./chat-runs.js";
import { fromUserMessage } from "../messages/from-ui-messages.js";
import { outputsIn } from "./frontend-decisions.js";
import { withRowVersion } from "../routes/copied-row-version.js";
/** @import { Client, Thread } from "../../types.js" */
/** @import { Plan } from "./chat-request-plan.js" */
/** @import { ChatRequest } from "./chat-request-to-run.js" */

/**
 * Returns the id of the run that has the last message of the request.
 * @param {Client} log
 * @param {ChatRequest} request
 * @param {Thread} [knownThread]
 * @returns {Promise<string>}
 */
export async function sendUserMessage(log, request, knownThread) {
  const { chatId, routeOptions, signal } = request;
  const thread = knownThread ?? (await threadOf(log, request));
  const plan = await planFor(log, request, thread);
  const editsQueue = plan.queuedToCancel.length > 0;
  let runId = plan.repeats; // the existing run of a repeated request
  runId ??= await (editsQueue ? editQueued(log, request, thread, plan) : startTurn(log, request, thread, plan));
  // Only `editQueued` can return no id. It has then cancelled queued runs.
  if (!runId) return sendUserMessage(log, request); // the queue has changed, so plan again
  // After an edit, the replaced runs may still be open. They are cancelled only if the app has chosen the `onBusy` mode
  // "interrupt". A repeated request cancels them, too, because the first request may have failed at this point.
  if (routeOptions?.onBusy === "interrupt" && (plan.replaces || plan.repeats || editsQueue))
    await cancelRunsBeforeEdit(log, { runId, threadId: chatId }, signal);
  return runId;
}

/**
 * Replaces a user message that still waits in the queue. Usually this only cancels the replaced runs, and returns
 * undefined: the caller must then plan again. It returns an id if the edit has got its run at once.
 * @type {(log: Client, request: ChatRequest, thread: Thread, plan: Plan) => Promise<string | undefined>}
 */
function editQueued(log, request, thread, { queuedToCancel: replacedRuns }) {
  const last = request.messages.at(-1);
  const [{ messages }] = replacedRuns;
  const editedAt = messages.findIndex(({ id }) => id === last.id);
  const kept = messages.slice(0, editedAt);
  return cancelReplacedInQueue(thread, replacedRuns, {
    ask: (branchPoint) => ask(log, request, { messages: [...kept, fromUserMessage(last)] }, branchPoint),
    cancel: (runId) => cancel(log, runId, request.signal),
  });
}

/**
 * Creates the run that appends the user message to the branch, or begins a new branch with it.
 * @type {(log: Client, request: ChatRequest, thread: Thread, plan: Plan) => Promise<string>}
 */
async function startTurn(log, request, thread, { parent, before, results, added, replaces, dismissed }) {
  const { routeOptions, shown = [] } = request;
  const previous = before.at(-1);
  const { messages, branchPoint } = await parent.to([...before, ...added]);

  // The outputs of the frontend's tools must follow their calls. On a new branch, `messages` has the copies of those
  // calls, so the outputs go just before the user message. Otherwise the calls are logged, and the outputs go first.
  messages.splice(branchPoint ? -1 : 0, 0, ...results);
  // A previous reply that the log lacks is a row of the app's own table. The frontend can have outputs for it, too.
  // `withRowVersion` marks them, so that the app does not drop the next save of that row as outdated.
  if (previous?.role === "assistant" && !parent.logged.includes(previous))
    messages.splice(-1, 0, ...withRowVersion(outputsIn(shown, previous), thread));

  // A plain new message waits in the queue. A replacement needs a fixed parent run.
  const atEndOfBranch = replaces ? branchPointAfter(parent.branch) : { onBusy: /** @type {const} */ ("enqueue") };
  return ask(
    log,
    request,
    { messages, resume: cancellingResume(dismissed) },
    { ...(branchPoint ?? atEndOfBranch), ...(routeOptions && { onBusy: routeOptions.onBusy }) },
  );
}
