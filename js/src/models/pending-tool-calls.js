// A run can end before the tool of a call has run, usually to ask for an approval. A later run then gives that call its
// result.
import { asSent, shortIdOf } from "../conversation/call-ids.js";
import { denies } from "../conversation/interrupt-options.js";
import { fallback } from "../errors.js";
import { resultEvent } from "../events.js";
import { tryParseJson } from "../json.js";
import { perObject } from "../platform/per-object-cache.js";
import { workingAgents } from "../runtime/running-agents.js";
import { StepFailed } from "../steps/errors.js";
import { escaped } from "../steps/scope.js";
import { objectsIn } from "./wire.js";
/** @import { Json, Position, Scope, Steps } from "../types.js" */

/**
 * @typedef {Object} EarlierCall
 * @property {string} id in the conversation
 * @property {string} name
 * @property {unknown} args
 * @property {(typeof states)[number]} [interruptState] the state of the interrupt about it
 * @property {unknown[]} payloads of the resolved decisions that this run has for it
 * @property {boolean} hasBegun in a run that did not finish. The step of its tool continues that work, or returns its
 *   result
 * @property {boolean} isDue whether it is part of the last reply, or the run resumes an interrupt
 * @property {boolean} hasDenial as its result
 */

/**
 * The states of an interrupt. `denied`, `approved` and `cancelled` are decisions of this run. `closed` means that
 * another run has resumed it. If a call has several interrupts, the first state in this list counts.
 */
const states = /** @type {const} */ (["denied", "pending", "approved", "cancelled", "expired", "closed"]);

const readCallsOnce = perObject(readCalls);

/**
 * Returns the calls of earlier runs to which this run may give results, those of the newest message first.
 * @param {Steps} steps
 */
export function earlierCallsOf(steps) {
  const calls = readCallsOnce(steps).catch(fallback([], "forbidden")); // a ticket can be for one run
  void steps.track(calls); // the agent need not await its tool
  return steps.keep(() => calls);
}

/**
 * Returns the messages up to the user message of a run. An agent of `serve` has them already.
 * @param {Steps} steps
 */
export async function conversationOf(steps) {
  const given = workingAgents.get(steps);
  await steps.ready();
  return objectsIn(given ?? (await steps.history()).messages);
}

/**
 * @param {Steps} steps
 * @returns {Promise<EarlierCall[]>}
 */
async function readCalls(steps) {
  const messages = await conversationOf(steps);
  const begun = steps.earlier.callIds;
  const isDenial = new Map(messages.map(({ toolCallId, metadata }) => [toolCallId, metadata?.denied === true]));
  const made = messages
    .filter(({ role }) => role === "assistant")
    .reverse()
    .map(({ toolCalls }) => objectsIn(toolCalls));
  // A call is open if its tool has begun, if it has no result, or if its result is a denial.
  const open = made.flat().filter(({ id }) => begun.has(id) || (isDenial.get(id) ?? true));
  if (open.length === 0) return [];
  const { interrupts, resume } = await steps.history();
  const decisions = objectsIn(resume);
  const interruptStates = await statesOf(interrupts, decisions, made.flat());
  for (const { begin = "" } of steps.past.records) {
    for (const { id } of open)
      if (`/${begin}`.endsWith(`/tool:${escaped(id)}#1`))
        steps.toolPlaces.set(id, begin.slice(0, begin.lastIndexOf("/") + 1));
  }
  for (const one of interruptStates) {
    if (one.call && one.state === "denied" && wasMisread(steps, one.call.id, one.payload)) one.state = "approved";
  }
  return open.map((call) => ({
    id: call.id,
    name: call.function?.name,
    args: tryParseJson(call.function?.arguments),
    interruptState: states.find((state) => interruptStates.some((one) => one.call === call && one.state === state)),
    payloads: interruptStates
      .filter((one) => one.call === call && ["approved", "denied"].includes(one.state))
      .map(({ payload }) => payload),
    hasBegun: begun.has(call.id),
    isDue: decisions.length > 0 || made[0].includes(call),
    hasDenial: isDenial.get(call.id) ?? false,
  }));
}

