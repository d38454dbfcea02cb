// A run that only waits needs no host. This file notices that moment, from the state of each open step:
//
//   busy        the function of "charge" runs, or a record is being stored
//   replaying   "charge" has a stored result, which has not reached the agent yet
//   waiting     a sleep, an inbox or the call of a child
//
// After each change, `review` checks whether all steps wait. If so, `decideRelease` says whether the host releases the
// run or keeps it. A step that a drain keeps from starting waits, too.
import { RunlogError } from "../errors.js";
import { turn } from "../platform/timers.js";
import { warnOnce } from "../warnings.js";
import { decideRelease, waitsForChildren, waitsOnlyForAbortableInboxes } from "./idle-release.js";
import { WorkCounter } from "./work-counter.js";
/** @import { AppendQueue, HeldRun, StepCall, Timer } from "../types.js" */
/** @import { Wait } from "./wait-scheduler.js" */

/** @typedef {Pick<StepCall, "name" | "repeat">} Work */

export class OpenSteps {
  #heldRun;
  #appendQueue;
  #slot;
  #draining;
  /** @type {Set<Work>} */
  #busy = new Set();
  replaying = new WorkCounter();
  /** @type {Map<StepCall, Wait>} */
  #waits = new Map();
  /** Whether a drain has kept a step from starting. */
  #isBlockedByDrain = false;

  // Reasons to keep a run that only waits. The two times matter because the agent may be working outside steps.
  /** The number of running agent loops of frameworks. */
  #loops = 0;
  /** When the agent got a result, if it has called no step since then. */
  #resultAt = -Infinity;
  /** When the agent last got a result, or began to wait for an inbox with an AbortSignal. */
  #progressAt = -Infinity;
  /** The number of steps that earlier hosts have called, set by run-startup.js. Many make a release costly. */
  replayedSteps = 0;

  #isReviewScheduled = false;
  /** @type {Timer | undefined} */
  #nextReviewTimer;

  /**
   * @param {HeldRun} heldRun
   * @param {AppendQueue} appendQueue
   * @param {import("./concurrency-slot.js").ConcurrencySlot} slot
   * @param {AbortSignal} draining aborts when a drain begins
   */
  constructor(heldRun, appendQueue, slot, draining) {
    this.#heldRun = heldRun;
    this.#appendQueue = appendQueue;
    this.#slot = slot;
    this.#draining = draining;
  }

  /** Whether the run is idle: it only waits, and the agent has had its turn after the last change. */
  get isIdle() {
    return !this.#isReviewScheduled && !this.#isBlockedByDrain && this.#onlyWaits();
  }

  /**
   * Counts a step as busy from its call to its result.
   * @template T
   * @param {Work} step
   * @param {() => Promise<T>} work
   */
  async during(step, work) {
    this.#busy.add(step);
    this.#resultAt = -Infinity;
    try {
      return await work();
    } finally {
      this.#busy.delete(step);
      this.#gotResult();
    }
  }

  /** Counts a step with a stored result as replaying, until `endReplay`. Meanwhile the run is not idle. */
  beginReplay() {
    this.replaying.up();
    this.#resultAt = -Infinity;
  }

  endReplay() {
    this.replaying.down();
    this.#gotResult();
  }

  #gotResult() {
    this.#resultAt = performance.now();
    this.#progressAt = this.#resultAt;
    this.review();
  }

  /**
   * Says that the agent loop of a framework runs, until the returned function is called. The loop works between its
   * steps, so meanwhile the run stays on this host even if all its steps wait.
   */
  loop() {
    this.#loops++;
    return () => {
      this.#loops--;
      this.#resultAt = performance.now();
      this.review();
    };
  }

  /**
   * Says that a step only waits from now on.
   * @param {StepCall} stepCall
   * @param {Wait} wait
   */
  beginWait(stepCall, wait) {
    this.#busy.delete(stepCall);
    this.#waits.set(stepCall, wait);
    const isAbortableInbox = Boolean(stepCall.awaited?.signal);
    if (isAbortableInbox) this.#progressAt = performance.now();
    this.review();
  }

  /**
   * Says that the wait of a step is over.
   * @param {StepCall} stepCall
   */
  endWait(stepCall) {
    this.#waits.delete(stepCall);
    this.#busy.add(stepCall);
  }

  /**
   * Says that a step must wait for the next host.
   * @param {StepCall} stepCall
   */
  blockByDrain(stepCall) {
    this.#busy.delete(stepCall);
    this.#isBlockedByDrain = true;
    this.review();
  }

  /** Decides what becomes of the run, after the code of the agent has had its turn. */
  review() {
    clearTimeout(this.#nextReviewTimer);
    if (this.#isReviewScheduled || !this.#hasWaitingStep) return;
    this.#isReviewScheduled = true;
    // Let the agent react for one turn of the event loop, and then wait until the log has all queued appends.
    void turn()
      .then(() => this.#appendQueue.drained())
      .then(() => {
        this.#isReviewScheduled = false;
        if (!this.#heldRun.signal.aborted && this.#onlyWaits()) this.#releaseOrKeep();
      });
  }

  /** Whether a step waits for a time, a message, a child or the next host. */
  get #hasWaitingStep() {
    return this.#waits.size > 0 || this.#isBlockedByDrain;
  }

  /** Reports whether the run only waits. A busy step counts as waiting if it has a waiting step inside it. */
  #onlyWaits() {
    if (this.replaying.size > 0 || !this.#hasWaitingStep) return false;
    if (this.#busy.size === 0) return true;
    const aroundWaits = namesOfStepsAround(this.#waits.keys());
    return [...this.#busy].every(({ name }) => aroundWaits.has(name));
  }

  /** Releases a run that only waits, or keeps it and schedules the next review. */
  #releaseOrKeep() {
    const run = {
      heldRun: this.#heldRun,
      waits: this.#waits,
      outerSteps: [...this.#busy],
      hasAgentLoop: this.#loops !== 0,
      isDraining: this.#draining.aborted,
      isBlockedByDrain: this.#isBlockedByDrain,
      replayedSteps: this.replayedSteps,
      resultAt: this.#resultAt,
      progressAt: this.#progressAt,
    };
    const decision = decideRelease(run);
    switch (decision.action) {
      case "sleep":
        if (waitsOnlyForAbortableInboxes(run))
          warnOnce(
            "a run is released because only an inbox with a signal is open. If the agent awaits a timer or a limiter, put that into a step",
          );
        this.#release("the run waits", decision.wake);
        break;
      case "handOver":
        this.#release("the client drains");
        break;
      case "keep":
        if (decision.reviewInMs !== undefined)
          this.#nextReviewTimer = setTimeout(() => this.review(), decision.reviewInMs);
        // The children may need the run's concurrency slot.
        if (waitsForChildren(run)) this.#slot.leave();
    }
  }

  /**
   * @param {string} why
   * @param {import("../lease/held-run.js").Wake} [wake]
   */
  #release(why, wake) {
    this.#heldRun.wake = wake;
    this.#heldRun.stop(new RunlogError("released", why));
  }
}

/**
 * Returns the names of all steps inside which some steps were called. For `a#1/b#1/c#1`, these are `a#1/b#1` and `a#1`.
 * @param {Iterable<StepCall>} stepCalls
 */
function namesOfStepsAround(stepCalls) {
  const names = new Set();
  for (const { scope } of stepCalls) {
    for (let step = scope.outer; step; step = step.parent.outer) names.add(step.name);
  }
  return names;
}
