// A run can end before the tool of a tool call has run, usually to get a person's approval. A later run then invokes
// the durable tool. This file finds the call of the earlier run to which that invocation belongs, and throws if the
// call lacks its approval. A `Match` of undefined says that the invocation gets no call: either none fits, or `assign`
// has declined the one that fits.
//
// A *call* is the model's request for a tool, as the conversation has it. An *invocation* is the program's execution of
// the tool's function. An invocation that matches no call runs as a *standalone step*, outside the conversation.
//
// A scope is the agent, or the function of one step. `steps.toolPlaces` maps the id of each tool call whose tool has
// begun in this run to the `prefix` of the scope that runs it.
import { asSent, shortIdOf } from "../conversation/tool-call-ids.js";
import { approves, denies } from "../conversation/interrupts-and-decisions.js";
import { RunlogError } from "../errors.js";
import { canonicalJson } from "../json.js";
import { warnOnce } from "../warnings.js";
import { earlierCallsOf, undecidedInterruptAbout } from "./earlier-tool-calls.js";
import { expectedCallsOf } from "./expected-tool-calls.js";
import { failRun } from "./failure-reporting.js";
import { isInTool } from "./run-binding.js";
import { closestCalls, hasAllValuesOf, hasValues, parseArguments } from "./tool-argument-similarity.js";
import { isRecorded, notApprovedError } from "./tool-call-matching.js";
/** @import { EarlierCall } from "./earlier-tool-calls.js" */
/** @import { Caller } from "./run-binding.js" */
/** @import { Invocation, Match } from "./tool-call-matching.js" */

/**
 * Matches an invocation by the id that the library has passed.
 * @param {Caller} caller
 * @param {string} sentId
 * @param {Invocation} invocation
 * @returns {Promise<Match | undefined>}
 */
export async function matchEarlierById(caller, sentId, invocation) {
  const calls = await openCallsFor(caller);
  // The two ids of a call can differ: the log shortens a very long id (`shortIdOf`), and the transcript adds a suffix
  // to a reused one, which `asSent` removes.
  const id = (await shortIdOf(sentId)) ?? sentId;
  const call = calls.find((open) => open.id === id || asSent(open.id) === id);
  if (!call) {
    // No open call has this id. But if an interrupt about it still lacks its approval, the tool must not run.
    const state = !isInTool(caller.scope) && (await undecidedInterruptAbout(caller.steps, id));
    if (state) throw notApprovedError(id, state);
    return undefined;
  }
  if (!isUnmatched(caller, call))
    throw new RunlogError(
      "invalid_event",
      `This run has called the tool of ${call.id} already. To try again, use the option retry.`,
    );
  return assign(caller, call, invocation, { isAmbiguous: false });
}

/**
 * Matches an invocation by the name of its tool and by its arguments.
 * @param {Caller} caller
 * @param {Invocation} invocation
 * @returns {Promise<Match | undefined>}
 */
export async function matchEarlierByArguments(caller, invocation) {
  const { name } = invocation;
  const calls = await openCallsFor(caller);
  const callsOfTool = calls.filter((open) => open.name === name && isUnmatched(caller, open));
  const [call, ...equallyGood] = likeliestCalls(callsOfTool, invocation.args);
  if (!call) return undefined;
  // If the tool of only some of these calls has begun, a wrong guess could run that tool twice.
  if (equallyGood.some(({ hasBegun }) => hasBegun !== call.hasBegun)) {
    throw failRun(
      caller.scope,
      "ambiguous_call",
      `Two calls of ${name} have the same arguments, and an earlier run has begun one. Pass { toolCallId } after the arguments.`,
    );
  }
  const isAmbiguous = equallyGood.some(({ args }) => canonicalJson(args) !== canonicalJson(call.args));
  return assign(caller, call, invocation, { isAmbiguous });
}

/**
 * Returns the calls of earlier runs to which a tool can give a result. There are none for a tool that another tool
 * invokes, or after the scope has stopped or the run's steps have closed.
 * @param {Caller} caller
 */
const openCallsFor = async ({ steps, scope }) =>
  isInTool(scope) || scope.isStopped || steps.isClosed ? [] : earlierCallsOf(steps);

/**
 * Reports whether a call is still free for an invocation. All three conditions must hold:
 * - No other scope runs its tool (`toolPlaces`).
 * - No invocation in this scope was matched with it (`expectedCallsOf`).
 * - On this host, this scope has called no step `tool:ID` for it (`countOf`).
 * @param {Caller} caller
 * @param {EarlierCall} call
 */
