// After a takeover, a new host calls the agent again, and finished steps return their stored results. If all of them
// returned at once, parallel branches would interleave differently, and a race could get another winner. So the host
// repeats the recorded order of calls and results, for example: call A, call B, result B, call C, result A, result C.
//
// This file keeps that order for one scope, which is the agent or the function of one step. It walks through the
// entries. At a call, it waits until the code has made that call, and fails the run if that takes too long. At a
// result, it *hands over* the result: it resolves the step's promise, in a separate turn of the event loop.
//
// The step machinery calls `call` when the code calls a step. For the result, it calls `stored` if an earlier host has
// stored it, or `live` if this host has just done so.
//
// Two different things are called optional. An *optional step* is in the recorded order, but the replay does not wait
// for its call (see `#isOptional`). An *optional result* comes from a failed run, outside that order (see `stored`).
import { afterTurn, quickTurns } from "../platform/timers.js";
import { RecordedModelCalls, isModelCall } from "./dropped-model-calls.js";
import { MissingCallTimer } from "./missing-call-timer.js";
import { makeCallbackStepsOptional, recordedOrderOf } from "./recorded-order.js";
import { OptionalResults } from "./optional-result-order.js";
import { SameNameOrder } from "./same-name-warning.js";
/** @import { Entry, Recorded, Stored } from "./recorded-order.js" */

/**
 * `quickTurns` makes a long replay faster, by scheduling a batch of turns of the event loop in advance. Only a replay
 * with more entries than this uses it. A shorter one would leave most of the batch unused.
 */
const manyEntries = 32;

/**
 * Hands the results of one scope to its code, in the recorded order. New steps wait until the stored results are used.
 */
export class ReplayOrder {
  #scope;
  #halt;
  #entered;
  #mayOmit;
  #onReplayed;

  // What the earlier hosts have done.
  /** The calls and the results in their recorded order. A step with a result has two entries. */
  #entries;
  /** The steps to which the entries point. The replay marks each as `called`, and as `passed` at its result. */
  #stepsByName;

  // How far the replay has come.
  #replaying;
  /** The index of the first entry that the replay has not passed. */
  #position = 0;
  /** Whether the result at `#position` waits for its turn of the event loop. */
  #isResultScheduled = false;
  #missingCallTimer;
  /**
   * Set when the first step waits for the replay.
   * @type {(() => void) | undefined}
   */
  #endReplay;

  // The steps of this host.
  /** The number of calls that wait for their result. */
  #openCalls = 0;
  /** The number of results that were handed over. */
  #seen = 0;
  /**
   * The callbacks that wait for the stored result of a step. Those under a symbol wait for the end of the replay.
   * @type {Map<Recorded | symbol, () => void>}
   */
  #waiting = new Map();
  /**
   * Resolves when the newest result was handed over.
   * @type {Promise<void> | undefined}
   */
  #lastHandOver;
  /** @type {(() => void) | undefined} */
  #quickTurn;
  /** @type {OptionalResults | undefined} */
  #optionalResults;

