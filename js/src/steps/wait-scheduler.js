// A step can wait for a time, for a user message in the inbox, or for the end of a child run. While the run stays on
// its host, this file ends those waits: times with one timer, and messages and children with one long poll
// (wait-polling.js).
import { Abandoned } from "./errors.js";
import { WaitPoller, endOf, needsPolling } from "./wait-polling.js";
import { WaitResolutionOrder } from "./wait-resolution-order.js";
/** @import { HeldRun, StepCall, Timer } from "../types.js" */
/** @import { Child } from "./child-calls.js" */

/**
 * @typedef {Object} Wait ends with the first of these things
 * @property {number} [until] a time of the run's clock
 * @property {boolean} [message] the inbox is not empty
 * @property {string} [call] the child with this key has ended
 */

/**
 * @typedef {Object} End when and why a wait has ended. Without `message` and `child`, its time has come
 * @property {number} at a time of the run's clock. The end by a message has 0, so it resolves before all others
 * @property {boolean} [message]
 * @property {Child} [child]
 */

/**
 * @typedef {{ stepCall: StepCall, wait: Wait, resolve: (end: End) => void, reject: (why: unknown) => void }} OpenWait
 */

/** A timer can drift from the clock, and cannot be set far ahead. So the clock is read again after this time. */
const rereadMs = 10_000;

/** Ends the waits of a run that this host has. It needs one timer and one request for all of them. */
export class WaitScheduler {
  #heldRun;
  #openSteps;
  /** @type {Set<OpenWait>} */
  #open = new Set();
  /** @type {Timer | undefined} */
  #timer;
  #timerAt = Infinity;
  #poller;
  #resolutionOrder;

  /**
   * @param {HeldRun} heldRun
   * @param {AbortController} halt aborts when no step of the run may begin any more
   * @param {import("./open-steps.js").OpenSteps} openSteps
   * @param {import("./concurrency-slot.js").ConcurrencySlot} slot the run can give it up while it waits for
   *   children. No wait resolves until the run has it again
   */
  constructor(heldRun, halt, openSteps, slot) {
    this.#heldRun = heldRun;
    this.#openSteps = openSteps;
    this.#resolutionOrder = new WaitResolutionOrder(slot, () => this.lookAtWatched());
    this.#poller = new WaitPoller(
      heldRun,
      () => this.open.filter(needsPolling),
      (response) => this.#endReportedWaits(response),
    );
    halt.signal.addEventListener("abort", () => this.abandon(), { once: true });
  }

  /** Whether the run is idle: it only waits, and no append is in progress, so the log has all its records. */
  get rests() {
    return this.#openSteps.isIdle && !this.#heldRun.writes && !this.#heldRun.signal.aborted;
  }

  /** The open waits. */
  get open() {
    return [...this.#open].map(({ wait }) => wait);
  }

  /**
   * Resolves when a wait is over. Waits that are over together resolve in the order of their times.
   * @param {StepCall} stepCall
   * @param {Wait} wait
   * @param {End} [end] if the caller knows that it is over
   * @returns {Promise<End>}
   */
  wait(stepCall, wait, end) {
    return new Promise((resolve, reject) => {
      if (isDropped(stepCall)) throw whyDropped(stepCall);
      // Only a crash test has a probe. It may end this host here.
      this.#heldRun.probe?.waits(stepCall);
      const open = { stepCall, wait, resolve, reject };
      const { until = Infinity } = wait;
      // A wait that is already over also goes through `#end`, so that it is sorted among the others.
      if (end || until <= this.#heldRun.clock.now()) return this.#end(open, end ?? { at: until });
      this.#open.add(open);
      this.#openSteps.beginWait(stepCall, wait);
      if (until < this.#timerAt) this.#setTimer(until);
      if (needsPolling(open.wait)) this.#poller.restart();
    });
  }

  /**
   * Tracks a request with which a step checks whether its wait is over, such as a read of the inbox. No wait resolves
   * before that request has returned.
   * @template T
   * @param {Promise<T>} check
   */
  pauseDuring(check) {
    return this.#resolutionOrder.waitFor(check);
  }

  /** Asks the cluster once for the messages and children that open waits need, and ends those waits that are over. */
  lookAtWatched() {
    return this.#poller.pollOnce();
  }

  /**
   * Ends the wait of a step early, as if a message had come. An inbox does this when its signal aborts.
   * @param {StepCall} stepCall
   */
  wake(stepCall) {
    for (const open of this.#open) if (open.stepCall === stepCall) this.#end(open, { at: 0, message: true });
    this.readClock();
  }

  /** Ends the waits of the scopes that have ended or were stopped. */
  abandon() {
    const dropped = [...this.#open].filter(({ stepCall }) => isDropped(stepCall));
    for (const open of dropped) {
      this.#close(open);
      open.reject(whyDropped(open.stepCall));
    }
    if (dropped.length > 0) this.readClock();
  }

  /** Ends the waits whose time has come, and sets the timer for the next one. */
  readClock() {
    const now = this.#heldRun.clock.now();
    let next = Infinity;
    for (const open of this.#open) {
      const { until = Infinity } = open.wait;
      if (until <= now) this.#end(open, { at: until });
      else next = Math.min(next, until);
    }
    this.#setTimer(next);
  }

  /** @param {number} until */
  #setTimer(until) {
    clearTimeout(this.#timer);
    this.#timerAt = until;
    if (until < Infinity)
      this.#timer = setTimeout(() => this.readClock(), Math.min(until - this.#heldRun.clock.now(), rereadMs));
  }

  /** @param {import("./wait-polling.js").PollResponse} response */
  #endReportedWaits({ message, calls }) {
    const children = new Map(calls?.map((child) => [child.key, child]));
    for (const open of this.#open) {
      const child = children.get(open.wait.call ?? "");
      if (child) this.#end(open, endOf(child, this.#heldRun.clock));
      else if (message && open.wait.message) this.#end(open, { at: 0, message });
    }
    this.readClock();
  }

  /**
   * Ends a wait that is over. Its promise settles later, in order with the others that are over.
   * @param {OpenWait} open
   * @param {End} end
   */
  #end(open, end) {
    this.#close(open);
    const { stepCall, resolve, reject } = open;
    this.#resolutionOrder.add(end, () => {
      if (isDropped(stepCall)) reject(whyDropped(stepCall));
      else resolve(end);
    });
  }

  /** @param {OpenWait} open */
  #close(open) {
    if (this.#open.delete(open) && needsPolling(open.wait)) this.#poller.restart();
    this.#openSteps.endWait(open.stepCall);
  }
}

/**
 * Reports whether a step stops waiting, because the agent or the step that has called it has stopped or ended.
 * @param {StepCall} stepCall
 */
const isDropped = (stepCall) => stepCall.scope.isStopped || stepCall.scope.abandons(stepCall);

/** @param {StepCall} stepCall */
const whyDropped = ({ scope }) => (scope.isStopped ? scope.stopReason : new Abandoned());
