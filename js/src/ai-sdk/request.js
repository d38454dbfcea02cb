// What a request of a chat asks the log for.
import { askAsAllowed } from "../client/ask.js";
import { cancelAhead, cancelBehind, cancelsOf, tryQueuedEdit } from "../client/replace.js";
import { placeAfter } from "../cluster/branches.js";
import { copiesOf } from "../cluster/copies.js";
import { readBranch, readThread } from "../cluster/history.js";
import { claimsLevel } from "../cluster/level.js";
import { runPath } from "../cluster/nodes.js";
import { tail } from "../cluster/tail.js";
import { askedBy } from "../conversation/questions.js";
import { fallback, hasCode } from "../error.js";
import { digest } from "../platform/digest.js";
import { ordinalOf } from "./deleted.js";
import { fromQuestion, resultOf } from "./from-ui.js";
import { markOf, marked } from "./marks.js";
import { withoutOldApprovals } from "./old-approvals.js";
import { Rewrite } from "./rewrite.js";
import { checkAlreadyApproved, checkShownCalls } from "./stale-approvals.js";
import { answerId, chosenIds, sameCall } from "./ui-messages.js";
/** @import { AskOptions, Branch, Client, Init, Nodes, RunInfo, Thread } from "../types.js" */

/**
 * @typedef {Object} ChatRequest
 * @property {string} chatId
 * @property {any[]} messages
 * @property {any[]} [shown] the messages of the page, if `messages` has only the last one
 * @property {AbortSignal} [signal] no run is created after it has aborted
 * @property {object} [body]
 * @property {import("./loaded.js").Loaded} [loaded] the part of the thread that the page has
 * @property {AskOptions} [asking] the options of a route
 * @property {(thread: Thread, newest: Branch) => Promise<Branch>} [choose] returns the branch that a question continues
 * @property {(logged: any[], thread: Thread, rewrite: Rewrite) => Promise<any[]>} edit makes the page's edits in a conversation
 * @typedef {Object} Reply the answer that a request of a chat streams
 * @property {string} messageId
 * @property {any[]} parts what earlier runs have added to it
 * @property {any[]} [first] the chunks that give the page these parts, if it has others
 * @property {string} [runId] in the cluster. It is absent if another tab has sent the same before
 * @property {number} [from] the offset at which the run has taken the question, if it has not begun with it
 * @property {boolean} [isSilent] whether the question has no answer of its own, because the run has taken it together with the next one
 */

/**
 * send creates the run for the last messages of a chat.
 * @param {Client} log
 * @param {ChatRequest} request
 * @returns {Promise<Reply>}
 */
export async function send(log, request) {
  const last = request.messages.at(-1);
  if (!last) throw new TypeError("the chat has no message to send");
  if (last.role === "assistant") {
    const reply = await sendDecisions(log, request);
    if (!reply.runId) await checkAlreadyApproved(log, request.chatId, last);
    return reply;
  }
  for (let retries = 3; ; retries--) {
    try {
      return { runId: await sendQuestion(log, request), messageId: answerId(last), parts: [] };
    } catch (error) {
      if (retries === 0 || !hasCode(error, "interrupt_not_pending")) throw error; // another tab was faster
    }
  }
}

/**
 * cancel resolves when a run has ended.
 * @param {Client} log
 * @param {string} runId
 * @param {AbortSignal} [signal]
 */
export async function cancel(log, runId, signal) {
  await log.cancel(runId, { signal });
  for await (const _ of tail(log._nodes, runId, { signal, query: copiesOf(log._nodes).query }));
}

/**
 * @param {Client} log
 * @param {ChatRequest} request
 * @param {object} input
 * @param {AskOptions} options
 */
async function ask(log, { chatId, body, asking, signal }, input, options) {
  const { runId } = await askAsAllowed(log, { ...input, forwardedProps: body }, { ...asking, signal, threadId: chatId, onBusy: "reject", ...options });
  return log._tenant.inCluster(runId);
}

/** @type {(log: Client, request: ChatRequest, thread: Thread) => Promise<Branch>} */
const branchOf = (log, { loaded }, thread) => loaded?.read(thread) ?? readBranch(log._nodes, thread);

/**
 * sendQuestion returns the run that answers the last message. A new question joins the queue of the thread. If the
 * branch has the question already, the user has edited it or wants another answer.
 * @param {Client} log
 * @param {ChatRequest} request
 * @returns {Promise<string>}
 */
