// Implements `submit`, for a frontend that posts its whole conversation as a list of AG-UI messages. It compares the
// list with the thread, and creates the run for what is new or edited. conversation/posted-messages-plan.js has the
// rules.
//
// A request with decisions on interrupts goes to `sendDecisions`. Any other request gets a plan, with one of four
// outcomes: it repeats an existing run, it adds to the thread (`append`), it edits a queued message (`editQueued`), or
// it replaces earlier turns on a new branch (`replace`).
import { branchPointAfter, branchPointFor } from "../cluster/branch-search.js";
import { readBranch, readThread } from "../cluster/history.js";
import { listOf } from "../conversation/posted-messages-parser.js";
import { followsKey, hasMessage, isUser, lastTurnOf } from "../conversation/posted-messages-plan.js";
import { approves, outdatedApproval } from "../conversation/interrupt-options.js";
import { RunlogError, fallback, hasCode } from "../errors.js";
import { askAsAllowed } from "./ask.js";
import { cancelRunsBeforeEdit, cancellingResume, readPlan, cancelReplacedInQueue } from "./posted-messages-requests.js";
/** @import { List, Plan, Rules } from "../conversation/posted-messages-plan.js" */
/** @import { AskOptions, Branch, Client, Json, Nodes, SubmitOptions, Thread } from "../types.js" */

/**
 * @typedef {{ messages: readonly Json[], resume?: Json[] }} Input
 * @typedef {{ log: Client, list: List, input: Input, options: SubmitOptions }} Request
 */

/** @type {Rules} */
const rules = { removesTurns: "ifShown", resultsForCalls: "pending", dismissesInterrupts: false };

/**
 * Creates the run for the end of a frontend's list. index.d.ts describes it.
 * @param {Client} log
 * @param {Input} input
 * @param {SubmitOptions} given
 * @returns {ReturnType<Client["submit"]>}
 */
export async function submit(log, input, { shownRunId, ...options }) {
  const { _tenant: tenant } = log;
  const request = { log, input, options, list: listOf(input, tenant.inCluster(shownRunId)) };
  // A `resume` that only cancels interrupts can come with a new message or an edit, so it takes the usual path.
  const hasDecisions = options.parentRunId || input.resume?.some(({ status }) => status !== "cancelled");
  const runId = await (hasDecisions ? sendDecisions(request) : send(request));
  return tenant.received({ runId: tenant.inCluster(runId), threadId: tenant.inCluster(options.threadId) });
}

/**
 * Creates a run with the input and options of a request, some of them overridden. It returns the run's id.
 * @type {(request: Request, input: Input, options: AskOptions) => Promise<string>}
 */
const ask = async (request, input, options) => {
  const { runId } = await askAsAllowed(request.log, { ...request.input, ...input }, { ...request.options, ...options });
  return runId;
};

/**
 * Reads the thread and its newest branch, and plans what the list means for them.
 * @param {Request} request
 */
async function readAndPlan({ log, list, options }) {
  const { _nodes: nodes, _tenant: tenant } = log;
  const { threadId, parentRunId, signal } = options;
  const thread = await readThread(nodes, tenant.inCluster(threadId), { signal });
  const newest = await readBranch(nodes, thread, { signal, runId: tenant.inCluster(parentRunId || undefined) });
  if (newest.messages.some((message) => !isUser(message) && hasMessage(list.sending, message.id))) {
    throw new TypeError("runlog: a user message of submit has the id of a message with another role");
  }
  const convert = (/** @type {Branch} */ branch) => ({ branch, logged: branch.messages });
  const plan = await readPlan(nodes, list, rules, { thread, newest, signal, convert });
  return { thread, newest, plan };
}

/**
 * Carries out the plan of a list, and returns the id of its run.
 * @param {Request} request
 * @returns {Promise<string>}
 */
