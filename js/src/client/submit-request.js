// `submit` gets a frontend's whole list of messages, which can bring a new message, an edit, or decisions on
// interrupts. This file has what these cases share: the state of one call, the first read, and the creation of the run.
//
// A *plan* is the result of comparing the list with the thread: whether the list repeats a run, replaces earlier turns,
// or adds to them (see posted-messages-plan.js).
import { readBranch, readThread } from "../cluster/thread-and-branch-reads.js";
import { hasMessage, isUser } from "../conversation/turns.js";
import { askAsAllowed } from "./ask.js";
import { readPlan } from "./posted-messages-plan-reads.js";
/** @import { List, Rules } from "../conversation/posted-messages-plan.js" */
/** @import { AskOptions, Branch, Client, Json, SubmitOptions } from "../types.js" */

/**
 * @typedef {{ messages: readonly Json[], resume?: Json[] }} Input
 * @typedef {Object} Request one call of `submit`
 * @property {Client} log
 * @property {Input} input as the frontend has posted it
 * @property {List} list the parsed input. `list.sending` has the user messages that are being sent now
 * @property {SubmitOptions} options
 */

/**
 * How `submit` reads a list:
 * - `removesTurns`: logged turns after the end of the list are removed only if this frontend has received them.
 * - `resultsForCalls`: the frontend may send results only for the tool calls that the agent has left to it.
 * - `dismissesInterrupts`: a new message does not cancel the interrupts of the turns that stay.
 * @type {Rules}
 */
const rules = { removesTurns: "ifShown", resultsForCalls: "pending", dismissesInterrupts: false };

/**
 * Reads the thread and its newest branch, and plans what the list means for them.
 * @param {Request} request
 */
export async function readAndPlan({ log, list, options }) {
  const { _nodes: nodes, _tenant: tenant } = log;
  const { threadId, parentRunId, signal } = options;
  const thread = await readThread(nodes, tenant.inCluster(threadId), { signal });
  const newest = await readBranch(nodes, thread, { signal, runId: tenant.inCluster(parentRunId || undefined) });
  if (newest.messages.some((message) => !isUser(message) && hasMessage(list.sending, message.id))) {
    throw new TypeError("runlog: a user message of submit has the id of a message with another role");
  }
  // A plan needs each branch in the format of the list. Here both have AG-UI messages, so they stay as they are.
  const convert = (/** @type {Branch} */ branch) => ({ branch, logged: branch.messages });
  const plan = await readPlan(nodes, list, rules, { thread, newest, signal, convert });
  return { thread, newest, plan };
}

/**
 * Creates a run with the input and options of a request, some of them overridden. It returns the run's id.
 * @type {(request: Request, input: Input, options: AskOptions) => Promise<string>}
 */
export const createRun = async (request, input, options) => {
  const { runId } = await askAsAllowed(request.log, { ...request.input, ...input }, { ...request.options, ...options });
  return runId;
};
