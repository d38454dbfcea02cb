// A framework's agent loop calls a model and its tools in turn. Its adapter makes each of these calls a step.
//
// A timeout, a signal or an error can end the loop between two steps. The loop then *gives up*, and a new host must
// fail at the same point. agent-loop-failure.js stores and finds that point.
import { timeoutCode } from "../events.js";
import { flagOf, timeoutOf } from "../options/value-checks.js";
import { abortWith, childController } from "../platform/abort-signals.js";
import { AgentLoopFailure, ignoreStepFailure } from "./agent-loop-failure.js";
/** @import { Attempt, Scope } from "../types.js" */

/**
 * The steps of one agent loop. When the loop ends early, its running tools time out, and it stores that it has given
 * up.
 */
export class AgentLoopSteps {
  #failure;
  /** @type {Set<Promise<unknown>>} */
  #running = new Set();
  /**
   * The signals that end the loop, each with the function that removes its listener.
   * @type {Map<AbortSignal, () => void>}
   */
  #endingSignals = new Map();
  #hasTimedOut = false;
  /** Whether the last model call has failed. */
  #hasCallFailed = false;
  /**
   * The ids of the approved tool calls that the loop begins with, set by the adapter. The first model call clears the
   * set, because a model can reuse an id for a new tool call.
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
    this.#failure = new AgentLoopFailure(scope, framework);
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
    if (!signal || signal === this.signal || this.#endingSignals.has(signal)) return;
    this.#endingSignals.set(signal, abortWith(signal, this.controller));
  }

  /**
   * Runs the loop, and returns its result. If the loop throws, it stores that the loop has given up, and rethrows.
   * @template T
   * @param {() => Promise<T>} loop
   */
  async run(loop) {
    try {
      const result = await loop();
      // A framework can return normally after a step has timed out or has thrown the stored error. If the loop gave up
      // on an earlier host, it must still fail here.
      if (this.#hasTimedOut) this.#endIfGaveUpEarlier();
      this.#failure.throwIfDetected();
      return result;
    } catch (error) {
      // After an abort, the program no longer wanted the reply.
      const lacksReply = this.#hasCallFailed && !this.signal.aborted;
      this.controller.abort(error);
      throw await this.#failure.store(error, this.#running, lacksReply);
    }
  }

  /** Removes the listeners from the signals. */
  close() {
    for (const removeListener of this.#endingSignals.values()) removeListener();
  }

  /**
   * Runs a model call as a step. If the loop gave up here on an earlier host, it throws the same error instead.
   * @template T
   * @param {(attempt: Attempt) => T | PromiseLike<T>} work
   * @param {Parameters<Scope["step"]>[2]} options
   * @returns {Promise<T>}
   */
  async model(work, options) {
    this.approvedIds.clear();
    this.#failure.throwIfDetected();
    const name = this.scope.nextName("model");
    // A loop that gives up stores its error in place of its next model call.
    const earlierError = this.#failure.storedError();
    const trackedWork = (/** @type {Attempt} */ attempt) => {
      // If the loop gives up, its record names the attachments of this attempt's prompt.
      this.#failure.lastModelAttempt = attempt;
      return work(attempt);
    };
    const outcome = this.#track(this.scope.step("model", trackedWork, options));
    this.#hasCallFailed = false;
    outcome.catch(() => (this.#hasCallFailed = true));
    if (!earlierError) return outcome;
    // The record under this name is the step that gave up. Replay it to keep the order of the steps, and then throw the
    // original error.
    await outcome.catch(ignoreStepFailure);
    // `run` then passes this error on, and stores no second step for it.
    this.#failure.markReplayed(earlierError, name);
    throw earlierError;
  }

  /**
   * Runs any other step of the loop.
   * @type {Scope["step"]}
   */
  step(name, work, options) {
    // If the loop gave up on an earlier host and never began this step, this host must not begin it either.
    if (this.#hasNoEarlierAttempt(name)) this.#endIfGaveUpEarlier();
    const outcome = this.#track(this.scope.step(name, work, options));
    this.#keepIfApproved(options?.callId, () => outcome);
    return outcome;
  }

  /**
   * Runs a tool as a step, whose outcome is also the result of the tool call.
   * @type {Scope["tool"]}
   */
  tool(callId, work, options) {
    if (this.#hasNoEarlierAttempt(`tool:${callId}`)) this.#endIfGaveUpEarlier();
    const outcome = this.#track(this.scope.tool(callId, work, options));
    this.#keepIfApproved(callId, async () => ({ output: await outcome }));
    return outcome;
  }

  /**
   * Reports whether the next step with this name warns the model if it is interrupted, although its tool call is not
   * marked. It does not if the record of the interruption lacks `warns`, as old ones do.
   * @param {string} name
   */
  warnsWithoutMark(name) {
    const record = this.scope.past.recordOf(this.scope.nextName(name));
    return !record || record.warns === true;
  }

  /**
   * Returns the outcome of an approved call if the agent or an earlier loop has executed it.
   * @param {string} callId
   */
  reuse(callId) {
    if (!this.approvedIds.has(callId)) return undefined;
    return this.scope.executions.reuse(this.scope, callId);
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
  #hasNoEarlierAttempt(name) {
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
    const error = this.#failure.detect();
    if (!error) return;
    this.controller.abort(error);
    throw error;
  }
}
