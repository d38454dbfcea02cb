// A run that only waits for a time, a message or a child needs no host. This file decides when a host releases such a
// run. The cluster wakes the run when a wait is over, and a host then replays its steps.
//
// Each open step is busy, replaying or waiting. After each change, `review` checks whether all of them wait. A replay
// has a cost, and the agent may be in code outside steps. So the host releases the run only for a long wait or during
// a drain (a graceful shutdown), and only some time after the last result.
//
// An "inbox with a signal" is an inbox step to which the agent has passed an AbortSignal (`task.awaited.signal`).
import { RunlogError } from "../errors.js";
import { turn } from "../platform/timers.js";
import { warnOnce } from "../warnings.js";
import { WaitGroup } from "./wait-group.js";
/** @import { HeldRun, Outbox, Task, Timer } from "../types.js" */
/** @import { Wait } from "./wait-scheduler.js" */

/** @typedef {Pick<Task, "name" | "repeat">} Work */

/** A host keeps a run whose next wait ends within this time. */
const shortMs = 5000;
/** For this time after a result, the agent may be in code outside steps, or about to return. */
const afterResultMs = 1000;
/**
 * If the replay had more steps than this, a run stays on its host for a while when it waits for children. Otherwise
 * each child would cost such a replay.
 */
const fewSteps = 50;
/** The cluster accepts a time up to 400 days ahead. A run that sleeps for longer wakes in between. */
const longestMs = 400 * 86_400_000 - 60_000;

/**
 * Tracks whether the open steps of a run work or only wait. If all only wait, it releases the run or frees its slot.
 */
export class OpenSteps {
  #heldRun;
  #outbox;
  #slot;
  #draining;
  /**
   * The steps that were called, have no result, and are not in `waits`.
   * @type {Set<Work>}
   */
  #busy = new Set();
  /** Counts the open steps that have a stored result. They are not in `#busy`. */
  replaying = new WaitGroup();
  /** @type {Map<Task, Wait>} */
  #waits = new Map();
  /** Whether a drain has kept a step from starting. */
  #isBlockedByDrain = false;
  /** The number of running agent loops of frameworks. They work between their steps, so they keep the run here. */
  #loops = 0;
  /** When the agent got a result, if it has called no step since then. */
  #resultAt = -Infinity;
  /** When the agent last got a result, or began to wait for an inbox with a signal. */
  #progressAt = -Infinity;
  /** The number of steps that earlier hosts have called. */
  replayedSteps = 0;
  /** Whether a review is scheduled. */
  #isReviewScheduled = false;
  /** @type {Timer | undefined} */
  #timer;

