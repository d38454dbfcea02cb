// A crash test executes an agent many times, and compares these trials. This file reads what one trial has left in the
// log, and normalises it for that comparison: it masks the ids that are new in each trial, and sorts the runs.
import { runPath } from "../cluster/api-paths.js";
import { textOf } from "../steps/errors.js";
/** @import { Json, RunInfo } from "../types.js" */
/** @import { Trial } from "./trial.js" */

/**
 * @typedef {Object} RunReport
 * @property {string} label names the run in messages. It is empty for the first one
 * @property {string} status
 * @property {string} [code] of its error
 * @property {string} [error] only for messages. It is not compared
 * @property {unknown} result
 * @property {unknown[]} transcript
 * @property {unknown[]} interrupts
 * @property {boolean} hasParallelSteps their messages have no fixed order
 * @property {Array<{ step: string, line: string, value?: string }>} steps that its last host has called. They only
 *   explain a difference
 * @typedef {Object} Report
 * @property {RunReport[]} runs
 * @property {RunReport} last the newest run in the thread of the tested agent
 * @property {import("./effects.js").Effects} effects
 * @property {<T>(value: T) => T} withoutIds masks the ids of this trial in a value
 * @property {boolean} interrupted whether the crash has interrupted a step with `repeat: false`
 */

/**
 * @typedef {Object} StoredRun what one run has left
 * @property {RunInfo} run
 * @property {Json[]} messages its transcript
 * @property {Json[]} interrupts
 * @property {unknown} result of its agent
 */

/** A shorter id is not masked. It was chosen by a script, and could be a part of any text. */
const shortestId = 8;

/**
 * @param {Trial} trial
 * @param {RunInfo[]} runs the oldest first
 * @returns {Promise<Report>}
 */
export async function reportOf(trial, runs) {
  const { all: hosts, effects } = trial.hosts;
  const storedRuns = await Promise.all(runs.map((run) => readRun(trial, run)));
  const toolCalls = storedRuns.flatMap(({ messages }) => messages.flatMap(({ toolCalls }) => toolCalls ?? []));
  const calls = new Map(toolCalls.map((call) => [call.id, call.function]));
  // Each host has a probe for each of its runs, which has collected the idempotency keys of the steps.
  const stepKeys = hosts.flatMap(({ probes }) => [...probes.values()].flatMap(({ keys }) => keys));
  const withoutIds = masking([...calls.keys(), ...storedRuns.flatMap(idsIn), ...stepKeys]);
  const reports = storedRuns.map((stored) => withoutIds(runReportOf(stored, trial, runs, calls)));
  const last = reports[runs.findLastIndex(({ threadId }) => threadId === trial.threadId)];
  reports.sort(compareRuns);
  return {
    runs: reports,
    last,
    effects,
    withoutIds,
    interrupted: hosts.some(({ interrupted }) => interrupted.length > 0),
  };
}

/**
 * @param {Trial} trial
 * @param {RunInfo} listed
 * @returns {Promise<StoredRun>}
 */
async function readRun({ log, seen }, listed) {
  // The list of runs lacks their errors, so read a failed run again.
  const run = (listed.status === "failed" && (await log.run(listed.runId))) || listed;
  /** @type {{ messages: Json[] }} */
  const { messages } = await log._nodes.json(runPath(run.runId, "/transcript?consistency=linearizable"));
  const interrupts =
    run.status === "waiting"
      ? (await log.thread(run.threadId)).interrupts.filter(({ runId }) => runId === run.runId)
      : [];
  return {
    run,
    messages,
    interrupts,
    // `seen` has what the log does not show about a run: its agent's input, result and error.
    result: run.status === "completed" ? await seen.get(run.runId)?.result?.() : undefined,
  };
}

/** @param {StoredRun} stored */
const idsIn = ({ run, messages, interrupts }) => [
  run.runId,
  run.threadId,
  ...messages.map(({ id }) => id),
  ...interrupts.map(({ interruptId }) => interruptId),
];

