// `crashTest` runs an agent twice without a crash, and then once for each *point* at which its host can die, such as
// before or after a step. Each of these executions is a *trial*, and must end like the first one.
import { isDeepStrictEqual } from "node:util";
import { checkSummarize } from "../hosting/summarize-option.js";
import { checkCount, checkDuration, optionError } from "../options/value-checks.js";
import { isSamePoint, stepsToSlowDown } from "./slow-steps.js";
import { TrialScheduler } from "./trial-scheduler.js";
import { advanceClock, testCluster } from "./test-cluster.js";
import { differenceOf, keysIn } from "./trial-diff.js";
import { Trial } from "./trial.js";
/** @import { Plan, Point } from "./crashing-host.js" */

/**
 * @typedef {{ trial: Trial, report: import("./trial-report.js").Report }} Outcome
 * @typedef {(plan?: Plan) => Promise<Outcome>} RunTrial runs one trial to its end. The plan is that of its first host
 */

const optionNames = [
  "status",
  "input",
  "metadata",
  "answer",
  "agents",
  "concurrency",
  "timeoutMs",
  "declared",
  "summarize",
];
const statuses = ["completed", "waiting", "failed", "cancelled"];
const scriptAdvice =
  "The agent needs a scripted model, and must not decide by the clock, a random number or an order that changes.";
const rulesAdvice =
  "A new host skips finished steps, and runs the code outside steps again. Does a step write a variable that later code reads? " +
  "Does code outside steps use the clock, a random number, or an order that changes? Does a step use fetchFor(run) in place of fetchFor(step)?";

/**
 * Tries a crash at each point of an agent. testing.d.ts describes it.
 * @param {import("./trial.js").Subject["create"]} create
 * @param {import("../../testing.js").CrashTestOptions} [options]
 */
export async function crashTest(create, options = {}) {
  if (typeof create !== "function")
    throw optionError("the first argument of crashTest", "a function that returns the agent", create);
  if (
    typeof options !== "object" ||
    options === null ||
    Object.keys(options).some((name) => !optionNames.includes(name))
  )
    throw optionError("the second argument of crashTest", `an object with only ${optionNames.join(", ")}`, options);
  const { status, answer, concurrency = 8, timeoutMs = 30_000 } = options;
  if (status !== undefined && !statuses.includes(status))
    throw optionError("status", `one of ${statuses.join(", ")}`, status);
  if (answer !== undefined && typeof answer !== "function") throw optionError("answer", "a function", answer);
  checkSummarize(options.summarize);
  checkCount("concurrency", concurrency);
  checkDuration("timeoutMs", timeoutMs);

  const cluster = await testCluster();
  // Advancing the cluster's clock by 0 only reads its time.
  const scheduler = new TrialScheduler(cluster.url, await advanceClock(cluster.url, 0), timeoutMs);
  /** @type {RunTrial} */
  const runTrial = async (plan) => {
    const trial = new Trial(cluster.url, { ...options, create }, plan);
    const ending = await scheduler.run(trial);
    if (ending.obstacle !== undefined) throw new Error(`The run does not end${afterCrash(trial)}.\n${ending.obstacle}`);
    return { trial, report: ending.report };
  };
  try {
    return await tryPoints(runTrial, concurrency, status);
  } finally {
    await cluster.stop();
  }
}

/**
 * Runs all trials, and throws at the first difference.
 * @param {RunTrial} runTrial
 * @param {number} concurrency
 * @param {string | undefined} status
 */
async function tryPoints(runTrial, concurrency, status) {
  const first = await runTrial();
  checkStatus(first.report, status);
  const second = await runTrial();
  checkUsesSteps(first.trial);
  // The last argument says that no effect has its idempotency keys compared, because they may be random.
  const nondeterminism = differenceOf(second.report, first.report, "in the first run", () => false);
  if (nondeterminism) throw nondeterminismError(nondeterminism);
  warnOfFailedRun(first.report, status);

  // The idempotency keys of an effect are compared only if both trials without a crash have the same ones.
  const hasFixedKeys = (/** @type {string} */ name) =>
    isDeepStrictEqual(keysIn(first.report, name), keysIn(second.report, name));
  const newPointNamer = pointNamerFactory(first.trial.hosts.points, second.trial.hosts.points);
  const pointNames = first.trial.hosts.points.map(newPointNamer());
  let points = 0;
  await forEachConcurrently(pointNames, concurrency, async (crashPointName) => {
    const nameOf = newPointNamer();
    const { trial, report } = await runTrial({ diesAt: (point) => nameOf(point) === crashPointName });
    // `crash` is undefined if this trial has never reached the point.
    const { crash } = trial.hosts;
    const difference = differenceOf(report, first.report, crash ? "without a crash" : "in the first run", hasFixedKeys);
    if (difference && !crash) throw nondeterminismError(difference);
    if (difference)
      throw new Error(`The run differs${afterCrash(trial)}.\n${difference.text}\n${difference.advice ?? rulesAdvice}`);
    if (crash) points++;
  });
  await forEachConcurrently(stepsToSlowDown(first.trial.hosts.points), concurrency, (step) =>
    trySlowStep(runTrial, step),
  );
  return { points };
}

