// Reads what a host gives to the agent of a run: its input, and the conversation up to its user message, whole or
// summarized. The host cannot continue without them, so the reads are retried forever (`patienceMs: Infinity`).
//
// The input and the user message are in the run's first event, RUN_STARTED. In a query, `minOffset=1` waits until the
// node has that event, and `at=1` ends the conversation after it.
import { conversationCacheOf } from "./conversation-cache.js";
import { deepCopy } from "./json-copy.js";
import { runPath } from "./api-paths.js";
import { branchPath } from "./thread-and-branch-reads.js";
/** @import { Branch, History, HeldRun, Json, Nodes } from "../types.js" */

/**
 * @typedef {{ runId: string, messageId: string }} StoredSummary says where a summary is. It is the result of the step
 *   that has written the summary. In a retry, `runId` can be that of the failed run
 * @typedef {{ messages: Json[], before: string }} NextSummary what the next summary must cover
 */

/**
 * The ids of the runs in a held run's branch, if its host has read them. It saves later reads a request.
 * @type {WeakMap<HeldRun, string[]>}
 */
export const branchRuns = new WeakMap();

/**
 * The branch up to the user message of a run, as `readMessages` has returned it. It saves later reads a request.
 * @type {WeakMap<HeldRun, Omit<Branch, "interrupts">>}
 */
export const initialBranches = new WeakMap();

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
  const path = branchPath(firstRunOf(heldRun), { at: 1 }, heldRun.claim?.token);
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
 * Returns the summarized conversation of a run, or else the summary that is due.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {StoredSummary | undefined} summary the newest summary that this run has stored
 * @param {{ aboveChars?: number, keepChars?: number }} limits a summary is due above `aboveChars`. It leaves out the
 *   newest turns that fit into `keepChars`
 * @returns {Promise<{ messages: Json[], nextSummary?: NextSummary }>}
 */
export async function readSummarized(nodes, heldRun, summary, limits) {
  const runId = summary?.runId ?? firstRunOf(heldRun);
  const path = branchPath(runId, {
    summarized: true,
    ...limits,
    ...(summary ? { atSummary: summary.messageId } : { at: 1 }),
  });
  // The cache keeps the summarized list of messages ("short") apart from the whole one ("branch").
  const branch = await conversationCacheOf(nodes)
    .of(heldRun.threadId)
    .read(path, { signal: heldRun.signal, patienceMs: Infinity }, "short");
  // Later reads of the history and of prompts must end at the same point, so they add `view` to their queries.
  heldRun.view = { summarized: true, runId, at: branch.offset };
  if (runId === heldRun.runId) branchRuns.set(heldRun, branch.runIds);
  return branch;
}