function isUnmatched({ steps, scope }, { id }) {
  const runsInOtherScope = (steps.toolPlaces.get(id) ?? scope.prefix) !== scope.prefix;
  return !runsInOtherScope && !expectedCallsOf(scope).hasBegun(id) && scope.countOf(`tool:${id}`) === 0;
}

/**
 * Returns the calls that fit the arguments of an invocation best. Approved calls come first, then calls that need no
 * approval, then calls that lack their approval.
 * @param {EarlierCall[]} calls
 * @param {unknown} args
 */
function likeliestCalls(calls, args) {
  // The invocation must have all arguments of the call, because the program can also invoke a tool without the model.
  const fitting = calls.filter((call) => hasAllValuesOf(args, call));
  const groups = [
    fitting.filter(isApproved),
    fitting.filter(needsNoApproval),
    fitting.filter((call) => lacksApproval(call) && isSpecificEnough(call, args)),
  ];
  const best = closestCalls(args, groups.find((group) => group.length > 0) ?? []);
  if (best.length === 0 && calls.some(isApproved)) {
    warnOnce(
      "a tool has other arguments than its approved call, so that call gets no result. To give it the result, pass { toolCallId } after the arguments",
    );
  }
  return best;
}

/** @param {EarlierCall} call */
const isApproved = ({ interruptState }) => interruptState === "approved";

/**
 * A call without an interrupt counts only if its tool has begun, or if it `isDue`: it is in the last reply, or this
 * run resumes an interrupt.
 * @param {EarlierCall} call
 */
const needsNoApproval = ({ interruptState, isDue, hasBegun }) => !interruptState && (isDue || hasBegun);

/**
 * A call lacks its approval if it has an interrupt, unless another run has resumed that ("closed"). This is also true
 * for an approved call, but `likeliestCalls` then chooses the group of approved calls first.
 * @param {EarlierCall} call
 */
const lacksApproval = ({ interruptState }) => Boolean(interruptState) && interruptState !== "closed";

/**
 * A call without arguments fits every invocation. So it counts only for an invocation without arguments.
 * @param {EarlierCall} call
 * @param {unknown} args of the invocation
 */
const isSpecificEnough = (call, args) => hasValues(call.args) || !hasValues(parseArguments(args) ?? {});

/**
 * Assigns a call to an invocation. It throws if the call lacks its approval, because the run that gets the approval
 * would run the tool a second time.
 *
 * If the call's tool has never begun, it declines (returns undefined) in either of two cases: the invocation is
 * recorded as a standalone step already, or the match is ambiguous.
 * @param {Caller} caller
 * @param {EarlierCall} call
 * @param {Invocation} invocation
 * @param {{ isAmbiguous: boolean }} fit whether a call with other arguments fits equally well
 * @returns {Match | undefined}
 */
function assign(caller, call, invocation, { isAmbiguous }) {
  const { steps, scope } = caller;
  // A call without an interrupt needs no approval, so it counts as approved.
  // `hasBegun` is about earlier runs, and `toolPlaces` about this one. `payloads` are this run's decisions on the call.
  const { id, hasBegun, payloads, interruptState = "approved" } = call;
  const isFirstStart = !hasBegun && !steps.toolPlaces.has(id);
  if (isFirstStart && ranAsStandaloneStep(caller, invocation)) return undefined;
  if (!hasBegun && interruptState !== "approved") throw notApprovedError(id, interruptState);
  if (isFirstStart) {
    if (isAmbiguous) return undefined; // no call must get a wrong result
    warnUnlessClearApproval(payloads);
  }
  steps.toolPlaces.set(id, scope.prefix);
  expectedCallsOf(scope).markBegun(call);
  return { callId: id, isDenied: payloads.some(denies) };
}

/**
 * Reports whether an invocation is recorded as a standalone step, in this run or an earlier one. An older version of
 * this package (commit 55acc7f4) has stored it so. It must stay one, so that the step keeps its idempotency key.
 * @param {Caller} caller
 * @param {Invocation} invocation
 */
const ranAsStandaloneStep = ({ steps, scope }, { standaloneStep }) =>
  isRecorded(scope, standaloneStep) || Boolean(steps.earlier.step(scope.nextName(standaloneStep)));

/** @param {unknown[]} payloads of the decisions about a call */
function warnUnlessClearApproval(payloads) {
  if (payloads.every(approves)) return;
  warnOnce(
    'a tool runs after a decision that is neither { approved: true } nor a refusal. To reject such decisions, give run.interrupt the option expects: "approval"',
  );
}
