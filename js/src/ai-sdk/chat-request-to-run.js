// Turns one request of a chat into a run. The last message of the request is either a user message, which begins a
// turn, or a reply with approvals and tool outputs, which continues a turn. The chat transport (in the browser) and the
// route handlers (on an app's server) both use this.
//
// A request can also edit or regenerate earlier messages. So `send` first makes a plan, which says which logged
// messages stay and which are new (posted-messages-plan.js). If logged messages change, the run begins a new branch.
//
// "Logged" messages are UI messages built from the log, and "shown" messages are those of the frontend. A "row" is a
// message that an app has saved in its own database table (history-import.js).
import { askAsAllowed } from "../client/ask.js";
import {
  cancelRunsBeforeEdit,
  cancellingResume,
  readPlan,
  cancelReplacedInQueue,
} from "../client/posted-messages-requests.js";
import { branchPointAfter } from "../cluster/branch-search.js";
import { conversationCacheOf } from "../cluster/conversation-cache.js";
import { ordinalOf } from "../cluster/deleted-thread-check.js";
import { readBranch, readThread } from "../cluster/history.js";
import { claimsLevel } from "../cluster/levels.js";
import { runPath } from "../cluster/nodes.js";
import { tail } from "../cluster/tail.js";
import { askedBy } from "../conversation/interrupt-options.js";
import { fallback, hasCode } from "../errors.js";
import { digest } from "../platform/digest.js";
import { fromUserMessage, resultOf } from "./from-ui-messages.js";
import { markOf, marked } from "./event-metadata.js";
import { withoutOldApprovals } from "./imported-approval-removal.js";
import { BranchRewrite } from "./branch-rewrite.js";
import { checkAlreadyApproved, checkShownCalls } from "./stale-approvals.js";
import { replyIdOf, chosenReplyIds, sameCall } from "./to-ui-messages.js";
/** @import { AskOptions, Branch, Client, Init, Nodes, RunInfo, Thread } from "../types.js" */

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
 * @property {(logged: any[]) => number | undefined} [endIn] finds the end of the frontend's list in the log. With it, a
 *   user message follows that end, on any branch
 * @property {() => any[]} [oldChat] returns the messages of an existing chat, which an empty thread imports
 * @property {(logged: any[], thread: Thread, rewrite: BranchRewrite) => Promise<any[]>} edit returns the logged
 *   messages with the frontend's edits
 * @typedef {import("../conversation/posted-messages-plan.js").Plan<BranchRewrite>} Plan
 * @typedef {Object} Reply the reply that a request of a chat streams
 * @property {string} messageId
 * @property {any[]} parts the parts that earlier runs have added to the reply
 * @property {any[]} [first] chunks to stream first, which correct the frontend's copy of the reply to `parts`
 * @property {string} [runId] the run's id in the cluster. It is absent if no run was created, because another tab has
 *   sent the same already, or has continued the chat
 * @property {number} [from] if the run has taken the user message from its inbox, the offset at which it did so
 * @property {boolean} [isSilent] whether there is nothing to stream, for example because the run has taken this user
 *   message together with the next one, and replies to both at once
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
    if (!reply.runId) await checkAlreadyApproved(log, request.chatId, last);
    return reply;
  }
  // A user message cancels the open interrupts. If another tab resumes one of them first, read the thread again and
  // retry.
  for (let retries = 3; ; retries--) {
    try {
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
 * Cancels a run, and resolves when it has ended.
 * @param {Client} log
 * @param {string} runId
 * @param {AbortSignal} [signal]
 */
export async function cancel(log, runId, signal) {
  await log.cancel(runId, { signal });
  for await (const _ of tail(log._nodes, runId, { signal, query: conversationCacheOf(log._nodes).query }));
}

/**
 * Creates a run in the thread of the chat, and returns the id that it has in the cluster.
 * @param {Client} log
 * @param {ChatRequest} request
 * @param {object} input
 * @param {AskOptions} options
 */
async function ask(log, { chatId, body, asking, signal }, input, options) {
  // `askAsAllowed` is `ask`, but it leaves out an `onBusy` that the frontend's ticket does not allow.
  const { runId } = await askAsAllowed(
    log,
    { ...input, forwardedProps: body },
    { ...asking, signal, threadId: chatId, onBusy: "reject", ...options },
  );
  // `inCluster` adds the tenant's prefix.
  return log._tenant.inCluster(runId);
}

/**
 * Plans how the request changes the thread. The rules are those of posted-messages-plan.js, applied to UI messages.
 * @param {Client} log
 * @param {ChatRequest} request
 * @param {Thread} thread
 */
async function planFor({ _nodes: nodes }, { messages, shown = messages, loaded, edit, endIn, oldChat }, thread) {
  const last = messages.at(-1);
  /** @type {import("../conversation/posted-messages-plan.js").List} */
  const list = {
    sending: last.role === "assistant" ? [] : [last],
    earlier: messages.slice(0, -1),
    oldChat,
    endIn: (logged) => endIn?.(logged),
    // Compares the last message with its copy in the queue. `answerId`, in the copy's `metadata["ai-sdk"]`, is the id
    // that was chosen for the reply.
    compare(queued) {
      if (JSON.stringify(queued.content) !== JSON.stringify(fromUserMessage(last).content)) return "edited";
      return markOf(queued).answerId === chosenReplyIds.get(last) ? "same" : "resent";
    },
    // Only the last logged reply can get tool outputs.
    resultsFor: ({ logged }) =>
      logged.slice(-1).flatMap((caller) => outputsIn(shown, caller).map((result) => ({ caller, result }))),
  };
  return readPlan(
    nodes,
    list,
    // Logged turns after the end of the list are removed only if the caller can find that end. Any open call may get an
    // output, and a user message cancels all open interrupts.
    { removesTurns: endIn ? "always" : "never", resultsForCalls: "open", dismissesInterrupts: true },
    {
      thread,
      newest: await (loaded?.read(thread) ?? readBranch(nodes, thread)),
      convert: (branch) => new BranchRewrite(nodes, thread, branch),
      edit: (rewrite) => edit(rewrite.logged, thread, rewrite),
    },
  );
}

/**
 * Follows the plan for the last message, and returns the id of its run.
 * @param {Client} log
 * @param {ChatRequest} request
 * @param {Thread} [knownThread]
 * @returns {Promise<string>}
 */
async function sendUserMessage(log, request, knownThread) {
  const { chatId, asking, signal } = request;
  const [thread, canQueue] = await Promise.all([knownThread ?? threadOf(log, request), log._level.has(claimsLevel)]);
  const plan = await planFor(log, request, thread);
  // `unqueued` has the queued runs that an edit replaces, and `repeats` is the existing run of a repeated request.
  const editsQueue = plan.unqueued.length > 0;
  let runId = plan.repeats;
  runId ??= await (editsQueue
    ? editQueued(log, request, thread, plan)
    : startTurn(log, request, thread, plan, canQueue));
  if (!runId) return sendUserMessage(log, request); // the queue has changed, so plan again
  // Cancel the runs ahead only with `interrupt`, because an app can let replaced runs finish. A repeated request
  // cancels them, too, because the first request may have failed at this point.
  if (asking?.onBusy === "interrupt" && (plan.replaces || plan.repeats || editsQueue))
    await cancelRunsBeforeEdit(log, { runId, threadId: chatId }, signal);
  return runId;
}

/**
 * Replaces a user message that still waits in the queue.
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
  const row = before.at(-1);
  // `parent.to` returns the input that turns the branch into this conversation. It has a `branchPoint` if logged
  // messages change.
  const { messages, branchPoint } = await parent.to([...before, ...added]);
  // The outputs of the frontend's tools follow their calls. On a new branch, the copies of those calls come first.
  messages.splice(branchPoint ? -1 : 0, 0, ...results);
  // If the reply before is a row that the log lacks, the frontend can have outputs for its calls, too.
  if (row?.role === "assistant" && !parent.logged.includes(row))
    messages.splice(-1, 0, ...withRowVersion(outputsIn(shown, row), thread));
  // A plain new message waits in the queue. A replacement, or a cluster without queues, needs a fixed parent run.
  const appended =
    canQueue && !replaces ? { onBusy: /** @type {const} */ ("enqueue") } : branchPointAfter(parent.branch);
  return ask(
    log,
    request,
    { messages, resume: cancellingResume(dismissed) },
    { ...(branchPoint ?? appended), ...(asking && { onBusy: asking.onBusy }) },
  );
}

