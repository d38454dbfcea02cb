// During a deploy, a host can get a run whose step records do not fit its code: the run *diverges*. Another host may
// still have code that fits. So this host gives the run back to the cluster instead of failing it.
import { RunlogError, hasCode } from "../errors.js";
import { stepRecord } from "../events.js";
import { serializeEvent } from "../lease/append-size-limits.js";
/** @import { HeldRun } from "../types.js" */

/**
 * Leaves the run to the other hosts if this one cannot follow its records. It reports whether it has done so.
 * @param {HeldRun} heldRun
 * @param {any} reason why the steps of the run are halted
 */
export async function giveBackIfDiverged(heldRun, reason) {
  if (!hasCode(reason, "steps_diverged")) return false;
  // The cluster assigns only a run of `serve` to another host. A test must see the error.
  if (!heldRun.served || heldRun.test) return false;
  // This record keeps the next lease from counting as a takeover.
  await heldRun.appendWhole([serializeEvent(stepRecord({ released: true }))]);
  await heldRun.giveBack(reason.message);
  heldRun.stop(new RunlogError("released", "this host cannot follow the records of the run", { cause: reason }));
  return true;
}
