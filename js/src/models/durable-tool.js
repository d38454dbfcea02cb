// `durableTool` makes a step of a tool whose library knows nothing of runlog. The result of that step belongs to one
// call of the model. Not all libraries tell a tool the id of its call, so most of this file finds the call by name and
// arguments.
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
import { isOfSummary } from "../steps/summary.js";
import { warnOnce } from "../warnings.js";
import { callerOf, endedText, warnIfUnbound } from "./run-binding.js";
import { earlierCallsOf, undecidedInterruptAbout } from "./pending-tool-calls.js";
import { failRun } from "./failures.js";
import { durableNames, pairingOf } from "./result-pairing.js";
/** @import { Scope } from "../types.js" */
/** @import { Caller } from "./run-binding.js" */
/** @import { EarlierCall } from "./pending-tool-calls.js" */

/**
 * @typedef {Object} Call
 * @property {string} id in the conversation
 * @property {string} [sentId] the id that the library knows
 * @property {string} name
 * @property {unknown} args
 * @property {boolean} isSilent whether the conversation lacks it
 * @typedef {Call & { reply: { at: number, calls: Call[] }, mayHaveRun?: boolean }} Expected a call that no tool has
 *   taken. `at`: when the library has got the reply
 * @typedef {{ name: string, args: unknown, id?: string, ownStep: string }} Use one call of a tool's function. `ownStep`
 *   is the name of its step if it belongs to no call of the model
 * @typedef {{ callId: string, isRefused?: boolean } | { step: string }} Choice the call whose result a use stores, or
 *   else the name of its step
 */

/** How long the tools of a reply have to begin, before the library gets another reply with an equal call. */
const headStartMs = 3000;

/**
 * The calls of each scope, those of the newest reply first. Other scopes do not see them, because a new host skips
 * finished steps, and would find other calls.
 * @type {(scope: Scope) => { expected: Expected[], begun: Set<string> }}
 */
const callsOf = perObject(() => ({ expected: [], begun: new Set() }));

/**
 * Records the calls of a reply, and resolves when the library may get the reply. The tools of parallel agents could not
 * tell equal calls apart, so the earlier call must begin first.
 * @param {Scope} scope
 * @param {Call[]} made
 */
export async function expectCalls(scope, made) {
  const calls = callsOf(scope);
  const reply = { at: 0, calls: made };
  const newCalls = made.map((call) => ({ ...call, reply }));
  const isAhead = (/** @type {Expected} */ other) =>
    durableNames.has(other.name) &&
    performance.now() < other.reply.at + headStartMs &&
    newCalls.some(({ name, args }) => name === other.name && canonicalJson(args) === canonicalJson(other.args));
  while (calls.expected.some(isAhead) && !scope.isStopped) await pause(5);
  reply.at = performance.now();
  calls.expected.unshift(...newCalls);
}

/**
 * Drops the calls whose results a request has.
 * @param {Scope} scope
 * @param {Array<string | undefined>} ids
 */
export function closeCalls(scope, ids) {
  const calls = callsOf(scope);
  const closed = new Set(ids);
  calls.expected = calls.expected.filter(({ id }) => !closed.has(id));
}

/**
 * A summary counts as a tool, because its calls do not belong to the conversation either.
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
    if (!caller)
      return work({ key: crypto.randomUUID(), attempt: 1, signal: new AbortController().signal, [markSymbol]: null });
    const runner = caller.scope.forUsers();
    const id = context.map(idIn).find((found) => typeof found === "string");
    const use = { name, args, id, ownStep: `call:${name}:${(await digest(canonicalJson(args))).slice(0, 8)}` };
    const isOwn =
      id === undefined ||
      caller.steps.hasCall(id) ||
      callsOf(caller.scope).expected.some(({ sentId }) => sentId === id);
    /** @type {Choice | undefined} */
    let choice = isOwn ? undefined : await takeEarlierById(caller, id, use);
    choice ??= takeCall(caller, use);
    choice ??= await takeEarlierByArguments(caller, use);
    choice ??= { step: use.ownStep };
    if ("step" in choice) return runner.step(choice.step, work, options).catch(asToolResult);
    const settings = choice.isRefused ? { ...options, repeat: false } : options; // it has begun, and must not run again
    return runner
      .tool(choice.callId, work, settings)
      .finally(() => pairingOf(caller.steps).callsWithoutResult.delete(choice.callId));
  };
};