/**
 * Stores `rowVersion` in the last of the messages that continue a row. An app keeps only the highest version of a row
 * (saved-reply.js). That version counts runs, and the earlier ones may be purged. So this stores an upper bound for it:
 * the number of all runs of the thread.
 * @param {any[]} messages
 * @param {Thread} thread
 */
function withRowVersion(messages, { cursor }) {
  const last = messages.at(-1);
  if (!last) return messages;
  return [
    ...messages.slice(0, -1),
    // `ordinalOf` reads that number from the thread's cursor.
    { ...last, metadata: { ...last.metadata, ...marked({ ...markOf(last), rowVersion: ordinalOf(cursor) }) } },
  ];
}

/**
 * Continues the last reply with the frontend's approvals and tool outputs. The result has no `runId` if there was
 * nothing to send, or if another tab was faster.
 *
 * It compares three things: `replyMessage` is the frontend's copy of the reply, `rewrite.logged` is the conversation
 * in the log, and `edited` is that conversation with the frontend's edits or the table's rows. The first case that
 * applies decides what the run gets:
 *   1. The user has approved a call of an imported chat, which has no interrupt: the conversation without that call.
 *   2. `edited` differs from the log, and ends with the reply: the edited conversation, and the decisions. This
 *      does not apply if the reply is the last logged message and cannot continue.
 *   3. The reply is the last logged message, and can continue: only its new decisions and tool outputs (`input`).
 * Otherwise no run is created.
 * @param {Client} log
 * @param {ChatRequest} request
 * @param {Thread} thread
 * @returns {Promise<Reply>}
 */
