// Reads what a host gives to the agent of a run: its input, and the conversation up to its user message, whole or
// summarized. All ids are those of the cluster.
//
// In a query, `at` limits the last run to its events before that offset. So `at=1` includes only RUN_STARTED, which has
// the user message. `minOffset=1` makes a node respond only when it has that event.
//
// A *branch* is the chain of runs that leads to a run. A host needs these reads to continue, so they are retried
// without a time limit (`patienceMs: Infinity`).
import { decisionsIn } from "../conversation/interrupts-and-decisions.js";
import { hasSummary } from "../events.js";
import { checkBranch, resolutionOf, withInterruptCalls } from "./interrupt-call-lookup.js";
import { conversationCacheOf } from "./conversation-cache.js";
import { deepCopy } from "./json-copy.js";
import { withCutOff } from "./deprecated-cut-off.js";
import { runPath } from "./api-paths.js";
import { readThread, branchPath, readBranch, interruptsOf, interruptsOfPage } from "./thread-and-branch-reads.js";
/** @import { History, HeldRun, Json, Nodes } from "../types.js" */
/** @import { Branch } from "./thread-and-branch-reads.js" */

/**
 * @typedef {{ runId: string, messageId: string }} StoredSummary says where a summary is. It is the result of the step
 *   that has written the summary. In a retry, `runId` can be that of the failed run
 * @typedef {{ messages: Json[], before: string }} NextSummary what the next summary must cover
 */

/**
 * The ids of the runs in a held run's branch, if its host has read them. This saves earlier-turn-records.js a request.
 * @type {WeakMap<HeldRun, string[]>}
 */
export const branchRuns = new WeakMap();

/**
 * The branch up to the user message of a run, as its agent has got it.
 * @type {WeakMap<HeldRun, Omit<Branch, "interrupts">>}
 */
const initialBranches = new WeakMap();

/**
 * Returns the run that has the input, and from which the keys of steps come. For a retry, that is the first failed run.
 * @param {HeldRun} heldRun
 */
export const firstRunOf = ({ firstRunId, runId }) => firstRunId ?? runId;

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
 * Returns the conversation up to the user message of a run.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {{ messages?: Json[], runIds?: string[] }} [claimed] what came with the claim, the request with which the host
 *   has got the run. If it has the messages, nothing is read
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
 * Returns the summarized conversation of a run, or else the summary that is due. It stores the options of this read in
 * `heldRun.view`, so that `readRunHistory` reads up to the same offset.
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
  // The cache keeps the summarized list of messages ("short") apart from the whole one ("branch").
  const branch = await conversationCacheOf(nodes)
    .of(heldRun.threadId)
    .read(path, { signal: heldRun.signal, patienceMs: Infinity }, "short");
  heldRun.view = { summarized: true, runId, at: branch.offset };
  if (runId === heldRun.runId) branchRuns.set(heldRun, branch.runIds);
  return branch;
}

/**
 * Returns the history that a host gives to its agent: the branch up to the user message of the run.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {object} options
 * @param {Json} [options.input] of the run. Its RUN_STARTED need not be in the log yet
 * @param {boolean} options.forAdapter whether the caller is the adapter of a framework. It reuses the messages with
 *   which the agent has begun, and its interrupts lack the deprecated field `cutOff` (see deprecated-cut-off.js)
 * @returns {Promise<History>}
 */
export async function readRunHistory(nodes, heldRun, { input = {}, forAdapter }) {
  const { runId, threadId, tail, signal } = heldRun;
  const init = { signal, patienceMs: Infinity };
  const thread = await readThread(nodes, threadId, init);
  const run = { runId, resume: decisionsIn(input) };

  // Get the branch up to the run's first event, which has the user message. An adapter reuses the branch that
  // `readMessages` has kept, unless `readSummarized` has set `heldRun.view`, the options of a summarized read.
  const initial = forAdapter && !heldRun.view && initialBranches.get(heldRun);
  // A kept branch lacks interrupts, so it gets those of the runs before its last one. A new read has `at: 0` if the
  // run has no events yet (`tail` is their number), and the options in `view` override `runId` and `at`.
  const branch = initial
    ? { ...deepCopy(initial), interrupts: interruptsOf(thread, initial.runIds.slice(0, -1)) }
    : await readBranch(nodes, thread, { ...init, runId: firstRunOf(heldRun), at: Math.min(tail, 1), ...heldRun.view });
  const { messages } = branch;
  // This throws if the run approves a tool call of another branch.
  checkBranch(thread.interrupts, [...branch.runIds, runId], run);
  if (heldRun.view && hasSummary(messages)) branch.interrupts = withoutSummarizedInterrupts(branch, run);

  // Complete the interrupts: with the deprecated field `cutOff`, and with the tool calls that this run decides on.
  const branchInterrupts = forAdapter ? branch.interrupts : await withCutOff(nodes, threadId, branch, init);
  const interrupts = await withInterruptCalls(nodes, branchInterrupts, run, init);
  const isInputLogged = tail > 0;
  return isInputLogged ? { messages, interrupts } : withInput({ messages, interrupts }, input, runId);
}

/**
 * Returns the interrupts of a summarized branch without those of the summarized turns, unless the run resumes them.
 * @param {History} branch
 * @param {Parameters<typeof resolutionOf>[1]} run
 */
function withoutSummarizedInterrupts({ messages, interrupts }, run) {
  // The messages after the summary are treated as the newest page of the branch (`true`).
  const visible = new Set(interruptsOfPage(interrupts, messages, true));
  return interrupts.filter((entry) => visible.has(entry) || entry.byRunId === run.runId || resolutionOf(entry, run));
}

/**
 * Adds the messages and decisions of a run's input to a history.
 * @param {History} history
 * @param {Json} input
 * @param {string} runId
 * @returns {History}
 */
function withInput({ messages, interrupts }, input, runId) {
  const loggedIds = new Set(messages.map(({ id }) => id));
  const newMessages = (input.messages ?? []).filter((/** @type {any} */ { id }) => !loggedIds.has(id));
  return {
    messages: [...messages, ...newMessages],
    interrupts: interrupts.map((entry) => {
      const decision = input.resume?.find((/** @type {any} */ { interruptId }) => interruptId === entry.interruptId);
      return decision ? { ...entry, status: decision.status, response: decision.payload, byRunId: runId } : entry;
    }),
  };
}