  /**
   * @param {Stored[]} records
   * @param {Object} facts
   * @param {import("../steps/scope.js").Scope} facts.scope
   * @param {AbortController} facts.halt aborts when the host stops, or cannot follow the earlier hosts
   * @param {number} facts.entered when this host entered the scope, as `performance.now` gives it
   * @param {(name: string) => boolean} facts.mayOmit whether this host need not call a recorded step
   * @param {import("../lease/held-run.js").Test} [facts.test] set if the replay only checks the agent's code
   * @param {() => void} [facts.onReplayed] is called when this host has caught up with the earlier ones
   * @param {(step: string) => void} [facts.onReordered] is called if steps with one name may get each other's results
   */
  constructor(records, { scope, halt, entered, mayOmit, test, onReplayed, onReordered }) {
    this.#scope = scope;
    const { entries, steps } = recordedOrderOf(records, scope.prefix);
    this.#entries = entries;
    this.#stepsByName = steps;
    /** Decides which recorded model calls this host may leave out, because their prompts have changed. */
    this.replies = new RecordedModelCalls(scope.prefix, records, this.#stepsByName);
    /** Detects steps with one name that this host calls in another order. */
    this.earlyCalls = new SameNameOrder(this.#stepsByName, onReordered);
    this.#replaying = this.#entries.length > 0;
    this.#halt = halt;
    this.#entered = entered;
    this.#mayOmit = mayOmit;
    this.#missingCallTimer = new MissingCallTimer(halt, test, () => this.#adviceOnMissingCall());
    this.#onReplayed = onReplayed;
  }

  /**
   * Records that this host calls a step. For a new step, it returns these fields for the start record (`begin`):
   *   - `seen`: how many results the code has got. It is omitted if no other step is open, because the position of the
   *     record then implies it.
   *   - `ms`: how long this host has been in the scope. A later host gets at least as long to make the call.
   *   - `dropped`: the recorded model calls that this host leaves out.
   * @param {string} name
   * @param {boolean} [streams] whether code outside the step sees its progress, as the callbacks of a model call do
   */
  call(name, streams) {
    const isAlone = this.#openCalls === 0 && !this.#replaying;
    this.#openCalls++;
    const step = this.#replaying ? this.#stepsByName.get(name) : undefined;
    const dropped = this.replies.call(name);
    this.earlyCalls.call(name, step !== undefined && this.#isEarly(step));
    if (!step) return { seen: isAlone ? undefined : this.#seen, ms: this.#msToStore(), dropped };
    step.called = true;
    if (streams) makeCallbackStepsOptional(this.#entries, step);
    this.#advance();
    return {}; // an earlier host has stored these fields
  }

  /**
   * Reports whether the earlier host had got more results when it called this step.
   * @param {Recorded} step
   */
  #isEarly(step) {
    return !step.optional && this.#seen < this.#entries[step.at].seen;
  }

  /**
   * Returns the field `ms` of a start record, if it is needed. Without it, a later host counts from this host's first
   * record. That misses the time of this host's replay, which matters only from one second on.
   */
  #msToStore() {
    const ms = Math.round(performance.now() - this.#entered);
    return this.#entries.length > 0 && ms >= 1000 ? ms : undefined;
  }

  /** Whether this host has not yet repeated all that the earlier hosts have done. */
  get isBehind() {
    return this.#firstUnrepeated !== undefined;
  }

  /** Whether no further stored result is handed over before this host has made a recorded call. */
  get isCallDue() {
    return this.#firstUnrepeated?.isCall === true;
  }

  /** The first entry that this host has not repeated. */
  get #firstUnrepeated() {
    if (!this.#replaying) return undefined;
    return this.#findRequired(({ isCall, step }) => (isCall ? !step.called : !step.passed));
  }

  /** The first recorded step that this host must call, and has not called. */
  get missing() {
    return this.#findRequired(({ step }) => !step.called)?.step.name;
  }

  /** Resolves when the results so far were handed over. */
  get handedOver() {
    return this.#lastHandOver;
  }

  /**
   * Reports whether the recorded order has the call of a step.
   * @param {string} name
   */
  hasCall(name) {
    return this.#stepsByName.has(name);
  }

  /**
   * Calls `handOver` when a stored result is due, or the scope has stopped. A result that has no position in the order
   * is handed over in a later turn of the event loop.
   *
   * The retry of a failed run also inherits *optional* results: those of steps that began after the failure, as in a
   * `catch` block. The agent need not call these steps. If it does, they resolve in their original order.
   * @param {string} name
   * @param {() => void} handOver
   * @param {number} [optionalPosition] for an optional result: its position in that order
   */
  stored(name, handOver, optionalPosition) {
    const step = this.#stepsByName.get(name);
    const deliver = () => {
      this.#openCalls--;
      handOver();
    };
    if (step?.hasResult && !step.passed && this.#replaying) {
      this.#wait(step, deliver);
    } else if (optionalPosition === undefined) {
      afterTurn(deliver);
    } else {
      this.#optionalResults ??= new OptionalResults();
      this.#optionalResults.add(optionalPosition, deliver);
    }
  }

  /** Resolves when this host has made all recorded calls, and has got all stored results. */
  async replayed() {
    if (this.#replaying) await new Promise((resolve) => this.#wait(Symbol(), () => resolve(undefined)));
    this.#scope.throwIfStopped();
  }

  /**
   * Queues a result that this host has just stored. It resolves when the results before it were handed over, and one
   * more turn of the event loop has passed. So the code gets new results as a later host will replay them.
   */
  live() {
    const before = this.#lastHandOver ?? Promise.resolve();
    this.#lastHandOver = new Promise((resolve) => {
      const handOver = () => {
        this.#seen++;
        this.#openCalls--;
        resolve();
      };
      void before.then(() => afterTurn(handOver));
    });
    return this.#lastHandOver;
  }

  /**
   * Returns the first wanted entry that lies ahead, and is not optional.
   * @param {(entry: Entry) => boolean} isWanted
   */
  #findRequired(isWanted) {
    for (let at = this.#position; at < this.#entries.length; at++) {
      const entry = this.#entries[at];
      if (isWanted(entry) && !this.#isOptional(entry.step)) return entry;
    }
    return undefined;
  }

  /**
   * Reports whether the replay goes on without the call of a step. One reason is enough: a callback of a stream may
   * have called it (`step.optional`), it is a model call whose prompt has changed, or `mayOmit` allows it.
   * @param {Recorded} step
   */
  #isOptional(step) {
    return step.optional || this.replies.isDropped(step.name) || this.#mayOmit(step.name);
  }

  /**
   * Registers a callback in `#waiting`, and starts the replay if this is the first one.
   * @param {Recorded | symbol} what
   * @param {() => void} deliver
   */
  #wait(what, deliver) {
    this.#waiting.set(what, deliver);
    this.#lastHandOver ??= this.#beginReplay();
    this.#advance();
  }

  /**
   * Starts the replay, and sets `#endReplay`.
   * @returns {Promise<void>} resolves when the replay ends
   */
  #beginReplay() {
    const signals = [this.#halt.signal, this.#scope.signal];
    const advance = () => queueMicrotask(() => this.#advance());
    for (const signal of signals) signal.addEventListener("abort", advance);
    return new Promise((resolve) => {
      this.#endReplay = () => {
        for (const signal of signals) signal.removeEventListener("abort", advance);
        this.#replaying = false;
        this.#missingCallTimer.stop();
        if (!this.#scope.isStopped) this.#onReplayed?.();
        for (const deliver of this.#waiting.values()) deliver();
        this.#waiting.clear();
        resolve();
      };
    });
  }

  /** Moves past the calls that this host has made. It stops at a missing call, or schedules the next result. */
  #advance() {
    if (!this.#replaying || !this.#endReplay || this.#isResultScheduled) return;
    if (this.#scope.isStopped) return this.#endReplay();
    for (; this.#position < this.#entries.length; this.#position++) {
      const { isCall, step } = this.#entries[this.#position];
      if (!isCall) return this.#scheduleResult(step);
      if (!step.called && !this.#isOptional(step)) return this.#waitForCall(step);
      this.#missingCallTimer.stop();
    }
    this.#endReplay();
  }

  /**
   * Limits the time for a call, but only while some step waits for the replay. Otherwise the agent is just busy with
   * its own code.
   * @param {Recorded} step
   */
  #waitForCall(step) {
    if (this.#waiting.size > 0) this.#missingCallTimer.start(step);
  }

  /**
   * Hands over the result of a step in a later turn of the event loop.
   * @param {Recorded} step
   */
  #scheduleResult(step) {
    this.#isResultScheduled = true;
    const isOnlyOpenStep = this.#openCalls === 1 && step.called && step.at === this.#position - 1;
    if (!isOnlyOpenStep || this.#entries.length <= manyEntries) return afterTurn(this.#handOver);
    // The only open step cannot race with another one, so a cheaper kind of turn is enough.
    this.#quickTurn ??= quickTurns(this.#handOver);
    return this.#quickTurn();
  }

  /** Hands over the result at `#position`, and continues the replay. */
  #handOver = () => {
    if (!this.#scope.isStopped) {
      const { step } = this.#entries[this.#position++];
      const deliver = this.#waiting.get(step);
      this.#seen++;
      step.passed = true;
      this.#waiting.delete(step);
      deliver?.();
    }
    this.#isResultScheduled = false;
    this.#advance();
  };

  /** Returns the advice for the error about a recorded call that this host does not make. */
  #adviceOnMissingCall() {
    const lacksRequest = this.#findRequired(({ step }) => !step.called && isModelCall(step.name));
    // The prompt has changed if a recorded model call is missing, and this host has sent another request instead.
    if (!lacksRequest || !this.replies.hasNewRequest) return "If the code has changed, use run.changed.";
    // Only the scope of a step's function has an `outer`, which is that step.
    const why = this.#scope.outer ? "a later step may have used the old reply" : "the request is not inside a step";
    return `The prompt has changed, and ${why}. Keep the old prompt for open runs with run.changed.`;
  }
}
