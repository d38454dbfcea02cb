// `useChat` continues a paused reply by posting its own copy of it. This file compares that copy with the reply in the
// log, and returns what is new as the input of a run: approvals in `resume`, and outputs of the frontend's tools in
// `messages`.
import { eventAt } from "./chat-runs.js";
import { resumeOf, outputsIn } from "./frontend-decisions.js";
import { lastStepOf } from "../messages/ui-message-parts.js";
/** @import { Client, RunInfo } from "../../types.js" */

/**
 * Returns the input of the run, or undefined if no run is needed. A reply that has stopped after its tools needs a run
 * even if nothing is new, for the next model call.
 * @param {Client} log
 * @param {RunInfo} run the last one of the branch
 * @param {import("./chat-request-plan.js").Plan} plan `results` has the late outputs, which are for earlier model calls
 * @param {any} replyMessage of the frontend
 */
export async function continuationInput(log, run, { parent, results: lateOutputs }, replyMessage) {
  const logged = parent.logged.at(-1);
  const resume = resumeOf(parent.branch, replyMessage.parts);
  // If the log has gone on after this reply, only late outputs are new. They must not cancel the approval requests of
  // later turns, which this frontend may never have shown.
  if (logged?.id !== replyMessage.id) return lateOutputs.length > 0 && !resume ? { messages: lateOutputs } : undefined;

  const messages = [...lateOutputs, ...outputsIn([replyMessage], { ...logged, parts: lastStepOf(logged.parts) })];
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
  const calls = callsOf({ parts: lastStepOf(used) });
  return calls.length > 0 && calls.every(({ state }) => state.startsWith("output"));
}
