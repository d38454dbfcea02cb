// Finds the tool calls of earlier runs to which this run can still give a result.
//
// In run 1, the model calls `refund` with the id c1, and the run ends with an interrupt to get an approval. Run 2
// brings the decision `{ approved: true }`. For run 2, c1 is an *earlier call* in the state "approved".
//
// Reading the calls also fills `execution.toolPlaces`, from which other files learn that an earlier host of this run
// has begun a call's tool.
import { callIn } from "../../cluster/interrupt-call-lookup.js";
import { fallback } from "../../errors.js";
import { tryParseJson } from "../../json.js";
import { perObject } from "../../platform/per-object-cache.js";
import { escaped } from "../../steps/step-names.js";
import { objectsIn } from "../providers/provider-json.js";
import { decisiveState, statesOf } from "./tool-call-interrupt-states.js";
/** @import { Execution, Json } from "../../types.js" */
/** @import { CallInterrupt, InterruptState } from "./tool-call-interrupt-states.js" */

/**
 * @typedef {Object} EarlierCall a tool call of an earlier run that can still get a result
 * @property {string} id in the conversation
 * @property {string} name
 * @property {unknown} args
 * @property {InterruptState} [interruptState] undefined if there is no interrupt about it
 * @property {CallInterrupt[]} interrupts those about it
 * @property {boolean} begunInEarlierRun whether its tool has begun in a run that did not finish
 * @property {boolean} isDue whether this run should run it: it is in the last reply, or the run resumes an interrupt
 * @property {boolean} hasDenial whether the conversation has a denial as its result
 */

const readCallsOnce = perObject(readCalls);
const readRemovedCallsOnce = perObject(readRemovedCalls);

/**
 * Returns the calls of earlier runs to which this run may give results, those of the newest message first.
 * @param {Execution} execution
 */
export const earlierCallsOf = (execution) => awaitCalls(execution, readCallsOnce(execution));

/**
 * Returns the calls on which this run decides, and which a snapshot has removed from the conversation.
 * @param {Execution} execution
 */
export const removedCallsOf = (execution) => awaitCalls(execution, readRemovedCallsOnce(execution));

/**
 * @param {Execution} execution
 * @param {Promise<EarlierCall[]>} reading
 */
function awaitCalls(execution, reading) {
  const calls = reading.catch(fallback([], "forbidden")); // the credential may not cover earlier runs
  void execution.track(calls); // the run waits for this, even if the agent does not await its tool
  return execution.keep(() => calls); // meanwhile, the host does not release the run as one that only waits
}

/**
 * Returns the messages up to the user message of a run. An agent of `serve` has them already.
 * @param {Execution} execution
 */
export async function conversationOf(execution) {
  const messagesOfAgent = execution.initialMessages;
  await execution.ready();
  return objectsIn(messagesOfAgent ?? (await execution.history()).messages);
}

/**
 * Reads the earlier calls from the conversation and its interrupts.
 * @param {Execution} execution
 * @returns {Promise<EarlierCall[]>}
 */
async function readCalls(execution) {
  const messages = await conversationOf(execution);
  const begunIds = execution.earlier.callIds;
  const resultKinds = new Map(
    messages.map(({ toolCallId, metadata }) => [toolCallId, metadata?.denied === true ? "denial" : "result"]),
  );
  const callsByReply = messages
    .filter(({ role }) => role === "assistant")
    .reverse()
    .map(({ toolCalls }) => objectsIn(toolCalls));
  // A denied call counts as open, because an earlier host of this run can have stored the denial in a step, which this
  // host must replay.
  const openCalls = callsByReply.flat().filter(({ id }) => begunIds.has(id) || resultKinds.get(id) !== "result");
  if (openCalls.length === 0) return [];

  const { interrupts, resume } = await execution.history();
  const decisions = objectsIn(resume);
  const interruptStates = await statesOf(interrupts, decisions, callsByReply.flat());
  restoreToolScopes(execution, openCalls);
  for (const entry of interruptStates) {
    if (entry.call && wasTakenForApproval(execution, entry.call.id, entry)) entry.state = "approved";
  }
  return openCalls.map((call) => {
    const ofCall = interruptStates.filter((entry) => entry.call === call);
    return {
      id: call.id,
      name: call.function?.name,
      args: tryParseJson(call.function?.arguments),
      interruptState: decisiveState(ofCall),
      interrupts: ofCall,
      begunInEarlierRun: begunIds.has(call.id),
      isDue: decisions.length > 0 || callsByReply[0].includes(call),
      hasDenial: resultKinds.get(call.id) === "denial",
    };
  });
}

/**
 * Reads the removed calls as their approvers have seen them.
 * @param {Execution} execution
 * @returns {Promise<EarlierCall[]>}
 */
async function readRemovedCalls(execution) {
  const messages = await conversationOf(execution);
  if ((await execution.decisions()).length === 0) return [];
  const { interrupts, resume } = await execution.history();
  /** @type {Map<string, Json>} */
  const callById = new Map();
  for (const { interrupt, toolCall } of interrupts) {
    const id = interrupt.toolCallId;
    if (id && toolCall && !callIn(messages, id)) callById.set(id, { id, ...toolCall });
  }
  const calls = [...callById.values()].reverse();
  const interruptStates = await statesOf(interrupts, objectsIn(resume), []);
  restoreToolScopes(execution, calls);
  return calls.map((call) => {
    const ofCall = interruptStates.filter(({ callId }) => callId === call.id);
    return {
      id: call.id,
      name: call.name,
      args: tryParseJson(call.arguments),
      interruptState: decisiveState(ofCall),
      interrupts: ofCall,
      begunInEarlierRun: execution.earlier.callIds.has(call.id),
      isDue: true,
      hasDenial: false,
    };
  });
}

/**
 * Records in which scope an earlier host of this run has begun the tool of each call. For example,
 * the step `outer#1/tool:c1#1` maps `c1` to `outer#1/`.
 * @param {Execution} execution
 * @param {Json[]} calls
 */
function restoreToolScopes(execution, calls) {
  for (const { begin: stepName = "" } of execution.past.records) {
    for (const { id } of calls) {
      // With the added "/", a step of the agent's own scope matches, too. Its prefix is empty.
      if (!`/${stepName}`.endsWith(`/tool:${escaped(id)}#1`)) continue;
      const scopePrefix = stepName.slice(0, stepName.lastIndexOf("/") + 1);
      execution.toolPlaces.set(id, scopePrefix);
    }
  }
}

/**
 * Reports whether the records have a tool step after a payload such as `{ approved: 0 }` or "no", as those of old runs
 * can. The call must then count as approved, or the replay of the run would diverge.
 * @param {Execution} execution
 * @param {string} id of the call
 * @param {CallInterrupt} interrupt
 */
function wasTakenForApproval({ past }, id, { state, payload }) {
  if (state !== "denied" && state !== "unclear") return false;
  const hasBegun = (/** @type {string} */ kind) =>
    past.records.some(({ begin }) => `/${begin}`.endsWith(`/${kind}:${escaped(id)}#1`));
  // In those runs, only `false` and `{ approved: false }` were denials.
  return payload !== false && payload?.approved !== false && hasBegun("tool") && !hasBegun("denial");
}

/** @param {EarlierCall} call */
export const isDeniedOrCancelled = ({ interruptState }) =>
  interruptState === "denied" || interruptState === "cancelled";