/**
 * @param {Scope} scope
 * @param {string} step
 */
const isRecorded = (scope, step) => scope.past.attemptsOf(scope.nextName(step)) > 0;

/** @param {Call} call */
const stepOf = ({ id, isSilent }) => `${isSilent ? "call" : "tool"}:${id}`;

/**
 * Finds the id of the call in what a library passes beside the arguments.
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
 * Chooses among the calls of this run.
 * @param {Caller} caller
 * @param {Use} use
 * @returns {Choice | undefined}
 */
function takeCall({ steps, scope }, { name, args, id, ownStep }) {
  const calls = callsOf(scope);
  const named = calls.expected.filter((call) => call.name === name);
  const withId = calls.expected.filter(({ sentId }) => id !== undefined && sentId === id);
  const isElsewhere = id !== undefined && withId.length === 0 && steps.hasCall(id); // in another step, or taken
  if (isElsewhere && pairingOf(steps).hasResultFromRequest(id) && !isRecorded(scope, `tool:${id}`))
    return { step: ownStep };
  if (isElsewhere && !calls.begun.has(id) && !isInTool(scope))
    withId.push({ id, name, args, isSilent: false, reply: { at: 0, calls: [] } });
  const candidates = named.filter((call) => withId.length === 0 || withId.includes(call));
  const best = withId.length === 1 ? withId : bestFor(args, candidates);
  if (best.length === 0) return undefined;
  const call =
    best.find((one) => isRecorded(scope, stepOf(one))) ?? best.find(({ mayHaveRun }) => !mayHaveRun) ?? best[0];
  if (steps.asksAbout(call.sentId || call.id)) throw notApproved(call.id, "pending");

  const step = `${ownStep}:unsure`;
  const isSure = withId.length === 1 || (!isElsewhere && showsCall(args, best));
  const wasSure = isRecorded(scope, stepOf(call));
  const wasUnsure = isRecorded(scope, step); // the choice of an earlier host stays
  // An older host has misread the name of the call.
  if (!wasSure && !wasUnsure && isRecorded(scope, ownStep)) return undefined;
  const earlierHostHasChosen = wasSure !== wasUnsure;
  const isUnsure = earlierHostHasChosen ? wasUnsure : !isSure;
  if (isUnsure) {
    warnOnce(`the arguments of the tool ${name} do not show its call. Pass { toolCallId } after them`);
    call.mayHaveRun = true;
    return { step };
  }
  calls.expected = calls.expected.filter((expected) => expected !== call);
  calls.begun.add(call.id);
  return call.isSilent ? { step: stepOf(call) } : { callId: call.id };
}

/**
 * Reports whether the arguments of a tool identify one call. Calls that are taken count, too, because a program can run
 * a tool twice.
 * @param {unknown} given
 * @param {Expected[]} best
 */
