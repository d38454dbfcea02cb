// A crash test runs an agent many times, and kills its host at another point each time: for example, before or after
// the function of a step. The code that performs steps calls the hooks of a `CrashPointProbe`, which turns them into
// these points.
import { RunlogError } from "../errors.js";
import { pause, unlessAborted } from "../platform/timers.js";
import { StepFailed } from "../steps/errors.js";
import { CallSite } from "./call-site.js";
/** @import { Attempt, Execution, HeldRun, StepCall } from "../types.js" */

/**
 * @typedef {Object} Point where a host can die
 * @property {"before" | "text" | "after" | "stored" | "waits" | "end"} kind a step's function is about to begin, has
 *   streamed its first text, or has ended. Or a step's outcome is stored, a step begins to wait, or the run is ending
 * @property {string} step the numbered name. It is empty at the end of a run
 * @property {CallSite} [line] of the call of the step
 * @property {number} at when the host has reached it, as `performance.now` gives it
 * @property {import("../runtime/call-chains.js").Burst} [burst] in which the step was called. A stream has none
 * @typedef {{ step: string, line: CallSite, value?: string }} Called `value` is the result as JSON
 */

/**
 * Follows the steps of one run on one simulated host. It reports each point to the host. If the host dies there, the
 * run goes no further. The crash test reads the public fields, to check and compare its trials.
 */
export class CrashPointProbe {
  #heldRun;
  #execution;
  #reached;
  #crashed = false;
  /**
   * The steps that were called and have no outcome.
   * @type {Map<StepCall, CallSite>}
   */
  open = new Map();
  /** Whether two steps of one scope were open at the same time. */
  sawParallelSteps = false;
  /**
   * The steps that the agent itself has called, in that order.
   * @type {Called[]}
   */
  called = [];
  /**
   * The idempotency keys of the steps whose functions have begun.
   * @type {string[]}
   */
  keys = [];

  /**
   * @param {HeldRun} heldRun
   * @param {Execution} execution
   * @param {(point: Point) => number} reached is called at each point, and may call `crash`. It returns how many
   *   milliseconds the step waits there
   */
  constructor(heldRun, execution, reached) {
    this.#heldRun = heldRun;
    this.#execution = execution;
    this.#reached = reached;
    heldRun.probe = this;
    // A host releases a run that only sleeps, and the next host replays the agent. Even a run without a crash would
    // then show the mistakes that the test looks for. `loop()` prevents that release. It is meant for the agent loop of
    // a framework, and here that state never ends.
    execution.loop();
  }

  /**
   * Simulates a crash, after the events that are on their way are stored. It releases the run, so that the next host
   * need not wait for the lease. But it stores none of the records of a graceful release.
   */
  crash() {
    const heldRun = this.#heldRun;
    this.#crashed = true;
    if (heldRun.over) return;
    // `onRelease` would supply the records of a graceful release.
    void this.#execution.drained().then(() => {
      heldRun.onRelease = undefined;
      heldRun.stop(new RunlogError("released", "the crash test has ended this host"));
    });
  }

  /**
   * Follows a step from its call to its outcome.
   * @param {StepCall} stepCall
   * @param {Promise<unknown>} outcome
   */
  step(stepCall, outcome) {
    this.sawParallelSteps ||= [...this.open.keys()].some(({ scope }) => scope === stepCall.scope);
    const line = new CallSite();
    this.open.set(stepCall, line);
    /** @type {Called} */
    const called = { step: stepCall.name, line };
    // Only a step inside another step has a scope with an `outer`.
    if (!stepCall.scope.outer) this.called.push(called);
    const ended = (/** @type {boolean} */ isStored) => {
      this.open.delete(stepCall);
      return isStored ? this.#pass("stored", stepCall, line) : undefined;
    };
    return outcome.then(
      async (value) => {
        called.value = JSON.stringify(value, (_, part) => (typeof part === "bigint" ? String(part) : part));
        await ended(true);
        return value;
      },
      async (error) => {
        await ended(error instanceof StepFailed);
        throw error;
      },
    );
  }

  /**
   * Follows one call of the function of a step.
   * @param {StepCall} stepCall
   * @param {Attempt} attempt
   * @param {() => Promise<unknown>} work
   */
  async attempt(stepCall, attempt, work) {
    this.keys.push(attempt.step.key);
    // The first text of the attempt is a point, too. So patch `say`, which streams text, for one call.
    const { say } = attempt;
    attempt.say = (...text) => {
      attempt.say = say;
      attempt.say(...text);
      if (this.open.has(stepCall)) this.#report("text", stepCall);
    };
    await this.#pass("before", stepCall);
    return work().finally(() => this.#pass("after", stepCall));
  }

  /**
   * Reports that a step begins to wait.
   * @param {StepCall} stepCall
   */
  waits(stepCall) {
    this.#report("waits", stepCall);
  }

  /** Reports that the terminal event is about to be stored. */
  ends() {
    return this.#pass("end");
  }

  /**
   * Resolves if the host survives a point. Otherwise it rejects when the run has stopped.
   * @param {Point["kind"]} kind
   * @param {StepCall} [stepCall]
   * @param {CallSite} [line]
   */
  async #pass(kind, stepCall, line) {
    const waitMs = this.#report(kind, stepCall, line);
    if (waitMs > 0) await pause(waitMs, this.#heldRun.signal);
    if (this.#crashed) await unlessAborted(new Promise(() => {}), this.#heldRun.signal);
  }

  /**
   * @param {Point["kind"]} kind
   * @param {StepCall} [stepCall]
   * @param {CallSite} [line]
   */
  #report(kind, stepCall, line = stepCall && this.open.get(stepCall)) {
    if (this.#crashed || this.#heldRun.signal.aborted) return 0;
    const burst = stepCall?.streams ? undefined : stepCall?.link?.burst;
    return this.#reached({ kind, step: stepCall?.name ?? "", line, at: performance.now(), burst });
  }
}
