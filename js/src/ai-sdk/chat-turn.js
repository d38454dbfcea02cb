// Turns one request of a chat into a run. The last message of the request is either a user message, which begins a
// turn, or a reply with approvals and tool outputs, which continues a turn. The transport and the routes both use this.
import { askAsAllowed } from "../client/ask.js";
import { cancelAhead, cancelsOf, readPlan, unqueue } from "../client/posted-messages.js";
import { branchPointAfter } from "../cluster/branches.js";
import { conversationCacheOf } from "../cluster/conversation-cache.js";
import { ordinalOf } from "../cluster/deleted-runs.js";
import { readBranch, readThread } from "../cluster/history.js";
import { claimsLevel } from "../cluster/levels.js";
import { runPath } from "../cluster/nodes.js";
import { tail } from "../cluster/tail.js";
import { askedBy } from "../conversation/interrupt-options.js";
import { fallback, hasCode } from "../errors.js";
import { digest } from "../platform/digest.js";
import { fromUserMessage, resultOf } from "./from-ui-messages.js";
import { markOf, marked } from "./event-metadata.js";
import { withoutOldApprovals } from "./imported-approvals.js";
import { BranchRewrite } from "./branch-rewrite.js";
import { checkAlreadyApproved, checkShownCalls } from "./stale-approvals.js";
import { replyIdOf, chosenReplyIds, sameCall } from "./ui-messages.js";
/** @import { AskOptions, Branch, Client, Init, Nodes, RunInfo, Thread } from "../types.js" */

/**
 * @typedef {Object} ChatRequest
 * @property {string} chatId
 * @property {any[]} messages
 * @property {any[]} [shown] all messages of the frontend, if `messages` has only the last one
 * @property {AbortSignal} [signal] no run is created after it has aborted
 * @property {object} [body]
 * @property {import("./loaded-history.js").LoadedHistory} [loaded] the part of the thread that the frontend has
 * @property {AskOptions} [asking] the options for `ask`. Only the request of a route has them
 * @property {(logged: any[]) => number | undefined} [endIn] finds the end of the frontend's list in the log. With it, a
 *   user message follows that end, on any branch
 * @property {() => any[]} [oldChat] returns the messages for an empty thread
 * @property {(logged: any[], thread: Thread, rewrite: BranchRewrite) => Promise<any[]>} edit applies the frontend's
 *   edits to
 *   the messages of the log
 * @typedef {import("../conversation/posted-messages-plan.js").Plan<BranchRewrite>} Plan
 * @typedef {Object} Reply the reply that a request of a chat streams
 * @property {string} messageId
 * @property {any[]} parts what earlier runs have added to it
 * @property {any[]} [first] the chunks that give the frontend these parts, if it has others
 * @property {string} [runId] in the cluster. It is absent if another tab has sent the same before, or has gone on
 * @property {number} [from] the offset at which the run has taken the user message, if it has not begun with it
 * @property {boolean} [isSilent] whether the user message has no reply of its own, because the run has taken it
 *   together
 *   with the next one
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
  if (last.role === "assistant") {
    const reply = await sendDecisions(log, request, thread ?? (await threadOf(log, request)));
    if (!reply.runId) await checkAlreadyApproved(log, request.chatId, last);
    return reply;
  }
  for (let retries = 3; ; retries--) {
    try {
      return { runId: await sendUserMessage(log, request, thread), messageId: replyIdOf(last), parts: [] };
    } catch (error) {
      if (retries === 0 || !hasCode(error, "interrupt_not_pending")) throw error; // another tab was faster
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
  const { runId } = await askAsAllowed(
    log,
    { ...input, forwardedProps: body },
    { ...asking, signal, threadId: chatId, onBusy: "reject", ...options },
  );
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
    compare(queued) {
      if (JSON.stringify(queued.content) !== JSON.stringify(fromUserMessage(last).content)) return "edited";
      return markOf(queued).answerId === chosenReplyIds.get(last) ? "same" : "resent";
    },
    resultsFor: ({ logged }) =>
      logged.slice(-1).flatMap((caller) => outputsIn(shown, caller).map((result) => ({ caller, result }))),
  };
  return readPlan(
    nodes,
    list,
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
  const editsQueue = plan.unqueued.length > 0;
  let runId = plan.repeats;
  runId ??= await (editsQueue
    ? editQueued(log, request, thread, plan)
    : startTurn(log, request, thread, plan, canQueue));
  if (!runId) return sendUserMessage(log, request); // the queue has changed, so plan again
  // Cancel the runs ahead only with `interrupt`, because an app can let replaced runs finish. A repeated request
  // cancels them, too, because the first request may have failed at this point.
  if (asking?.onBusy === "interrupt" && (plan.replaces || plan.repeats || editsQueue))
    await cancelAhead(log, { runId, threadId: chatId }, signal);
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
  return unqueue(thread, unqueued, {
    ask: (branchPoint) => ask(log, request, { messages: [...kept, fromUserMessage(last)] }, branchPoint),
    cancel: (runId) => cancel(log, runId, request.signal),
  });
}

/**
 * Creates the run for a user message. It appends to the branch, or begins a new one.
 * @type {(log: Client, request: ChatRequest, thread: Thread, plan: Plan, canQueue: boolean) => Promise<string>}
 */
