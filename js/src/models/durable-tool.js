// `durableTool` wraps the function of a tool, so that each invocation is a step. It is for libraries that know nothing
// of runlog. The result of the step must be stored as the result of one tool call of the model. But not all libraries
// tell a tool which call it serves, so most of this file matches an invocation to a tool call. It tries, in this order:
//
//   1. a tool call of an earlier run, by the id that the library has passed. That run usually ended to get an approval
//   2. a tool call of this run, by id, or by name and arguments
//   3. a tool call of an earlier run, by name and arguments
//
// Without a match, the invocation is a standalone step, whose result is not part of the conversation. A scope is the
// agent, or the function of one step. `steps.toolPlaces` maps each matched tool call to the scope that runs its tool.
// A "silent" reply is stored as a step, but stays out of the conversation. The result of its tool call does so, too.
import { asSent, shortIdOf } from "../conversation/call-ids.js";
import { approves, denies } from "../conversation/interrupt-options.js";
import { RunlogError } from "../errors.js";
import { interruptedResult } from "../events.js";
import { canonicalJson, tryParseJson } from "../json.js";
import { digest } from "../platform/digest.js";
import { pause } from "../platform/timers.js";
import { perObject } from "../platform/per-object-cache.js";
import { stepOptionsOf, workOf } from "../steps/argument-checks.js";
import { StepInterrupted } from "../steps/errors.js";
import { markSymbol } from "../steps/scope.js";
import { isOfSummary } from "../steps/summary-steps.js";
import { warnOnce } from "../warnings.js";
import { callerOf, endedText, warnIfUnbound } from "./run-binding.js";
import { earlierCallsOf, undecidedInterruptAbout } from "./calls-of-earlier-runs.js";
import { failRun } from "./failures.js";
import { durableNames, pairingOf } from "./tool-result-pairing.js";
/** @import { Scope } from "../types.js" */
/** @import { Caller } from "./run-binding.js" */
/** @import { EarlierCall } from "./calls-of-earlier-runs.js" */

/**
 * @typedef {Object} Call a tool call in a reply of the model
 * @property {string} id in the conversation
 * @property {string} [sentId] the id that the library knows
 * @property {string} name
 * @property {unknown} args
 * @property {boolean} isSilent whether its reply stays out of the conversation
 *
 * @typedef {Object} DeliveredReply
 * @property {number} at the time at which the library has got the reply
 * @property {Call[]} calls
 *
 * @typedef {Call & { reply: DeliveredReply, mayHaveRun?: boolean }} ExpectedCall a tool call that still waits for its
 *   invocation. `mayHaveRun` is set if an ambiguous invocation may have been for this call
 *
 * @typedef {Object} Invocation one invocation of a tool's function
 * @property {string} name
 * @property {unknown} args
 * @property {string} [id] of the tool call, if the library has passed it
 * @property {string} ownStep the name of its step if no tool call matches
 *
 * @typedef {{ callId: string, isRefused?: boolean } | { step: string }} Choice how an invocation is stored: as the
 *   result of a tool call, or as a standalone step with this name. `isRefused`: a person has denied the call
 */

/** How long the tools of a reply have to begin, before the library gets another reply with an equal call. */
const headStartMs = 3000;

/**
 * Returns the tool calls of a scope: those that wait for their invocation, newest reply first, and the ids of those
 * whose tool has begun. Scopes do not share them, because a new host skips finished steps, and would match differently.
 * @type {(scope: Scope) => { expected: ExpectedCall[], begun: Set<string> }}
 */
const callsOf = perObject(() => ({ expected: [], begun: new Set() }));

/**
 * Registers the tool calls of a reply, and resolves when the library may get the reply. If parallel agents get equal
 * calls, their tools cannot tell them apart. So this waits a while for the tool of the earlier call to begin.
 * @param {Scope} scope
 * @param {Call[]} made
 */
