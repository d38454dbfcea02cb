// A framework's agent loop calls a model and its tools in turn. Its adapter makes each of these calls a step, through
// `LoopSteps`.
//
// A timeout, a signal or an error can end the loop between two steps, and the agent may catch that error and continue.
// A new host must then fail at the same point, and not call the model again. So the loop stores that it has *given up*:
// a failed step with the name of its next model call. Only a retry of the run makes that model call.
//
// `scope` is the code that runs the loop: the agent, or the function of a step. `scope.past` has the step records of
// earlier hosts, and `scope.nextName("model")` is the numbered name that the next such step will get, such as
// `model#3`.
import { timeoutCode } from "../events.js";
import { flagOf, timeoutOf } from "../options/value-checks.js";
import { abortWith, childController } from "../platform/abort-signals.js";
import { blame, causeIn, standInFor } from "../records/failures.js";
import { StepFailed, textOf } from "./errors.js";
/** @import { Attempt, Scope } from "../types.js" */

/**
 * A `catch` handler that passes on every error except the failure of a step.
 * @param {unknown} error
 */
const ignoreStepFailure = (error) => error instanceof StepFailed || Promise.reject(error);

/**
 * The steps of one agent loop. When the loop ends early, its running tools time out, and it stores that it has given
 * up.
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
   * The error with which the loop gave up on an earlier host. `isReplayed`: this host has called the step that stores
   * it.
   * @type {{ error: Error, isReplayed: boolean } | undefined}
   */
  #earlierFailure;
  /**
   * The ids of the approved tool calls that the loop begins with. The first model call clears the set, because a model
   * can reuse an id for a new tool call.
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
   * Runs a model call as a step. If the loop gave up here on an earlier host, it throws the same error instead.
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
    // The record under this name is the step that gave up. Replay it to keep the order of the steps, and then throw the
    // original error. `blame` records which step an error comes from.
    await outcome.catch(ignoreStepFailure);
    this.#earlierFailure = { error: blame(gaveUp, name), isReplayed: true };
    throw gaveUp;
  }

  /**
   * Runs any other step of the loop.
   * @type {Scope["step"]}
   */
  step(name, work, options) {
    // If the loop gave up on an earlier host and never began this step, this host must not begin it either.
    if (this.#isNew(name)) this.#endIfGaveUpEarlier();
    const outcome = this.#track(this.scope.step(name, work, options));
    this.#keepIfApproved(options?.callId, () => outcome);
    return outcome;
  }

  /**
   * Runs a tool as a step, whose outcome is also the result of the tool call.
   * @type {Scope["tool"]}
   */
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
    // `executions` (approved-call-lock.js) has the outcomes of the approved calls that this run has executed.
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
    // `standInFor` builds an Error from the stored description of one.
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
    // `model` has replayed the step that gives up already, so it must not be called a second time.
    if (this.#earlierFailure?.isReplayed) return this.#earlierFailure.error;
    // An older version stored no such step. If the records continue without it (`isBehind`), adding it would make the
    // run diverge.
    if (scope.order.isBehind && !this.#storedError()) return error;
    const name = scope.nextName("model");
    // Store the failed step under the name of the next model call, or replay it if an earlier host has stored it.
    const failure = new StepFailed(this.#errorPrefix + textOf(error), { cause: error });
    await scope
      .step("model", (attempt) => {
        // `mark` names the attachments of the last prompt. Later runs read it to find those that the provider rejects.
        attempt.mark = this.#lastModelAttempt?.mark;
        return Promise.reject(failure);
      })
      .catch(ignoreStepFailure);
    return blame(this.#earlierFailure?.error ?? error, name);
  }
}
