// Calls the user's function for one attempt of a step, and tracks which functions of the run are in progress.
//
// A function cannot be killed. After a timeout, or when the host stops, its attempt ends at once, but the function may
// continue. So attempts and functions are counted separately.
import { WorkCounter } from "./work-counter.js";
/** @import { Attempt, Parts } from "../types.js" */
/** @import { AttemptState } from "./step-runner.js" */

export class RunningFunctions {
  #parts;
  attemptsInProgress = 0;
  /** The functions that have not returned, also after their attempt has ended. */
  unreturned = new WorkCounter();
  /**
   * The tool calls whose tools run, or ran when the host stopped.
   * @type {Set<string>}
   */
  toolCallIds = new Set();
  /**
   * The attempts that run, or ran when the host stopped. No record has their token usage.
   * @type {Set<Attempt>}
   */
  unrecordedAttempts = new Set();

  /** @param {Pick<Parts, "steps" | "heldRun" | "journal" | "slot">} parts */
  constructor(parts) {
    this.#parts = parts;
  }

  /**
   * Calls the function of a step, and returns its value. It rejects at once when the attempt's signal aborts.
   * @param {AttemptState} state
   */
  async call(state) {
    // `inner` is the scope of the steps that the function calls, and `work` is the function.
    const { task, attempt, inner, timeout } = state;
    const { name, repeat, work, watch } = task;
    const { steps, slot } = this.#parts;
    // Track what the function changes in a framework's context object. The step's record stores these changes.
    watch?.context.begin(name, repeat);
    this.#beginAttempt(state);
    try {
      timeout?.start();
      const workInSpan = () => steps.spans.inAttempt(name, () => this.#countUntilReturn(() => work?.(attempt)));
      const value = await inner.run(workInSpan);
      timeout?.stop();
      // This abandons the inner waits, such as sleeps, that the function has not awaited.
      steps.end(inner, "returned");
      // The function must have repeated all inner steps that earlier hosts have recorded.
      if (inner.hasSteps) await inner.order.replayed();
      return value;
    } finally {
      timeout?.stop();
      if (!inner.ended) steps.end(inner, "failed");
      this.#endAttempt(state);
      // The run may have given up its concurrency slot while an inner step waited for a child.
      await slot.take();
      state.context = watch?.context.end(name);
    }
  }

  /** @param {AttemptState} state */
  #beginAttempt({ task, attempt }) {
    this.attemptsInProgress++;
    this.unrecordedAttempts.add(attempt);
    if (task.call) this.toolCallIds.add(task.call.id);
  }

  /** @param {AttemptState} state */
  #endAttempt({ task, attempt }) {
    const { heldRun, journal } = this.#parts;
    this.attemptsInProgress--;
    // Remove the attempt from both sets, unless the host has stopped. A stopped host stores no record of the attempt,
    // so release-events.js reads the sets for the host's last append.
    if (!heldRun.signal.aborted) {
      if (task.call) this.toolCallIds.delete(task.call.id);
      this.unrecordedAttempts.delete(attempt);
    }
    attempt.close();
    journal.addUsage(attempt.cost.usage);
  }

  /** @param {() => unknown} work */
  async #countUntilReturn(work) {
    this.unreturned.up();
    try {
      return await work();
    } finally {
      this.unreturned.down();
    }
  }
}
