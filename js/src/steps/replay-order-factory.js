// On a new host, the steps of a scope (the agent, or the function of a step) must return in their recorded order.
// `ReplayOrder` enforces that. This file creates one for a scope, with its warnings and its exemptions for old records.
import { ReplayOrder } from "../records/replay-order.js";
import { reorderedText, withoutNumber } from "../records/same-name-warning.js";
import { warnOnce } from "../warnings.js";
import { warnIfReplayIsSlow } from "./slow-replay-warning.js";
import { escaped } from "./step-names.js";
/** @import { Parts, Scope } from "../types.js" */

/**
 * Returns the `ReplayOrder` of a scope.
 * @param {Parts} parts the objects that all steps of a run share. `journal` has what earlier hosts have stored, and
 *   `halt` aborts when this host stops, or cannot follow those hosts
 * @param {Scope} scope `past` has the recorded steps, and `prefix` is the start of the names of the scope's steps
 * @param {number} entered when this host entered the scope, as `performance.now` gives it
 */
export function createReplayOrder({ heldRun, journal, halt }, scope, entered) {
  const { past, prefix } = scope;
  // `test` is set if the replay only checks the agent's code. With `onlyReads`, it stops before any new work.
  const { runId, test } = heldRun;
  const localName = (/** @type {string} */ step) => step.slice(prefix.length);
  const warnIfSlow = () => warnIfReplayIsSlow(runId, past.size, performance.now() - journal.firstPageAt);
  const warnOfReordering = (/** @type {string} */ step) =>
    warnOnce(`run ${runId}: ${reorderedText(step)}`, `reordered ${withoutNumber(localName(step))}`);
  const isAgentScope = !scope.outer;

  return new ReplayOrder(past.recordsIn(prefix), {
    scope,
    halt,
    entered,
    mayOmit: (step) => isObsoleteStep(journal, localName(step)),
    test,
    onReplayed: isAgentScope && !test ? warnIfSlow : undefined,
    onReordered: test?.onlyReads ? undefined : warnOfReordering,
  });
}

/**
 * Reports whether this host need not call a recorded step. An older version (commit 06136c83) gave results to the open
 * tool calls of earlier runs, in steps with the names `result:ID` and `interrupted:ID`. This version has no such steps,
 * but must be able to continue a run that has them.
 * @param {Parts["journal"]} journal
 * @param {string} name of the step, without the names of the steps around it
 */
function isObsoleteStep({ resumes, toolCalls }, name) {
  // Only a run that resumes an interrupt, or has stored a result for a call of another run, gets the exemption.
  if (!resumes && toolCalls.resultsForOtherRuns.size === 0) return false;
  const callId = /^(?:result|interrupted):(.*)#1$/.exec(name)?.[1];
  if (callId === undefined) return false;
  const isCallOfThisRun = [...toolCalls.ids].some((id) => escaped(id) === callId);
  return !isCallOfThisRun;
}
