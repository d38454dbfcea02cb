// Reads the history of a branch, which is a run and the runs before it: their messages and interrupts. Frontends read
// it to show a chat, and hosts to give it to an agent. All ids are those of the cluster.
//
// This file also reads a thread's state, a run's input, and the summarized form of a long conversation. In a query,
// `at` limits the last run to its events before that offset. So `at=1` includes only RUN_STARTED, with the user
// message. A transcript adds a suffix to a reused tool call id, and `asSent` removes that suffix.
import { asSent } from "../conversation/call-ids.js";
import { decisionsIn, isApprovedBy } from "../conversation/interrupt-options.js";
import { hasCode } from "../errors.js";
import { hasSummary } from "../events.js";
import { checkBranch, resolutionOf, withInterruptCalls } from "./interrupt-call-lookup.js";
import { conversationCacheOf, deepCopy } from "./conversation-cache.js";
import { withCutOff } from "./deprecated-cut-off.js";
import { isTransient, runPath, threadPath } from "./nodes.js";
/** @import { History, HeldRun, Init, Json, Nodes, RunInfo, ThreadInfo } from "../types.js" */

/**
 * @typedef {ThreadInfo & { runs: RunInfo[], hasNewerRuns: boolean }} Thread `runs` has only the newest run that has
 *   left the queue to be executed. Newer runs are queued, were removed from the queue, or were taken by that run
 * @typedef {History & { runIds: string[], nextCursor?: string, messagesOmitted?: number }} Branch `runIds` begins with
 *   the oldest run
 * @typedef {{ turns: number, before?: string, from?: string }} Page some turns of a branch
 * @typedef {{ runId: string, at: number }} Position in the log of a run
 * @typedef {{ runId: string, messageId: string }} StoredSummary the result of a summary's step. A retry finds that of
 *   the failed run
 * @typedef {{ messages: Json[], before: string }} NextSummary what the next summary must cover
 */

/**
 * Returns a history without the denials that a run overrules with an approval. This happens if an earlier run has
 * stored a denial and then failed, so that the interrupt has opened again. A denial stays if the conversation has gone
 * on after it.
 * @param {History} history
 * @param {string} runId
 * @returns {History}
 */
export function withoutOverruledDenials({ messages, interrupts }, runId) {
  const approved = interrupts.filter((entry) => isApprovedBy(entry, runId));
  const ids = new Set(approved.map(({ interrupt }) => asSent(interrupt.toolCallId ?? "")));
  const lastNonResult = messages.findLastIndex(({ role }) => role !== "tool");
  const remaining = messages.filter(({ toolCallId, metadata }, index) => {
    // A result after the last other message is at the very end, so the conversation has not gone on after it.
    const isOverruled = index > lastNonResult && metadata?.denied && ids.has(asSent(toolCallId));
    return !isOverruled;
  });
  return { messages: remaining, interrupts };
}

/**
 * Returns the run that has the input, and from which the keys of steps come. For a retry, that is the first failed run.
 * @param {HeldRun} heldRun
 */
export const firstRunOf = ({ firstRunId, runId }) => firstRunId ?? runId;

/**
 * Reports whether an event begins a retry, and so withdraws the partial reply of the failed run.
 * @param {any} event
 */
export const isRetry = (event) => event?.type === "RUN_STARTED" && event.metadata?.["runlog.retry"] !== undefined;

/**
 * Reports whether an event brings the messages of a queued run into the run that has taken them.
 * @param {any} event
 */
export const isTaken = (event) => event?.type === "CUSTOM" && event.name === "runlog.taken";

/**
 * Whether a node is too old to know `scope=branch`.
 * @param {unknown} error
 */
const lacksBranches = (error) => hasCode(error, "bad_request") && error.problem?.name === "scope";

/**
 * Returns the newest run, the queue and the interrupts of a thread. It ignores queued, skipped and taken runs.
 * @param {Nodes} nodes
 * @param {string} threadId
 * @param {Init} [init]
 * @returns {Promise<Thread>}
 */
export async function readThread(nodes, threadId, init) {
  const read = (/** @type {string} */ query) =>
    conversationCacheOf(nodes)
      .of(threadId)
      .read(threadPath(threadId, `?messages=false&consistency=linearizable&${query}`), init);
  // Usually the newest run is the one that is wanted. If it is queued or skipped, page back to one that has started.
  const thread = await read("limit=1");
  let page = thread;
  for (;;) {
    // A skipped run has left the queue without starting, and a run that waits for "thread" is still in the queue.
    const started = page.runs.find((/** @type {RunInfo} */ { skipped, wait }) => !skipped && wait?.for !== "thread");
    const run = started ?? thread.activeRun;
    if (run || !page.nextCursor)
      return { ...thread, runs: run ? [run] : [], hasNewerRuns: thread.runs[0]?.runId !== run?.runId };
    page = await read(`limit=100&before=${encodeURIComponent(page.nextCursor)}`);
  }
}

