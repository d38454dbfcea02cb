// A crash test executes an agent many times, and these trials run concurrently on one node. An agent may sleep for
// days, so the test *skips* time: it moves the node's clock forward. All trials share that clock. So this file polls
// them, and skips only when each of them is *idle*, which means that it only waits for some time to come.
//
// If trial A sleeps for 1 h and trial B for 8 h, one skip of 8 h wakes both. But if A also has a timeout after 2 h, the
// skip is only 1 h, so that A sees its waits end in their real order.
import { pause } from "../platform/timers.js";
import { advanceClock, longestSkipMs } from "./test-cluster.js";
import { reportOf } from "./trial-report.js";
/** @import { IdleState, Trial } from "./trial.js" */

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
const stuckAfterMs = 250;

/** Runs trials side by side on one cluster. */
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
    // A sum that changes when anything happens in a trial, or when one starts or ends.
    const changes = () => trials.reduce((sum, [trial]) => sum + trial.changes, this.#running.size);
    const before = changes();
    const idleStates = await Promise.all(trials.map(([trial]) => this.#poll(trial)));
    const skips = idleStates.every((idle) => idle !== undefined) && this.#isQuietSince(trials);
    if (skips) {
      this.#skip = this.#skipTo(skipTargetOf(/** @type {IdleState[]} */ (idleStates)));
      await this.#skip;
    } else {
      await pause(this.#pollMs);
    }
    // Back off while nothing happens.
    this.#pollMs = changes() === before ? Math.min(1.2 * this.#pollMs, longestPollMs) : shortestPollMs;
    for (const [at, [trial, running]] of trials.entries()) {
      const hasWaitedForOthers = !skips && idleStates[at] !== undefined;
      if (!hasWaitedForOthers) running.leftMs -= performance.now() - began;
      this.#endIfTimedOut(trial, running);
    }
  }

  /**
   * Polls one trial, and returns its idle state if a skip can wake it. A trial in which nothing is due is ended.
   * @param {Trial} trial
   * @returns {Promise<IdleState | undefined>}
   */
  async #poll(trial) {
    const idle = await trial.idleState(this.#aheadMs);
    if (!idle) return undefined; // it works
    // `dueAt` is when the trial's first sleep or timeout ends, or Infinity if it has none.
    if (idle.dueAt < Infinity) return idle;
    const mayStillWake = idle.runs.some(({ ended }) => !ended) && performance.now() < idle.since + stuckAfterMs;
    if (mayStillWake) return undefined;
    const obstacle = trial.obstacle(idle.runs); // undefined if the tested run has ended
    this.#end(trial, obstacle ? { obstacle } : reportOf(trial, idle.runs).then((report) => ({ report })));
    return undefined;
  }

  /**
   * Reports whether nothing has happened since the poll of these trials.
   * @param {Array<[Trial, Running]>} polled
   */
  #isQuietSince(polled) {
    if (this.#startingOrStopping !== 0 || polled.length !== this.#running.size) return false;
    return polled.every(([trial]) => trial.isStillIdle);
  }

  /** @param {number} dueAt the time to skip to, on the scale of `performance.now` */
  async #skipTo(dueAt) {
    const ms = Math.min(Math.max(Math.ceil(dueAt - performance.now()), 0), longestSkipMs);
    this.#aheadMs = (await advanceClock(this.#url, ms)) - performance.now();
    for (const trial of this.#running.keys()) trial.discardIdleState();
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
 * @param {IdleState[]} idleStates
 */
function skipTargetOf(idleStates) {
  const lastDueAt = Math.max(...idleStates.map(({ dueAt }) => dueAt));
  const limits = idleStates.filter(({ hasLaterWait }) => hasLaterWait).map(({ dueAt }) => dueAt);
  return Math.min(lastDueAt, ...limits);
}
