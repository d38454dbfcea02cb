// A run can end before the tool of a tool call has run, usually to ask a person for an approval. A later run of the
// thread then gives that call its result. This file finds these "earlier calls" in the conversation, works out from the
// interrupts whether each is approved, and stores the results of the denied ones.
//
// `steps` is the step machinery of the current run, and `steps.past` has the records of its earlier hosts. A scope is
// the agent, or the function of one step. A full step name is the scope's prefix, a name, and a number such as `#1`.
import { asSent, shortIdOf } from "../conversation/tool-call-ids.js";
import { denies } from "../conversation/interrupts-and-decisions.js";
import { fallback } from "../errors.js";
import { resultEvent } from "../events.js";
import { tryParseJson } from "../json.js";
import { perObject } from "../platform/per-object-cache.js";
import { workingAgents } from "../runtime/running-agent-registry.js";
import { StepFailed } from "../steps/errors.js";
import { escaped } from "../steps/step-names.js";
import { objectsIn } from "./provider-json.js";
/** @import { Json, Position, Scope, Steps } from "../types.js" */

/**
 * @typedef {Object} EarlierCall a tool call of an earlier run that can still get a result
 * @property {string} id in the conversation
 * @property {string} name
 * @property {unknown} args
 * @property {(typeof states)[number]} [interruptState] the state of the interrupt about it
 * @property {unknown[]} payloads of the decisions with which this run approves or denies it
 * @property {boolean} hasBegun whether its tool has begun in a run that did not finish
 * @property {boolean} isDue whether this run should run it: it is in the last reply, or the run resumes an interrupt
 * @property {boolean} hasDenial whether the conversation has a denial as its result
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
  const calls = readCallsOnce(steps).catch(fallback([], "forbidden")); // the credential may not cover earlier runs
  void steps.track(calls); // the run waits for this, even if the agent does not await its tool
  return steps.keep(() => calls); // meanwhile, the host does not release the run as one that only waits
}

/**
 * Returns the messages up to the user message of a run. An agent of `serve` has them already.
 * @param {Steps} steps
 */
export async function conversationOf(steps) {
  const messagesOfAgent = workingAgents.get(steps);
  await steps.ready();
  return objectsIn(messagesOfAgent ?? (await steps.history()).messages);
}

/**
 * Reads the earlier calls from the conversation and its interrupts.
 * @param {Steps} steps
 * @returns {Promise<EarlierCall[]>}
 */
async function readCalls(steps) {
  const messages = await conversationOf(steps);
  // The calls whose tool has begun in an earlier run that did not finish.
  const begun = steps.earlier.callIds;
  // The map has an entry for each call with a result. So `get` returns undefined for a call without one.
  const resultIsDenial = new Map(messages.map(({ toolCallId, metadata }) => [toolCallId, metadata?.denied === true]));
  const callsByReply = messages
    .filter(({ role }) => role === "assistant")
    .reverse()
    .map(({ toolCalls }) => objectsIn(toolCalls));
  // A call is open if its tool has begun, if it has no result, or if its result is a denial. An earlier host of this
  // run can have stored that denial in a step. `storeDenials` must replay that step, and so needs the call.
  const open = callsByReply.flat().filter(({ id }) => begun.has(id) || (resultIsDenial.get(id) ?? true));
  if (open.length === 0) return [];

  // Work out what the interrupts and this run's decisions say about each open call.
  const { interrupts, resume } = await steps.history();
  const decisions = objectsIn(resume);
  const interruptStates = await statesOf(interrupts, decisions, callsByReply.flat());
  restoreToolScopes(steps, open);
  // If an earlier host has misread a denial and begun the tool, the call stays approved. See `wasMisread`.
  for (const entry of interruptStates) {
    if (entry.call && entry.state === "denied" && wasMisread(steps, entry.call.id, entry.payload))
      entry.state = "approved";
  }
  return open.map((call) => {
    const ofCall = interruptStates.filter((entry) => entry.call === call);
    const decided = ofCall.filter(({ state }) => state === "approved" || state === "denied");
    return {
      id: call.id,
      name: call.function?.name,
      args: tryParseJson(call.function?.arguments),
      interruptState: states.find((state) => ofCall.some((entry) => entry.state === state)),
      payloads: decided.map(({ payload }) => payload),
      hasBegun: begun.has(call.id),
      isDue: decisions.length > 0 || callsByReply[0].includes(call),
      hasDenial: resultIsDenial.get(call.id) ?? false,
    };
  });
}

/**
 * Records in which scope an earlier host of this run has begun the tool of each call. `steps.toolPlaces` maps the id of
 * a call to the prefix of that scope. For example, the step `outer#1/tool:c1#1` maps `c1` to `outer#1/`.
 * @param {Steps} steps
 * @param {Json[]} calls
 */