/**
 * @param {string} runId
 * @param {Record<string, string | number | boolean | undefined>} query
 */
function branchPath(runId, query) {
  const given = Object.entries(query).map(([name, value]) =>
    value === undefined ? "" : `&${name}=${encodeURIComponent(value)}`,
  );
  return runPath(runId, `/transcript?scope=branch&consistency=linearizable${given.join("")}`);
}

/**
 * Returns the branch of a run, by default of the newest one.
 * @param {Nodes} nodes
 * @param {Thread} thread
 * @param {Init & { runId?: string, at?: number, page?: Page, summarized?: boolean }} [options] `at`: only the events of
 *   the run before this offset
 * @returns {Promise<Branch>}
 */
export async function readBranch(nodes, thread, { runId = thread.runs[0]?.runId, at, page, summarized, ...init } = {}) {
  if (runId === undefined) return { messages: [], interrupts: [], runIds: [] };
  const path = branchPath(runId, { at, summarized, ...page });
  const copy = conversationCacheOf(nodes).of(thread.threadId);
  // One client can read all three forms in each turn, so each has its own entry in the cache.
  const unpagedScope = summarized ? "short" : "branch";
  const scope = page ? "page" : unpagedScope;
  const { messages, runIds, nextCursor, messagesOmitted } = await copy.read(
    path,
    // During an upgrade, an old node can reject the query. The retry goes to the next node.
    { ...init, repeat: (failure) => isTransient(failure) || lacksBranches(failure) },
    scope,
  );
  // A run raises its interrupts at its end, which is not before `at`.
  const interrupts = interruptsOf(thread, at === undefined ? runIds : runIds.slice(0, -1));
  return {
    messages,
    runIds,
    nextCursor,
    messagesOmitted,
    // With older messages before it (`nextCursor`) or newer ones after it (`before`), this is only a part of the
    // branch.
    interrupts: nextCursor || page?.before ? interruptsOfPage(interrupts, messages, !page?.before) : interrupts,
  };
}

/**
 * Returns the interrupts that some runs have raised.
 * @param {Thread} thread
 * @param {string[]} runIds
 */
function interruptsOf({ interrupts }, runIds) {
  const interruptedRuns = new Set(runIds);
  return interrupts.filter(({ runId }) => interruptedRuns.has(runId));
}

/**
 * Returns the interrupts that belong to a page of messages. It leaves out those about the calls of other pages, because
 * models reuse ids. The newest page also gets all open interrupts.
 * @param {History["interrupts"]} interrupts
 * @param {History["messages"]} messages
 * @param {boolean} isNewest
 */
function interruptsOfPage(interrupts, messages, isNewest) {
  const calls = new Set(messages.flatMap(({ toolCalls }) => toolCalls ?? []).map(({ id }) => id));
  // An interrupt's id of a call has a suffix that the page lacks if only another branch has used that id before.
  const has = (/** @type {string} */ id) => calls.has(id) || (isNewest && calls.has(asSent(id)));
  return interrupts.filter(
    ({ interrupt, status }) =>
      !interrupt?.toolCallId || has(interrupt.toolCallId) || (isNewest && ["pending", "expired"].includes(status)),
  );
}

/**
 * Returns the history that a host gives to its agent: the branch up to the user message of the run.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {object} options
 * @param {Json} [options.input] of the run. Its RUN_STARTED need not be in the log yet
 * @param {boolean} options.forAdapter an adapter needs no `cutOff`, and reuses the messages with which the agent has
 *   begun
 * @returns {Promise<History>}
 */
