// A simulated host of a crash test. It runs in the process of the test. Each of its runs has a `CrashPointProbe`, which
// reports the points at which a crash is possible, such as before and after each step. The host asks `diesAt` at each
// point.
import { findHeldRun } from "../lease/held-run-registry.js";
import { executionSymbol } from "../steps/scope.js";
import { CrashPointProbe } from "./crash-points.js";
/** @import { RecordContext, StepCall } from "../types.js" */

/** @typedef {import("./crash-points.js").Point & { agent?: string }} Point `agent` is the name of a child */
/**
 * @typedef {Object} Plan what happens to a host. Both functions are called for each point that it reaches
 * @property {(point: Point) => boolean} diesAt
 * @property {(point: Point) => number} [waitMsAt] how long the step waits there
 */

/** Stands for one process that works on runs, until it dies with all of them. */
export class CrashingHost {
  #plan;
  #since;
  #death = new AbortController();
  /**
   * By the ids of their runs.
   * @type {Map<string, CrashPointProbe>}
   */
  probes = new Map();
  /**
   * The steps with `repeat: false` that were open at the death.
   * @type {StepCall[]}
   */
  interrupted = [];

  /**
   * @param {Plan} plan
   * @param {number} since when the first host began, as `performance.now` gives it. The times in step records cannot
   *   tell that, because the test moves the clock of the log forward
   */
  constructor(plan, since) {
    this.#since = since;
    this.#plan = plan;
  }

  /** Aborts when the host dies. Its code may still run, but nothing that it does from then on counts. */
  get signal() {
    return this.#death.signal;
  }

  /**
   * Attaches a run to this host. Call it before the agent.
   * @param {RecordContext} run
   * @param {string} holder the name under which the client has the run's lease
   * @param {string} [agent] the name of the agent, if the run is a child
   */
  attach(run, holder, agent) {
    const execution = /** @type {any} */ (run)[executionSymbol];
    const heldRun = findHeldRun(execution.runId, holder);
    run.signal.throwIfAborted();
    if (!heldRun) throw new TypeError(`${holder} does not have run ${run.runId}`);
    // `test` shortens the wait for a recorded step that the agent does not call. A replay then waits only as long as
    // the earlier hosts have existed, and a short grace period.
    heldRun.test = { earlierMs: performance.now() - this.#since };
    const probe = new CrashPointProbe(heldRun, execution, (reached) => {
      const point = { ...reached, agent };
      if (this.#plan.diesAt(point)) this.#die();
      return this.#plan.waitMsAt?.(point) ?? 0;
    });
    this.probes.set(run.runId, probe);
    if (this.signal.aborted) probe.crash();
  }

  #die() {
    this.interrupted = [...this.probes.values()]
      .flatMap(({ open }) => [...open.keys()])
      .filter(({ repeat }) => !repeat);
    for (const probe of this.probes.values()) probe.crash();
    this.#death.abort();
  }
}