export async function expectCalls(scope, made) {
  const calls = callsOf(scope);
  const reply = { at: 0, calls: made };
  const newCalls = made.map((call) => ({ ...call, reply }));
  const needsHeadStart = (/** @type {ExpectedCall} */ other) =>
    durableNames.has(other.name) &&
    performance.now() < other.reply.at + headStartMs &&
    newCalls.some(({ name, args }) => name === other.name && canonicalJson(args) === canonicalJson(other.args));
  while (calls.expected.some(needsHeadStart) && !scope.isStopped) await pause(5);
  reply.at = performance.now();
  calls.expected.unshift(...newCalls);
}

/**
 * Stops expecting some tool calls, because a request to the model has their results already.
 * @param {Scope} scope
 * @param {Array<string | undefined>} ids
 */
export function closeCalls(scope, ids) {
  const calls = callsOf(scope);
  const closed = new Set(ids);
  calls.expected = calls.expected.filter(({ id }) => !closed.has(id));
}

/**
 * Reports whether a scope is inside a tool, where model calls stay out of the conversation. The step that summarises a
 * history counts as a tool for the same reason. `prefix` has the names of the enclosing steps, as in `tool:ID#1/`.
 * @param {Scope} scope
 */
export const isInTool = ({ prefix }) => isOfSummary(prefix) || /(^|\/)(tool|execute|call):/.test(prefix);

/** @type {typeof import("../../models.js").durableTool} */
export const durableTool = (/** @type {string} */ name, /** @type {Function} */ fn, /** @type {any} */ options) => {
  workOf("durableTool", "a name", name, fn);
  stepOptionsOf("tool", options);
  durableNames.add(name);
  return async (/** @type {any} */ args, /** @type {any[]} */ ...context) => {
    const caller = callerOf();
    const work = (/** @type {unknown} */ step) => fn(args, step, ...context);
    if (caller === "ended") throw new RunlogError("run_ended", endedText);
    warnIfUnbound(caller);
    // Outside all runs, the function just runs, with a stand-in for the step.
    if (!caller)
      return work({ key: crypto.randomUUID(), attempt: 1, signal: new AbortController().signal, [markSymbol]: null });

    // Match the invocation to a tool call, in the order that the top of this file gives.
    const runner = caller.scope.forUsers();
    const id = context.map(idIn).find((found) => typeof found === "string");
    // `ownStep` has a hash of the arguments, so parallel invocations find their records again in any order.
    const use = { name, args, id, ownStep: `call:${name}:${(await digest(canonicalJson(args))).slice(0, 8)}` };
    // Only an id that this run does not know can be that of a call of an earlier run.
    const mayBeOfThisRun =
      id === undefined ||
      caller.steps.hasCall(id) ||
      callsOf(caller.scope).expected.some(({ sentId }) => sentId === id);
    /** @type {Choice | undefined} */
    let choice = mayBeOfThisRun ? undefined : await matchEarlierById(caller, id, use);
    choice ??= matchCallOfThisRun(caller, use);
    choice ??= await matchEarlierByArguments(caller, use);
    choice ??= { step: use.ownStep };

    // Run the function as a standalone step, or as the tool of the matched call.
    if ("step" in choice) return runner.step(choice.step, work, options).catch(asToolResult);
    // A denied call gets here only if its tool has begun in an earlier run. It must not run a second time.
    const settings = choice.isRefused ? { ...options, repeat: false } : options;
    return runner
      .tool(choice.callId, work, settings)
      .finally(() => pairingOf(caller.steps).callsWithoutResult.delete(choice.callId));
  };
};

/**
 * Reports whether an earlier host has begun the next step with this name.
 * @param {Scope} scope
 * @param {string} step
 */
const isRecorded = (scope, step) => scope.past.attemptsOf(scope.nextName(step)) > 0;

/**
 * Returns the name of the step that runs the tool of a call.
 * @param {Call} call
 */
