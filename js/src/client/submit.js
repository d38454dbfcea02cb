// The run for a page that sends its whole conversation as AG-UI messages. Libraries split and join the messages of an answer in
// their own ways, so lists are compared by turns: a user message and all messages up to the next one.
import { findBranch, placeAfter, placeFor } from "../cluster/branches.js";
import { asSent, readBranch, readThread } from "../cluster/history.js";
import { readRun } from "../cluster/nodes.js";
import { approves, outdatedApproval } from "../conversation/questions.js";
import { fallback } from "../error.js";
import { askAsAllowed } from "./ask.js";
import { cancelAhead, cancelBehind, cancelsOf, tryQueuedEdit } from "./replace.js";
/** @import { Branch, Client, Json, Nodes, Thread } from "../types.js" */

/**
 * @typedef {{ messages: readonly Json[], resume?: Json[] }} Input
 * @typedef {Object} Page
 * @property {Json[]} said the user messages at the end of its list
 * @property {Json[]} turn the last turn before them. It is empty if there is none
 * @property {boolean} resumes whether the request answers or cancels interrupts
 * @property {string} [shownRunId] in the cluster
 * @typedef {{ branch: Branch, at: number }} Cut the messages of a branch before `at` stay
 */

const isUser = (/** @type {Json} */ { role }) => role === "user";
/** TanStack AI adds such a message when a request fails. */
const isEmptyAnswer = (/** @type {Json} */ { role, content, toolCalls }) => role === "assistant" && !content && !toolCalls?.length;
const has = (/** @type {Json[]} */ messages, /** @type {Json} */ { id }) => messages.some((message) => message.id === id);
const without = (/** @type {Json[]} */ messages, /** @type {Json[]} */ known) => messages.filter((message) => !has(known, message));
const textOf = (/** @type {Json} */ { content }) => (Array.isArray(content) ? content.map(({ text }) => text ?? "").join("") : content);
const lastTurnOf = (/** @type {Json[]} */ messages) => (messages.some(isUser) ? messages.slice(messages.findLastIndex(isUser)) : []);

/**
 * submit creates the run for the end of a page's list. index.d.ts describes it.
 * @param {Client} log
 * @param {Input} input
 * @param {import("../../index.js").SubmitOptions} given
 * @returns {ReturnType<Client["submit"]>}
 */
export async function submit(log, input, given) {
  const { _nodes: nodes, _tenant: tenant } = log, { shownRunId, ...options } = given, { signal, parentRunId } = options;
  const page = pageOf(input, tenant.inCluster(shownRunId)), { said } = page, last = said.at(-1);
  const append = (/** @type {Json[]} */ messages) => askAsAllowed(log, { ...input, messages }, { ...options, onBusy: parentRunId || page.resumes ? "reject" : "enqueue" });
  if (parentRunId) await checkApprovals(nodes, tenant.inCluster(options.threadId), input, signal).catch(fallback(undefined, "forbidden"));
  if (!last || parentRunId || input.resume?.some(({ status }) => status !== "cancelled")) return append(said); // a decision stays with its call

  const thread = await readThread(nodes, tenant.inCluster(options.threadId), { signal }), { queued = [] } = thread;
  const waiting = queued.find(({ messages }) => has(messages, last));
  if (waiting) {
    const isRepeated = waiting.messages.some(({ id, content }) => id === last.id && JSON.stringify(content) === JSON.stringify(last.content));
    const asked = isRepeated
      ? tenant.received({ runId: waiting.runId, threadId: thread.threadId })
      : await tryQueuedEdit(thread, waiting, last, (messages, place) => log.ask({ ...input, messages, resume: undefined }, { ...options, ...place }));
    if (asked) {
      await cancelAhead(log, asked, signal); // the first request may have failed before that
      return asked;
    }
    await cancelBehind(log, thread, waiting, signal);
    await log.cancel(waiting.runId, { signal }); // the user has edited the message before its turn
    return submit(log, input, given);
  }

  const newest = await readBranch(nodes, thread, { signal });
  const unqueued = without(said, queued.flatMap(({ messages }) => messages)), followsQueue = unqueued.length < said.length;
  const cut = followsQueue ? undefined : cutAtEdit(newest, page) ?? (await cutOfList(nodes, thread, newest, page));
  if (!cut) return append(without(unqueued, newest.messages));
  const { branch, at } = cut, kept = branch.messages.slice(0, at);
  const { place, lacking } = at < branch.messages.length ? await placeFor(nodes, thread, branch, kept) : { place: placeAfter(branch), lacking: [] };
  const messages = [...lacking, ...without(said, kept)];
  const keptRuns = "parentRunId" in place ? branch.runIds.slice(0, branch.runIds.indexOf(place.parentRunId) + 1) : [];
  const dismissed = new Set(input.resume?.map(({ interruptId }) => interruptId));
  const resume = cancelsOf(newest.interrupts.filter(({ runId, interruptId }) => !keptRuns.includes(runId) || dismissed.has(interruptId)));
  const run = await askAsAllowed(log, { ...input, messages, resume }, { ...options, ...place, onBusy: "interrupt" });
  await cancelAhead(log, run, signal);
  return run;
}

/**
 * checkApprovals throws if a stale page approves a call of a replaced branch, to which its `parentRunId` would return. An edit
 * cancels only the interrupts that it has read, and the replaced run can ask just after that.
 * @param {Nodes} nodes
 * @param {string} threadId
 * @param {Input} input
 * @param {AbortSignal} [signal]
 */
