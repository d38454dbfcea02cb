// `durableTool` wraps the function of a tool, so that each invocation is a step. It is for libraries that know nothing
// of runlog. The result of the step must be stored as the result of one tool call of the model. But not all libraries
// tell a tool which call it serves, so the wrapper looks for that call. It tries, in this order:
//
//   1. a tool call of an earlier run, by the id that the library has passed. That run usually ended to get an approval
//   2. a tool call of this run, by id, or by name and arguments
//   3. a tool call of an earlier run, by name and arguments
//
// Without a match, the invocation is a standalone step, whose result is not part of the conversation.
//
// A library can still mask the result, so readers get it with the next request (steps/results-awaiting-requests.js).
// Only a program's own loop, which passes just `{ toolCallId }`, publishes it at once.
import { RunlogError } from "../errors.js";
import { interruptedResult } from "../events.js";
import { canonicalJson } from "../json.js";
import { digest } from "../platform/digest.js";
import { isBound } from "../runtime/async-context.js";
import { checkStepArguments, stepOptionsOf } from "../steps/argument-checks.js";
import { StepInterrupted } from "../steps/errors.js";
import { markSymbol } from "../steps/scope.js";
import { failRun } from "./failure-reporting.js";
import { outcomeOfCopy } from "./tools/copied-results.js";
import { matchEarlierByArguments, matchEarlierById } from "./tools/earlier-tool-call-matching.js";
import { durableToolNames, expectedCallsOf, nameByDurableTool } from "./tools/expected-tool-calls.js";
import { rejectingFieldsOf } from "./tools/library-context-check.js";
import { callerOf, endedText, isInTool } from "./run-binding.js";
import { matchCallOfThisRun } from "./tools/tool-call-matching.js";
import { pairingOf } from "./tools/tool-result-pairing.js";
/** @import { Caller } from "./run-binding.js" */

/** @type {typeof import("../../models.js").durableTool} */
export const durableTool = (/** @type {string} */ name, /** @type {Function} */ fn, /** @type {any} */ options) => {
  checkStepArguments("durableTool", "a name", name, fn);
  stepOptionsOf("tool", options); // throws if the options are invalid
  durableToolNames.add(name);

  const tool = async (/** @type {any} */ args, /** @type {any[]} */ ...context) => {
    const caller = callerOf();
    const work = (/** @type {unknown} */ step) => fn(args, rejectingFieldsOf(step, context[0], name), ...context);
    if (!caller) return work(stepOutsideRuns());
    if (caller === "ended") throw new RunlogError("run_ended", endedText);
    if (!isBound()) {
      caller.execution.scope(); // only an agent that counts as one with steps can be failed
      throw failRun(caller.scope, "tool_not_bound", unboundText(name));
    }

    const runner = caller.scope.forUsers();
    const id = context.map(toolCallIdIn).find((found) => typeof found === "string");
    // With a digest of the arguments in the step name, parallel invocations find their records again in any order.
    const argsDigest = await digest(canonicalJson(args));
    const invocation = { name, args, id, standaloneStep: `call:${name}:${argsDigest.slice(0, 8)}` };

    let match = isUnknownId(caller, id) ? await matchEarlierById(caller, id, invocation) : undefined;
    match ??= matchCallOfThisRun(caller, invocation);
    match ??= await matchEarlierByArguments(caller, invocation);
    match ??= { step: invocation.standaloneStep };
    if ("copiedResult" in match) return outcomeOfCopy(match.copiedResult);
    const pairing = pairingOf(caller.execution);
    if ("step" in match) {
      const outcome = runner.step(match.step, work, options).catch(asToolResult);
      if (!isInTool(caller.scope)) outcome.catch((error) => pairing.unmatchedFailures.push(error));
      return outcome;
    }

    const { callId, isDenied } = match;
    // A denied call gets here only if its tool has begun in an earlier run. It must not run a second time.
    const toolOptions = isDenied ? { ...options, repeat: false } : options;
    const stepName = caller.scope.nextName(`tool:${callId}`);
    const outcome = context.some(isOnlyCallId)
      ? runner.tool(callId, work, toolOptions)
      : runHeld(caller, callId, work, toolOptions);
    const { scope, execution } = caller;
    return outcome.finally(() => {
      execution.awaitingRequests.add(scope.past.recordOf(stepName));
      // Once the call has its result, a later call of the model may have the same id.
      if (!execution.awaitingRequests.get(callId)) pairing.callsWithoutResult.delete(callId);
    });
  };
  nameByDurableTool.set(tool, name);
  return tool;
};

/**
 * Runs a tool in a step that does not publish its result.
 * @param {Caller} caller
 * @param {string} callId
 * @param {(step: unknown) => unknown} work
 * @param {any} options
 */
function runHeld({ execution, scope }, callId, work, options) {
  const hold = (/** @type {import("../types.js").Finished} */ record) => {
    execution.awaitingRequests.add(record);
    return record;
  };
  const outcome = scope.tool(callId, ({ step }) => work(step), { ...stepOptionsOf("tool", options), hold });
  return outcome.catch(asToolResult);
}

/**
 * Reports whether an argument is `{ toolCallId }`. A library's context can have that field among others.
 * @param {any} context
 */
const isOnlyCallId = (context) => typeof context?.toolCallId === "string" && Object.keys(context).length === 1;

/** @param {string} name of the tool */
const unboundText = (name) =>
  `The tool ${name} is not bound to a run, so a shared queue could give its result to another user. Call bindToRun(${name}, run), or inside a step bindToRun(${name}, step).`;

/** Returns a stand-in for the step, for a tool that is invoked outside all runs. Nothing is stored there. */
const stepOutsideRuns = () => ({
  key: crypto.randomUUID(),
  attempt: 1,
  signal: new AbortController().signal,
  [markSymbol]: null, // a real step has the identity of its scope here
});

/**
 * Finds the id of the tool call in what a library passes beside the arguments. Each library has its own field for it.
 * @param {any} context
 */
const toolCallIdIn = (context) =>
  context?.toolCallId ??
  context?.agent?.toolCallId ??
  context?.toolCall?.callId ??
  context?.toolCall?.id ??
  context?.toolUse?.toolUseId ??
  context?.toolUse?.id ??
  context?.toolUseBlock?.id;

/**
 * Reports whether the library has passed an id that this run does not know. Only such an id can be of an earlier run.
 * @param {Caller} caller
 * @param {string | undefined} id
 * @returns {id is string}
 */
const isUnknownId = ({ execution, scope }, id) =>
  id !== undefined && !execution.hasCall(id) && expectedCallsOf(scope).withSentId(id).length === 0;

/**
 * Turns the error of a step that was cut off into the result that tells the model so. Other errors pass.
 * @param {unknown} error
 */
const asToolResult = (error) =>
  error instanceof StepInterrupted ? interruptedResult(error.code) : Promise.reject(error);
