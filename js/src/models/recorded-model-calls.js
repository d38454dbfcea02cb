// When a host takes a run over, it gets the step records of the earlier hosts. This file finds the model calls in them.
//
// A step has a start record, with its full name in `begin`, and an outcome record, with that name in `step`. A full
// name such as `plan#1/model:A:B:C#2` has the prefix of the scope (the steps around it), a name, and a number.
import { droppableAmong, isModelCall } from "../records/dropped-model-calls.js";
import { unwrapped } from "../records/text-deduplication.js";
import { digestsInName, userMessageDigestOf } from "./step-names.js";
/** @import { ModelRequest, Scope } from "../types.js" */

/**
 * @typedef {Object} RecordedCall a model call of an earlier host
 * @property {string} fullName
 * @property {string} name without the prefix of its scope, and without its number
 * @property {number} number counts the steps with this name in the scope, from 1
 * @property {import("./step-names.js").Digests} digests
 * @property {number} startIndex the index of its start record
 * @property {number} endIndex the index of its outcome record, or Infinity
 * @property {boolean} [isFromFailedRun] whether its outcome is from a failed run, which this run retries
 * @property {boolean} isDroppable whether nothing has used its reply, so that sending it again is safe
 */

/**
 * Returns the model calls that earlier hosts have made directly in a scope.
 * @param {Scope} scope
 * @returns {RecordedCall[]}
 */
export function recordedCallsIn(scope) {
  /** @type {Map<string, Omit<RecordedCall, "isDroppable">>} */
  const calls = new Map();
  /** @type {Set<string>} */
  const stepsOfScope = new Set();
  for (const [index, { begin, step, retried }] of scope.past.records.entries()) {
    const fullName = step ?? begin;
    if (!isDirectlyIn(scope, fullName)) continue;
    stepsOfScope.add(fullName);
    if (!isModelCall(fullName)) continue;
    const call = calls.get(fullName) ?? startedCall(scope, fullName, index);
    const isOutcome = step !== undefined;
    calls.set(fullName, isOutcome ? { ...call, endIndex: index, isFromFailedRun: retried } : call);
  }
  // A host can drop a recorded call, and send another request instead, if only model calls began after it. That is
  // allowed only inside a step. The agent's own scope has no `outer` step.
  const droppable = droppableAmong(scope.outer ? stepsOfScope : []);
  return [...calls.values()].map((call) => ({ ...call, isDroppable: droppable.has(call.fullName) }));
}

/** @param {RecordedCall} call */
export const hasOutcome = (call) => call.endIndex < Infinity;

/**
 * Reports whether a step belongs to a scope, and is not nested in another step of it.
 * @param {Scope} scope
 * @param {string | undefined} fullName
 * @returns {fullName is string}
 */
const isDirectlyIn = ({ prefix }, fullName) =>
  Boolean(fullName?.startsWith(prefix) && !fullName.includes("/", prefix.length));

/**
 * @param {Scope} scope
 * @param {string} fullName
 * @param {number} startIndex
 */
function startedCall({ prefix }, fullName, startIndex) {
  const [name, number] = fullName.slice(prefix.length).split("#");
  return { fullName, name, number: Number(number), digests: digestsInName(name), startIndex, endIndex: Infinity };
}

/**
 * Returns the replies that earlier hosts have stored, also inside steps that this host skips. Their long texts can
 * still be references to events (see text-deduplication.js).
 * @type {(execution: import("../types.js").Execution) => import("./reply-record.js").Reply[]}
 */
export const earlierReplies = ({ past }) =>
  past.records.filter(({ step = "", value }) => isModelCall(step) && value).map(({ value }) => unwrapped(value));

/**
 * Reports whether an earlier host has sent a request with the same last user message.
 * @param {import("../types.js").Execution} execution
 * @param {ModelRequest["format"]} format
 * @param {ModelRequest["body"]} body
 */
export async function wasRequested({ past }, format, body) {
  // The digest also covers whether the request streams, so try both. It is the first digest in the name of a step.
  const digests = await Promise.all([true, false].map((streams) => userMessageDigestOf({ format, body, streams })));
  return past.records.some(({ begin, step }) =>
    digests.some((userMessage) => `/${step ?? begin}`.includes(`/model:${userMessage}:`)),
  );
}
