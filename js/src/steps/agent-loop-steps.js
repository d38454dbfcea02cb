// The steps of a framework's agent loop, which calls a model and its tools in turn. The adapters use this.
import { timeoutCode } from "../events.js";
import { flagOf, timeoutOf } from "../options/value-checks.js";
import { abortWith, childController } from "../platform/abort-signals.js";
import { blame, causeIn, standInFor } from "../records/failures.js";
import { StepFailed, textOf } from "./errors.js";
/** @import { Attempt, Scope } from "../types.js" */

/**
 * The steps of one agent loop. When a timeout, a signal or an error ends the loop, its running tools time out. Instead
 * of the next model call, the loop then stores a failed step, which says that it has given up. The agent may catch the
 * error and go on. A new host must then fail at the same point, and not call the model again. A retry of the run does
 * call it.
 */
export class LoopSteps {
  /** The prefix of the error in the step that gives up. */
  #errorPrefix;
  /** @type {Set<Promise<unknown>>} */
  #running = new Set();
  /**
   * The signals that end the loop, each with the function that removes its listener.
   * @type {Map<AbortSignal, () => void>}
   */
  #followed = new Map();
  #hasTimedOut = false;
  /**
   * The last model call. The step that gives up repeats its error.
   * @type {Attempt | undefined}
   */
  #lastModelAttempt;
  /**
   * The error with which the loop ended on an earlier host.
   * @type {{ error: Error, isReplayed: boolean } | undefined}
   */
  #earlierFailure;
  /**
   * The ids by which the framework knows the approved calls. From the first model call on, an id means a new call.
   * @type {Set<string>}
   */
  approvedIds = new Set();

  /**
   * @param {Scope} scope
   * @param {string} framework its name in stored records
   * @param {{ toolTimeoutMs?: unknown, storeInstructions?: unknown }} options
   */
  constructor(scope, framework, { toolTimeoutMs, storeInstructions }) {
    this.scope = scope;
    this.#errorPrefix = `${framework} has given up: `;
    this.toolTimeoutMs = timeoutOf("toolTimeoutMs", toolTimeoutMs);
    this.storesInstructions = flagOf("storeInstructions", storeInstructions);
    /** Aborts when the loop must end. */
    this.controller = childController(scope.signal);
    this.signal = this.controller.signal;
  }

