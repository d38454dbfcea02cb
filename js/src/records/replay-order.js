// On the first host, the agent has raced two steps, and the second has won: call A, call B, result B, result A. After a
// takeover, both results are stored. If both returned at once, A would win. So the new host *hands over* the results,
// that is, resolves the promises of the steps, in the recorded order.
//
// This file keeps that order for one scope, which is the agent or the function of one step. Its callers use:
//
//   a finished step   `call`, then `stored`
//   a new step        `call`, then `replayed` before it runs, then `live` when its result is in the log
import { afterTurn } from "../platform/timers.js";
import { RecordedModelCalls, isModelCall } from "./dropped-model-calls.js";
import { MissingCallTimer } from "./missing-call-timer.js";
import { recordedOrderOf } from "./recorded-order.js";
import { OptionalResultOrder } from "./optional-result-order.js";
import { ReplayCursor } from "./replay-cursor.js";
import { SameNameWarning } from "./same-name-warning.js";
import { markCallbackSteps } from "./stream-callback-steps.js";
/** @import { Recorded, Stored } from "./recorded-order.js" */

/** A later host can ignore a replay that was shorter than this. See `#msToStore`. */
const longReplayMs = 1000;

export class ReplayOrder {
  #scope;
  #entered;
  /** The calls and the results of the earlier hosts, in their order. */
  #entries;
  #stepsByName;
  /** Hands over the stored results. */
  #cursor;
  /** The number of calls that wait for their result. */
  #openCalls = 0;
  /** The number of new results that were handed over. */
  #liveResults = 0;
  /**
   * Resolves when the newest result was handed over. During the replay, it stands for all stored results.
   * @type {Promise<void> | undefined}
   */
  #lastHandOver;
  /** @type {OptionalResultOrder | undefined} */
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
    this.earlyCalls = new SameNameWarning(this.#stepsByName, onReordered);
    this.#entered = entered;
    this.#cursor = new ReplayCursor(entries, {
      scope,
      halted: halt.signal,
      missingCallTimer: new MissingCallTimer(halt, test, () => this.#adviceOnMissingCall()),
      isRequired: (step) => !step.mayBeFromCallback && !this.replies.isDropped(step.name) && !mayOmit(step.name),
      openCalls: () => this.#openCalls,
      onReplayed,
    });
  }

  /**
   * Records that this host calls a step. For a new step, it returns these fields for the start record:
   *   - `seen`: how many results the code has got. It is omitted if no other step is open, because the position of the
   *     record then implies it.
   *   - `ms`: how long this host has been in the scope. A later host gets at least as long to make the call.
   *   - `dropped`: the recorded model calls that this host leaves out.
   * @param {string} name
   * @param {boolean} [streams] whether code outside the step sees its progress, as the callbacks of a model call do
   */
  call(name, streams) {
    const isReplaying = !this.#cursor.hasEnded;
    const isAlone = this.#openCalls === 0 && !isReplaying;
    this.#openCalls++;
    const recorded = isReplaying ? this.#stepsByName.get(name) : undefined;
    const dropped = this.replies.call(name);
    this.earlyCalls.call(name, recorded !== undefined && this.#isEarly(recorded));
    if (!recorded) return { seen: isAlone ? undefined : this.#seen, ms: this.#msToStore(), dropped };
    recorded.isCalled = true;
    // A stored result does not stream, so the replay must not wait for steps that the stream's callbacks have called.
    // This sets their `mayBeFromCallback`.
    if (streams) markCallbackSteps(this.#entries, recorded);
    this.#cursor.advance();
    return {}; // an earlier host has stored these fields
  }

  /** The number of results that the code has got. */
  get #seen() {
    return this.#cursor.passedResults + this.#liveResults;
  }

  /**
   * Reports whether the earlier host had got more results when it called this step.
   * @param {Recorded} step
   */
  #isEarly(step) {
    return !step.mayBeFromCallback && this.#seen < this.#entries[step.callIndex].seen;
  }

  /**
   * Returns the field `ms` of a start record, if it is needed. Without it, a later host counts from this host's first
   * record. That misses the time of this host's replay.
   */
  #msToStore() {
    const ms = Math.round(performance.now() - this.#entered);
    return this.#entries.length > 0 && ms >= longReplayMs ? ms : undefined;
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
    if (step?.hasResult && !step.isHandedOver && !this.#cursor.hasEnded) {
      this.#lastHandOver ??= this.#cursor.start();
      this.#cursor.onResult(step, deliver);
    } else if (optionalPosition === undefined) {
      afterTurn(deliver);
    } else {
      this.#optionalResults ??= new OptionalResultOrder();
      this.#optionalResults.add(optionalPosition, deliver);
    }
  }

  /** Resolves when this host has made all recorded calls, and has got all stored results. */
  async replayed() {
    if (!this.#cursor.hasEnded) {
      await new Promise((resolve) => {
        this.#lastHandOver ??= this.#cursor.start();
        this.#cursor.onEnd(() => resolve(undefined));
      });
    }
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
        this.#liveResults++;
        this.#openCalls--;
        resolve();
      };
      void before.then(() => afterTurn(handOver));
    });
    return this.#lastHandOver;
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
    if (this.#cursor.hasEnded) return undefined;
    return this.#cursor.findRequired(({ isCall, step }) => (isCall ? !step.isCalled : !step.isHandedOver));
  }

  /** The first recorded step that this host must call, and has not called. */
  get missing() {
    return this.#cursor.findRequired(({ step }) => !step.isCalled)?.step.name;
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
   * Reports whether the result of a step directly follows its call in the recorded order.
   * @param {string} name
   */
  returnsDirectly(name) {
    const step = this.#stepsByName.get(name);
    return step !== undefined && this.#entries[step.callIndex + 1]?.step === step;
  }

  /** Returns the advice for the error about a recorded call that this host does not make. */
  #adviceOnMissingCall() {
    const lacksRequest = this.#cursor.findRequired(({ step }) => !step.isCalled && isModelCall(step.name));
    // The prompt has changed if a recorded model call is missing, and this host has sent another request instead.
    if (!lacksRequest || !this.replies.hasNewRequest) return "If the code has changed, use run.changed.";
    const isInsideStep = Boolean(this.#scope.outer);
    const why = isInsideStep ? "a later step may have used the old reply" : "the request is not inside a step";
    return `The prompt has changed, and ${why}. Keep the old prompt for open runs with run.changed.`;
  }
}