/**
 * Reports whether an older host has begun a tool after a denial such as `{ approved: 0 }`. The agent must call that
 * step again, or the run would diverge.
 * @param {Steps} steps
 * @param {string} id of the call
 * @param {any} payload
 */
function wasMisread({ past }, id, payload) {
  const hasBegun = (/** @type {string} */ kind) =>
    past.records.some(({ begin }) => `/${begin}`.endsWith(`/${kind}:${escaped(id)}#1`));
  return payload !== false && payload.approved !== false && hasBegun("tool") && !hasBegun("denial");
}

/**
 * Returns the state of the interrupt about a call with a result, unless this run resumes it.
 * @param {Steps} steps
 * @param {string} id
 */
export async function undecidedInterruptAbout(steps, id) {
  const reading = steps.history().catch(fallback({ interrupts: [], resume: [] }, "forbidden"));
  void steps.track(reading);
  const { interrupts, resume } = await steps.keep(() => reading);
  const state = (await statesOf(interrupts, objectsIn(resume), [{ id }])).findLast(({ call }) => call)?.state;
  return ["pending", "expired", "closed"].find((undecided) => undecided === state);
}

/**
 * Returns the call, the state and this run's payload for each interrupt of the branch.
 * @param {import("../conversation/interrupt-options.js").InterruptEntry[]} interrupts
 * @param {Json[]} decisions of this run
 * @param {Json[]} calls the newest first, because a provider can use an id again
 */
function statesOf(interrupts, decisions, calls) {
  const newest = new Map(interrupts.map((entry) => [entry.interruptId, entry]));
  return Promise.all(
    interrupts.map(async (entry) => {
      const { toolCallId } = entry.interrupt;
      const id = (await shortIdOf(toolCallId)) ?? toolCallId;
      const decision = decisions.find(({ interruptId }) => newest.get(interruptId) === entry);
      return {
        call: calls.find((call) => call.id === id || asSent(call.id) === id),
        state: stateOf(entry.status, decision),
        payload: decision?.payload,
      };
    }),
  );
}

/**
 * @param {string} status of an interrupt
 * @param {Json} [decision] of this run
 */
function stateOf(status, decision) {
  if (!decision) return status === "pending" || status === "expired" ? status : "closed";
  if (decision.status !== "resolved") return "cancelled";
  return denies(decision.payload) ? "denied" : "approved";
}

/**
 * Stores the results of the denied calls. If the run may have given a result to any earlier call, it returns the
 * position up to which the log has such results. That position is a step, because a new host would also find later
 * results.
 * @param {Steps} steps
 * @param {Scope} scope
 * @returns {Promise<Position | undefined>}
 */
export async function storeDenials(steps, scope) {
  const calls = await earlierCallsOf(steps);
  const isStored = (/** @type {string} */ name) => scope.past.attemptsOf(`${scope.prefix}${escaped(name)}#1`) > 0;
  const denied = calls.filter(
    ({ interruptState, hasBegun }) => (interruptState === "denied" || interruptState === "cancelled") && !hasBegun,
  );
  for (const call of denied) {
    // An older host did not take the decision for a denial.
    if (isStored("history:results") && !isStored(`denial:${call.id}`)) continue;
    const events =
      call.hasDenial || steps.toolPlaces.has(call.id)
        ? []
        : [resultEvent(call.id, { status: "denied" }, { denied: true })];
    await scope
      .step(`denial:${call.id}`, (attempt) => attempt.emit(...events))
      // The log refuses it only if the call has a result.
      .catch((error) => error instanceof StepFailed || Promise.reject(error));
    call.hasDenial = true;
  }
  if (calls.some(({ isDue, hasBegun }) => isDue || hasBegun))
    return scope.step("history:results", () => steps.position());
}