/**
 * Throws if a slow step turns out to have no fixed order with the next one of its name.
 * @param {RunTrial} runTrial
 * @param {import("./slow-steps.js").SlowStep} slowStep
 */
async function trySlowStep(runTrial, { slow, ms, next }) {
  // The delay can change the outcome of a correct agent, as by a timeout, or keep it from ending. So only one error counts.
  const outcome = await runTrial({
    diesAt: (point) => isSamePoint(point, next),
    waitMsAt: (point) => (isSamePoint(point, slow) ? ms : 0),
  }).catch(() => undefined);
  const failed = outcome?.report.runs.find(({ code }) => code === "steps_unordered");
  if (outcome && failed)
    throw new Error(`If the step ${slow.step} is slow, the run fails${afterCrash(outcome.trial)}.\n${failed.error}`);
}

/**
 * Throws unless a trial without a crash ends with the expected status.
 * @param {Outcome["report"]} report
 * @param {string | undefined} status
 */
function checkStatus({ last }, status) {
  if (status === undefined || last.status === status) return;
  const why = last.status === "waiting" ? "It ends with an interrupt. Pass answer." : (last.error ?? "");
  throw new Error(
    `Without a crash, ${last.label || "the run"} ends as ${last.status}, not as ${status}.\n${why}`.trimEnd(),
  );
}

/**
 * Throws if a trial had no point for a crash. `seen` has the error of each run's agent, which may be the reason.
 * @param {Trial} trial
 */
function checkUsesSteps({ hosts, seen }) {
  if (hosts.points.length > 0) return;
  const [firstRun] = seen.values();
  throw new TypeError("crashTest: the agent must use steps, but it returns events, or throws before its first step", {
    cause: firstRun?.error,
  });
}

/**
 * Warns if a run fails without a crash, unless the test expects that.
 * @param {Outcome["report"]} report
 * @param {string | undefined} status
 */
function warnOfFailedRun({ runs, last }, status) {
  const failed = runs.find((run) => run.status === "failed" && (run !== last || status !== "failed"));
  if (failed)
    console.warn(
      `runlog: in this crash test, ${failed.label || "the run"} fails even without a crash: ${failed.error}`,
    );
}

/** @param {{ text: string }} difference */
const nondeterminismError = ({ text }) => new Error(`Two runs without a crash differ.\n${text}\n${scriptAdvice}`);

/**
 * Returns a factory of namers. A namer is a function that names the points of one trial, by their kind, their step and
 * a counter. So each trial needs a new namer. A point gets the same name in each trial, also if parallel steps end in
 * another order. A step's name can contain a random id. So it is replaced by "?" unless both trials without a crash
 * have it.
 * @param {Point[]} first
 * @param {Point[]} second
 */
function pointNamerFactory(first, second) {
  const stepOf = (/** @type {Point} */ { agent, step }) => JSON.stringify([agent, step]);
  const fixed = new Set(first.map(stepOf)).intersection(new Set(second.map(stepOf)));
  return () => {
    /** @type {Map<string, number>} */
    const counts = new Map();
    return (/** @type {Point} */ point) => {
      const pointKey = `${point.kind} ${stepOf(fixed.has(stepOf(point)) ? point : { ...point, step: "?" })}`;
      counts.set(pointKey, (counts.get(pointKey) ?? 0) + 1);
      return `${pointKey} ${counts.get(pointKey)}`;
    };
  };
}

/**
 * Works on several items at a time. It rejects with the error of the first item that fails, when no work runs any more.
 * @template T
 * @param {T[]} items
 * @param {number} concurrency
 * @param {(item: T) => Promise<void>} work
 */
async function forEachConcurrently(items, concurrency, work) {
  /** @type {Map<number, unknown>} */
  const errors = new Map();
  let next = 0;
  await Promise.all(
    Array.from({ length: Math.min(concurrency, items.length) }, async () => {
      while (next < items.length && errors.size === 0) {
        const at = next++;
        await work(items[at]).catch((error) => errors.set(at, error));
      }
    }),
  );
  if (errors.size > 0) throw errors.get(Math.min(...errors.keys()));
}

/**
 * Describes where the host of a trial has died, for an error message.
 * @param {Trial} trial
 */
function afterCrash(trial) {
  const { crash } = trial.hosts;
  if (!crash) return "";
  const { kind, step, agent, line = "" } = crash;
  const where = {
    before: `before the function of the step ${step}`,
    text: `inside the text of the step ${step}`,
    after: `after the function of the step ${step}, before its result is stored`,
    stored: `after the result of the step ${step} is stored`,
    waits: `while the step ${step} waits`,
    end: "before the end of the run is stored",
  }[kind];
  return ` after a crash ${where}${agent ? ` in the child ${agent}` : ""}${line}`;
}