const stepNameOf = ({ id, isSilent }) => `${isSilent ? "call" : "tool"}:${id}`;

/**
 * Finds the id of the tool call in what a library passes beside the arguments. Each library has its own field for it.
 * @param {any} context
 */
const idIn = (context) =>
  context?.toolCallId ??
  context?.agent?.toolCallId ??
  context?.toolCall?.callId ??
  context?.toolCall?.id ??
  context?.toolUse?.toolUseId ??
  context?.toolUse?.id ??
  context?.toolUseBlock?.id;

/**
 * Matches an invocation to a tool call of this run. It returns undefined if none fits.
 * @param {Caller} caller
 * @param {Invocation} use
 * @returns {Choice | undefined}
 */
function matchCallOfThisRun({ steps, scope }, { name, args, id, ownStep }) {
  const calls = callsOf(scope);
  const named = calls.expected.filter((call) => call.name === name);
  const withId = calls.expected.filter(({ sentId }) => id !== undefined && sentId === id);
  // The run knows the id, but this scope does not expect it: the call is of another scope, or was matched before.
  const isElsewhere = id !== undefined && withId.length === 0 && steps.hasCall(id);
  // A request has given that call its result already, so this invocation cannot be stored as its result.
  if (isElsewhere && pairingOf(steps).hasResultFromRequest(id) && !isRecorded(scope, `tool:${id}`))
    return { step: ownStep };
  // Otherwise trust the id, and add a candidate for it, unless this scope has run that call or is inside a tool.
  if (isElsewhere && !calls.begun.has(id) && !isInTool(scope))
    withId.push({ id, name, args, isSilent: false, reply: { at: 0, calls: [] } });

  // A unique id decides. Otherwise the calls of this tool with the most similar arguments are the candidates.
  const candidates = named.filter((call) => withId.length === 0 || withId.includes(call));
  const best = withId.length === 1 ? withId : closestCalls(args, candidates);
  if (best.length === 0) return undefined;
  // Among equally good calls, prefer the choice of an earlier host, and then a call that has certainly not run.
  const call =
    best.find((candidate) => isRecorded(scope, stepNameOf(candidate))) ??
    best.find(({ mayHaveRun }) => !mayHaveRun) ??
    best[0];
  // This run has raised an interrupt about the call, so only a later run can have its approval.
  if (steps.asksAbout(call.sentId || call.id)) throw notApprovedError(call.id, "pending");

  // An ambiguous match becomes a standalone step, so that no call gets a wrong result. If an earlier host has decided
  // whether the match is ambiguous, its decision stays.
  const step = `${ownStep}:unsure`;
  const isSure = withId.length === 1 || (!isElsewhere && identifiesCall(args, best));
  const wasSure = isRecorded(scope, stepNameOf(call));
  const wasUnsure = isRecorded(scope, step);
  // An older version of this package found no match here, and ran a standalone step. The replay must do the same.
  if (!wasSure && !wasUnsure && isRecorded(scope, ownStep)) return undefined;
  // With records of both kinds, or of neither, the records do not show a choice, and `isSure` decides.
  const earlierHostHasChosen = wasSure !== wasUnsure;
  const isUnsure = earlierHostHasChosen ? wasUnsure : !isSure;
  if (isUnsure) {
    warnOnce(`the arguments of the tool ${name} do not show its call. Pass { toolCallId } after them`);
    call.mayHaveRun = true;
    return { step };
  }
  calls.expected = calls.expected.filter((expected) => expected !== call);
  calls.begun.add(call.id);
  return call.isSilent ? { step: stepNameOf(call) } : { callId: call.id };
}

/**
 * Reports whether the arguments of an invocation identify its tool call: the best calls are of one reply, and no call
 * of that reply with other arguments fits as well. Matched calls compete too, because a program can run a tool twice.
 * @param {unknown} given
 * @param {ExpectedCall[]} best
 */