  /**
   * @param {HeldRun} heldRun
   * @param {Outbox} outbox
   * @param {import("./concurrency-slot.js").ConcurrencySlot} slot
   * @param {AbortSignal} draining
   */
  constructor(heldRun, outbox, slot, draining) {
    this.#heldRun = heldRun;
    this.#outbox = outbox;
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

  /** Counts a step with a stored result as busy, until `endReplay`. */
  beginReplay() {
    this.replaying.up();
    this.#resultAt = -Infinity;
  }

  endReplay() {
    this.replaying.down();
    this.#gotResult();
  }

  #gotResult() {
    this.#resultAt = this.#progressAt = performance.now();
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
   * @param {Task} task
   * @param {Wait} wait
   */
  beginWait(task, wait) {
    this.#busy.delete(task);
    this.#waits.set(task, wait);
    if (task.awaited?.signal) this.#progressAt = performance.now();
    this.review();
  }

  /**
   * Says that the wait of a step is over.
   * @param {Task} task
   */
  endWait(task) {
    this.#waits.delete(task);
    this.#busy.add(task);
  }

  /**
   * Says that a step must wait for the next host.
   * @param {Task} task
   */
  blockByDrain(task) {
    this.#busy.delete(task);
    this.#isBlockedByDrain = true;
    this.review();
  }

  /** Decides what becomes of the run, after the code of the agent has had its turn. */
  review() {
    clearTimeout(this.#timer);
    // Without a wait or a step that a drain blocks, there is no reason to release the run.
    if (this.#isReviewScheduled || (this.#waits.size === 0 && !this.#isBlockedByDrain)) return;
    this.#isReviewScheduled = true;
    // Let the agent react for one turn of the event loop, and then wait until the log has all queued appends.
    void turn()
      .then(() => this.#outbox.drained())
      .then(() => {
        this.#isReviewScheduled = false;
        if (!this.#heldRun.signal.aborted && this.#onlyWaits()) this.#decide();
      });
  }

  /** Reports whether the run only waits. A busy step counts as waiting if it has a waiting step inside it. */
  #onlyWaits() {
    if (this.replaying.size > 0) return false;
    if (this.#busy.size === 0) return this.#waits.size > 0 || this.#isBlockedByDrain;
    if (this.#waits.size === 0 && !this.#isBlockedByDrain) return false;
    const aroundWaits = new Set(); // the names of the steps that have a wait inside them
    for (const { scope } of this.#waits.keys())
      // A scope's `outer` is the step whose function it is, and `parent` is the scope that has called that step.
      for (let { outer } = scope; outer; outer = outer.parent.outer) aroundWaits.add(outer.name);
    return [...this.#busy].every(({ name }) => aroundWaits.has(name));
  }

  /** Releases a run that only waits, or keeps it and schedules the next review. */
  #decide() {
    const waits = [...this.#waits.values()];
    const { claim } = this.#heldRun;
    const until = waits.reduce((first, wait) => Math.min(first, wait.until ?? Infinity), Infinity);
    const isLong = until - this.#heldRun.clock.now() > shortMs;
    const isDraining = this.#draining.aborted;
    // A wait with `call` is a wait for a child run.
    const hasChildren = waits.some(({ call }) => call);
    // If only inboxes with signals are open, code outside steps may be about to abort them.
    const onlyAbortableInboxes = [...this.#waits.keys()].every(({ awaited }) => awaited?.signal);
    // How long the run stays on this host after its last progress.
    let stayMs = 0;
    if (onlyAbortableInboxes) stayMs = shortMs;
    else if (hasChildren && !isDraining && this.replayedSteps > fewSteps) stayMs = claim?.stayMs ?? 0;
    const releaseInMs = Math.max(this.#resultAt + afterResultMs, this.#progressAt + stayMs) - performance.now();
    // The cluster wakes only a run that a claim of `serve` has assigned. A wait is `unheard` if it is an inbox that the
    // agent no longer awaits, because it has lost a race. With only such waits, the agent is busy outside steps.
    const canSleep =
      claim !== undefined &&
      this.#busy.size + this.#loops === 0 &&
      !this.#isBlockedByDrain &&
      !waits.every(({ unheard }) => unheard);

    // Release the run until one of its waits is over.
    if (canSleep && releaseInMs <= 0 && (isLong || isDraining)) {
      if (onlyAbortableInboxes)
        warnOnce(
          "a run is released because only an inbox with a signal is open. If the agent awaits a timer or a limiter, put that into a step",
        );
      return this.#release("the run waits", this.#wakeFor(waits, until));
    }
    // A drain also gives up the steps around a long wait, if the next host may run them again.
    if (isDraining && [...this.#busy].every(({ repeat }) => repeat && isLong))
      return this.#release("the client drains");

    // The run stays for now. If it is only too early for a release, review it again then.
    if (canSleep && isLong) this.#timer = setTimeout(() => this.review(), releaseInMs);
    // Free the run's concurrency slot, because its children may need that slot.
    if (hasChildren) this.#slot.leave();
  }

  /**
   * Returns the conditions on which the cluster wakes the released run.
   * @param {Wait[]} waits
   * @param {number} until the earliest of their times, or Infinity
   */
  #wakeFor(waits, until) {
    const { clock } = this.#heldRun;
    const calls = waits.flatMap(({ call }) => call ?? []);
    return {
      until: until === Infinity ? undefined : clock.toLog(Math.ceil(Math.min(until, clock.now() + longestMs))),
      message: waits.some(({ message }) => message) || undefined,
      calls: calls.length > 0 ? calls : undefined,
    };
  }

  /**
   * @param {string} why
   * @param {import("../lease/held-run.js").Wake} [wake]
   */
  #release(why, wake) {
    // `stop` ends the work. The release that follows sends `wake`, which tells the cluster when to wake the run.
    this.#heldRun.wake = wake;
    this.#heldRun.stop(new RunlogError("released", why));
  }
}
