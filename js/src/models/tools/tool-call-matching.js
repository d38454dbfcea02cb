// A library invokes a durable tool, and may not say for which tool call of the model. This file finds that call among
// the calls of the current run.
//
// Say a reply has the calls c1 `weather({ city: "Rome" })` and c2 `weather({ city: "Oslo" })`. The scope that has got
// the reply now *expects* both. The library invokes `weather`:
//
//   with the id c2, or with { city: "Oslo" }    matched: the result of the invocation is the result of c2
//   with { town: "OSLO" }                       ambiguous: no call must get a wrong result, so the invocation is a
//                                               *standalone step*, whose result is not part of the conversation
//
// In a replay, the choice of the earlier host stays.
import { RunlogError } from "../../errors.js";
import { canonicalJson } from "../../json.js";
import { warnOnce } from "../../warnings.js";
import { failRun } from "../failure-reporting.js";
import { expectedCallsOf } from "./expected-tool-calls.js";
import { isInTool } from "../run-binding.js";
import { closestCalls } from "./tool-argument-similarity.js";
import { pairingOf } from "./tool-result-pairing.js";
/** @import { Json, Scope } from "../../types.js" */
/** @import { ExpectedCall, ToolCall } from "./expected-tool-calls.js" */
/** @import { Caller } from "../run-binding.js" */

/**
 * @typedef {Object} Invocation one invocation of a tool's function
 * @property {string} name
 * @property {unknown} args
 * @property {string} [id] of the tool call, if the library has passed it
 * @property {string} standaloneStep the name of its step if no tool call matches
 *
 * @typedef {{ callId: string, isDenied?: boolean } | { step: string } | { copiedResult: Json }} Match how an invocation
 *   is stored: as the result of a tool call (which a person may have denied), or as a standalone step with this name.
 *   With `copiedResult`, its tool has run before it was durable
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
  const { execution, scope } = caller;
  const unexpectedId = unexpectedIdOf(caller, invocation);
  if (unexpectedId !== undefined && gotResultFromRequest(caller, unexpectedId))
    return { step: invocation.standaloneStep };

  const { calls, isCertain } = findCandidates(scope, invocation, unexpectedId);
  if (calls.length === 0) return undefined;
  const call = preferredCall(scope, calls);
  // `id` is the call's id in the conversation. The library can know it under another one, the `sentId`.
  const idInLibrary = call.sentId || call.id;
  const awaitsApproval = execution.asksAbout(idInLibrary);
  if (awaitsApproval) throw notApprovedError(call.id, "pending");

  const choice = choose(scope, call, invocation, isCertain);
  if (choice === "unmatched") return undefined;
  if (choice === "matched") return assign(scope, call);
  rejectAmbiguousRepeat(scope, calls, invocation);
  return matchAsAmbiguous(call, invocation);
}

/**
 * Fails the run if a tool may have run for an invocation before it was durable, and its result cannot be identified.
 * @param {Scope} scope
 * @param {ExpectedCall[]} calls
 * @param {Invocation} invocation
 */
function rejectAmbiguousRepeat(scope, calls, invocation) {
  if (!calls.some(({ copiedResult }) => copiedResult) || isRecorded(scope, ambiguousStepOf(invocation))) return;
  throw failRun(
    scope,
    "ambiguous_call",
    `Several calls of ${invocation.name} fit these arguments, and an earlier host has run one. Pass { toolCallId } after the arguments.`,
  );
}

/**
 * Returns the id of an invocation if the run knows it, but this scope does not expect it. The call is then of another
 * scope, or was matched before.
 * @param {Caller} caller
 * @param {Invocation} invocation
 */
function unexpectedIdOf({ execution, scope }, { id }) {
  if (id === undefined || expectedCallsOf(scope).withSentId(id).length > 0) return undefined;
  return execution.hasCall(id) ? id : undefined;
}