function showsCall(given, [{ name, args, reply }, ...others]) {
  const competing = bestFor(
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
 * Reports whether no tool has taken an earlier call, also in a scope that this host has skipped.
 * @param {Caller} caller
 * @param {EarlierCall} call
 */
const isFree = ({ steps, scope }, { id }) =>
  (steps.toolPlaces.get(id) ?? scope.prefix) === scope.prefix &&
  !callsOf(scope).begun.has(id) &&
  scope.countOf(`tool:${id}`) === 0;

/**
 * Chooses the call of an earlier run by the id that the library has passed.
 * @param {Caller} caller
 * @param {string} sentId
 * @param {Use} use
 */
async function takeEarlierById(caller, sentId, { ownStep }) {
  const calls = await earlierCallsFor(caller);
  const id = (await shortIdOf(sentId)) ?? sentId;
  const call = calls.find((one) => one.id === id || asSent(one.id) === id);
  if (call && !isFree(caller, call))
    throw new RunlogError(
      "invalid_event",
      `This run has called the tool of ${call.id} already. To try again, use the option retry.`,
    );
  if (call) return takeEarlier(caller, call, ownStep);
  const state = !isInTool(caller.scope) && (await undecidedInterruptAbout(caller.steps, id));
  if (state) throw notApproved(id, state);
}

/**
 * Chooses the call of an earlier run by its arguments. All of them must agree, because a program can also call a tool
 * by itself.
 * @param {Caller} caller
 * @param {Use} use
 */
async function takeEarlierByArguments(caller, { name, args: given, ownStep }) {
  const calls = await earlierCallsFor(caller);
  const [call, ...others] = likeliest(
    calls.filter((one) => one.name === name && isFree(caller, one)),
    given,
  );
  if (others.some(({ hasBegun }) => hasBegun !== call.hasBegun)) {
    throw failRun(
      caller.scope,
      "ambiguous_call",
      `Two calls of ${name} have the same arguments, and an earlier run has begun one. Pass { toolCallId } after the arguments.`,
    );
  }
  if (!call) return undefined;
  const isTied = others.some(({ args }) => canonicalJson(args) !== canonicalJson(call.args));
  return takeEarlier(caller, call, ownStep, isTied);
}

/**
 * Takes the call of an earlier run. It throws if the call lacks its approval, because the run that gets the approval
 * would have the effect again.
 * @param {Caller} caller
 * @param {EarlierCall} call
 * @param {string} ownStep an older version (commit 55acc7f4) ran the tool as this step, which must keep its key
 * @param {boolean} [isTied] with a different call
 */
function takeEarlier({ steps, scope }, { id, hasBegun, payloads, interruptState = "approved" }, ownStep, isTied) {
  const isNew = !hasBegun && !steps.toolPlaces.has(id);
  if (isNew && (isRecorded(scope, ownStep) || steps.earlier.step(scope.nextName(ownStep)))) return undefined;
  if (!hasBegun && interruptState !== "approved") throw notApproved(id, interruptState);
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
const notApproved = (id, state) =>
  new RunlogError(
    "not_approved",
    `The question about the call ${id} is ${state}. Call its tool only in the run that has the approval.`,
  );

/**
 * Returns the earlier calls that fit equally well to the arguments of a tool.
 * @param {EarlierCall[]} calls
 * @param {unknown} given
 */
function likeliest(calls, given) {
  const fitting = calls.filter(({ args }) => agreement(args, argumentsOf(given)) === valuesIn(args));
  const groups = [
    fitting.filter(({ interruptState }) => interruptState === "approved"),
    fitting.filter(({ interruptState, isDue, hasBegun }) => !interruptState && (isDue || hasBegun)),
    fitting.filter(
      ({ interruptState, args }) =>
        interruptState &&
        interruptState !== "closed" &&
        (valuesIn(args) > 0 || valuesIn(argumentsOf(given) ?? {}) === 0),
    ),
  ];
  const best = bestFor(given, groups.find(({ length }) => length > 0) ?? []);
  if (best.length === 0 && calls.some(({ interruptState }) => interruptState === "approved")) {
    warnOnce(
      "a tool has other arguments than its approved call, so that call gets no result. To give it the result, pass { toolCallId } after the arguments",
    );
  }
  return best;
}

/** @param {unknown} given */
const argumentsOf = (given) => (typeof given === "string" ? (tryParseJson(given) ?? given) : given);

/**
 * Returns the calls whose arguments agree best. The schema of a tool can add, drop and change fields.
 * @template {{ args: unknown }} T
 * @param {unknown} given
 * @param {T[]} calls
 */
function bestFor(given, calls) {
  const args = argumentsOf(given);
  const scores = calls.map((call) =>
    canonicalJson(call.args) === canonicalJson(args) ? Infinity : agreement(call.args, args),
  );
  return calls.filter((_, at) => scores[at] === Math.max(...scores));
}

/**
 * Counts the scalar values in arguments.
 * @param {unknown} args
 */
const valuesIn = (args) => agreement(args, args);

/**
 * Counts the scalar values that are equal and have the same path.
 * @param {any} a
 * @param {any} b
 * @returns {number}
 */
function agreement(a, b) {
  if (typeof a !== "object" || a === null) return Number(a === b);
  return Object.keys(a).reduce((total, name) => total + agreement(a[name], b?.[name]), 0);
}

/**
 * Gives a step that was cut off the result that a tool has then.
 * @param {unknown} error
 */
const asToolResult = (error) =>
  error instanceof StepInterrupted ? interruptedResult(error.code) : Promise.reject(error);