async function checkApprovals(nodes, threadId, { resume }, signal) {
  const ids = resume?.filter(({ status, payload }) => status === "resolved" && approves(payload)).map(({ interruptId }) => interruptId);
  if (!ids?.length) return;
  const thread = await readThread(nodes, threadId, { signal });
  const older = thread.interrupts.filter(({ interruptId, interrupt, status, runId }) =>
    ids.includes(interruptId) && interrupt?.toolCallId && status === "pending" && runId !== thread.runs[0]?.runId);
  if (older.length === 0) return;
  const { runIds } = await readBranch(nodes, thread, { signal }), replaced = older.find(({ runId }) => !runIds.includes(runId));
  if (replaced) throw outdatedApproval(replaced.interruptId);
}

/**
 * @param {Input} input
 * @param {string | undefined} shownRunId
 * @returns {Page}
 */
function pageOf({ messages, resume }, shownRunId) {
  const list = messages.filter((message) => message === messages.at(-1) || !isEmptyAnswer(message));
  const start = list.findLastIndex((message) => !isUser(message)) + 1;
  return { said: list.slice(start), turn: lastTurnOf(list.slice(0, start)), resumes: Boolean(resume?.length), shownRunId };
}

/**
 * cutAtEdit finds the logged message that the user has reworded, or wants another answer to. A request that cancels an interrupt
 * also ends with a logged message, if the agent has said nothing since.
 * @param {Branch} branch
 * @param {Page} page
 * @returns {Cut | undefined}
 */
function cutAtEdit(branch, { said, resumes }) {
  for (const message of said) {
    const at = branch.messages.findIndex(({ id }) => id === message.id);
    if (at < 0) continue;
    if (!isUser(branch.messages[at])) throw new TypeError("runlog: a user message of submit has the id of a message with another role");
    const regenerates = message === said.at(-1) && (!resumes || branch.messages.slice(at).some(({ role }) => role === "assistant"));
    if (regenerates || textOf(message) !== textOf(branch.messages[at])) return { branch, at };
  }
  return undefined;
}

/**
 * cutOfList finds the turn to which the user has gone back. It finds none for a page that is only behind other tabs.
 * @param {Nodes} nodes
 * @param {Thread} thread
 * @param {Branch} newest
 * @param {Page} page
 * @returns {Promise<Cut | undefined>}
 */
async function cutOfList(nodes, thread, newest, page) {
  const { said, turn, shownRunId } = page;
  // If the shown run is deleted, a list that ends with a logged turn was cut, too. But an earlier message without a reply can be that run's own.
  const ifDeleted = said.length === 1 ? newest : undefined;
  const shown = shownRunId && (await shownBranch(nodes, thread, newest, shownRunId).catch(fallback(ifDeleted, "run_not_found", "run_deleted")));
  if (!shown || !shown.messages.some(isUser)) return undefined;
  const [question, ...answer] = lastTurnOf(shown.messages);
  if (has(said.slice(0, -1), question) || newest.messages.findLast(isUser)?.id === said.at(-2)?.id) {
    // The page lacks at most an answer. It may have lost its connection, and a model that forgets a call would make it again.
    const isRemoved = shown === newest && !thread.activeRun && answer.some(({ role, content }) => role === "assistant" && content);
    if (!isRemoved || answer.some(({ toolCalls }) => toolCalls?.length)) return undefined;
  }
  if (has(newest.messages, said[said.length - 1])) return undefined; // it only cancels an interrupt
  if (turn.length === 0) return { branch: newest, at: Math.max(0, newest.messages.findIndex(isUser)) };
  const branch = hasAnswer(shown, turn) ? shown : (await findBranch(nodes, thread, newest, (other) => hasAnswer(other, turn))) ?? shown;
  const at = boundsOf(branch, turn[0])?.end;
  const continues = at === branch.messages.length && (branch === shown || branch === newest);
  return at === undefined || continues ? undefined : { branch, at };
}

/**
 * shownBranch returns the branch that a page has got. A run without a turn has none. If that run was an edit, the next message
 * must repeat it.
 * @param {Nodes} nodes
 * @param {Thread} thread
 * @param {Branch} newest
 * @param {string} runId
 */
async function shownBranch(nodes, thread, newest, runId) {
  if (runId === thread.runs[0]?.runId) return newest;
  const { threadId, skipped, wait, parentRunId } = await readRun(nodes, runId);
  if (threadId !== thread.threadId) return undefined;
  if (skipped || wait?.for === "thread") return parentRunId ? newest : undefined;
  return readBranch(nodes, thread, { runId });
}

/**
 * boundsOf returns where the answer to a user message is in a branch.
 * @param {Branch} branch
 * @param {Json} question
 */
function boundsOf({ messages }, question) {
  const start = messages.findIndex(({ id }) => id === question.id) + 1;
  const next = messages.findIndex((message, i) => i >= start && isUser(message));
  return start === 0 ? undefined : { start, end: next < 0 ? messages.length : next };
}

/**
 * hasAnswer reports whether a branch has a turn of the page in the same version.
 * @param {Branch} branch
 * @param {Json[]} turn
 */
function hasAnswer(branch, [question, ...answer]) {
  const bounds = boundsOf(branch, question);
  const ids = new Set(answer.filter(({ role }) => role !== "tool").map(({ id }) => asSent(id))); // models repeat the ids of calls
  return bounds !== undefined && branch.messages.slice(bounds.start, bounds.end).some(({ id }) => ids.has(asSent(id)));
}
