// Turns one request of a chat into a run. The chat transport (in the browser) and the route handlers (on an app's
// server) both use this. If the last message of the request is a user message, the run begins a turn, on a new branch
// if earlier messages were edited. If it is a reply, reply-continuation.js continues that turn.
//
// "Logged" messages are UI messages built from the log, and "shown" messages are those of the frontend. A "row" is a
// message that an app has saved in its own database table. A run's input copies the rows that the log lacks.
import { cancelRunsBeforeEdit, cancellingResume, cancelReplacedInQueue } from "../client/replaced-run-cancels.js";
import { branchPointAfter } from "../cluster/branch-search.js";
import { readThread } from "../cluster/thread-and-branch-reads.js";
import { claimsLevel } from "../cluster/levels.js";
import { hasCode } from "../errors.js";
import { planFor } from "./chat-request-plan.js";
import { ask, cancel } from "./chat-runs.js";
import { fromUserMessage } from "./from-ui-messages.js";
import { outputsIn } from "./frontend-decisions.js";
import { sendDecisions } from "./reply-continuation.js";
import { replyIdOf } from "./reply-identity.js";
import { withRowVersion } from "./copied-row-version.js";
import { checkAlreadyApproved } from "./stale-approvals.js";
/** @import { AskOptions, Client, Thread } from "../types.js" */
/** @import { BranchRewrite } from "./branch-rewrite.js" */
/** @import { Plan } from "./chat-request-plan.js" */
/** @import { Reply } from "./reply-identity.js" */

/**
 * @typedef {Object} ChatRequest
 * @property {string} chatId
 * @property {any[]} messages
 * @property {any[]} [shown] all messages of the frontend, if `messages` has only the last one
 * @property {AbortSignal} [signal] no run is created after it has aborted
 * @property {object} [body]
 * @property {import("./history-pagination.js").LoadedHistory} [loaded] the part of the thread that the frontend has
 * @property {AskOptions} [asking] the options for `ask`. They are set if, and only if, a route handler sends the
 *   request
 * @property {(logged: any[]) => number | undefined} [endIn] returns the index in `logged` after the last message that
 *   the frontend has. If it is set, a new user message continues from there, even if that is on an older branch
 * @property {() => any[]} [oldChat] returns the messages of an existing chat, which an empty thread imports
 * @property {(logged: any[], thread: Thread, rewrite: BranchRewrite) => Promise<any[]>} edit returns the logged
 *   messages with the frontend's edits
 */

/**
 * Creates the run for the last messages of a chat.
 * @param {Client} log
 * @param {ChatRequest} request
 * @param {Thread} [thread] if the caller has just read it
 * @returns {Promise<Reply>}
 */
export async function send(log, request, thread) {
  const last = request.messages.at(-1);
  if (!last) throw new TypeError("the chat has no message to send");
  // A request that ends with a reply brings approvals or tool outputs for that reply.
  if (last.role === "assistant") {
    const reply = await sendDecisions(log, request, thread ?? (await threadOf(log, request)));
    // No run was created. That is an error, unless the calls were approved already, for example in another tab.
    if (!reply.runId) await checkAlreadyApproved(log, request.chatId, last);
    return reply;
  }
  // A user message cancels the open interrupts. If another tab resumes one of them first, read the thread again and
  // retry.
  for (let retries = 3; ; retries--) {
    try {
      // The reply to a new user message has no parts yet.
      return { runId: await sendUserMessage(log, request, thread), messageId: replyIdOf(last), parts: [] };
    } catch (error) {
      if (retries === 0 || !hasCode(error, "interrupt_not_pending")) throw error;
      thread = undefined;
    }
  }
}

/** @type {(log: Client, request: ChatRequest) => Promise<Thread>} */
const threadOf = (log, { chatId }) => readThread(log._nodes, log._tenant.inCluster(chatId));

/**
 * Follows the plan for the last message, and returns the id of its run.
 * @param {Client} log
 * @param {ChatRequest} request
 * @param {Thread} [knownThread]
 * @returns {Promise<string>}
 */
