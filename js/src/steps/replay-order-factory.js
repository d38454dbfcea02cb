// Creates the `ReplayOrder` of a scope, with its warnings and its exemptions for old records.
import { ReplayOrder } from "../records/replay-order.js";
import { reorderedText } from "../records/same-name-warning.js";
import { withoutNumber } from "../records/step-record.js";
import { warnOnce } from "../warnings.js";
import { warnIfReplayIsSlow } from "./slow-replay-warning.js";
import { escaped } from "./step-names.js";
/** @import { HeldRun, Journal, Scope } from "../types.js" */

/**
 * @param {HeldRun} heldRun
 * @param {Journal} journal
 * @param {AbortController} halt
 * @param {Scope} scope
 * @param {number} entered when this host entered the scope, as `performance.now` gives it
 */
export function createReplayOrder(heldRun, journal, halt, scope, entered) {
  const { past, prefix } = scope;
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
 * Reports whether this host need not call a recorded step. Runs of level 7 have steps with the names `result:ID` and
 * `interrupted:ID`, which gave results to the open tool calls of earlier runs. No host calls such steps any more.
 * @param {Journal} journal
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
