// Finds the tool call of an earlier run that an invocation of a durable tool serves, and enforces its approval.
//
// In run 1, the model *calls* `refund({ order: 7 })` with the id c1, and the run ends to get an approval. In run 2, the
// program *invokes* the tool's function with `{ order: 7 }`:
//
//   - If run 2 brings the approval, the invocation is matched with c1, which gets its result.
//   - If c1 is still pending, or was denied, the invocation throws `not_approved`.
//   - If the decision is unclear, or has an edit that the invocation ignores, the run fails.
//   - An invocation with `{ order: 8 }` gets no match (undefined). It then runs as a *standalone step*, outside the
//     conversation.
import { withoutReuseSuffix, shortIdOf } from "../../conversation/tool-call-ids.js";
import { RunlogError } from "../../errors.js";
import { canonicalJson } from "../../json.js";
import { warnOnce } from "../../warnings.js";
import { rejectIgnoredEdit, rejectUnclearDecision } from "./decision-enforcement.js";
import { earlierCallsOf, removedCallsOf } from "./earlier-tool-calls.js";
import { expectedCallsOf } from "./expected-tool-calls.js";
import { failRun } from "../failure-reporting.js";
import { isInTool } from "../run-binding.js";
import { closestCalls, hasAllValuesOf, hasValues, parseArguments } from "./tool-argument-similarity.js";
import { newestInterruptAbout } from "./tool-call-interrupt-states.js";
import { isRecorded, notApprovedError } from "./tool-call-matching.js";
/** @import { EarlierCall } from "./earlier-tool-calls.js" */
/** @import { Caller } from "../run-binding.js" */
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
  // The log shortens a very long id, and the transcript adds a suffix to a reused one.
  const id = (await shortIdOf(sentId)) ?? sentId;
  const call =
    calls.find((open) => open.id === id || withoutReuseSuffix(open.id) === id) ??
    calls.find(({ interrupts }) => interrupts.some(({ callId }) => callId === id));
  if (!call) {
    await checkDecisionWithoutCall(caller, id, invocation);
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
 * Enforces the interrupt about an id that no open call has. The invocation then is a standalone step.
 * @param {Caller} caller
 * @param {string} id
 * @param {Invocation} invocation
 */
async function checkDecisionWithoutCall({ execution, scope }, id, invocation) {
  const interrupt = !isInTool(scope) && (await newestInterruptAbout(execution, id));
  // An old run can have the step in its records, whatever the decision was.
  if (!interrupt || isRecorded(scope, invocation.standaloneStep)) return;
  rejectUnclearDecision(scope, [interrupt]);
  if (interrupt.state !== "approved") throw notApprovedError(id, interrupt.state);
  rejectIgnoredEdit(scope, { interrupts: [interrupt] }, invocation);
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
  if (equallyGood.some((other) => other.begunInEarlierRun !== call.begunInEarlierRun)) {
    throw failRun(
      caller.scope,
      "ambiguous_call",
      `Two calls of ${name} have the same arguments, and an earlier run has begun one. Pass { toolCallId } after the arguments.`,
    );
  }
  const isAmbiguous = equallyGood.some(
    ({ id, args }) => id !== call.id && canonicalJson(args) !== canonicalJson(call.args),
  );
  return assign(caller, call, invocation, { isAmbiguous });
}

/**
 * Returns the calls of earlier runs to which a tool can give a result. There are none for a tool that another tool
 * invokes, or after the scope has stopped or the run's steps have closed.
 * @param {Caller} caller
 */
async function openCallsFor({ execution, scope }) {
  if (isInTool(scope) || scope.isStopped || execution.isClosed) return [];
  return (await Promise.all([earlierCallsOf(execution), removedCallsOf(execution)])).flat();
}

/**
 * Reports whether a call is still free for an invocation.
 * @param {Caller} caller
 * @param {EarlierCall} call
 */
function isUnmatched({ execution, scope }, { id }) {
  const runsInOtherScope = (execution.toolPlaces.get(id) ?? scope.prefix) !== scope.prefix;
  if (runsInOtherScope) return false;
  const wasMatchedInThisScope = expectedCallsOf(scope).hasBegun(id);
  if (wasMatchedInThisScope) return false;
  const hasCalledItsStep = scope.countOf(`tool:${id}`) > 0;
  return !hasCalledItsStep;
}

/**
 * Returns the calls that fit the arguments of an invocation best. Approved calls come first, then calls that need no
 * approval, then calls that lack their approval.
 * @param {EarlierCall[]} calls
 * @param {unknown} args
 */
function likeliestCalls(calls, args) {
  // The invocation must have all arguments of the call, because the program can also invoke a tool without the model.
  const fitting = calls.flatMap(versionsOf).filter((call) => hasAllValuesOf(args, call));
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

/**
 * Returns a call, and a copy of it for each edit of an approver.
 * @param {EarlierCall} call
 * @returns {EarlierCall[]}
 */
const versionsOf = (call) => [
  call,
  ...call.interrupts.flatMap(({ editedArgs }) => (editedArgs === undefined ? [] : { ...call, args: editedArgs })),
];

/** @param {EarlierCall} call */
const isApproved = ({ interruptState }) => interruptState === "approved";

/**
 * A call without an interrupt counts only if this run is expected to run it, or to finish it.
 * @param {EarlierCall} call
 */
const needsNoApproval = ({ interruptState, isDue, begunInEarlierRun }) =>
  !interruptState && (isDue || begunInEarlierRun);

/**
 * A call whose interrupt another run has resumed ("closed") does not count.
 * @param {EarlierCall} call
 */
const lacksApproval = ({ interruptState }) =>
  interruptState !== undefined && interruptState !== "approved" && interruptState !== "closed";

/**
 * A call without arguments fits every invocation. So it counts only for an invocation without arguments.
 * @param {EarlierCall} call
 * @param {unknown} args of the invocation
 */
const isSpecificEnough = (call, args) => hasValues(call.args) || !hasValues(parseArguments(args) ?? {});

/**
 * Assigns a call to an invocation, or returns undefined if the invocation should be a standalone step.
 * @param {Caller} caller
 * @param {EarlierCall} call
 * @param {Invocation} invocation
 * @param {{ isAmbiguous: boolean }} fit whether a call with other arguments fits equally well
 * @returns {Match | undefined}
 */
function assign(caller, call, invocation, { isAmbiguous }) {
  const { execution, scope } = caller;
  const { id, begunInEarlierRun, interrupts, interruptState } = call;
  const begunInThisRun = execution.toolPlaces.has(id);
  const isFirstStart = !begunInEarlierRun && !begunInThisRun;
  if (isFirstStart && ranAsStandaloneStep(caller, invocation)) return undefined;
  rejectUnclearDecision(scope, interrupts);
  // Without this error, the run that gets the approval would run the tool a second time.
  const isUnapproved = interruptState !== undefined && interruptState !== "approved";
  if (isUnapproved && !begunInEarlierRun) throw notApprovedError(id, interruptState);
  if (isFirstStart) rejectIgnoredEdit(scope, call, invocation);
  if (isFirstStart && isAmbiguous) return undefined; // no call must get a wrong result

  // Claim the call, so that `isUnmatched` is false for every later invocation.
  execution.toolPlaces.set(id, scope.prefix);
  expectedCallsOf(scope).markBegun(call);
  return { callId: id, isDenied: interrupts.some(({ verdict }) => verdict && verdict !== "approved") };
}

/**
 * Reports whether an invocation is recorded as a standalone step, in this run or an earlier one. Old records have such
 * a step for some invocations that now match a call. It must stay one, so that it keeps its idempotency key.
 * @param {Caller} caller
 * @param {Invocation} invocation
 */
const ranAsStandaloneStep = ({ execution, scope }, { standaloneStep }) =>
  // `standaloneStep` is the name that the invocation's step has if no call matches.
  isRecorded(scope, standaloneStep) || Boolean(execution.earlier.step(scope.nextName(standaloneStep)));