async function send(request) {
  const { log, list, input, options } = request;
  const { threadId, signal } = options;
  // A frontend's credential can lack the permission `read`. A list without new user messages is then sent without a
  // plan.
  const found = await (list.sending.length > 0
    ? readAndPlan(request)
    : readAndPlan(request).catch(fallback(undefined, "forbidden")));
  if (!found) return ask(request, { messages: [] }, { onBusy: input.resume?.length ? "reject" : "enqueue" });
  const { thread, newest, plan } = found;
  // `repeats` is the existing run of a repeated request. `unqueued` has the queued runs that an edit replaces, and
  // `replaces` says that the newest branch loses turns.
  let runId = plan.repeats;
  if (!runId) {
    const editsQueuedRun = plan.unqueued.length > 0;
    if (!editsQueuedRun && !plan.replaces) return append(request, thread, plan);
    runId = await (editsQueuedRun ? editQueued(request, thread, plan) : replace(request, thread, newest, plan));
  }
  // The edited runs have left the queue, so the list needs a new plan.
  if (!runId) return send(request);
  // If the run is an edit that has to wait, cancel the runs that it replaces. A retried request does this, too, because
  // the first one may have failed before it got here.
  await cancelRunsBeforeEdit(log, { runId, threadId }, signal);
  return runId;
}

/**
 * Creates a run at the end of the thread.
 * @param {Request} request
 * @param {Thread} thread
 * @param {Plan} plan
 */
async function append(request, thread, { parent, before, results, added }) {
  const { list } = request;
  // `before` is longer than the log if an empty thread imports the earlier messages of the list.
  const messages = [...before.slice(parent.logged.length), ...results, ...withFollowsKeys(added, list, thread)];
  if (list.resume?.length) return ask(request, { messages }, { onBusy: "reject" });

  // The list has only a tool result, and the plan has not accepted it while the run that made the call is still open.
  const isInLastTurn = (/** @type {{ caller: Json }} */ { caller }) => lastTurnOf(parent.logged).includes(caller);
  const hasQueue = Boolean(thread.queued?.length);
  if (messages.length === 0 && thread.activeRun && !hasQueue && list.resultsFor(parent).some(isInLastTurn)) {
    throw new RunlogError("thread_busy", "Send the result of a tool after the run that has called it has ended.");
  }

  const hasOnlyResults = added.length === 0 && results.length > 0;
  if (!hasOnlyResults || thread.activeRun || hasQueue) return ask(request, { messages }, { onBusy: "enqueue" });
  // Another tab can send the same results at the same time. The slower one is rejected, and plans again.
  return ask(request, { messages }, { onBusy: "reject" }).catch((error) =>
    hasCode(error, "thread_busy") ? send(request) : Promise.reject(error),
  );
}

/**
 * If the new messages will be queued, gives each the id of the user message before it in the list (`followsKey`).
 * @param {Json[]} added
 * @param {List} list
 * @param {Thread} thread
 */
function withFollowsKeys(added, { earlier, sending }, { activeRun }) {
  const posted = [...earlier, ...sending].filter(isUser);
  return added.map((message) => {
    const previous = posted[posted.indexOf(message) - 1];
    return activeRun && previous
      ? { ...message, metadata: { ...message.metadata, [followsKey]: previous.id } }
      : message;
  });
}

/**
 * Replaces the queued runs that the last message edits. It resolves with undefined if the list needs a new plan.
 * @param {Request} request
 * @param {Thread} thread
 * @param {Plan} plan
 */