/**
 * @param {StoredRun} stored
 * @param {Trial} trial
 * @param {RunInfo[]} runs all runs of the trial
 * @param {Map<string, unknown>} calls the name and the arguments of each tool call, by its id
 * @returns {RunReport}
 */
function runReportOf({ run, messages, interrupts, result }, trial, runs, calls) {
  const { runId, status, error } = run;
  // How far a stopped run came depends on timing, so its transcript is not compared.
  const wasStopped = status === "cancelled" || error?.code === "run_timeout";
  const thrown = trial.seen.get(runId)?.error;
  // Each host that has executed the run has a probe, which has watched its steps.
  const probes = trial.hosts.all.flatMap((host) => host.probes.get(runId) ?? []);
  return {
    label: nameOf(trial, run, runs),
    status,
    code: error?.code,
    error: error && (thrown === undefined ? error.message : textOf(thrown)),
    result,
    transcript: wasStopped ? [] : messages.map((message) => visiblePart(message, calls)),
    interrupts: interrupts.map(({ interrupt: { reason, message, toolCallId } }) => ({
      reason,
      message,
      call: calls.get(toolCallId),
    })),
    hasParallelSteps: probes.some((probe) => probe.sawParallelSteps),
    steps: probes.at(-1)?.called.map((called) => ({ ...called, line: String(called.line) })) ?? [],
  };
}

/**
 * Puts the first run first. Children can start in any order, so the others are sorted by their content.
 * @param {RunReport} a
 * @param {RunReport} b
 */
function compareRuns(a, b) {
  const sortKeyOf = (/** @type {RunReport} */ { label, status, result, transcript }) =>
    JSON.stringify([label, status, result, transcript.map((message) => JSON.stringify(message)).sort()]);
  return Number(a.label !== "") - Number(b.label !== "") || (sortKeyOf(a) < sortKeyOf(b) ? -1 : 1);
}

/**
 * Returns a name that a run has in each trial.
 * @param {Trial} trial
 * @param {RunInfo} run
 * @param {RunInfo[]} runs
 */
function nameOf(trial, run, runs) {
  const thread = runs.filter(({ threadId }) => threadId === run.threadId);
  // Each decision on an interrupt begins a new run in the thread. So a run's index is the number of decisions so far.
  const decisions = thread.findIndex(({ runId }) => runId === run.runId);
  const after = decisions > 0 ? ` after decision ${decisions}` : "";
  if (run.threadId === trial.threadId) return after && `the run${after}`;
  const input = trial.seen.get(thread[0].runId)?.input ?? {};
  const text = JSON.stringify(input, (name, value) => (["runId", "threadId"].includes(name) ? undefined : value));
  return `the child${run.agent ? ` ${run.agent}` : ""} with the input ${text}${after}`;
}

/**
 * Returns what a reader sees of a message. Frameworks put ids and times into its metadata.
 * @param {Json} message
 * @param {Map<string, unknown>} calls
 */
function visiblePart({ role, name, content, error, toolCalls, toolCallId, metadata }, calls) {
  const { failed, interrupted, denied } = metadata ?? {};
  return {
    role,
    name,
    content,
    error,
    calls: toolCalls?.map((/** @type {any} */ call) => call.function),
    answers: calls.get(toolCallId),
    failed,
    interrupted,
    denied,
  };
}

/**
 * Returns a function that copies a value as JSON, with `<id>` instead of these ids.
 * @param {string[]} ids
 * @returns {Report["withoutIds"]}
 */
function masking(ids) {
  const longestFirst = [...new Set(ids)].filter((id) => id.length >= shortestId).sort((a, b) => b.length - a.length);
  const pattern = new RegExp(longestFirst.map(RegExp.escape).join("|"), "g");
  return (value) =>
    JSON.parse(JSON.stringify(value), (_, part) => (typeof part === "string" ? part.replace(pattern, "<id>") : part));
}
