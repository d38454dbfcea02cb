// The conversation with which an agent begins. For a run that resumes an interrupt, the messages in the log are not
// enough. The agent also needs the decisions, and the tool results of *earlier runs*: those that have resumed the same
// interrupt, and did not finish.
import { readInput } from "../cluster/agent-conversation-reads.js";
import { readRunHistory } from "../cluster/run-history-reads.js";
import { decisionsIn, expectsApproval } from "../conversation/interrupts-and-decisions.js";
import { hasOpenCalls, withResults } from "../records/steps-of-earlier-resumes.js";
import { escaped } from "./step-names.js";
/** @import { Execution, HeldRun, History, Journal, Json, Nodes } from "../types.js" */

/**
 * Reads the messages, the interrupts and the decisions with which the run has begun.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {Journal} journal
 * @returns {Promise<History & { resume?: Json[] }>}
 */
export function readHistoryAndDecisions(nodes, heldRun, journal) {
  // This read is for the adapter of a framework, which reuses the messages with which the agent has begun.
  return readRunHistory(nodes, heldRun, { forAdapter: true }).then(async (history) => {
    // The decisions are in the run's input. Skip that request if the run cannot have any.
    const mayResume = history.interrupts.length > 0 && journal.mayResume;
    const resume = mayResume ? (await readInput(nodes, heldRun))?.resume : [];
    return { ...history, resume };
  });
}

/**
 * Fails the run if an interrupt that expects an approval has an unclear decision. A custom loop reads only the field
 * `approved`, which the other fields of a payload can contradict.
 * @param {Execution} execution
 * @param {History["interrupts"]} interrupts
 * @param {Json} [input] of the run
 */
export function checkExpectedApprovals(execution, interrupts, input) {
  const requests = interrupts.filter(({ interrupt }) => expectsApproval(interrupt));
  try {
    execution.approved.checkClear(requests, { runId: execution.runId, resume: decisionsIn(input) });
  } catch (error) {
    execution.scope(); // only the run of an agent that counts as one with steps gets the code of its error
    throw error;
  }
}

/**
 * Returns a conversation to which the tool results of earlier runs are added.
 * @param {Execution} execution
 * @param {Journal} journal
 * @param {Json[]} messages up to the run's user message
 */
export async function withEarlierResults(execution, journal, messages) {
  if (!execution.used) {
    // An agent without steps needs the journal only if a tool call of the conversation lacks its result.
    if (!hasOpenCalls(messages)) return messages;
    await journal.peek(); // reads the step records without setting `execution.used`
  }
  // An agent that gets the results of earlier runs counts as one that uses steps. `ready` reads the whole journal, and
  // appends those of the results that the log lacks.
  if (!execution.isClosed && (execution.used || journal.earlier.results.length > 0)) await execution.ready();
  const fromEarlierRuns = journal.earlier.results.map(({ event, toolCallId }) => ({ ...event, toolCallId }));
  return withResults(messages, [...resultsOfOlderVersion(journal), ...fromEarlierRuns]);
}

/**
 * Returns the results "interrupted" that old runs have for the open tool calls of earlier runs, without a tool step.
 * The model has read these results, so they stay in the conversation.
 * @param {Journal} journal
 */
function resultsOfOlderVersion(journal) {
  const hasToolStep = (/** @type {string} */ callId) => journal.past.attemptsOf(`tool:${escaped(callId)}#1`) !== 0;
  return [...journal.toolCalls.resultsForOtherRuns.values()].filter(
    ({ toolCallId, metadata }) => metadata?.interrupted && !hasToolStep(toolCallId),
  );
}
