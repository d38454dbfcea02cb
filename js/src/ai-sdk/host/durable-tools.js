// Wraps the tools and the `repairToolCall` of the AI SDK, so that each of their calls is a step. After a takeover, the
// SDK calls them again, and a finished call returns its stored result instead of running twice. (`repairToolCall` is
// the SDK's callback that corrects an invalid tool call of the model.)
//
// The step of a tool also publishes its result, unless a hook can still change that (held-calls.js).
import { mayHaveBegun, withEffectWarning } from "../../conversation/cut-off-calls.js";
import { interruptedResult, timeoutCode } from "../../events.js";
import { StepFailed, StepInterrupted, textOf } from "../../steps/errors.js";
import { encode } from "../../value-codec.js";
import { outputMetadata } from "../messages/tool-result-metadata.js";
/** @import { Attempt } from "../../types.js" */
/** @import { AgentLoop } from "./agent-loop.js" */

/**
 * Returns a tool whose calls are steps. A tool of the frontend or of the provider stays as it is.
 * @param {AgentLoop} loop the state of one `invoke`
 * @param {string} name
 * @param {any} tool
 * @param {boolean} repeat whether a new host may run a call again that was cut off. The option `noRepeat` turns it off
 */
export function durableTool(loop, name, tool, repeat) {
  if (!tool?.execute) return tool;
  const { steps } = loop;
  const stepOptions = {
    repeat,
    timeoutMs: steps.toolTimeoutMs,
    // When the loop ends, a tool that still runs is stopped in the same way as by a timeout.
    endsWith: steps.signal,
    // `toModelOutput` gets the result before it becomes JSON, so types such as Date and Map must survive a takeover.
    exact: tool.toModelOutput !== undefined,
    // The step record stores what the tool changes in the SDK's context objects.
    watch: { context: loop.context, tool: name },
  };

  const execute = (/** @type {unknown} */ input, /** @type {any} */ options) => {
    const { toolCallId } = options;
    loop.beginTool(toolCallId);
    // Unless the SDK has timeouts for single tools, its signal aborts only when the whole loop must end.
    if (!loop.hasSdkToolTimeout) steps.endWith(options.abortSignal);

    const isMarked = mayHaveBegun(loop.metadataOf(toolCallId), true);
    const isHeld = loop.held.mustHold(toolCallId);
    const warns = isMarked || steps.warnsWithoutMark(`${isHeld ? "execute" : "tool"}:${toolCallId}`);
    const rethrow = (/** @type {unknown} */ error) => rethrowAsRecorded(error, warns);

    // The agent or an earlier `invoke` of this run may have executed an approved call already.
    const earlierOutcome = steps.reuse(toolCallId);
    if (earlierOutcome) {
      loop.held.adopt(toolCallId, stepOptions);
      return earlierOutcome.then(({ output }) => output, rethrow);
    }

    const callTool = async (/** @type {Attempt} */ attempt) => {
      // The schema of the tool can have changed the model's input. The log then gets the call again, with this input.
      const json = jsonOf(input);
      if (json) attempt.emit(...loop.changeOf({ toolCallId, toolName: name, input: json }, { parsed: true }));
      const { step } = attempt;
      const abortSignal = signalForTool(loop, options.abortSignal, step);
      try {
        return await finalOutputOf(tool.execute(input, { ...options, abortSignal, step }));
      } catch (error) {
        throw isSdkTimeout(error, options.abortSignal) ? asTimeout(error) : error;
      }
    };
    // If the approver has edited the call's input, these events write the new input to the log.
    const edit = steps.approvedIds.has(toolCallId) ? loop.edits.get(toolCallId) : undefined;
    const settings = { ...stepOptions, marksCutOff: !isMarked, edit };
    const outcome = isHeld
      ? loop.held.execute(toolCallId, callTool, settings)
      : steps.tool(toolCallId, callTool, { ...settings, metadata: outputMetadata });
    return outcome.catch(rethrow);
  };
  return { ...tool, execute };
}

/**
 * Reports whether a tool has thrown the reason with which the SDK's timeout has aborted it.
 * @param {any} error
 * @param {AbortSignal | undefined} sdkSignal
 */
const isSdkTimeout = (error, sdkSignal) => error?.name === "TimeoutError" && error === sdkSignal?.reason;

/**
 * Readers may see a timeout.
 * @param {unknown} cause
 */
const asTimeout = (cause) => new StepFailed(textOf(cause), { cause, code: timeoutCode });

/**
 * Returns the signal that a tool gets. A tool can have two timeouts: the SDK's aborts `sdkSignal`, and runlog's
 * (`toolTimeoutMs`) aborts `step.signal`. Both signals also abort when the loop ends.
 * @param {AgentLoop} loop
 * @param {AbortSignal} sdkSignal
 * @param {{ signal: AbortSignal }} step
 */
function signalForTool(loop, sdkSignal, step) {
  if (loop.steps.toolTimeoutMs === undefined) return sdkSignal;
  return loop.hasSdkToolTimeout ? AbortSignal.any([sdkSignal, step.signal]) : step.signal;
}

/**
 * Returns a `repairToolCall` whose calls are steps. The repaired call replaces the model's in the log.
 * @param {AgentLoop} loop
 * @param {(failure: any) => any} repair
 */
export function durableRepair(loop, repair) {
  return (/** @type {any} */ failure) => {
    const { toolCallId, providerMetadata } = failure.toolCall;
    // If the id of the call was too long for the log, this metadata has the original one. The repaired call keeps it.
    const idMetadata = providerMetadata?.runlog;
    return loop.steps
      .step(
        `repair:${toolCallId}`,
        async (attempt) => {
          const call = await repair(failure);
          if (!call) return null;
          attempt.emit(...loop.changeOf({ ...call, toolCallId }));
          if (!idMetadata) return { ...call, toolCallId };
          return { ...call, toolCallId, providerMetadata: { ...call.providerMetadata, runlog: idMetadata } };
        },
        { endsWith: loop.steps.signal },
      )
      .catch((error) => {
        loop.failedRepairs.set(toolCallId, error);
        return rethrowAsRecorded(error);
      });
  };
}

/**
 * Returns the JSON for an input, or nothing if it has none. A schema can turn an input into any value.
 * @param {unknown} input
 */
export function jsonOf(input) {
  try {
    return encode(input).json;
  } catch {
    return undefined;
  }
}

/**
 * Returns the result of a tool. A tool that is a generator yields preliminary results before it.
 * @param {any} returned
 */
async function finalOutputOf(returned) {
  if (!returned?.[Symbol.asyncIterator]) return returned;
  let last;
  for await (const output of returned) last = output;
  return last;
}

/**
 * Rethrows an error. The SDK shows the model `error.toString()`, so for a failed step this returns only the message,
 * which is the text that its record has. A tool that was cut off also gets the warning that later prompts have.
 * @param {unknown} error
 * @param {boolean} [warns]
 * @returns {never}
 */
function rethrowAsRecorded(error, warns) {
  // The step `execute:ID` does not know that it is a tool.
  if (error instanceof StepInterrupted) error.message = interruptedResult(error.code);
  if (error instanceof StepFailed) error.toString = () => (warns ? withEffectWarning(error.message) : error.message);
  throw error;
}