/**
 * Reports whether a call has got its result from a later request to the model, which repeats the results of tools, and
 * not from a step. No invocation can then give it one.
 * @param {Caller} caller
 * @param {string} id
 */
const gotResultFromRequest = ({ execution, scope }, id) =>
  pairingOf(execution).hasResultFromRequest(id) && !isRecorded(scope, `tool:${id}`);

/**
 * A unique id decides. Otherwise the calls of this tool with the most similar arguments are the candidates.
 * @param {Scope} scope
 * @param {Invocation} invocation
 * @param {string | undefined} unexpectedId
 * @returns {Candidates}
 */
function findCandidates(scope, { name, args, id }, unexpectedId) {
  const expected = expectedCallsOf(scope);
  if (unexpectedId !== undefined && mayServeCallOfOtherScope(scope, unexpectedId)) {
    // This scope has not got the reply with that call, so the candidate is made from the invocation.
    const unknownReply = { deliveredAt: 0, calls: [] };
    return { calls: [{ id: unexpectedId, name, args, isSilent: false, reply: unknownReply }], isCertain: true };
  }
  const withId = expected.withSentId(id);
  if (withId.length === 1) return { calls: withId, isCertain: true };

  const ofTool = withId.length > 0 ? withId.filter((call) => call.name === name) : expected.withName(name);
  const calls = closestCalls(args, ofTool);
  if (calls.length === 0) return { calls, isCertain: false };
  if (unexpectedId !== undefined) return { calls, isCertain: false }; // the id names another call than these
  return { calls, isCertain: argumentsIdentifyCall(args, calls) };
}

/**
 * The model call can have been in another scope, for example inside a step that has returned the reply. This scope can
 * then serve its tool calls, but each only once, and not from inside a tool.
 * @param {Scope} scope
 * @param {string} id
 */
const mayServeCallOfOtherScope = (scope, id) => !expectedCallsOf(scope).hasBegun(id) && !isInTool(scope);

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
 * Among equally good calls, prefers the choice of an earlier host, and then a call that no ambiguous invocation may
 * have been for.
 * @param {Scope} scope
 * @param {ExpectedCall[]} calls
 */
const preferredCall = (scope, calls) =>
  calls.find((call) => isRecorded(scope, stepNameOf(call))) ?? calls.find((call) => !call.mayHaveRun) ?? calls[0];

/**
 * Repeats the choice of an earlier host, if the step records show it. Otherwise this host chooses.
 * @param {Scope} scope
 * @param {ToolCall} call
 * @param {Invocation} invocation
 * @param {boolean} isCertain
 * @returns {"matched" | "ambiguous" | "unmatched"}
 */
function choose(scope, call, invocation, isCertain) {
  const ownChoice = isCertain ? "matched" : "ambiguous";
  const wasMatched = isRecorded(scope, stepNameOf(call));
  const wasAmbiguous = isRecorded(scope, ambiguousStepOf(invocation));
  if (wasMatched && wasAmbiguous) return ownChoice; // the records do not show which of the two this invocation was
  if (wasMatched) return "matched";
  if (wasAmbiguous) return "ambiguous";
  // Old records can have a standalone step for an invocation that now matches a call.
  if (isRecorded(scope, invocation.standaloneStep)) return "unmatched";
  return ownChoice;
}

/**
 * @param {Scope} scope
 * @param {ExpectedCall} call
 * @returns {Match}
 */
function assign(scope, call) {
  expectedCallsOf(scope).markBegun(call);
  if (call.copiedResult) return { copiedResult: call.copiedResult };
  // The reply of a *silent* call is not in the conversation, so its result must stay out, too.
  return call.isSilent ? { step: stepNameOf(call) } : { callId: call.id };
}

/**
 * Makes an ambiguous invocation a standalone step.
 * @param {ExpectedCall} likeliestCall
 * @param {Invocation} invocation
 * @returns {Match}
 */
function matchAsAmbiguous(likeliestCall, invocation) {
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