function editQueued({ log, list: { earlier, sending }, input, options }, thread, { unqueued }) {
  const [{ messages }] = unqueued;
  const posted = [...earlier, ...sending.slice(0, -1)];
  // The messages of the first run stay up to the edited one, or else up to the first one that the list has dropped.
  let cutAt = messages.findIndex(({ id }) => id === sending.at(-1)?.id);
  if (cutAt < 0) cutAt = messages.findIndex((message) => isUser(message) && !hasMessage(posted, message.id));
  const kept = messages.slice(0, cutAt);
  return cancelReplacedInQueue(thread, unqueued, {
    async ask(point) {
      const editedInput = { ...input, messages: [...kept, sending.at(-1)], resume: undefined };
      const { runId } = await log.ask(editedInput, { ...options, ...point });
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
 * @param {Request} request
 * @param {Thread} thread
 * @param {Branch} newest
 * @param {Plan} plan
 */
async function replace(request, thread, newest, { parent: { branch }, before, results, added, dismissed }) {
  // Find the run after which the new branch begins. That run can lack some of the messages that stay (`missing`), so
  // the new run brings them again.
  const isCut = before.length < branch.messages.length;
  const { point, missing } = isCut
    ? await branchPointFor(request.log._nodes, thread, branch, before)
    : { point: branchPointAfter(branch), missing: [] };

  // Cancel the interrupts of all runs after that point, and those that the list itself cancels (`dismissed`).
  const keptRuns = "parentRunId" in point ? branch.runIds.slice(0, branch.runIds.indexOf(point.parentRunId) + 1) : [];
  const resume = cancellingResume(
    newest.interrupts.filter((entry) => !keptRuns.includes(entry.runId) || dismissed.includes(entry)),
  );
  return ask(request, { messages: [...missing, ...results, ...added], resume }, { ...point, onBusy: "interrupt" });
}

/**
 * Creates the run that resumes interrupts. It replaces no turns, because a decision belongs to its call. Results of the
 * frontend's tools can come with the decisions.
 * @param {Request} request
 */
async function sendDecisions(request) {
  const { log, list, input, options } = request;
  const { threadId, parentRunId, signal } = options;

  // If the last turn has tool results, a plan says which of them may be sent. It gets the list without its new
  // messages, so that it replaces no turns. If the thread cannot be read, the decisions go without results.
  const afterLastUserMessage = list.earlier.slice(list.earlier.findLastIndex(isUser) + 1);
  const hasResults = afterLastUserMessage.some(({ role }) => role === "tool");
  const readingResults = hasResults
    ? readAndPlan({ ...request, list: { ...list, sending: [] } }).catch(
        fallback(undefined, "forbidden", "run_not_found", "run_deleted"),
      )
    : undefined;
  // At the same time, check that an explicit parent does not lead back to a replaced branch.
  const checkingApprovals =
    parentRunId &&
    checkApprovals(log._nodes, log._tenant.inCluster(threadId), input, signal).catch(fallback(undefined, "forbidden"));
  const [found] = await Promise.all([readingResults, checkingApprovals]);
  const resume = input.resume?.map(asForwarded);
  return ask(request, { messages: [...(found?.plan.results ?? []), ...list.sending], resume }, { onBusy: "reject" });
}

/**
 * Marks a decision that edits the arguments of a call as forwarded. The client's credential can have `write`, but the
 * edit comes from a frontend, so it must not be trusted.
 * @param {Json} decision
 */
function asForwarded(decision) {
  if (decision.payload?.editedArgs === undefined) return decision;
  return { ...decision, metadata: { ...decision.metadata, "runlog.forwarded": true } };
}

/**
 * Throws if a stale frontend approves a call of a replaced branch. Its `parentRunId` would return to that branch. Such
 * an interrupt can still be open: an edit cancels only the interrupts that it has read, and the replaced run can raise
 * one just after that.
 * @param {Nodes} nodes
 * @param {string} threadId
 * @param {Input} input
 * @param {AbortSignal} [signal]
 */
async function checkApprovals(nodes, threadId, { resume }, signal) {
  const ids = resume
    ?.filter(({ status, payload }) => status === "resolved" && approves(payload))
    .map(({ interruptId }) => interruptId);
  if (!ids?.length) return;
  const thread = await readThread(nodes, threadId, { signal });
  // The newest run is always on the newest branch. So only the approvals of older runs need a look at that branch.
  const older = thread.interrupts.filter(
    ({ interruptId, interrupt, status, runId }) =>
      ids.includes(interruptId) && interrupt?.toolCallId && status === "pending" && runId !== thread.runs[0]?.runId,
  );
  if (older.length === 0) return;
  const { runIds } = await readBranch(nodes, thread, { signal });
  const replaced = older.find(({ runId }) => !runIds.includes(runId));
  if (replaced) throw outdatedApproval(replaced.interruptId);
}
