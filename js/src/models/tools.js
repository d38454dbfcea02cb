// Tools of libraries that know nothing of runlog. Not all of them tell a tool the id of its call.
import { shortIdOf } from "../call-ids.js";
import { digest } from "../digest.js";
import { RunlogError } from "../error.js";
import { asSent } from "../history.js";
import { pause } from "../pause.js";
import { stepOptionsOf, workOf } from "../steps/arguments.js";
import { StepInterrupted } from "../steps/errors.js";
import { interruptedResult } from "../steps/events.js";
import { markMember } from "../steps/scope.js";
import { warnOnce } from "../warnings.js";
import { callerOf, endedText, warnIfUnbound } from "./binding.js";
import { earlierCallsOf, unansweredQuestionAbout } from "./earlier-calls.js";
import { failRun } from "./failure.js";
import { canonical, parsed } from "./format.js";

/**
 * @typedef {import("../steps/scope.js").Scope} Scope
 * @typedef {import("./binding.js").Caller} Caller
 * @typedef {import("./earlier-calls.js").EarlierCall} EarlierCall
 * @typedef {Object} Expected a call whose tool has not begun
 * @property {string} id in the conversation
 * @property {string} [sentId] the id that the library knows
 * @property {string} name
 * @property {unknown} args
 * @property {{ at: number }} answer with the time at which the library has got it
 * @property {boolean} isSilent
 * @property {boolean} [isDoubtful] a tool that fitted it has taken the call of another answer
 */

/** How long the tools of an answer have to begin, before the library gets another answer with an equal call. */
const headStartMs = 3000;

/** The names of all durable tools. Nothing waits for the calls of other tools. @type {Set<string>} */
const durableNames = new Set();

/** For each run, the ids of its calls without a result. The log would take another call with such an id for the same one. @type {WeakMap<object, Set<string>>} */
const runs = new WeakMap();

/** @param {object} steps */
export function unansweredIn(steps) {
  const ids = runs.get(steps) ?? new Set();
  runs.set(steps, ids);
  return ids;
}

/**
 * The calls of each scope, those of the newest answer first. Other scopes do not see them, because a new host skips finished steps, and
 * would find other calls. @type {WeakMap<Scope, { expected: Expected[], begun: Set<string> }>}
 */
const scopes = new WeakMap();

/** @param {Scope} scope */
function callsOf(scope) {
  const calls = scopes.get(scope) ?? { expected: [], begun: new Set() };
  scopes.set(scope, calls);
  return calls;
}

/**
 * expectCalls takes the calls of an answer, and resolves when the library may get that. The tools of parallel agents could not tell
 * equal calls apart, so the earlier one must begin first.
 * @param {Scope} scope
 * @param {ReturnType<typeof import("./answer.js").callsIn>} made
 * @param {boolean} isSilent whether the conversation lacks them
 */
export async function expectCalls(scope, made, isSilent) {
  const calls = callsOf(scope), answer = { at: 0 }, own = made.map((call) => ({ ...call, args: parsed(call.args), answer, isSilent }));
  const isAhead = (/** @type {Expected} */ other) => durableNames.has(other.name) && performance.now() < other.answer.at + headStartMs
    && own.some(({ name, args }) => name === other.name && canonical(args) === canonical(other.args));
  while (calls.expected.some(isAhead) && !scope.isStopped) await pause(5);
  answer.at = performance.now();
  calls.expected.unshift(...own);
}

/**
 * forgetCalls drops the calls that the library has answered without a durable tool, for example because of invalid arguments.
 * @param {Scope} scope
 * @param {import("./format.js").Input[]} inputs of a request
 */
export function forgetCalls(scope, inputs) {
  const calls = callsOf(scope), answered = new Set(inputs.flatMap((input) => ("answers" in input ? [input.answers] : [])));
  calls.expected = calls.expected.filter(({ id }) => !answered.has(id));
}

/** @param {Scope} scope */
export const isInTool = ({ prefix }) => /(^|\/)(tool|execute|call):/.test(prefix);