function identifiesCall(given, [{ name, args, reply }, ...others]) {
  const competing = closestCalls(
    given,
    reply.calls.filter((call) => call.name === name),
  );
  return (
    others.every((call) => call.reply === reply) &&
    competing.every((call) => canonicalJson(call.args) === canonicalJson(args))
  );
}

/**
 * Returns the calls of earlier runs to which a tool can give a result.
 * @param {Caller} caller
 */
const earlierCallsFor = async ({ steps, scope }) =>
  isInTool(scope) || scope.isStopped || steps.isClosed ? [] : earlierCallsOf(steps);

/**
 * Reports whether a call of an earlier run is still free for an invocation. It is taken if another scope runs its tool,
 * also on an earlier host, or if this scope has matched it or has run a step for it.
 * @param {Caller} caller
 * @param {EarlierCall} call
 */
const isUnmatched = ({ steps, scope }, { id }) =>
  (steps.toolPlaces.get(id) ?? scope.prefix) === scope.prefix &&
  !callsOf(scope).begun.has(id) &&
  scope.countOf(`tool:${id}`) === 0;

/**
 * Matches an invocation to a tool call of an earlier run, by the id that the library has passed.
 * @param {Caller} caller
 * @param {string} sentId
 * @param {Invocation} use
 */
async function matchEarlierById(caller, sentId, { ownStep }) {
  const calls = await earlierCallsFor(caller);
  const id = (await shortIdOf(sentId)) ?? sentId;
  const call = calls.find((one) => one.id === id || asSent(one.id) === id);
  if (call && !isUnmatched(caller, call))
    throw new RunlogError(
      "invalid_event",
      `This run has called the tool of ${call.id} already. To try again, use the option retry.`,
    );
  if (call) return assignEarlierCall(caller, call, ownStep);
  // No open call has this id. But if an interrupt about it still lacks its approval, the tool must not run.
  const state = !isInTool(caller.scope) && (await undecidedInterruptAbout(caller.steps, id));
  if (state) throw notApprovedError(id, state);
}

/**
 * Matches an invocation to a tool call of an earlier run, by its arguments. The invocation must have all arguments of
 * the call, because the program can also invoke a tool without the model.
 * @param {Caller} caller
 * @param {Invocation} use
 */
async function matchEarlierByArguments(caller, { name, args: given, ownStep }) {
  const calls = await earlierCallsFor(caller);
  const [call, ...others] = likeliestCalls(
    calls.filter((one) => one.name === name && isUnmatched(caller, one)),
    given,
  );
  // Equally good calls remain, and the tool of only some has begun. A wrong guess could run that tool twice.
  if (others.some(({ hasBegun }) => hasBegun !== call.hasBegun)) {
    throw failRun(
      caller.scope,
      "ambiguous_call",
      `Two calls of ${name} have the same arguments, and an earlier run has begun one. Pass { toolCallId } after the arguments.`,
    );
  }
  if (!call) return undefined;
  const isTied = others.some(({ args }) => canonicalJson(args) !== canonicalJson(call.args));
  return assignEarlierCall(caller, call, ownStep, isTied);
}

/**
 * Assigns a tool call of an earlier run to an invocation. It throws if the call lacks its approval, because the run
 * that gets the approval would run the tool a second time.
 * @param {Caller} caller
 * @param {EarlierCall} call
 * @param {string} ownStep the name of the standalone step. An older version (commit 55acc7f4) ran the tool under this
 *   name. If it has done so, nothing is assigned, so that the step keeps its idempotency key
 * @param {boolean} [isTied] whether a call with other arguments fits equally well
 */
