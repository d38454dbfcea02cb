// A crash test executes an agent many times, and these trials run concurrently on one node. An agent may sleep for
// days, so the test *skips* time: it moves the node's clock forward. All trials share that clock. So this file polls
// them, and skips only when each of them is idle, which means that it only waits for some time to come.
import { pause } from "../platform/timers.js";
import { advanceClock, longestSkipMs } from "./test-cluster.js";
import { reportOf } from "./trial-report.js";
/** @import { Trial } from "./trial.js" */

/**
 * @typedef {{ report: import("./trial-report.js").Report, obstacle?: undefined } | { obstacle: string }} Ending how a
 *   trial has ended. `obstacle` says why its run does not end
 * @typedef {{ leftMs: number, resolve: (ending: Ending | Promise<Ending>) => void }} Running `leftMs` is the real time
 *   that the trial may still work
 */

/** The time between two polls of the trials. It grows while nothing happens. */
const shortestPollMs = 3;
const longestPollMs = 50;
/**
 * A trial can look stuck although it is not: a run that waits for its caller or for a limit becomes ready with a delay.
 * So a trial with open runs and nothing due counts as stuck only after this time.
 */
const settleMs = 250;

/**
 * Runs trials side by side on one cluster. It skips time only while all of them are idle. If a trial waits for several
 * times, it never skips beyond the first. So each trial sees its waits end in their real order.
 */
export class TrialScheduler {
  #url;
  #timeoutMs;
  /** @type {Map<Trial, Running>} */
  #running = new Map();
  /** The number of trials that are starting or stopping. No time is skipped meanwhile. */
  #startingOrStopping = 0;
  /** How far the time of the log is ahead of `performance.now`. A test can have set `Date` to any time. */
  #aheadMs;
  /**
   * The last request to skip time.
   * @type {Promise<unknown>}
   */
  #skip = Promise.resolve();
  #isDriving = false;
  #pollMs = shortestPollMs;

  /**
   * @param {string} url of the node
   * @param {number} now the time of its log
   * @param {number} timeoutMs how long a trial may work
   */
  constructor(url, now, timeoutMs) {
    this.#url = url;
    this.#aheadMs = now - performance.now();
    this.#timeoutMs = timeoutMs;
  }

  /**
   * Runs a trial until nothing more can happen in it.
   * @param {Trial} trial
   * @returns {Promise<Ending>}
   */
  async run(trial) {
    try {
      await this.#betweenSkips(() => trial.start());
      return await new Promise((resolve) => {
        this.#running.set(trial, { leftMs: this.#timeoutMs, resolve });
        if (!this.#isDriving) void this.#drive();
      });
    } finally {
      await this.#betweenSkips(() => trial.stop());
    }
  }

  /**
   * Does work between two skips.
   * @param {() => Promise<void>} work
   */
  async #betweenSkips(work) {
    this.#startingOrStopping++;
    await this.#skip.then(work, work).finally(() => this.#startingOrStopping--);
  }

  /** Polls until no trial runs. */
  async #drive() {
    this.#isDriving = true;
    try {
      while (this.#running.size > 0) await this.#round();
    } catch (error) {
      for (const trial of this.#running.keys()) this.#end(trial, Promise.reject(error));
    }
    this.#isDriving = false;
  }

  /** Polls all trials once. Then it skips time if all are idle, and otherwise pauses. */
  async #round() {
    const began = performance.now();
    const trials = [...this.#running];
    // `trial.changes` counts all that happens in a trial. The number of trials is added to notice starts and ends.
    const changes = () => trials.reduce((sum, [trial]) => sum + trial.changes, this.#running.size);
    const before = changes();
    const states = await Promise.all(trials.map(([trial]) => this.#poll(trial)));
    const idleStates = states.flatMap((idle) => idle ?? []);
    // Skip only if all of this holds: no trial is starting or stopping, the poll has found each trial idle, the number
    // of trials is unchanged, and nothing has happened in any trial since its poll.
    const skips =
      this.#startingOrStopping === 0 &&
      idleStates.length === trials.length &&
      trials.length === this.#running.size &&
      trials.every(([trial]) => trial.isStillIdle);
    if (skips) {
      this.#skip = this.#skipTo(skipTargetOf(idleStates));
      await this.#skip;
    } else {
      await pause(this.#pollMs);
    }
    // Back off while nothing happens.
    this.#pollMs = changes() === before ? Math.min(1.2 * this.#pollMs, longestPollMs) : shortestPollMs;
    // Charge the round to the timeout of each trial, except one that was only idle while it waited for the others.
    for (const [at, [trial, running]] of trials.entries()) {
      if (skips || states[at] === undefined) running.leftMs -= performance.now() - began;
      this.#endIfTimedOut(trial, running);
    }
  }

  /**
   * @param {Trial} trial
   * @param {Running} running
   */
  #endIfTimedOut(trial, { leftMs }) {
    if (leftMs > 0 || !this.#running.has(trial)) return;
    const { openSteps } = trial.hosts;
    const where = openSteps.length > 0 ? `in the step ${openSteps.join(", ")}` : "outside steps";
    this.#end(trial, { obstacle: `It still works after ${this.#timeoutMs / 1000} s, ${where}.` });
  }

  /**
   * Polls one trial, and ends it if it is over or stuck. If the trial is idle until some time, this returns its idle
   * state. It returns undefined in all other cases: the trial works, or it looks stuck but `settleMs` has not passed,
   * or it has just been ended.
   * @param {Trial} trial
   */
  async #poll(trial) {
    const idle = await trial.idleState(this.#aheadMs);
    // `dueAt` is when the trial's first sleep or timeout ends. With Infinity, nothing is due, so it is over or stuck.
    if (!idle || idle.dueAt < Infinity) return idle;
    if (idle.runs.some(({ ended }) => !ended) && performance.now() < idle.since + settleMs) return undefined;
    const obstacle = trial.obstacle(idle.runs);
    this.#end(trial, obstacle ? { obstacle } : reportOf(trial, idle.runs).then((report) => ({ report })));
  }

  /** @param {number} dueAt the time to skip to, on the scale of `performance.now` */
  async #skipTo(dueAt) {
    const ms = Math.min(Math.max(Math.ceil(dueAt - performance.now()), 0), longestSkipMs);
    this.#aheadMs = (await advanceClock(this.#url, ms)) - performance.now();
    // `skipped` makes each trial discard its cached idle state.
    for (const trial of this.#running.keys()) trial.skipped();
  }

  /**
   * @param {Trial} trial
   * @param {Ending | Promise<Ending>} ending
   */
  #end(trial, ending) {
    this.#running.get(trial)?.resolve(ending);
    this.#running.delete(trial);
  }
}

/**
 * Returns the time to skip to: far enough to wake all trials, but not beyond the first time of a trial that waits for
 * several.
 * @param {import("./trial.js").IdleState[]} idleStates
 */
function skipTargetOf(idleStates) {
  const lastDueAt = Math.max(...idleStates.map(({ dueAt }) => dueAt));
  // `hasRace` says that a trial has something else due after its `dueAt`.
  const racesDueAt = idleStates.filter(({ hasRace }) => hasRace).map(({ dueAt }) => dueAt);
  return Math.min(lastDueAt, ...racesDueAt);
}
