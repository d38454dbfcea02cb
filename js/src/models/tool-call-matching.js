// A library invokes a durable tool, and may not say for which tool call of the model. This file finds that call among
// the calls of the current run: by its id if the library has passed one, and otherwise by name and arguments.
//
// No call must get a wrong result. So an ambiguous invocation becomes a standalone step, whose result is not part of
// the conversation. In a replay, the choice of the earlier host stays.
//
// A scope (the agent, or the function of one step) *expects* the tool calls of the replies that it has got, until they
// are matched. A call has an `id` in the conversation, and can have another one, `sentId`, that the library knows. A
// call is *silent* if its reply stays out of the conversation.
import { RunlogError } from "../errors.js";
import { canonicalJson } from "../json.js";
import { warnOnce } from "../warnings.js";
import { expectedCallsOf } from "./expected-tool-calls.js";
import { isInTool } from "./run-binding.js";
import { closestCalls } from "./tool-argument-similarity.js";
import { pairingOf } from "./tool-result-pairing.js";
/** @import { Scope } from "../types.js" */
/** @import { ExpectedCall, ToolCall } from "./expected-tool-calls.js" */
/** @import { Caller } from "./run-binding.js" */

/**
 * @typedef {Object} Invocation one invocation of a tool's function
 * @property {string} name
 * @property {unknown} args
 * @property {string} [id] of the tool call, if the library has passed it
 * @property {string} standaloneStep the name of its step if no tool call matches
 *
 * @typedef {{ callId: string, isDenied?: boolean } | { step: string }} Match how an invocation is stored: as the result
 *   of a tool call (which a person may have denied), or as a standalone step with this name
 *
 * @typedef {Object} Candidates
 * @property {ExpectedCall[]} calls those that fit an invocation best, and equally well
 * @property {boolean} isCertain whether the id or the arguments rule out a wrong match
 */

/**
 * Matches an invocation to a tool call of this run. It returns undefined if none fits, so that the caller can still try
 * the calls of earlier runs. A `Match` with a standalone step is final.
 * @param {Caller} caller
 * @param {Invocation} invocation
 * @returns {Match | undefined}
 */
export function matchCallOfThisRun(caller, invocation) {
  const { steps, scope } = caller;
  const unexpectedId = unexpectedIdOf(caller, invocation);
  if (unexpectedId !== undefined && gotResultFromRequest(caller, unexpectedId))
    return { step: invocation.standaloneStep };

  const { calls, isCertain } = findCandidates(scope, invocation, unexpectedId);
  if (calls.length === 0) return undefined;
  const call = preferredCall(scope, calls);
  const awaitsApproval = steps.asksAbout(call.sentId || call.id);
  if (awaitsApproval) throw notApprovedError(call.id, "pending");

  const outcome = recordedOutcome(scope, call, invocation) ?? (isCertain ? "matched" : "ambiguous");
  if (outcome === "unmatched") return undefined;
  if (outcome === "ambiguous") return leaveUnassigned(call, invocation);
  return assign(scope, call);
}

/**
 * Returns the id of an invocation if the run knows it, but this scope does not expect it. The call is then of another
 * scope, or was matched before.
 * @param {Caller} caller
 * @param {Invocation} invocation
 */
function unexpectedIdOf({ steps, scope }, { id }) {
  if (id === undefined || expectedCallsOf(scope).withSentId(id).length > 0) return undefined;
  return steps.hasCall(id) ? id : undefined;
}

/**
 * Reports whether a call has got its result from a later request to the model, which repeats the results of tools, and
 * not from a step. No invocation can then give it one.
 * @param {Caller} caller
 * @param {string} id
 */
const gotResultFromRequest = ({ steps, scope }, id) =>
  pairingOf(steps).hasResultFromRequest(id) && !isRecorded(scope, `tool:${id}`);

/**
 * A unique id decides. Otherwise the calls of this tool with the most similar arguments are the candidates.
 * @param {Scope} scope
 * @param {Invocation} invocation
 * @param {string | undefined} unexpectedId
 * @returns {Candidates}
 */
