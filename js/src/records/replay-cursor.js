// Walks through the recorded order of one scope, such as: call A, call B, result B, result A.
//
// At "call B", the cursor stays until the code has called B. At "result B", it *hands over* B's stored result. Each
// result gets its own turn of the event loop, so that the code can react to it before the next one.
//
// The owner, replay-order.js, sets `isCalled` on a step when the code calls it. It reads `isHandedOver` and
// `passedResults` to know how far the replay has come.
import { afterTurn, quickTurns } from "../platform/timers.js";
/** @import { Entry, Recorded } from "./recorded-order.js" */

/**
 * @typedef {Object} Owner what the cursor needs from the code that uses it
 * @property {import("../steps/scope.js").Scope} scope
 * @property {AbortSignal} halted aborts when the host stops, or cannot follow the earlier hosts
 * @property {import("./missing-call-timer.js").MissingCallTimer} missingCallTimer fails the run if a call does not come
 * @property {(step: Recorded) => boolean} isRequired whether the cursor must wait for the call of a step
 * @property {() => number} openCalls the number of steps that the code has called, and whose results it has not got
 * @property {() => void} [onReplayed] is called at the end, unless the scope has stopped
 */

/** `quickTurns` schedules a batch of turns in advance. A replay with fewer entries would leave most of them unused. */
const manyEntries = 32;

export class ReplayCursor {
  #entries;
  #owner;
  /** The index of the first entry that the cursor has not passed. */
  #position = 0;
  /** Whether the result at `#position` waits for its turn of the event loop. */
  #isResultScheduled = false;
  /**
   * The callbacks that wait for the stored result of a step. Those under a symbol wait for the end.
   * @type {Map<Recorded | symbol, () => void>}
   */
  #waiting = new Map();
  /**
   * Ends the replay. It is undefined before `start`.
   * @type {(() => void) | undefined}
   */
  #end;
  /** @type {(() => void) | undefined} */
  #quickTurn;
  /** The number of results that the cursor has passed. */
  passedResults = 0;

  /**
   * @param {Entry[]} entries
   * @param {Owner} owner
   */
  constructor(entries, owner) {
    this.#entries = entries;
    this.#owner = owner;
    /** Whether nothing is left to replay. */
    this.hasEnded = entries.length === 0;
  }

  /**
   * Lets the cursor move.
   * @returns {Promise<void>} resolves after the last entry, or when the scope has stopped
   */
  start() {
    const { scope, halted, missingCallTimer } = this.#owner;
    const signals = [halted, scope.signal];
    const advance = () => queueMicrotask(() => this.advance());
    for (const signal of signals) signal.addEventListener("abort", advance);
    return new Promise((resolve) => {
      this.#end = () => {
        for (const signal of signals) signal.removeEventListener("abort", advance);
        this.hasEnded = true;
        missingCallTimer.stop();
        if (!scope.isStopped) this.#owner.onReplayed?.();
        for (const deliver of this.#waiting.values()) deliver();
        this.#waiting.clear();
        resolve();
      };
    });
  }

  /**
   * Calls `deliver` at the result of a step, or at the end if that comes first.
   * @param {Recorded} step
   * @param {() => void} deliver
   */
  onResult(step, deliver) {
    this.#waiting.set(step, deliver);
    this.advance();
  }

  /** @param {() => void} callback */
  onEnd(callback) {
    this.#waiting.set(Symbol(), callback);
    this.advance();
  }

  /** Moves past the calls that the code has made. It stops at a missing call, or schedules the next result. */
  advance() {
    if (this.hasEnded || !this.#end || this.#isResultScheduled) return;
    const { scope, isRequired, missingCallTimer } = this.#owner;
    if (scope.isStopped) return this.#end();
    for (; this.#position < this.#entries.length; this.#position++) {
      const { isCall, step } = this.#entries[this.#position];
      if (!isCall) return this.#scheduleResult(step);
      if (!step.isCalled && isRequired(step)) {
        // If nothing waits for the replay, the agent is just busy with its own code. That has no time limit.
        if (this.#waiting.size > 0) missingCallTimer.start(step);
        return;
      }
      missingCallTimer.stop();
    }
    this.#end();
  }

  /** @param {Recorded} step */
  #scheduleResult(step) {
    this.#isResultScheduled = true;
    // Check whether the result directly follows the step's call.
    const isOnlyOpenStep = this.#owner.openCalls() === 1 && step.isCalled && step.callIndex === this.#position - 1;
    if (!isOnlyOpenStep || this.#entries.length <= manyEntries) return afterTurn(this.#handOverResult);
    // The only open step cannot race with another one, so a cheaper kind of turn is enough.
    this.#quickTurn ??= quickTurns(this.#handOverResult);
    return this.#quickTurn();
  }

  #handOverResult = () => {
    if (!this.#owner.scope.isStopped) {
      const { step } = this.#entries[this.#position++];
      const deliver = this.#waiting.get(step);
      this.passedResults++;
      step.isHandedOver = true;
      this.#waiting.delete(step);
      deliver?.();
    }
    this.#isResultScheduled = false;
    this.advance();
  };

  /**
   * Returns the first wanted entry that the cursor has not passed, and whose step is required.
   * @param {(entry: Entry) => boolean} isWanted
   */
  findRequired(isWanted) {
    for (let index = this.#position; index < this.#entries.length; index++) {
      const entry = this.#entries[index];
      if (isWanted(entry) && this.#owner.isRequired(entry.step)) return entry;
    }
    return undefined;
  }
}