async function sendDecisions(log, request, thread) {
  const replyMessage = request.messages.at(-1);
  const reply = { messageId: replyMessage.id, parts: replyMessage.parts };
  const [run] = thread.runs;
  // A reply cannot be continued while a run is open, for example because another tab has continued it already.
  if (run && !run.ended) return reply;
  const { parent: rewrite, before: edited, replaces } = await planFor(log, request, thread);
  const { branch } = rewrite;
  // Only an app with route handlers (`asking`) saves rows, so only its messages need a row version.
  const versioned = (/** @type {any[]} */ messages) => (request.asking ? withRowVersion(messages, thread) : messages);
  // Case 1: an imported chat ends with approvals that no run has requested. The reply continues without those calls.
  const withoutImported = withoutOldApprovals(edited, replyMessage, thread);
  if (withoutImported) {
    const { messages, branchPoint } = await rewrite.to(withoutImported.messages);
    const { parts, first } = withoutImported;
    return ask(
      log,
      request,
      { messages: versioned(messages), resume: cancellingResume(branch.interrupts) },
      branchPoint ?? {},
    ).then((runId) => ({ ...reply, runId, parts, first }), fallback(reply, "thread_busy"));
  }

  // `input` has the new approvals and outputs, if the posted reply is the last one of the log. The frontend's edits are
  // sent only if they end with the posted reply, and not if that reply is logged and has nothing new.
  const continues = rewrite.logged.at(-1)?.id === replyMessage.id;
  const input = continues ? await continuation(log, run, branch, rewrite.logged.at(-1), replyMessage) : undefined;
  const isEdited = replaces || edited.length > rewrite.logged.length;
  const sendsEdits = isEdited && edited.at(-1)?.id === replyMessage.id && (input || !continues);
  if (sendsEdits && input?.resume?.some(({ payload }) => payload?.approved === true)) {
    throw new TypeError(
      "chatTransport: an approval cannot be sent together with changes of setMessages. Undo the changes, or reload the chat",
    );
  }
  checkShownCalls(replyMessage, rewrite.logged, branch);
  // Case 2: the frontend has also edited messages, so the run rewrites the conversation.
  if (sendsEdits) {
    // A route handler does not trust the posted reply, and sends its checked copy. The transport sends the frontend's.
    const { messages, branchPoint } = await rewrite.to(
      request.asking ? edited : [...edited.slice(0, -1), replyMessage],
    );
    const editedInput = { messages: versioned(messages), resume: resumeOf(branch, replyMessage.parts) };
    return { ...reply, runId: await ask(log, request, editedInput, branchPoint ?? {}) };
  }
  // Case 3: the run only continues the reply. All tabs derive the same idempotency key, so they create only one run.
  if (!input) return reply;
  const branchPoint = { parentRunId: run.runId, key: await digest(`after\0${run.runId}`) };
  try {
    return { ...reply, runId: await ask(log, request, input, branchPoint) };
  } catch (error) {
    // Both codes usually mean that another tab was faster, which is no error. But the user must learn that an interrupt
    // was replaced.
    if (!hasCode(error, "interrupt_not_pending", "thread_busy") || error.problem?.interruptStatus === "replaced")
      throw error;
    return reply;
  }
}