function restoreToolScopes(steps, calls) {
  for (const { begin: stepName = "" } of steps.past.records) {
    for (const { id } of calls) {
      // With the added "/", a step of the agent's own scope matches, too. Its prefix is empty.
      if (!`/${stepName}`.endsWith(`/tool:${escaped(id)}#1`)) continue;
      const scopePrefix = stepName.slice(0, stepName.lastIndexOf("/") + 1);
      steps.toolPlaces.set(id, scopePrefix);
    }
  }
}

/**
 * Reports whether an older version of this package took a denial such as `{ approved: 0 }` for an approval, and began
 * the tool. The call must then count as approved, or the replay of the run would diverge.
 * @param {Steps} steps
 * @param {string} id of the call
 * @param {any} payload
 */
function wasMisread({ past }, id, payload) {
  const hasBegun = (/** @type {string} */ kind) =>
    past.records.some(({ begin }) => `/${begin}`.endsWith(`/${kind}:${escaped(id)}#1`));
  // The older version knew only `false` and `{ approved: false }` as denials.
  return payload !== false && payload.approved !== false && hasBegun("tool") && !hasBegun("denial");
}

/**
 * Returns the state of the newest interrupt about a tool call, unless there is none or this run has a decision for it.
 * @param {Steps} steps
 * @param {string} id
 */
export async function undecidedInterruptAbout(steps, id) {
  const reading = steps.history().catch(fallback({ interrupts: [], resume: [] }, "forbidden"));
  void steps.track(reading);
  const { interrupts, resume } = await steps.keep(() => reading);
  const interruptStates = await statesOf(interrupts, objectsIn(resume), [{ id }]);
  // Only the entries of the interrupts about this tool call have a `call`.
  const state = interruptStates.findLast(({ call }) => call)?.state;
  return ["pending", "expired", "closed"].find((undecided) => undecided === state);
}

/**
 * Returns the call, the state and this run's payload for each interrupt of the branch.
 * @param {import("../conversation/interrupts-and-decisions.js").InterruptEntry[]} interrupts
 * @param {Json[]} decisions of this run
 * @param {Json[]} calls the newest first, because a provider can use an id again
 */
function statesOf(interrupts, decisions, calls) {
  // Several runs can raise an interrupt with the same id. A decision applies only to the newest of them.
  const newest = new Map(interrupts.map((entry) => [entry.interruptId, entry]));
  return Promise.all(
    interrupts.map(async (entry) => {
      const { toolCallId } = entry.interrupt;
      // The two ids of a call can differ: the log shortens a very long id (`shortIdOf`), and the transcript adds a
      // suffix to a reused one, which `asSent` removes.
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
  // This run has no decision for the interrupt. Unless it is still undecided, another run has resumed it.
  if (!decision) return status === "pending" || status === "expired" ? status : "closed";
  if (decision.status !== "resolved") return "cancelled";
  return denies(decision.payload) ? "denied" : "approved";
}

/**
 * Gives each denied or cancelled earlier call a denial as its result. If an earlier call is due or has begun, it then
 * returns the current log position, and otherwise undefined. A history includes the results of earlier calls up to that
 * position. A step stores it, because a new host would otherwise also see later results, and build another prompt.
 * @param {Steps} steps
 * @param {Scope} scope
 * @returns {Promise<Position | undefined>}
 */
export async function storeDenials(steps, scope) {
  const calls = await earlierCallsOf(steps);
  // Reports whether an earlier host of this run has begun the step with this name.
  const isStored = (/** @type {string} */ name) => scope.past.attemptsOf(`${scope.prefix}${escaped(name)}#1`) > 0;
  for (const call of calls.filter((open) => isDeniedOrCancelled(open) && !open.hasBegun)) {
    // The step `history:results`, at the end of this function, follows all denials. If it is stored and this denial is
    // not, an older version has left the denial out. The replay must do the same.
    if (isStored("history:results") && !isStored(`denial:${call.id}`)) continue;
    const events = denialEventsOf(steps, call);
    await scope
      .step(`denial:${call.id}`, (attempt) => attempt.emit(...events))
      // The step fails only if the call has a result already. That failure is ignored.
      .catch((error) => error instanceof StepFailed || Promise.reject(error));
    call.hasDenial = true;
  }
  if (calls.some(({ isDue, hasBegun }) => isDue || hasBegun))
    return scope.step("history:results", () => steps.position());
}

/** @param {EarlierCall} call */
export const isDeniedOrCancelled = ({ interruptState }) =>
  interruptState === "denied" || interruptState === "cancelled";

/**
 * Returns the events for the step of a denial. There are none if the call has a denial already, or if its tool has
 * begun in this run (`toolPlaces`). That differs from `hasBegun`, which is about earlier runs.
 * @param {Steps} steps
 * @param {EarlierCall} call
 */
function denialEventsOf(steps, { id, hasDenial }) {
  if (hasDenial || steps.toolPlaces.has(id)) return [];
  return [resultEvent(id, { status: "denied" }, { denied: true })];
}
