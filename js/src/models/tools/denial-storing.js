// Run 1 has ended to get an approval for the tool call c1, and run 2 brings a denial. No tool will give c1 a result,
// but the next prompt needs one. So before run 2 reads its history, it runs these steps:
//
//   denial:c1          appends the result `{ status: "denied" }`
//   history:results    stores the log position up to which the history takes results of earlier calls. A new host
//                      would otherwise also see later results, and build another prompt
import { resultEvent } from "../../events.js";
import { StepFailed } from "../../steps/errors.js";
import { escaped } from "../../steps/step-names.js";
import { earlierCallsOf, isDeniedOrCancelled } from "./earlier-tool-calls.js";
/** @import { Execution, Position, Scope } from "../../types.js" */
/** @import { EarlierCall } from "./earlier-tool-calls.js" */

/**
 * Runs these steps, and returns the position. It returns undefined if this run is to give no earlier call a result.
 * @param {Execution} execution
 * @param {Scope} scope
 * @returns {Promise<Position | undefined>}
 */
export async function storeDenials(execution, scope) {
  const calls = await earlierCallsOf(execution);
  const deniedCalls = calls.filter((call) => isDeniedOrCancelled(call) && !call.begunInEarlierRun);
  for (const call of deniedCalls) {
    if (wasLeftOutByOlderVersion(scope, call)) continue;
    const events = denialEventsOf(execution, call);
    await scope
      .step(`denial:${call.id}`, (attempt) => attempt.emit(...events))
      // The step fails only if the call has a result already. That failure is ignored.
      .catch((error) => error instanceof StepFailed || Promise.reject(error));
    call.hasDenial = true;
  }
  if (calls.some(({ isDue, begunInEarlierRun }) => isDue || begunInEarlierRun))
    return scope.step("history:results", () => execution.position());
}

/**
 * Reports whether an earlier host has come to the last step without storing this denial. The replay must do the same.
 * @param {Scope} scope
 * @param {EarlierCall} call
 */
function wasLeftOutByOlderVersion(scope, call) {
  const isRecorded = (/** @type {string} */ name) => scope.past.attemptsOf(`${scope.prefix}${escaped(name)}#1`) > 0;
  return isRecorded("history:results") && !isRecorded(`denial:${call.id}`);
}

/**
 * @param {Execution} execution
 * @param {EarlierCall} call
 */
function denialEventsOf(execution, { id, hasDenial }) {
  const begunInThisRun = execution.toolPlaces.has(id);
  if (hasDenial || begunInThisRun) return [];
  return [resultEvent(id, { status: "denied" }, { denied: true })];
}
