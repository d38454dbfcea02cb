// Notices that a library has ignored its `fetch`. The run would complete, and its chat would lack the replies.
import { perObject } from "../platform/per-object-cache.js";
import { warnOnce } from "../warnings.js";
/** @import { Steps } from "../types.js" */

/** The step of a request, or that of an adapter above the durable fetch. A new host can skip all of them. */
const modelStep = /(^|\/)model(:[0-9a-f]{8})*#/;

/** Says whether any durable fetch of a run was used. A program can have more of them than each run needs. */
export const fetchUseOf = perObject((/** @type {Steps} */ steps) => {
  const use = { hasRequest: false };
  steps.lastChecks?.push((pauses) => {
    // `lastChecks` is missing if the run is from an older copy of this package.
    if (use.hasRequest || pauses || steps.past.records.some(({ begin, step }) => modelStep.test(step ?? begin ?? "")))
      return;
    const cause =
      "If the run has called a model, its library has ignored that fetch, so the reply is neither stored nor in the chat";
    warnOnce(`run ${steps.runId} has ended, and fetchFor has had no model request. ${cause}`, "unused fetch");
  });
  return use;
});