async function sendQuestion(log, request) {
  const { chatId, messages, asking } = request;
  const last = messages.at(-1);
  const [thread, canQueue] = await Promise.all([readThread(log._nodes, log._tenant.inCluster(chatId)), log._level.has(claimsLevel)]);
  const { queued = [] } = thread;
  const waiting = queued.find((run) => run.messages.some(({ id }) => id === last.id));
  if (waiting) {
    const logged = waiting.messages.find(({ id }) => id === last.id);
    const isEdited = JSON.stringify(logged?.content) !== JSON.stringify(fromQuestion(last).content);
    const isRepeated = !isEdited && markOf(logged).answerId === chosenIds.get(last);
    const asked = isRepeated ? waiting.runId : await tryQueuedEdit(thread, waiting, fromQuestion(last), (messages, place) => ask(log, request, { messages }, place));
    if (asked) {
      await cancelReplaced(log, request, asked); // the first request may have failed before that
      return asked;
    }
    if (isEdited) await cancelBehind(log, thread, waiting, request.signal);
    await cancel(log, waiting.runId, request.signal); // the user has edited the question before its turn
    return sendQuestion(log, request);
  }
  const newest = await branchOf(log, request, thread);
  const branch = (await request.choose?.(thread, newest)) ?? newest;
  const rewrite = new Rewrite(log._nodes, thread, branch);
  const waits = new Set(queued.flatMap((run) => run.messages.map(({ id }) => id)));
  for (const { id } of branch.messages) waits.delete(id); // the run has taken it since the thread was read
  const edited = (await request.edit(rewrite.logged, thread, rewrite)).filter(({ id }) => !waits.has(id));
  const at = edited.findIndex(({ id }) => id === last.id);
  const before = at < 0 ? edited : edited.slice(0, at);
  const { messages: added, place } = await rewrite.to([...before, last]);
  const answer = rewrite.logged.at(-1), own = (request.shown ?? messages).findLast(({ id }) => id === answer?.id);
  // While the run is open, a call without a result can be one that its host works on.
  if (own && (thread.runs[0].ended || branch !== newest) && before.includes(answer)) added.splice(place ? -1 : 0, 0, ...outputsOf(answer, own));
  const row = before.at(-1), posted = request.shown?.findLast(({ id }) => id === row?.id);
  if (posted && row.role === "assistant" && !rewrite.logged.includes(row)) added.splice(-1, 0, ...withRowVersion(outputsOf(row, posted), thread));
  const appended = canQueue && branch === newest ? { onBusy: /** @type {const} */ ("enqueue") } : placeAfter(branch);
  const options = { ...(place ?? appended), ...(asking && { onBusy: asking.onBusy }) };
  const interrupts = [...new Set([...newest.interrupts, ...branch.interrupts])];
  const runId = await ask(log, request, { messages: added, resume: cancelsOf(interrupts) }, options);
  if (place || branch !== newest) await cancelReplaced(log, request, runId);
  return runId;
}

/**
 * cancelReplaced cancels the runs that an edit replaces, unless the app lets them finish.
 * @param {Client} log
 * @param {ChatRequest} request
 * @param {string} runId of the edit
 */
async function cancelReplaced(log, { chatId, asking, signal }, runId) {
  if (asking?.onBusy === "interrupt") await cancelAhead(log, { runId, threadId: chatId }, signal);
}

/**
 * withRowVersion marks the messages that continue a row of an app's table. The runs that have given the row its version can be
 * purged, but they were at most all runs of the thread.
 * @param {any[]} messages
 * @param {Thread} thread
 */
function withRowVersion(messages, { cursor }) {
  const last = messages.at(-1);
  if (!last) return messages;
  return [...messages.slice(0, -1), { ...last, metadata: { ...last.metadata, ...marked({ ...markOf(last), rowVersion: ordinalOf(cursor) }) } }];
}

/**
 * sendDecisions continues the last answer.
 * @param {Client} log
 * @param {ChatRequest} request
 * @returns {Promise<Reply>}
 */
