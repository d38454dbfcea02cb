// Loads the steps of a run, rewinds them to an earlier moment, and arranges them as a tree. Only a credential with the
// permission `write` may read steps. For all others, a run appears to have none.
import { may } from "../api/permissions.js";
import { getExact, isTemporary, runPath } from "../api/request.js";
import { isWait } from "./step-attempts.js";

/** @import { Run, Step, StepsResponse } from "../types.d.ts" */

/** @typedef {{step: Step, depth: number, children: StepNode[]}} StepNode a step with the steps inside it */

/** @type {StepsResponse} */
export const noSteps = { steps: [] };

/**
 * Reads the steps of a run, if the credential allows it.
 * @param {Run} run
 * @returns {Promise<StepsResponse>}
 */
export async function stepsOf(run) {
  if (!may("write", run)) return noSteps;
  try {
    /** @type {StepsResponse} */
    const response = await getExact(`${runPath(run.runId)}/steps`);
    return joinFailedCalls(response);
  } catch (e) {
    // The request can fail although `may` has agreed: a ticket (a short-lived credential) can claim a permission that
    // its key lacks. Then the view does without steps.
    if (!isTemporary(e)) return noSteps;
    throw e;
  }
}

/** The mark that js/src/steps/agent-loop-failure.js stores when the loop of a framework ends with an error. */
const gaveUp = /^(The AI SDK|TanStack AI) has given up: /;

/**
 * Shows the failed tries of one model call as one step. When a framework retries a model call and finally gives up, the
 * log has a failed step for each request. One more step follows, the mark, which only tells the next host not to try
 * again. For example, three failed requests and their mark become one failed step with three attempts.
 * @param {StepsResponse} response
 * @returns {StepsResponse}
 */
function joinFailedCalls(response) {
  const { steps } = response;
  let { failure } = response;
  const byStepName = new Map(steps.map((step) => [step.name, step]));
  /**
   * The last model steps that have failed in a row, by their parent.
   * @type {Map<string | undefined, Step[]>}
   */
  const failedInARow = new Map();
  for (const step of steps.filter(({ label }) => label === "model")) {
    const requests = failedInARow.get(step.parent) ?? [];
    const isMark = gaveUp.test(step.error ?? "");
    failedInARow.set(step.parent, step.status === "failed" && !isMark ? [...requests, step] : []);
    if (!isMark || requests.length === 0) continue;
    // The joined step replaces the first request, and so keeps its position in the map.
    for (const { name } of [...requests.slice(1), step]) byStepName.delete(name);
    byStepName.set(requests[0].name, asAttempts(requests));
    if (failure && [...requests, step].some(({ name }) => name === failure?.step))
      failure = { ...failure, step: requests[0].name };
  }
  return { ...response, steps: [...byStepName.values()], failure };
}

/**
 * Returns the first of some failed steps, with the attempts and the tokens of all.
 * @param {Step[]} steps
 * @returns {Step}
 */
function asAttempts(steps) {
  const { endedAt, error, stack } = steps[steps.length - 1];
  return {
    ...steps[0],
    endedAt,
    error,
    stack,
    attempts: steps.flatMap((s) => s.attempts),
    usage: steps.flatMap((s) => s.usage ?? []),
    tokensIncomplete: steps.some((s) => s.tokensIncomplete),
  };
}

/**
 * Returns the steps as they were at an earlier moment.
 * @param {Step[]} steps
 * @param {number} offset the number of events in the moment
 * @param {number} time of its last event
 * @returns {Step[]}
 */
export const stepsAt = (steps, offset, time) =>
  steps.filter((step) => step.offset < offset).map((step) => stepAt(step, time));

/**
 * Returns a step without what happened to it after a time.
 * @param {Step} step
 * @param {number} time
 * @returns {Step}
 */
function stepAt(step, time) {
  if (step.endedAt !== undefined && step.endedAt <= time) return step;
  const { name, label, parent, toolCallId, startedAt, told } = step;
  const attempts = step.attempts
    .filter((a, i) => i === 0 || a.startedAt <= time)
    .map((a) => ((a.endedAt ?? 0) > time ? { epoch: a.epoch, host: a.host, startedAt: a.startedAt } : a));
  return {
    name,
    label,
    parent,
    toolCallId,
    startedAt,
    told,
    offset: step.offset,
    attempts,
    attemptsOmitted: step.attemptsOmitted,
    // A step waits if it is a sleep or another wait, or if it is between two attempts.
    status: isWait(step) || attempts.at(-1)?.endedAt ? "waiting" : "running",
  };
}

/**
 * Returns the outermost steps.
 * @param {Step[]} steps parents before their children
 */
export function treeOf(steps) {
  /** @type {Map<string | undefined, StepNode>} */
  const byName = new Map();
  /** @type {StepNode[]} */
  const roots = [];
  for (const step of steps) {
    const parent = byName.get(step.parent);
    const branch = { step, depth: parent ? parent.depth + 1 : 0, children: [] };
    byName.set(step.name, branch);
    (parent?.children ?? roots).push(branch);
  }
  return roots;
}

/** @param {Step} step */
export const isOpen = ({ status }) => status === "running" || status === "waiting";

/**
 * The word for a step's status.
 * @param {Step} step
 */
export const statusOf = ({ status }) => (status === "cutOff" ? "cut off" : status);
