// Loads the steps of a run, and derives their tree, names, attempts and the cause of a failure. Only a credential with
// `write` may read steps. For all others, a run appears to have none.
import { may } from "../api/permissions.js";
import { get, getExact, isTemporary, Problem, runPath } from "../api/request.js";

/** @import { Attempt, Failure, Message, NamedCall, Run, Step, StepsResponse } from "../types.d.ts" */

/** @typedef {{step: Step, depth: number, children: Branch[]}} Branch a step with the steps inside it */

/** @typedef {Failure & {step?: Step, outer?: string}} Cause */

/** @type {StepsResponse} */
export const noSteps = { steps: [] };

/**
 * Reads the steps of a run, if the credential and the node allow it.
 * @param {Run} run
 * @returns {Promise<StepsResponse>}
 */
export async function stepsOf(run) {
  if (!may("write", run)) return noSteps;
  try {
    /** @type {StepsResponse} */
    const response = await getExact(`${runPath(run.runId)}/steps`);
    return { ...response, steps: joinFailedCalls(response.steps) };
  } catch (e) {
    // A ticket can name a grant that its key does not have, and an older node does not know the route.
    if (!isTemporary(e) || (e instanceof Problem && e.code === "upgrade_pending")) return noSteps;
    throw e;
  }
}

/** The mark that js/src/steps/agent-loop-failure.js stores when the loop of a framework ends with an error. */
const gaveUp = /^(The AI SDK|TanStack AI) has given up: /;

/**
 * Makes one step of a model call that has ended its framework's loop. The log has a failed step for each request of the
 * framework, and one more that only tells the next host not to try again.
 * @param {Step[]} steps
 */
function joinFailedCalls(steps) {
  const byStepName = new Map(steps.map((step) => [step.name, step]));
  /**
   * The last model steps that have failed in a row, by their parent.
   * @type {Map<string | undefined, Step[]>}
   */
  const failed = new Map();
  for (const step of steps.filter(({ label }) => label === "model")) {
    const requests = failed.get(step.parent) ?? [];
    const isMark = gaveUp.test(step.error ?? "");
    failed.set(step.parent, step.status === "failed" && !isMark ? [...requests, step] : []);
    if (!isMark || requests.length === 0) continue;
    for (const { name } of [...requests.slice(1), step]) byStepName.delete(name);
    byStepName.set(requests[0].name, asAttempts(requests));
  }
  return [...byStepName.values()];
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
  steps
    .filter((s) => s.offset < offset)
    .map((step) => {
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
        status: isWait(step) || attempts.at(-1)?.endedAt ? "waiting" : "running",
      };
    });

/**
 * Returns the outermost steps.
 * @param {Step[]} steps parents before their children
 */