async function sendDecisions(log, request) {
  const answer = request.messages.at(-1);
  const reply = { messageId: answer.id, parts: answer.parts };
  const thread = await readThread(log._nodes, log._tenant.inCluster(request.chatId));
  const [run] = thread.runs;
  if (run && !run.ended) return reply;
  const branch = await branchOf(log, request, thread);
  const rewrite = new Rewrite(log._nodes, thread, branch);
  const edited = await request.edit(rewrite.logged, thread, rewrite);
  const versioned = (/** @type {any[]} */ messages) => (request.asking ? withRowVersion(messages, thread) : messages);
  const again = withoutOldApprovals(edited, answer, thread);
  if (again) {
    const { messages, place } = await rewrite.to(again.messages), { parts, first } = again;
    return ask(log, request, { messages: versioned(messages), resume: cancelsOf(branch.interrupts) }, place ?? {}).then((runId) => ({ ...reply, runId, parts, first }), fallback(reply, "thread_busy"));
  }
  const continues = rewrite.logged.at(-1)?.id === answer.id;
  const input = continues ? await continuation(log, run, branch, rewrite.logged.at(-1), answer) : undefined;
  const isEdited = edited.length !== rewrite.logged.length || edited.some((message, i) => message !== rewrite.logged[i]);
  const sendsEdits = isEdited && edited.at(-1)?.id === answer.id && (input || !continues);
  if (sendsEdits && input?.resume?.some(({ payload }) => payload?.approved === true)) {
    throw new TypeError("chatTransport: an approval cannot be sent together with changes of setMessages. Undo the changes, or reload the chat");
  }
  checkShownCalls(answer, rewrite.logged, branch);
  if (sendsEdits) {
    const { messages, place } = await rewrite.to(request.asking ? edited : [...edited.slice(0, -1), answer]); // a route has checked its last message
    return { ...reply, runId: await ask(log, request, { messages: versioned(messages), resume: resumeOf(branch, answer.parts) }, place ?? {}) };
  }
  if (!input) return reply;
  const place = { parentRunId: run.runId, key: await digest(`after\0${run.runId}`) }; // all tabs have this key
  try {
    return { ...reply, runId: await ask(log, request, input, place) };
  } catch (error) {
    if (!hasCode(error, "interrupt_not_pending", "thread_busy") || error.problem?.interruptStatus === "replaced") throw error;
    return reply; // another tab was faster
  }
}

/**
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
 * resumeOf answers all open interrupts. The conversation goes on, so those without a decision are cancelled.
 * @param {Branch} branch
 * @param {any[]} parts of the page's answer
 */
function resumeOf({ interrupts }, parts) {
  const resume = interrupts.filter(({ status }) => status === "pending" || status === "expired").map(({ interruptId, runId, status }) => {
    const { approved, reason } = parts.findLast(({ approval }) => approval?.id === interruptId)?.approval ?? {};
    if (approved === undefined || status === "expired") return { interruptId, status: "cancelled" };
    return { interruptId, status: "resolved", payload: { approved, reason }, metadata: askedBy(runId) };
  });
  return resume.length > 0 ? resume : undefined;
}

/**
 * continuation returns the input with the page's approvals and tool outputs. It returns nothing if the log has them
 * already, unless the answer has stopped after its tools: then the page wants the next model call.
 * @param {Client} log
 * @param {RunInfo} run the last one of the branch
 * @param {Branch} branch
 * @param {any} logged the answer in the log
 * @param {any} answer of the page
 */
async function continuation(log, run, branch, logged, answer) {
  const resume = resumeOf(branch, answer.parts);
  const messages = outputsOf(logged, answer);
  if (messages.length > 0 || resume?.some(({ status }) => status === "resolved")) return { messages, resume };
  if (!endsWithResults(logged) || !endsWithResults(answer) || callsOf(answer).length !== callsOf(logged).length) return undefined;
  // If the model had nothing more to say, `sendAutomaticallyWhen` would ask it again for ever.
  const isComplete = run.status === "completed" && (await eventAt(log._nodes, run.runId, run.tail - 1)).metadata?.finishReason !== "tool-calls";
  return isComplete ? undefined : { messages, resume };
}

/**
 * outputsOf returns the tool messages for the open calls that the page has answered.
 * @param {{ parts: any[] }} logged the answer in the log
 * @param {{ parts: any[] }} answer of the page
 */
const outputsOf = (logged, answer) => logged.parts.flatMap((part) => {
  const output = part.state === "input-available" && sameCall(answer.parts, part);
  return output?.state === "output-available" || output?.state === "output-error" ? resultOf({ ...output, toolCallId: part.toolCallId }) : [];
});

/** @param {{ parts: any[] }} answer */
const callsOf = ({ parts }) => parts.filter(({ toolCallId, providerExecuted }) => toolCallId !== undefined && !providerExecuted);

/**
 * endsWithResults reports whether the last model call of an answer has called tools, and all of them have their results.
 * @param {{ parts: any[] }} answer
 */
function endsWithResults({ parts }) {
  const used = parts.slice(0, parts.findLastIndex(({ type }) => type !== "step-start") + 1); // a withdrawal leaves an empty step
  const calls = callsOf({ parts: used.slice(used.findLastIndex(({ type }) => type === "step-start") + 1) });
  return calls.length > 0 && calls.every(({ state }) => state.startsWith("output"));
}

/**
 * replyOf returns the answer that a run writes.
 * @param {string} runId
 * @param {any[]} messages the conversation up to the question of the run
 * @returns {Reply}
 */
export function replyOf(runId, messages) {
  const last = messages.at(-1);
  return last?.role === "assistant" ? { runId, messageId: last.id, parts: last.parts } : { runId, messageId: answerId(last), parts: [] };
}