/**
 * Reads one event of a run.
 * @param {Nodes} nodes
 * @param {string} runId
 * @param {number} offset
 * @param {Init} [init]
 */
export async function eventAt(nodes, runId, offset, init) {
  const { events } = await nodes.json(runPath(runId, `/events?from=${offset}&limit=1&consistency=linearizable`), init);
  return events[0]?.event;
}

/**
 * Returns a decision for each open interrupt. The conversation goes on, so those that the user has not decided on are
 * cancelled.
 * @param {Branch} branch
 * @param {any[]} parts of the frontend's reply
 */
function resumeOf({ interrupts }, parts) {
  const resume = interrupts
    .filter(({ status }) => status === "pending" || status === "expired")
    .map(({ interruptId, runId, status }) => {
      const { approved, reason } = parts.findLast(({ approval }) => approval?.id === interruptId)?.approval ?? {};
      if (approved === undefined || status === "expired") return { interruptId, status: "cancelled" };
      return { interruptId, status: "resolved", payload: { approved, reason }, metadata: askedBy(runId) };
    });
  return resume.length > 0 ? resume : undefined;
}

/**
 * Returns the input for a run that continues a reply with the frontend's approvals and tool outputs. If the log has
 * them already, it returns undefined, unless the reply has stopped after its tools and needs the next model call.
 * @param {Client} log
 * @param {RunInfo} run the last one of the branch
 * @param {Branch} branch
 * @param {any} logged the reply in the log
 * @param {any} replyMessage of the frontend
 */
async function continuation(log, run, branch, logged, replyMessage) {
  const resume = resumeOf(branch, replyMessage.parts);
  const messages = outputsIn([replyMessage], logged);
  if (messages.length > 0 || resume?.some(({ status }) => status === "resolved")) return { messages, resume };

  // The frontend has nothing new. A run is still useful if both copies of the reply end with the same tool results.
  const haveSameResults =
    endsWithResults(logged) && endsWithResults(replyMessage) && callsOf(replyMessage).length === callsOf(logged).length;
  if (!haveSameResults) return undefined;
  // If the model had nothing more to say, `sendAutomaticallyWhen` would call it again for ever.
  const isComplete =
    run.status === "completed" &&
    (await eventAt(log._nodes, run.runId, run.tail - 1)).metadata?.finishReason !== "tool-calls";
  return isComplete ? undefined : { messages, resume };
}

/**
 * Returns the tool messages for the open calls to which the frontend has given an output.
 * @param {any[]} shown the messages of the frontend
 * @param {any} logged a reply
 * @returns {any[]}
 */
const outputsIn = (shown, logged) =>
  logged.parts.flatMap((/** @type {any} */ part) => {
    if (part.state !== "input-available") return [];
    const frontendParts = shown.findLast(({ id }) => id === logged.id)?.parts ?? [];
    const output = sameCall(frontendParts, part);
    const hasOutput = output?.state === "output-available" || output?.state === "output-error";
    return hasOutput ? resultOf({ ...output, toolCallId: part.toolCallId }) : [];
  });

/**
 * Returns the tool calls of a reply, except those that the provider executes.
 * @param {{ parts: any[] }} reply
 */
const callsOf = ({ parts }) =>
  parts.filter(({ toolCallId, providerExecuted }) => toolCallId !== undefined && !providerExecuted);

/**
 * Reports whether the last model call of a reply has called tools, and all of them have their results.
 * @param {{ parts: any[] }} reply
 */
function endsWithResults({ parts }) {
  // Ignore `step-start` parts at the end. They remain when the parts of a model call were withdrawn.
  const used = parts.slice(0, parts.findLastIndex(({ type }) => type !== "step-start") + 1);
  const lastStep = used.slice(used.findLastIndex(({ type }) => type === "step-start") + 1);
  const calls = callsOf({ parts: lastStep });
  return calls.length > 0 && calls.every(({ state }) => state.startsWith("output"));
}

/**
 * Returns the reply that a run writes.
 * @param {string} runId
 * @param {any[]} messages the conversation up to the user message of the run
 * @returns {Reply}
 */
export function replyOf(runId, messages) {
  const last = messages.at(-1);
  return last?.role === "assistant"
    ? { runId, messageId: last.id, parts: last.parts }
    : { runId, messageId: replyIdOf(last), parts: [] };
}