/** @type {typeof import("../../models.js").durableTool} */
export const durableTool = (/** @type {string} */ name, /** @type {Function} */ fn, /** @type {any} */ options) => {
  workOf("durableTool", "a name", name, fn);
  stepOptionsOf("tool", options);
  durableNames.add(name);
  return async (/** @type {any} */ args, /** @type {any[]} */ ...context) => {
    const caller = callerOf(), work = (/** @type {unknown} */ step) => fn(args, step, ...context);
    if (caller === "ended") throw new RunlogError("run_ended", endedText);
    warnIfUnbound(caller);
    if (!caller) return work({ key: crypto.randomUUID(), attempt: 1, signal: new AbortController().signal, [markMember]: null });
    const runner = caller.scope.forUsers(), id = context.map(idIn).find((found) => typeof found === "string");
    const isOwn = id === undefined || caller.steps.hasCall(id) || callsOf(caller.scope).expected.some(({ sentId }) => sentId === id);
    const call = (isOwn ? undefined : await takeEarlierById(caller, id, await ownStepOf(name, args))) ?? takeCall(caller, name, args, id) ?? (await takeEarlierByArguments(caller, name, args));
    if (call && !call.isSilent) return runner.tool(call.id, work, options).finally(() => unansweredIn(caller.steps).delete(call.id));
    return runner.step(call ? `call:${call.id}` : await ownStepOf(name, args), work, options).catch(asToolResult);
  };
};

/** ownStepOf names the step of a tool that answers no call. @param {string} name @param {unknown} args */
const ownStepOf = async (name, args) => `call:${name}:${(await digest(canonical(args))).slice(0, 8)}`;

/** idIn finds the id of the call in what a library passes beside the arguments. @param {any} context */
const idIn = (context) => context?.toolCallId ?? context?.agent?.toolCallId ?? context?.toolCall?.callId ?? context?.toolCall?.id
  ?? context?.toolUse?.toolUseId ?? context?.toolUse?.id ?? context?.toolUseBlock?.id;

/**
 * takeCall returns the call that a tool answers, if the model has made one.
 * @param {Caller} caller
 * @param {string} name
 * @param {unknown} args
 * @param {string | undefined} id
 */
function takeCall({ steps, scope }, name, args, id) {
  const calls = callsOf(scope);
  // The model can have been called in another step.
  const isElsewhere = id !== undefined && steps.hasCall(id) && !calls.begun.has(id) && !isInTool(scope);
  const withId = calls.expected.filter(({ sentId }) => id !== undefined && sentId === id);
  const fitting = withId.length > 1 ? withId.filter((expected) => expected.name === name) : withId;
  /** @type {Pick<Expected, "id" | "sentId" | "isSilent" | "isDoubtful"> | undefined} */
  const call = closest(fitting, args) ?? (isElsewhere ? { id, isSilent: false } : closest(calls.expected.filter((expected) => expected.name === name), args));
  if (call?.isDoubtful) {
    throw failRun(scope, "ambiguous_call", `Two answers of models have called ${name} with the same arguments, and the tools cannot tell the calls apart. Put each agent into a step with its own name.`);
  }
  if (call && steps.asksAbout(call.sentId || call.id)) throw notApproved(call.id, "pending");
  calls.expected = calls.expected.filter((expected) => expected !== call);
  if (call) calls.begun.add(call.id);
  return call;
}

/** earlierCallsFor returns the calls of earlier runs that a tool can answer. @param {Caller} caller */
const earlierCallsFor = async ({ steps, scope }) => (isInTool(scope) || scope.isStopped || steps.isClosed ? [] : earlierCallsOf(steps));

/**
 * isFree reports whether no tool has taken an earlier call, also in a scope that this host has skipped.
 * @param {Caller} caller
 * @param {EarlierCall} call
 */
const isFree = ({ steps, scope }, { id }) => (steps.toolPlaces.get(id) ?? scope.prefix) === scope.prefix && !callsOf(scope).begun.has(id) && scope.countOf(`tool:${id}`) === 0;

/**
 * @param {Caller} caller
 * @param {string} sentId
 * @param {string} ownStep
 */
async function takeEarlierById(caller, sentId, ownStep) {
  const calls = await earlierCallsFor(caller), id = (await shortIdOf(sentId)) ?? sentId, call = calls.find((one) => one.id === id || asSent(one.id) === id);
  if (call && !isFree(caller, call)) throw new RunlogError("invalid_event", `This run has called the tool of ${call.id} already. To try again, use the option retry.`);
  if (call) return takeEarlier(caller, call, ownStep);
  const state = !isInTool(caller.scope) && (await unansweredQuestionAbout(caller.steps, id));
  if (state) throw notApproved(id, state);
}

/**
 * takeEarlierByArguments needs all arguments of a call, because a program can also call a tool by itself.
 * @param {Caller} caller
 * @param {string} name
 * @param {unknown} given
 */
