// Works out what the interrupts of a branch, and the decisions that the current run brings, say about tool calls.
//
//   denied, approved, cancelled    this run brings that decision
//   unclear                        this run brings a decision that is neither a yes nor a denial
//   pending, expired               nobody has decided
//   closed                         another run has resumed the interrupt
import { withoutReuseSuffix, shortIdOf } from "../../conversation/tool-call-ids.js";
import { verdictOf } from "../../conversation/verdicts.js";
import { fallback } from "../../errors.js";
import { objectsIn } from "../providers/provider-json.js";
/** @import { Verdict } from "../../conversation/verdicts.js" */
/** @import { Execution, Json } from "../../types.js" */

/**
 * @typedef {(typeof statesByPriority)[number]} InterruptState
 *
 * @typedef {Object} CallInterrupt an interrupt of the branch, with the decision that this run brings
 * @property {string} id
 * @property {string | undefined} callId the id of its call in the whole thread
 * @property {Json | undefined} call the tool call that it is about
 * @property {InterruptState} state
 * @property {Verdict | undefined} verdict if this run resolves it
 * @property {any} payload
 * @property {unknown} editedArgs those of an approval
 * @property {string | undefined} shownArguments the arguments that the approver saw, as JSON text
 */

/** If a call has several interrupts, the state that comes first here counts. */
const statesByPriority = /** @type {const} */ ([
  "unclear",
  "denied",
  "pending",
  "approved",
  "cancelled",
  "expired",
  "closed",
]);

/**
 * Returns the call, the state and this run's payload for each interrupt of the branch.
 * @param {import("../../conversation/interrupts-and-decisions.js").InterruptEntry[]} interrupts
 * @param {Json[]} decisions of this run
 * @param {Json[]} calls the newest first, because a provider can use an id again
 * @returns {Promise<CallInterrupt[]>}
 */
export function statesOf(interrupts, decisions, calls) {
  // Several runs can raise an interrupt with the same id. A decision applies only to the newest of them.
  const newest = new Map(interrupts.map((entry) => [entry.interruptId, entry]));
  return Promise.all(
    interrupts.map(async (entry) => {
      const { toolCallId } = entry.interrupt;
      // The two ids of a call can differ: the log shortens a very long id, and the transcript adds a suffix to a reused
      // one.
      const id = (await shortIdOf(toolCallId)) ?? toolCallId;
      const decision = decisions.find(({ interruptId }) => newest.get(interruptId) === entry);
      const verdict = decision?.status === "resolved" ? verdictOf(decision) : undefined;
      const state = verdict ?? stateWithoutVerdict(entry.status, decision);
      return {
        id: entry.interruptId,
        callId: id,
        call: id ? callNamedBy(id, state, calls) : undefined,
        state,
        verdict,
        payload: decision?.payload,
        editedArgs: verdict === "approved" ? (decision?.payload.editedArgs ?? undefined) : undefined,
        shownArguments: entry.toolCall?.arguments,
      };
    }),
  );
}

/**
 * Returns the call that an interrupt names. The interrupt has the id in the whole thread. If another branch has used
 * that id, the call has another suffix in this branch, or none.
 * @param {string} id
 * @param {InterruptState} state
 * @param {Json[]} calls the newest first
 */
function callNamedBy(id, state, calls) {
  const same = calls.find((call) => call.id === id || withoutReuseSuffix(call.id) === id);
  // A closed interrupt with another suffix can be about an older call with that id.
  if (same || state === "closed") return same;
  const alike = calls.filter((call) => withoutReuseSuffix(call.id) === withoutReuseSuffix(id));
  // The first call of a branch with an id lacks the number of its run.
  return alike.find((call) => call.id === id.replace(/--r\d+/, "")) ?? alike[0];
}

/**
 * @param {string} status of an interrupt
 * @param {Json} [decision] of this run
 * @returns {InterruptState}
 */
function stateWithoutVerdict(status, decision) {
  if (decision) return "cancelled";
  return status === "pending" || status === "expired" ? status : "closed";
}

/**
 * Returns the state that counts for a call, which can have several interrupts.
 * @param {Array<{ state: string }>} interruptsOfCall
 */
export const decisiveState = (interruptsOfCall) =>
  statesByPriority.find((state) => interruptsOfCall.some((entry) => entry.state === state));

/**
 * Returns the newest interrupt about a tool call, if there is one.
 * @param {Execution} execution
 * @param {string} id
 */
export async function newestInterruptAbout(execution, id) {
  const reading = execution.history().catch(fallback({ interrupts: [], resume: [] }, "forbidden"));
  void execution.track(reading); // the run does not end meanwhile, and `keep` prevents its release
  const { interrupts, resume } = await execution.keep(() => reading);
  const interruptStates = await statesOf(interrupts, objectsIn(resume), [{ id }]);
  // Only the entries of the interrupts about this tool call have a `call`.
  return interruptStates.findLast(({ call }) => call);
}