export async function readRunHistory(nodes, heldRun, { input = {}, forAdapter }) {
  const { runId, threadId, tail, signal } = heldRun;
  const init = { signal, patienceMs: Infinity };
  const thread = await readThread(nodes, threadId, init);
  const run = { runId, resume: decisionsIn(input) };

  // Get the branch up to the run's first event, which has the user message. If the agent has read a summarized
  // conversation, `heldRun.view` has the options of that read, and they apply here, too. Otherwise an adapter can reuse
  // the cached branch.
  const initial = forAdapter && !heldRun.view && initialBranches.get(heldRun);
  const branch = initial
    ? { ...deepCopy(initial), interrupts: interruptsOf(thread, initial.runIds.slice(0, -1)) }
    : await readBranch(nodes, thread, { ...init, runId: firstRunOf(heldRun), at: Math.min(tail, 1), ...heldRun.view });
  const { messages } = branch;
  // This throws if the run approves a tool call of another branch.
  checkBranch(thread.interrupts, [...branch.runIds, runId], run);
  if (heldRun.view && hasSummary(messages)) {
    // Drop the interrupts of the summarized turns, unless this run resumes them.
    const visible = new Set(interruptsOfPage(branch.interrupts, messages, true));
    branch.interrupts = branch.interrupts.filter(
      (entry) => visible.has(entry) || entry.byRunId === runId || resolutionOf(entry, run),
    );
  }

  // Complete the interrupts: with the deprecated field `cutOff`, and with the tool calls that this run decides on.
  const branchInterrupts = forAdapter ? branch.interrupts : await withCutOff(nodes, threadId, branch, init);
  const interrupts = await withInterruptCalls(nodes, branchInterrupts, run, init);
  if (tail > 0) return { messages, interrupts };
  // The run has no events yet, so the messages and decisions of its input are added here.
  const loggedIds = new Set(messages.map(({ id }) => id));
  return {
    messages: [...messages, ...(input.messages ?? []).filter((/** @type {any} */ { id }) => !loggedIds.has(id))],
    interrupts: interrupts.map((entry) => {
      const decision = input.resume?.find((/** @type {any} */ { interruptId }) => interruptId === entry.interruptId);
      return decision ? { ...entry, status: decision.status, response: decision.payload, byRunId: runId } : entry;
    }),
  };
}

/**
 * Returns what a run was created with.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @returns {Promise<Json | undefined>}
 */
export async function readInput(nodes, heldRun) {
  const { events } = await nodes.json(runPath(firstRunOf(heldRun), "/events?limit=1&minOffset=1"), {
    signal: heldRun.signal,
    patienceMs: Infinity,
  });
  return events[0].event.input;
}

/**
 * The runs of a run's branch, if its host has read them.
 * @type {WeakMap<HeldRun, string[]>}
 */
export const branchRuns = new WeakMap();

/**
 * The branch up to the user message of a run, as its agent has got it.
 * @type {WeakMap<HeldRun, Omit<Branch, "interrupts">>}
 */
const initialBranches = new WeakMap();

/**
 * Returns the conversation up to the user message of a run. It reads it unless the claim has brought it.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {{ messages?: Json[], runIds?: string[] }} [claimed]
 * @returns {Promise<History["messages"]>}
 */
export async function readMessages(nodes, heldRun, claimed) {
  const path = runPath(firstRunOf(heldRun), "/transcript?at=1&scope=branch&consistency=linearizable");
  const init = { signal: heldRun.signal, patienceMs: Infinity };
  const { messages, runIds } = claimed?.messages
    ? claimed
    : await conversationCacheOf(nodes).of(heldRun.threadId).read(path, init, "branch");
  if (!runIds) return messages;
  // The agent may modify the messages that it gets.
  initialBranches.set(heldRun, { messages: deepCopy(messages), runIds });
  // For a retry, the branch that was read is that of the failed run, and not its own.
  if (firstRunOf(heldRun) === heldRun.runId) branchRuns.set(heldRun, runIds);
  return messages;
}

/**
 * Returns the summarized conversation of a run, or else the summary that is due. It sets the run's `view`, so that
 * later reads end at the same offset.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {StoredSummary | undefined} newest the newest summary that this run has stored
 * @param {{ aboveChars?: number, keepChars?: number }} limits
 * @returns {Promise<{ messages: Json[], nextSummary?: NextSummary }>}
 */
export async function readSummarized(nodes, heldRun, newest, limits) {
  const runId = newest?.runId ?? firstRunOf(heldRun);
  const path = branchPath(runId, {
    summarized: true,
    ...limits,
    ...(newest ? { atSummary: newest.messageId } : { at: 1 }),
  });
  const branch = await conversationCacheOf(nodes)
    .of(heldRun.threadId)
    .read(path, { signal: heldRun.signal, patienceMs: Infinity }, "short");
  heldRun.view = { summarized: true, runId, at: branch.offset };
  if (runId === heldRun.runId) branchRuns.set(heldRun, branch.runIds);
  return branch;
}