export function treeOf(steps) {
  /** @type {Map<string | undefined, Branch>} */
  const byName = new Map();
  /** @type {Branch[]} */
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

/**
 * A sleep or an inbox begins again on each host. That is no new attempt.
 * @param {Step} step
 */
const isWait = ({ until, attempts }) => until !== undefined && attempts.every((a) => a.error === undefined);

/**
 * How often a step was tried.
 * @param {Step} step
 */
export const attemptCount = (step) => (isWait(step) ? 1 : step.attempts.length + (step.attemptsOmitted ?? 0));

/** What the packages add to the name of a step, so that the next host finds it again. */
const hashes = [
  /(?<=(^|\/)model)(:[0-9a-f]{8}){3,4}(?=#|$)/g, // of a request of the durable fetch
  /(?<=(^|\/)call:[^#]+):[0-9a-f]{8}(?=#|$)/g, // of the arguments of a tool
  /(?<=%agent:[^#]+):[0-9a-f]{12}(?=:\d+:)/g, // of the input of an inner agent
  /(?<=%steer):[0-9a-f-]{36}(?=#|$)/g, // the id of a graph's checkpoint
];

/** @param {string} name of a step, or its label */
export const withoutHashes = (name) => hashes.reduce((rest, hash) => rest.replace(hash, ""), name);

/**
 * Returns the node of LangGraph that has made a model call, behind the nodes of its outer graphs.
 * @param {string} name of the call's step
 */
function nodeOf(name) {
  const escaped = name.match(/^%graph:models#1\/([^/]*)#1\/model#/)?.[1] ?? "";
  return escaped.replace(/%(25|2F|23)/g, decodeURIComponent).replaceAll("|", " › ");
}

/**
 * Returns a function that names a step. The packages put the id of a call into a label, as in "tool:c1", and begin
 * their own labels with "%".
 * @param {NamedCall[]} calls
 */
export function stepNamer(calls) {
  const names = new Map(calls.map((c) => [c.toolCallId, c.name]));
  return (/** @type {Step} */ { name, label }) => {
    const node = nodeOf(name);
    if (node) return node;
    const [, kind, id] = label.match(/^(tool|execute|result|repair|denial):(.*)$/s) ?? [];
    const tool = names.get(id);
    if (!tool) return withoutHashes(label).replace(/^%(graph:)?/, "");
    return kind === "tool" ? tool : `${kind}: ${tool}`;
  };
}

/**
 * Reads the newest calls of the runs before this one. An approved tool and a retried one have their call there.
 * @param {string} runId
 * @returns {Promise<NamedCall[]>}
 */
export async function earlierCalls(runId) {
  /** @type {{messages: Message[]}} */
  const { messages } = await get(`${runPath(runId)}/transcript?at=1&scope=branch&messages=100`);
  return messages.flatMap((m) => m.toolCalls ?? []).map((c) => ({ toolCallId: c.id, ...c.function }));
}

/**
 * @typedef {object} Span an attempt in time
 * @property {Attempt} attempt
 * @property {number} from
 * @property {number} to if the attempt was cut off, the last time at which it can have run
 * @property {Step["status"]} status
 */

/**
 * @param {Step} step
 * @param {Attempt} attempt
 * @param {boolean} isLast
 * @returns {Step["status"]}
 */
function attemptStatus(step, attempt, isLast) {
  if (attempt.error !== undefined) return "failed";
  if (isLast) return step.status;
  if (isWait(step)) return "waiting";
  return attempt.endedAt === undefined ? "cutOff" : "finished";
}

/**
 * @param {Step} step
 * @param {number} now the time of the shown moment
 * @returns {Span[]}
 */
export function spansOf(step, now) {
  return step.attempts.map((attempt, i) => {
    const next = step.attempts[i + 1];
    const from = attempt.startedAt;
    const status = attemptStatus(step, attempt, !next);
    return { attempt, from, to: Math.max(from, attempt.endedAt ?? next?.startedAt ?? step.endedAt ?? now), status };
  });
}

/**
 * Why a run has failed: the agent's exception, and the step that it came from. If the agent has only let the error of a
 * step pass, the cause is that error, and `outer` is the agent's stack. Older packages store no exception. Then the
 * cause is the error of the last step.
 * @param {StepsResponse} response
 * @returns {Cause | undefined}
 */
export function causeOf({ steps, failure }) {
  const step = steps.findLast((s) => {
    if (!s.error || (s.status !== "failed" && s.status !== "interrupted")) return false;
    if (failure) return `${failure.message}\n${failure.stack}`.includes(s.error);
    return !steps.some((later) => later.startedAt > (s.endedAt ?? Infinity));
  });
  if (!step?.error) return failure;
  if (failure && failure.message !== step.error) return { ...failure, step };
  return {
    message: step.error,
    step,
    stack: step.stack ?? failure?.stack,
    outer: step.stack && failure?.stack !== step.stack ? failure?.stack : undefined,
  };
}

/**
 * An exception in one text.
 * @param {Failure} failure
 */
export const headline = ({ name, message }) =>
  name && name !== "Error" && message ? `${name}: ${message}` : message || name || "";