function findCandidates(scope, { name, args, id }, unexpectedId) {
  const expected = expectedCallsOf(scope);
  // The model call can have been in another scope, for example inside a step that has returned the reply. Its id then
  // decides, unless this scope has matched that id already (`hasBegun`), or is itself inside a tool.
  const trustsUnexpectedId = unexpectedId !== undefined && !expected.hasBegun(unexpectedId) && !isInTool(scope);
  if (trustsUnexpectedId) {
    // This scope lacks the reply, so the call gets an empty one.
    const call = { id: unexpectedId, name, args, isSilent: false, reply: { deliveredAt: 0, calls: [] } };
    return { calls: [call], isCertain: true };
  }
  const withId = expected.withSentId(id);
  if (withId.length === 1) return { calls: withId, isCertain: true };

  const ofTool = withId.length > 0 ? withId.filter((call) => call.name === name) : expected.withName(name);
  const calls = closestCalls(args, ofTool);
  return { calls, isCertain: calls.length > 0 && unexpectedId === undefined && argumentsIdentifyCall(args, calls) };
}

/**
 * Reports whether the arguments of an invocation identify its tool call: the candidates are of one reply, and no call
 * of that reply with other arguments fits as well. Matched calls compete too, because a program can run a tool twice.
 * @param {unknown} args
 * @param {ExpectedCall[]} candidates
 */
function argumentsIdentifyCall(args, [first, ...rest]) {
  const callsOfTool = first.reply.calls.filter((call) => call.name === first.name);
  const competing = closestCalls(args, callsOfTool);
  return (
    rest.every((call) => call.reply === first.reply) &&
    competing.every((call) => canonicalJson(call.args) === canonicalJson(first.args))
  );
}

/**
 * Among equally good calls, prefers the choice of an earlier host, and then a call that has certainly not run.
 * `mayHaveRun` marks a call that an ambiguous invocation may have been for (see `leaveUnassigned`).
 * @param {Scope} scope
 * @param {ExpectedCall[]} calls
 */
const preferredCall = (scope, calls) =>
  calls.find((call) => isRecorded(scope, stepNameOf(call))) ?? calls.find((call) => !call.mayHaveRun) ?? calls[0];

/**
 * Returns what an earlier host has decided about an invocation. It returns undefined if there are no step records for
 * it, or if they fit two decisions. In both cases, this host decides anew.
 * @param {Scope} scope
 * @param {ToolCall} call
 * @param {Invocation} invocation
 * @returns {"matched" | "ambiguous" | "unmatched" | undefined}
 */
function recordedOutcome(scope, call, invocation) {
  const wasMatched = isRecorded(scope, stepNameOf(call));
  const wasAmbiguous = isRecorded(scope, ambiguousStepOf(invocation));
  if (wasMatched && wasAmbiguous) return undefined; // the records do not show which of the two this invocation was
  if (wasMatched) return "matched";
  if (wasAmbiguous) return "ambiguous";
  // An older version of this package found no match here, and ran a standalone step.
  return isRecorded(scope, invocation.standaloneStep) ? "unmatched" : undefined;
}

/**
 * @param {Scope} scope
 * @param {ExpectedCall} call
 * @returns {Match}
 */
function assign(scope, call) {
  expectedCallsOf(scope).markBegun(call);
  // A silent call is not in the conversation, so its result must stay out, too.
  return call.isSilent ? { step: stepNameOf(call) } : { callId: call.id };
}

/**
 * Makes an ambiguous invocation a standalone step.
 * @param {ExpectedCall} likeliestCall
 * @param {Invocation} invocation
 * @returns {Match}
 */
function leaveUnassigned(likeliestCall, invocation) {
  warnOnce(`the arguments of the tool ${invocation.name} do not show its call. Pass { toolCallId } after them`);
  likeliestCall.mayHaveRun = true;
  return { step: ambiguousStepOf(invocation) };
}

/**
 * Returns the name of the step that runs the tool of a call.
 * @param {ToolCall} call
 */
const stepNameOf = ({ id, isSilent }) => `${isSilent ? "call" : "tool"}:${id}`;

/** @param {Invocation} invocation */
const ambiguousStepOf = ({ standaloneStep }) => `${standaloneStep}:unsure`;

/**
 * Reports whether an earlier host has begun the next step with this name.
 * @param {Scope} scope
 * @param {string} step
 */
export const isRecorded = (scope, step) => scope.past.attemptsOf(scope.nextName(step)) > 0;

/**
 * @param {string} id of a call
 * @param {unknown} state
 */
export const notApprovedError = (id, state) =>
  new RunlogError(
    "not_approved",
    `The question about the call ${id} is ${state}. Call its tool only in the run that has the approval.`,
  );