async function takeEarlierByArguments(caller, name, given) {
  const [calls, ownStep] = await Promise.all([earlierCallsFor(caller), ownStepOf(name, given)]);
  const [call, ...others] = likeliest(calls.filter((one) => one.name === name && isFree(caller, one)), given);
  if (others.some(({ hasBegun }) => hasBegun !== call.hasBegun)) {
    throw failRun(caller.scope, "ambiguous_call", `Two calls of ${name} have the same arguments, and an earlier run has begun one. Pass { toolCallId } after the arguments.`);
  }
  return call && takeEarlier(caller, call, ownStep);
}

/**
 * takeEarlier throws if a call lacks its approval, because the run that gets one would have the effect again.
 * @param {Caller} caller
 * @param {EarlierCall} call
 * @param {string} ownStep commit 55acc7f4 has run the tool as this step, which must keep its key
 */
function takeEarlier({ steps, scope }, { id, hasBegun, question = "approved" }, ownStep) {
  const next = scope.nextName(ownStep);
  if (!hasBegun && !steps.toolPlaces.has(id) && (scope.past.attemptsOf(next) > 0 || steps.earlier.step(next))) return undefined;
  if (!hasBegun && question !== "approved") throw notApproved(id, question);
  steps.toolPlaces.set(id, scope.prefix);
  callsOf(scope).begun.add(id);
  return { id, isSilent: false };
}

/**
 * @param {string} id of a call
 * @param {unknown} state
 */
const notApproved = (id, state) => new RunlogError("not_approved", `The question about the call ${id} is ${state}. Call its tool only in the run that has the approval.`);

/**
 * likeliest returns the earlier calls that fit equally well to the arguments of a tool.
 * @param {EarlierCall[]} calls
 * @param {unknown} given
 */
function likeliest(calls, given) {
  const valuesIn = (/** @type {unknown} */ args) => agreement(args, args);
  const fitting = calls.filter(({ args }) => agreement(args, argumentsOf(given)) === valuesIn(args));
  const groups = [
    fitting.filter(({ question }) => question === "approved"),
    fitting.filter(({ question, isDue, hasBegun }) => !question && (isDue || hasBegun)),
    fitting.filter(({ question, args }) => question && question !== "closed" && (valuesIn(args) > 0 || valuesIn(argumentsOf(given) ?? {}) === 0)),
  ];
  const best = bestFor(given, groups.find(({ length }) => length > 0) ?? []);
  if (best.length === 0 && calls.some(({ question }) => question === "approved")) {
    warnOnce("a tool has other arguments than its approved call, so that call gets no result. To answer it, pass { toolCallId } after the arguments");
  }
  return best;
}

/** @param {unknown} given */
const argumentsOf = (given) => (typeof given === "string" ? (parsed(given) ?? given) : given);

/**
 * bestFor returns the calls whose arguments agree best. The schema of a tool can add, drop and change members.
 * @template {{ args: unknown }} Call
 * @param {unknown} given
 * @param {Call[]} calls
 */
function bestFor(given, calls) {
  const args = argumentsOf(given), scores = calls.map((call) => (canonical(call.args) === canonical(args) ? Infinity : agreement(call.args, args)));
  return calls.filter((_, at) => scores[at] === Math.max(...scores));
}

/**
 * closest returns the best call. Among those of several answers it takes the newest. That is right if the library has dropped the
 * others, so no tool may take these later.
 * @param {Expected[]} calls
 * @param {unknown} given
 */
function closest(calls, given) {
  const best = bestFor(given, calls);
  for (const call of best.filter(({ answer }) => answer !== best[0].answer)) {
    call.isDoubtful = true;
    warnOnce(`two answers of models have called ${call.name} with the same arguments, and the tool has taken the newer call. If agents work in parallel, put each into a step`, "a shared call");
  }
  return best.at(0);
}

/**
 * agreement counts the values that are equal and at the same place.
 * @param {any} a
 * @param {any} b
 * @returns {number}
 */
function agreement(a, b) {
  if (typeof a !== "object" || a === null) return Number(a === b);
  return Object.keys(a).reduce((total, name) => total + agreement(a[name], b?.[name]), 0);
}

/** asToolResult gives a step that was cut off the result that a tool has then. @param {unknown} error */
const asToolResult = (error) => (error instanceof StepInterrupted ? interruptedResult(error.code) : Promise.reject(error));
