// Tools of libraries that know nothing of runlog. Not all of them tell a tool the id of its call.
import { digest } from "../digest.js";
import { stepOptionsOf, workOf } from "../steps/arguments.js";
import { StepInterrupted } from "../steps/errors.js";
import { interruptedResult } from "../steps/events.js";
import { callerOf } from "../steps/scope.js";
import { warnOnce } from "../warnings.js";
import { canonical, parsed } from "./format.js";

/**
 * @typedef {import("../steps/scope.js").Scope} Scope
 * @typedef {{ id: string, name: string, args: unknown, answer: object, isSilent: boolean }} Expected a call whose tool has not begun
 */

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
 * expectCalls takes the calls of an answer.
 * @param {Scope} scope
 * @param {Required<import("./format.js").Call>[]} answer
 * @param {boolean} isSilent whether the conversation lacks them
 */
export function expectCalls(scope, answer, isSilent) {
  callsOf(scope).expected.unshift(...answer.map(({ id, name, args }) => ({ id, name, args: parsed(args), answer, isSilent })));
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
  return async (/** @type {any} */ args, /** @type {any[]} */ ...context) => {
    const caller = callerOf(), work = (/** @type {unknown} */ step) => fn(args, step, ...context);
    if (!caller) return work({ key: crypto.randomUUID(), attempt: 1, signal: new AbortController().signal });
    const runner = caller.scope.forUsers(), call = takeCall(caller, name, args, context.map(idIn).find((id) => typeof id === "string"));
    if (call && !call.isSilent) return runner.tool(call.id, work, options);
    return runner.step(`call:${call?.id ?? `${name}:${(await digest(canonical(args))).slice(0, 8)}`}`, work, options).catch(asToolResult);
  };
};

/** idIn finds the id of the call in what a library passes beside the arguments. @param {any} context */
const idIn = (context) => context?.toolCallId ?? context?.agent?.toolCallId ?? context?.toolCall?.callId ?? context?.toolCall?.id
  ?? context?.toolUse?.toolUseId ?? context?.toolUse?.id ?? context?.toolUseBlock?.id;

/**
 * takeCall returns the call that a tool answers, if the model has made one.
 * @param {NonNullable<ReturnType<typeof callerOf>>} caller
 * @param {string} name
 * @param {unknown} args
 * @param {string | undefined} id
 */
function takeCall({ steps, scope }, name, args, id) {
  const calls = callsOf(scope);
  // The model can have been called in another step.
  const isElsewhere = id !== undefined && steps.hasCall(id) && !calls.begun.has(id) && !isInTool(scope);
  const call = calls.expected.find((expected) => expected.id === id)
    ?? (isElsewhere ? { id, isSilent: false } : closest(calls.expected.filter((expected) => expected.name === name), args));
  calls.expected = calls.expected.filter((expected) => expected !== call);
  if (call) calls.begun.add(call.id);
  return call;
}

/**
 * closest returns the call whose arguments agree best. The schema of a tool can add, drop and change members.
 * @param {Expected[]} calls
 * @param {any} given
 */
function closest(calls, given) {
  const args = typeof given === "string" ? (parsed(given) ?? given) : given;
  const scores = calls.map((call) => (canonical(call.args) === canonical(args) ? Infinity : agreement(call.args, args)));
  const best = calls.filter((_, at) => scores[at] === Math.max(...scores));
  if (best.some(({ answer }) => answer !== best[0].answer)) {
    warnOnce(`two answers of models have called ${best[0].name} with the same arguments, so their tools can get each other's results on a new host. Pass { toolCallId } to the tool, or put each agent into a step.`, "a shared call");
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
