// Host A gets a reply with the call c1 of `mail`. That tool is not durable, so c1's result "sent" is *copied* into the
// log from the next request. Then A dies, and host B replays the reply. Its library would send the mail again. So:
//
//   - If `mail` is still not durable, the run fails before the library gets the reply.
//   - If `mail` is durable by now, as in a retry after that failure, it returns "sent" and does not run.
//
// The next attempt of a step around the loop replays the reply in the same way, on the same host.
import { isStepRecord } from "../../events.js";
import { StepFailed } from "../../steps/errors.js";
import { escaped } from "../../steps/step-names.js";
import { failRun } from "../failure-reporting.js";
import { eventsWithRetriedRuns, stepBegunBy } from "../run-events.js";
import { durableToolNames } from "./expected-tool-calls.js";
import { mayHaveOffered } from "./offered-tools.js";
import { pairingOf } from "./tool-result-pairing.js";
import { resultKeyOf } from "./tool-result-storing.js";
/** @import { Execution, Json, Scope } from "../../types.js" */
/** @import { CallContext } from "../model-call.js" */
/** @import { ToolCall } from "./expected-tool-calls.js" */

/**
 * Each attempt of a step has its own scope, and so also sees the copies of the attempts before it.
 * @type {WeakMap<Scope, Promise<Map<string, Json>>>}
 */
const copiesByScope = new WeakMap();

/**
 * Returns the calls of a replayed reply, each with its copied result, if it has one. It fails the run if
 * the tool of such a call would run again.
 * @param {CallContext} context
 * @param {ToolCall[]} calls
 * @param {{ replyId: string | undefined, isFromFailedRun: boolean }} origin
 * @returns {Promise<ToolCall[]>}
 */
export async function withCopiedResults(context, calls, { replyId, isFromFailedRun }) {
  const { execution, scope } = context;
  // The journal of a retry lacks the keys of the failed runs' copies. It does say which results the retry keeps.
  const mayHaveCopy = (/** @type {ToolCall} */ { id }) =>
    execution.hasResultOfRequest(id) || (isFromFailedRun && pairingOf(execution).hadResultAtStart(id));
  const candidates = calls.filter((call) => mayHaveCopy(call) && mustNotRepeat(context, call.name));
  if (candidates.length === 0) return calls;

  const reading = copiesByScope.get(scope) ?? readCopiedResults(execution);
  copiesByScope.set(scope, reading);
  const results = await reading;
  return calls.map((call) => {
    const copiedResult = candidates.includes(call) ? results.get(resultKeyOf({ replyId, id: call.id })) : undefined;
    if (copiedResult && !durableToolNames.has(call.name))
      throw failRun(scope, "tool_not_durable", notDurableText(call.name));
    return { ...call, copiedResult };
  });
}

/**
 * Returns the content of a copied result, or throws it if the tool has failed.
 * @param {Json} result a TOOL_CALL_RESULT
 */
export function outcomeOfCopy({ content, metadata }) {
  if (metadata?.failed) throw new StepFailed(typeof content === "string" ? content : JSON.stringify(content));
  return content;
}

/**
 * @param {CallContext} context
 * @param {string} name of a tool
 */
function mustNotRepeat({ request, settings }, name) {
  if (durableToolNames.has(name)) return true;
  // The result for a name that the model has invented is the library's error, and no tool has run.
  return !settings.mayRepeat.includes(name) && mayHaveOffered(request.body, name);
}

/** @param {string} name of the tool */
const notDurableText = (name) =>
  `The tool ${name} has run already, and would run again. Wrap it in durableTool, and retry the run. If it may run twice, as a handoff may, list it in the option mayRepeat of fetchFor.`;

/**
 * Reads the copied results by their keys. It leaves out a placeholder, after which the call's tool got a step.
 * @param {Execution} execution
 */
async function readCopiedResults(execution) {
  /** @type {Map<string, Json>} */
  const results = new Map();
  /**
   * Calls can share an id. This has the key of the newest call, by the name that its tool's step would have.
   * @type {Map<string, string>}
   */
  const keys = new Map();
  /** @type {Json} */
  let previous = {};
  for await (const event of eventsWithRetriedRuns(execution)) {
    const key = isStepRecord(event) && event.event?.shown;
    if (event.type === "TOOL_CALL_START") keys.delete(stepOfCall(event));
    results.delete(keys.get(stepBegunBy(event)) ?? "");
    if (key && previous.type === "TOOL_CALL_RESULT") {
      results.set(key, previous);
      keys.set(stepOfCall(previous), key);
    }
    // The record of a hidden exception stands between the result and its key.
    const toolError = isStepRecord(event) ? event.event?.toolError : undefined;
    previous = toolError === undefined ? event : { ...previous, content: toolError };
  }
  return results;
}

/** @param {Json} event of a tool call */
const stepOfCall = ({ toolCallId }) => `tool:${escaped(toolCallId)}`;