async function sendUserMessage(log, request, knownThread) {
  const { chatId, asking, signal } = request;
  // A cluster can queue runs from `claimsLevel` on.
  const [thread, canQueue] = await Promise.all([knownThread ?? threadOf(log, request), log._level.has(claimsLevel)]);
  const plan = await planFor(log, request, thread);
  // `unqueued` has the queued runs that an edit replaces, and `repeats` is the existing run of a repeated request.
  const editsQueue = plan.unqueued.length > 0;
  let runId = plan.repeats;
  runId ??= await (editsQueue
    ? editQueued(log, request, thread, plan)
    : startTurn(log, request, thread, plan, canQueue));
  // Only `editQueued` can return no id. It has then cancelled queued runs.
  if (!runId) return sendUserMessage(log, request); // the queue has changed, so plan again
  // After an edit, the replaced runs may still be open. They are cancelled only if the app has chosen the `onBusy` mode
  // "interrupt". A repeated request cancels them, too, because the first request may have failed at this point.
  if (asking?.onBusy === "interrupt" && (plan.replaces || plan.repeats || editsQueue))
    await cancelRunsBeforeEdit(log, { runId, threadId: chatId }, signal);
  return runId;
}

/**
 * Replaces a user message that still waits in the queue. Usually this only cancels the replaced runs, and returns
 * undefined: the caller must then plan again. It returns an id if the edit has got its run at once.
 * @type {(log: Client, request: ChatRequest, thread: Thread, plan: Plan) => Promise<string | undefined>}
 */
function editQueued(log, request, thread, { unqueued }) {
  const last = request.messages.at(-1);
  const [{ messages }] = unqueued;
  const editedAt = messages.findIndex(({ id }) => id === last.id);
  const kept = messages.slice(0, editedAt);
  return cancelReplacedInQueue(thread, unqueued, {
    ask: (branchPoint) => ask(log, request, { messages: [...kept, fromUserMessage(last)] }, branchPoint),
    cancel: (runId) => cancel(log, runId, request.signal),
  });
}

/**
 * Creates the run for a user message. It appends to the branch, or begins a new one.
 *
 * The input ends with the user message, and the frontend's tool outputs come before it. Its order is:
 *   - On the same branch: outputs for the logged reply, copied rows, outputs for the last row, the user message.
 *   - On a new branch: copied messages and rows, outputs for the logged reply, outputs for the last row, the user
 *     message.
 * Usually all but the user message are absent.
 * @type {(log: Client, request: ChatRequest, thread: Thread, plan: Plan, canQueue: boolean) => Promise<string>}
 */
async function startTurn(log, request, thread, { parent, before, results, added, replaces, dismissed }, canQueue) {
  // In the plan, `parent` is the branch to continue (a `BranchRewrite`), `before` has the messages that stay, and
  // `added` the new ones. `results` has the frontend's tool outputs, and `dismissed` the interrupts to cancel.
  // `replaces` says that the newest branch loses turns, as after an edit.
  const { asking, shown = [] } = request;
  const previous = before.at(-1);
  // `parent.to` returns the input that turns the branch into this conversation. It has a `branchPoint` if logged
  // messages change.
  const { messages, branchPoint } = await parent.to([...before, ...added]);
  // The outputs of the frontend's tools must follow their calls. On a new branch, `messages` has the copies of those
  // calls, so the outputs go just before the user message (-1). Otherwise the calls are logged, and they go first (0).
  messages.splice(branchPoint ? -1 : 0, 0, ...results);
  // If the previous message is a reply that the log lacks, it is a row. The frontend can have outputs for it, too.
  if (previous?.role === "assistant" && !parent.logged.includes(previous))
    messages.splice(-1, 0, ...withRowVersion(outputsIn(shown, previous), thread));
  // A plain new message waits in the queue. A replacement, or a cluster without queues, needs a fixed parent run: the
  // last one of the branch. `branchPoint`, if there is one, is used instead of both.
  const appended =
    canQueue && !replaces ? { onBusy: /** @type {const} */ ("enqueue") } : branchPointAfter(parent.branch);
  return ask(
    log,
    request,
    { messages, resume: cancellingResume(dismissed) },
    { ...(branchPoint ?? appended), ...(asking && { onBusy: asking.onBusy }) },
  );
}
