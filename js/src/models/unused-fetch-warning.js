// A program passes `fetchFor(run)` to the library of a model provider, but some libraries ignore that option. The run
// would then complete without storing any reply. So a run warns at its end if its durable fetch was never used.
import { perObject } from "../platform/per-object-cache.js";
import { warnOnce } from "../warnings.js";
/** @import { Execution } from "../types.js" */

/** Matches the name of a model call's step, such as `model#1` or `outer#1/model:1a2b3c4d:…#1`. */
const modelStep = /(^|\/)model(:[0-9a-f]{8})*#/;

/**
 * Returns the flag that all durable fetches of a run set when they get a model request. The first call for a run also
 * registers the check at its end.
 */
export const fetchUseOf = perObject((/** @type {Execution} */ execution) => {
  const use = { hasRequest: false };
  execution.lastChecks.push((pauses) => {
    if (use.hasRequest || pauses) return; // a run that only pauses can still call a model later
    // An earlier host can have made all the model calls, inside steps that this host has skipped. A record has the name
    // of its step in `begin` if it is the start, and in `step` if it is the outcome.
    if (execution.past.records.some(({ begin, step }) => modelStep.test(step ?? begin ?? ""))) return;
    const cause =
      "If the run has called a model, its library has ignored that fetch, so the reply is neither stored nor in the chat";
    warnOnce(`run ${execution.runId} has ended, and fetchFor has had no model request. ${cause}`, "unused fetch");
  });
  return use;
});