function assignEarlierCall({ steps, scope }, { id, hasBegun, payloads, interruptState = "approved" }, ownStep, isTied) {
  // A call is new if neither an earlier run nor this one has begun its tool.
  const isNew = !hasBegun && !steps.toolPlaces.has(id);
  // An older version has run this invocation as a standalone step, in this run or an earlier one. See `ownStep` above.
  if (isNew && (isRecorded(scope, ownStep) || steps.earlier.step(scope.nextName(ownStep)))) return undefined;
  if (!hasBegun && interruptState !== "approved") throw notApprovedError(id, interruptState);
  // An ambiguous invocation becomes a standalone step, so that no call gets a wrong result.
  if (isNew && isTied) return undefined;
  if (isNew && !payloads.every(approves))
    warnOnce(
      'a tool runs after a decision that is neither { approved: true } nor a refusal. To reject such decisions, give run.interrupt the option expects: "approval"',
    );
  steps.toolPlaces.set(id, scope.prefix);
  callsOf(scope).begun.add(id);
  return { callId: id, isRefused: payloads.some(denies) };
}

/**
 * @param {string} id of a call
 * @param {unknown} state
 */
const notApprovedError = (id, state) =>
  new RunlogError(
    "not_approved",
    `The question about the call ${id} is ${state}. Call its tool only in the run that has the approval.`,
  );

/**
 * Returns the calls of earlier runs that fit the arguments of an invocation best. Approved calls come first, then calls
 * that need no approval, then calls that lack their approval.
 * @param {EarlierCall[]} calls
 * @param {unknown} given
 */
function likeliestCalls(calls, given) {
  // A call fits if the invocation has each of its argument values. The invocation may have more.
  const fitting = calls.filter(({ args }) => countEqualValues(args, argumentsOf(given)) === countValues(args));
  const approved = fitting.filter(({ interruptState }) => interruptState === "approved");
  const withoutInterrupt = fitting.filter(
    ({ interruptState, isDue, hasBegun }) => !interruptState && (isDue || hasBegun),
  );
  const unapproved = fitting.filter(({ interruptState, args }) => {
    if (!interruptState || interruptState === "closed") return false;
    // A call without arguments fits every invocation. It counts only for an invocation without arguments.
    return countValues(args) > 0 || countValues(argumentsOf(given) ?? {}) === 0;
  });
  const groups = [approved, withoutInterrupt, unapproved];
  const best = closestCalls(given, groups.find(({ length }) => length > 0) ?? []);
  if (best.length === 0 && calls.some(({ interruptState }) => interruptState === "approved")) {
    warnOnce(
      "a tool has other arguments than its approved call, so that call gets no result. To give it the result, pass { toolCallId } after the arguments",
    );
  }
  return best;
}

/**
 * Parses the arguments if a library passes them as JSON text.
 * @param {unknown} given
 */
const argumentsOf = (given) => (typeof given === "string" ? (tryParseJson(given) ?? given) : given);

/**
 * Returns the calls whose arguments are most like the given ones. They need not be equal, because the schema of a tool
 * can add, drop and change fields.
 * @template {{ args: unknown }} T
 * @param {unknown} given
 * @param {T[]} calls
 */
function closestCalls(given, calls) {
  const args = argumentsOf(given);
  const scores = calls.map((call) =>
    canonicalJson(call.args) === canonicalJson(args) ? Infinity : countEqualValues(call.args, args),
  );
  return calls.filter((_, at) => scores[at] === Math.max(...scores));
}

/**
 * Counts the scalar values in arguments.
 * @param {unknown} args
 */
const countValues = (args) => countEqualValues(args, args);

/**
 * Counts the scalar values that are equal and have the same path.
 * @param {any} a
 * @param {any} b
 * @returns {number}
 */
function countEqualValues(a, b) {
  if (typeof a !== "object" || a === null) return Number(a === b);
  return Object.keys(a).reduce((total, name) => total + countEqualValues(a[name], b?.[name]), 0);
}

/**
 * Turns the error of a standalone step that was cut off into the result that tells the model so. Other errors pass.
 * @param {unknown} error
 */
const asToolResult = (error) =>
  error instanceof StepInterrupted ? interruptedResult(error.code) : Promise.reject(error);