  /**
   * Ends the loop when a signal aborts.
   * @param {AbortSignal | undefined} signal
   */
  endWith(signal) {
    if (!signal || signal === this.signal || this.#followed.has(signal)) return;
    this.#followed.set(signal, abortWith(signal, this.controller));
  }

  /**
   * Returns the result of the loop, or stores that it has given up.
   * @template T
   * @param {() => Promise<T>} loop
   */
  async run(loop) {
    try {
      const result = await loop();
      if (this.#hasTimedOut) this.#endIfGaveUpEarlier();
      if (this.#earlierFailure) throw this.#earlierFailure.error;
      return result;
    } catch (error) {
      throw await this.#giveUp(error);
    }
  }

  /** Removes the listeners from the signals. */
  close() {
    for (const unfollow of this.#followed.values()) unfollow();
  }

  /**
   * The step of a model call. It throws what the loop has thrown on an earlier host, if it gave up here.
   * @template T
   * @param {(attempt: Attempt) => T | PromiseLike<T>} work
   * @param {Parameters<Scope["step"]>[2]} options
   * @returns {Promise<T>}
   */
  async model(work, options) {
    this.approvedIds.clear();
    if (this.#earlierFailure) throw this.#earlierFailure.error;
    const name = this.scope.nextName("model");
    const gaveUp = this.#storedError();
    const trackedWork = (/** @type {Attempt} */ attempt) => {
      this.#lastModelAttempt = attempt;
      return work(attempt);
    };
    const outcome = this.#track(this.scope.step("model", trackedWork, options));
    if (!gaveUp) return outcome;
    await outcome.catch((error) => error instanceof StepFailed || Promise.reject(error));
    this.#earlierFailure = { error: blame(gaveUp, name), isReplayed: true };
    throw gaveUp;
  }

  /** @type {Scope["step"]} */
  step(name, work, options) {
    if (this.#isNew(name)) this.#endIfGaveUpEarlier();
    const outcome = this.#track(this.scope.step(name, work, options));
    this.#keepIfApproved(options?.callId, () => outcome);
    return outcome;
  }

  /** @type {Scope["tool"]} */
  tool(callId, work, options) {
    if (this.#isNew(`tool:${callId}`)) this.#endIfGaveUpEarlier();
    const outcome = this.#track(this.scope.tool(callId, work, options));
    this.#keepIfApproved(callId, async () => ({ output: await outcome }));
    return outcome;
  }

  /**
   * Returns the outcome of an approved call if the agent or an earlier loop has executed it.
   * @param {string} callId
   */
  reuse(callId) {
    return this.approvedIds.has(callId) ? this.scope.executions.reuse(this.scope, callId) : undefined;
  }

  /**
   * Stores the outcome of an approved call, so that a later loop of this run does not execute the call again.
   * @param {string | undefined} callId
   * @param {() => Promise<any>} outcome
   */
  #keepIfApproved(callId, outcome) {
    if (callId !== undefined && this.approvedIds.has(callId)) this.scope.executions.keep(callId, outcome);
  }

  /**
   * Reports whether no earlier host has begun the next step with this name.
   * @param {string} name
   */
  #isNew(name) {
    return this.scope.past.attemptsOf(this.scope.nextName(name)) === 0;
  }

  /**
   * Counts a step as running until it ends, and records whether it has timed out.
   * @template T
   * @param {Promise<T>} outcome
   */
  #track(outcome) {
    /** @type {Promise<unknown>} */
    const ended = outcome
      .catch((error) => {
        if (error?.code === timeoutCode) this.#hasTimedOut = true;
      })
      .then(() => this.#running.delete(ended));
    this.#running.add(ended);
    return outcome;
  }

  /** Ends the loop if it gave up on an earlier host before its next model call. */
  #endIfGaveUpEarlier() {
    const error = this.#earlierFailure?.error ?? this.#storedError();
    if (!error) return;
    this.#earlierFailure ??= { error, isReplayed: false };
    this.controller.abort(error);
    throw error;
  }

  /** Returns the error that an earlier host has stored instead of the next model call, if the loop gave up there. */
  #storedError() {
    const { error, cause, stack, value } = this.scope.past.recordOf(this.scope.nextName("model")) ?? {};
    // Older versions have stored the text as a value, and then as an error without a cause.
    const text = error?.startsWith(this.#errorPrefix)
      ? error.slice(this.#errorPrefix.length)
      : /** @type {any} */ (value)?.gaveUp;
    return typeof text === "string" ? standInFor(cause ?? causeIn(text), stack) : undefined;
  }

  /**
   * Stores that the loop has given up, and returns the error for the agent.
   * @param {unknown} error
   */
  async #giveUp(error) {
    const { scope } = this;
    this.controller.abort(error);
    scope.throwIfStopped();
    await Promise.all(this.#running);
    if (this.#earlierFailure?.isReplayed) return this.#earlierFailure.error;
    if (scope.order.isBehind && !this.#storedError()) return error; // an older version has gone on without that step
    const name = scope.nextName("model");
    const failure = new StepFailed(this.#errorPrefix + textOf(error), { cause: error });
    await scope
      .step("model", (attempt) => {
        attempt.mark = this.#lastModelAttempt?.mark;
        return Promise.reject(failure);
      })
      .catch((thrown) => thrown instanceof StepFailed || Promise.reject(thrown));
    return blame(this.#earlierFailure?.error ?? error, name);
  }
}
