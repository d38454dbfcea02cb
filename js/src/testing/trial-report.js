// A crash test executes an agent many times, and compares these trials. This file reads what one trial has left in the
// log, and normalises it for that comparison: it masks the ids that are new in each trial, and sorts the runs.
import { runPath } from "../cluster/api-paths.js";
import { textOf } from "../steps/errors.js";
/** @import { Json, RunInfo } from "../types.js" */
/** @import { Trial } from "./trial.js" */

/**
 * @typedef {Object} RunReport
 * @property {string} who names the run in messages. It is empty for the first one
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

/** A shorter id is not masked. It was chosen by a script, and could be a part of any text. */
const shortestId = 8;

/**
 * @param {Trial} trial
 * @param {RunInfo[]} runs the oldest first
 * @returns {Promise<Report>}
 */
export async function reportOf(trial, runs) {
  const { log, hosts, seen, effects } = trial;
  const read = await Promise.all(
    runs.map(async (listed) => {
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
        result: run.status === "completed" ? await seen.get(run.runId)?.result?.() : undefined,
      };
    }),
  );
  const calls = new Map(
    read
      .flatMap(({ messages }) => messages.flatMap(({ toolCalls }) => toolCalls ?? []))
      .map((call) => [call.id, call.function]),
  );
  const withoutIds = masking([
    ...calls.keys(),
    ...read.flatMap(({ run, messages, interrupts }) => [
      run.runId,
      run.threadId,
      ...messages.map(({ id }) => id),
      ...interrupts.map(({ interruptId }) => interruptId),
    ]),
    ...hosts.flatMap(({ probes }) => [...probes.values()].flatMap(({ keys }) => keys)),
  ]);
  const reports = read.map(({ run, messages, interrupts, result }) => {
    const { runId, status, error } = run;
    // How far a stopped run came depends on timing, so its transcript is not compared.
    const wasStopped = status === "cancelled" || error?.code === "run_timeout";
    const thrown = seen.get(runId)?.error;
    return withoutIds({
      who: nameOf(trial, run, runs),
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
      hasParallelSteps: hosts.some(({ probes }) => probes.get(runId)?.sawParallelSteps),
      steps:
        hosts
          .findLast(({ probes }) => probes.has(runId))
          ?.probes.get(runId)
          ?.called.map((called) => ({ ...called, line: String(called.line) })) ?? [],
    });
  });
  const last = reports[runs.findLastIndex(({ threadId }) => threadId === trial.threadId)];
  const sortKeyOf = (/** @type {RunReport} */ { who, status, result, transcript }) =>
    JSON.stringify([who, status, result, transcript.map((message) => JSON.stringify(message)).sort()]);
  // The first run comes first. Children can start in any order, so the others are sorted by their content.
  reports.sort((a, b) => Number(a.who !== "") - Number(b.who !== "") || (sortKeyOf(a) < sortKeyOf(b) ? -1 : 1));
  return {
    runs: reports,
    last,
    effects,
    withoutIds,
    interrupted: hosts.some(({ interrupted }) => interrupted.length > 0),
  };
}

/**
 * Returns a name that a run has in each trial.
 * @param {Trial} trial
 * @param {RunInfo} run
 * @param {RunInfo[]} runs
 */
function nameOf(trial, run, runs) {
  const thread = runs.filter(({ threadId }) => threadId === run.threadId);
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
  const pattern = new RegExp(longestFirst.map((id) => id.replace(/[^\w]/g, "\\$&")).join("|"), "g");
  return (value) =>
    JSON.parse(JSON.stringify(value), (_, part) => (typeof part === "string" ? part.replace(pattern, "<id>") : part));
}
