// Works out what the interrupts of a branch, and the decisions that the current run brings, say about tool calls.
//
//   denied, approved, cancelled    this run brings that decision
//   pending, expired               nobody has decided
//   closed                         another run has resumed the interrupt
import { denies } from "../../conversation/interrupts-and-decisions.js";
import { withoutReuseSuffix, shortIdOf } from "../../conversation/tool-call-ids.js";
import { fallback } from "../../errors.js";
import { objectsIn } from "../providers/provider-json.js";
/** @import { Execution, Json } from "../../types.js" */

/** @typedef {(typeof statesByPriority)[number]} InterruptState */

/** If a call has several interrupts, the state that comes first here counts. */
const statesByPriority = /** @type {const} */ (["denied", "pending", "approved", "cancelled", "expired", "closed"]);

/**
 * Returns the call, the state and this run's payload for each interrupt of the branch.
 * @param {import("../../conversation/interrupts-and-decisions.js").InterruptEntry[]} interrupts
 * @param {Json[]} decisions of this run
 * @param {Json[]} calls the newest first, because a provider can use an id again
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
      return {
        call: calls.find((call) => call.id === id || withoutReuseSuffix(call.id) === id),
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
 * Returns the state that counts for a call, which can have several interrupts.
 * @param {Array<{ state: string }>} interruptsOfCall
 */
export const decisiveState = (interruptsOfCall) =>
  statesByPriority.find((state) => interruptsOfCall.some((entry) => entry.state === state));

/**
 * Returns the state of the newest interrupt about a tool call, unless there is none or this run has a decision for it.
 * @param {Execution} execution
 * @param {string} id
 */
export async function undecidedInterruptAbout(execution, id) {
  const reading = execution.history().catch(fallback({ interrupts: [], resume: [] }, "forbidden"));
  void execution.track(reading); // the run does not end meanwhile, and `keep` prevents its release
  const { interrupts, resume } = await execution.keep(() => reading);
  const interruptStates = await statesOf(interrupts, objectsIn(resume), [{ id }]);
  // Only the entries of the interrupts about this tool call have a `call`.
  const state = interruptStates.findLast(({ call }) => call)?.state;
  return ["pending", "expired", "closed"].find((undecided) => undecided === state);
}