async function startTurn(log, request, thread, { parent, before, results, added, replaces, dismissed }, canQueue) {
  const { asking, shown = [] } = request;
  const row = before.at(-1);
  const { messages, branchPoint } = await parent.to([...before, ...added]);
  // The outputs of the frontend's tools follow their calls. On a new branch, the copies of those calls come first.
  messages.splice(branchPoint ? -1 : 0, 0, ...results);
  // If the reply before is a row that the log lacks, the frontend can have outputs for its calls, too.
  if (row?.role === "assistant" && !parent.logged.includes(row))
    messages.splice(-1, 0, ...withRowVersion(outputsIn(shown, row), thread));
  const appended =
    canQueue && !replaces ? { onBusy: /** @type {const} */ ("enqueue") } : branchPointAfter(parent.branch);
  return ask(
    log,
    request,
    { messages, resume: cancelsOf(dismissed) },
    { ...(branchPoint ?? appended), ...(asking && { onBusy: asking.onBusy }) },
  );
}

/**
 * Marks the last of the messages that continue a row of an app's table, so that the row's next version is higher than
 * all before. The runs that have given the row its version may be purged. But they were at most all runs of the thread.
 * @param {any[]} messages
 * @param {Thread} thread
 */
function withRowVersion(messages, { cursor }) {
  const last = messages.at(-1);
  if (!last) return messages;
  return [
    ...messages.slice(0, -1),
    { ...last, metadata: { ...last.metadata, ...marked({ ...markOf(last), rowVersion: ordinalOf(cursor) }) } },
  ];
}

/**
 * Continues the last reply with the frontend's approvals and tool outputs. The result has no `runId` if there was
 * nothing to send, or if another tab was faster.
 * @param {Client} log
 * @param {ChatRequest} request
 * @param {Thread} thread
 * @returns {Promise<Reply>}
 */
async function sendDecisions(log, request, thread) {
  const replyMessage = request.messages.at(-1);
  const reply = { messageId: replyMessage.id, parts: replyMessage.parts };
  const [run] = thread.runs;
  if (run && !run.ended) return reply;
  const { parent: rewrite, before: edited, replaces } = await planFor(log, request, thread);
  const { branch } = rewrite;
  const versioned = (/** @type {any[]} */ messages) => (request.asking ? withRowVersion(messages, thread) : messages);
  // An imported chat can end with approvals that no run has requested. The reply goes on without those calls.
  const withoutImported = withoutOldApprovals(edited, replyMessage, thread);
  if (withoutImported) {
    const { messages, branchPoint } = await rewrite.to(withoutImported.messages);
    const { parts, first } = withoutImported;
    return ask(
      log,
      request,
      { messages: versioned(messages), resume: cancelsOf(branch.interrupts) },
      branchPoint ?? {},
    ).then((runId) => ({ ...reply, runId, parts, first }), fallback(reply, "thread_busy"));
  }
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
  if (sendsEdits) {
    // A route has checked its last message, so that one stays. The transport sends the frontend's version.
    const { messages, branchPoint } = await rewrite.to(
      request.asking ? edited : [...edited.slice(0, -1), replyMessage],
    );
    const editedInput = { messages: versioned(messages), resume: resumeOf(branch, replyMessage.parts) };
    return { ...reply, runId: await ask(log, request, editedInput, branchPoint ?? {}) };
  }
  if (!input) return reply;
  const branchPoint = { parentRunId: run.runId, key: await digest(`after\0${run.runId}`) }; // all tabs have this key
  try {
    return { ...reply, runId: await ask(log, request, input, branchPoint) };
  } catch (error) {
    if (!hasCode(error, "interrupt_not_pending", "thread_busy") || error.problem?.interruptStatus === "replaced")
      throw error;
    return reply; // another tab was faster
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
 * Returns the input with the frontend's approvals and tool outputs. It returns nothing if the log has them
 * already, unless the reply has stopped after its tools: then the frontend wants the next model call.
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

/** @param {{ parts: any[] }} reply */
const callsOf = ({ parts }) =>
  parts.filter(({ toolCallId, providerExecuted }) => toolCallId !== undefined && !providerExecuted);

/**
 * Reports whether the last model call of a reply has called tools, and all of them have their results.
 * @param {{ parts: any[] }} reply
 */
function endsWithResults({ parts }) {
  // A withdrawal leaves an empty step.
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
