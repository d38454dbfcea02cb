// Finds the records and the idempotency key with which a step starts. Usually it has the records of its own run, and a
// key from that run's id and the step's name.
//
// The exception: run r1 resumes an interrupt, begins the tool "charge", and fails. Run r2 resumes the same interrupt,
// and calls "charge", too. The step of r1 is then the *earlier step*, and the step of r2 gets its key. A tool, a step
// with `repeat: false`, and a step whose outcome the node has kept also *continue* the earlier step: they get its
// records, as if they had written them themselves.
import { firstRunOf } from "../cluster/agent-conversation-reads.js";
import { digest } from "../platform/digest.js";
/** @import { EarlierStep } from "../records/steps-of-earlier-resumes.js" */
/** @import { HeldRun, Journal, StepCall } from "../types.js" */

/**
 * @typedef {Object} Start the starting point of a step that has no outcome in this run
 * @property {import("../records/step-history.js").StepHistory} past the step records, with those of a continued step
 * @property {import("./scope.js").Origin} [origin] the run id and the name of the continued step
 * @property {object} startFields of its next start record
 * @property {() => Promise<string>} key computes its idempotency key
 */

/**
 * Returns the earlier step of a step, if any. That of a tool is found by the id of the tool call. It is found only
 * once, because a model can reuse the id for a new call.
 * @param {Journal} journal
 * @param {StepCall} stepCall
 */
export function takeEarlierStep({ earlier, toolCalls }, { name, callId, scope }) {
  const step = callId === undefined ? earlier.step(name) : earlier.takeTool(callId);
  if (step?.kept) earlier.reached.add(name);
  if (scope.outer?.origin) return undefined; // the outer step has brought the records of its inner steps
  const isCallOfThisRun = callId !== undefined && toolCalls.ids.has(callId);
  return isCallOfThisRun ? undefined : step;
}

/**
 * @param {HeldRun} heldRun
 * @param {StepCall} stepCall
 * @param {EarlierStep | undefined} earlier
 * @param {object} startFields
 * @returns {Start}
 */
export function startingPointOf(heldRun, { name, scope, callId, repeat }, earlier, startFields) {
  const isTool = callId !== undefined;
  const continued = isTool || !repeat || earlier?.kept ? earlier : undefined;
  const origin = originInOuterStep(scope, name) ?? continued;
  const keySource = origin ?? earlier ?? { runId: firstRunOf(heldRun), name };
  return {
    past: continued ? scope.past.continuing(name, continued) : scope.past,
    origin,
    // If an earlier host has recorded this call, its start record has these fields already.
    startFields: scope.order.hasCall(name) ? {} : startFields,
    key: () => digest(`${keySource.runId}\0${keySource.name}`),
  };
}

/**
 * If the step around this one continues an earlier step, this returns the step with the same name inside that one.
 * @param {StepCall["scope"]} scope
 * @param {string} name
 */
function originInOuterStep(scope, name) {
  const outerOrigin = scope.outer?.origin;
  if (!outerOrigin) return undefined;
  return { runId: outerOrigin.runId, name: `${outerOrigin.name}/${name.slice(scope.prefix.length)}` };
}
