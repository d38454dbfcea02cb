// Runs the function of a step that has no outcome yet. Each attempt, which is one call of the function, goes like this:
// 1. Write a start record (`begin`). Usually the function need not wait for that append.
// 2. Call the function in a new scope, which numbers the steps inside it, and with its timeout.
// 3. Store the value, the error, or a `retry` record with the time of the next attempt.
// 4. Wait until the results that were stored before have reached the agent (`order.live`), and return the outcome.
//
// A `Task` is one call of the step with its options, and its `scope` is the calling code: the agent, or the function of
// another step. `Parts` (execution.js) has the objects that all steps of the run share, such as `outbox`, the queue of
// the run's appends, and `journal`, which has what earlier hosts have stored. `order.live()` makes the agent get new
// results in the order of the log, because a new host replays them in that order.
import { timeoutCode } from "../events.js";
import { onAbort } from "../platform/abort-signals.js";
import { errorOf } from "../records/failures.js";
import { storeCutOff, storeError, storeInterruption, storeRetry, storeValue } from "../records/step-outcome.js";
import { StepTimeout } from "../runtime/step-timeout.js";
import { Attempt } from "./attempt.js";
import { WaitGroup } from "./wait-group.js";
import { StepFailed, keepThrown, unstoredCode } from "./errors.js";
import { delayOf, triesAgain } from "./retry.js";
import { Scope } from "./scope.js";
/** @import { Finished, Parts, Task } from "../types.js" */

/**
 * @typedef {Object} AttemptState one attempt, with all that belongs to it
 * @property {Task} task
 * @property {Attempt} attempt
 * @property {Scope} inner the scope of the step's function
 * @property {StepTimeout} [timeout]
 * @property {number} failures of the attempts before it
 * @property {Finished["context"]} [context] what it has changed in the context object of a framework
 * @typedef {Object} End how an attempt has ended, unless it throws
 * @property {unknown} [value]
 * @property {{ until: number, hasSteps: boolean }} [retry] when the next attempt begins, and whether this one had inner
 *   steps
 */

/** The log may refuse the start record of a step with a longer name. */
export const longNameChars = 10_000;

/** Calls the functions of steps, and stores how each attempt ends. */
export class StepRunner {
  #parts;
  /** Counts the attempts of all steps, to give each a unique id. */
  #attempts = 0;
  /** The number of attempts in progress. Unlike `functions`, it omits a function whose signal has aborted. */
  working = 0;
  /** The functions that have not returned, also after their signal has aborted. */
  functions = new WaitGroup();
  /**
   * The ids of the tool calls whose tools run, or ran when the host stopped.
   * @type {Set<string>}
   */
  calls = new Set();
  /**
   * The attempts that run, or ran when the host stopped. No record has their token usage.
   * @type {Set<Attempt>}
   */
  unrecorded = new Set();

  /** @param {Parts} parts */
  constructor(parts) {
    this.#parts = parts;
  }

  /**
   * Calls the function of a step until an attempt stores its outcome.
   * @param {Task} task
   * @param {import("./replay-or-run.js").Start} start
   */
  async perform(task, { past, origin, begin, key: keyOf }) {
    const { name, scope, watch } = task;
    const { drainGate, heldRun, journal, outbox } = this.#parts;
    const { clock } = heldRun;
    const key = keyOf();
    // Continue where earlier hosts have stopped: `past` has their attempts, and the time of a retry that is due.
    let until = past.untilOf(name, clock);
    let attempt = past.attemptsOf(name) + 1;
    let failures = past.failuresOf(name);
    for (;;) {
      if (until !== undefined) await this.#delay(task, until);
      // Make one attempt. During a drain (a graceful shutdown), `admit` can leave the attempt to the next host.
      const end = await drainGate.admit(task, async () => {
        const facts = { key: await key, number: attempt, failures };
        scope.throwIfStopped();
        // `once` marks a step that must not be repeated after a crash. `defer` sends the record with the next append.
        if (this.#mustWaitForBegin(task, attempt))
          await outbox.storeBegin(name, task.repeat ? begin : { ...begin, once: true });
        else outbox.defer(outbox.beginEvent(name, begin));
        return this.#attempt(
          this.#prepare(task, { parent: scope, name, past, origin, watch, isModelCall: task.streams }, facts),
        );
      });
      if (!end.retry) return end.value;
      until = end.retry.until;
      // The next attempt must see the inner steps that this one has stored.
      if (end.retry.hasSteps) past = past.renewed(await journal.readAgain());
      attempt++;
      failures++;
      begin = {}; // only the first start record describes the call
    }
  }

  /**
   * Waits for the time of the next attempt. The signal `hurriesWith` ends the delay early.
   * @param {Task} task
   * @param {number} until
   */
  async #delay(task, until) {
    const { waits } = this.#parts;
    const { hurriesWith } = task;
    // With the end `{ at: 0 }`, the wait is over at once.
    if (hurriesWith?.aborted) await waits.wait(task, { until }, { at: 0 });
    else await waits.wait(task, { until }).finally(onAbort(hurriesWith, () => waits.wake(task)));
  }

  /**
   * Reports whether the start record of a step must be in the log before its function runs.
   * @param {Task} task
   * @param {number} attempt
   */
  #mustWaitForBegin({ scope, name, repeat, callId }, attempt) {
    const { heldRun, journal, outbox } = this.#parts;
    // The function must wait in each of these cases. A step that must not be repeated needs the proof that it has
    // begun. Without a recently confirmed lease, another host may have the run. The log may reject a very long name.
    // And a later host may discard a stored model reply that nothing has used (dropped-model-calls.js). If this step
    // may use one (`actsOnReply`), only its record prevents that.
    if (!repeat || !heldRun.isConfirmed || name.length > longNameChars || scope.order.replies.actsOnReply(name))
      return true;
    // The run resumes an interrupt, or the step executes a tool call of another run. If this run fails and the
    // interrupt reopens, the next run needs the record to know that the step has begun.
    if (journal.mayResume || (callId !== undefined && !journal.calls.has(callId))) return true;
    // After a failure or a takeover, store the record first. So `attempt` grows even if the step kills each of its
    // hosts. The last condition finds the first step after a takeover: the run has had an earlier lease, and this host
    // has made no start record yet.
    return attempt > 1 || (heldRun.leases > 1 && !outbox.hasBegun);
  }

  /**
   * Creates the scope, the timeout and the `Attempt` for one call of the function.
   * @param {Task} task
   * @param {import("./scope.js").Outer} outer
   * @param {{ key: string, number: number, failures: number }} facts
   * @returns {AttemptState}
   */
  #prepare(task, outer, { key, number, failures }) {
    const { steps, heldRun, journal, outbox } = this.#parts;
    const { runId, epoch } = heldRun;
    task.scope.throwIfStopped();
    const timeout = task.timeoutMs !== undefined || task.endsWith ? new StepTimeout(task) : undefined;
    const { signal } = timeout ?? task.scope;
    const inner = new Scope(steps, signal, outer);
    const attempt = new Attempt(outbox, inner, {
      id: `${runId}-${epoch}-${++this.#attempts}`,
      name: task.name,
      calls: journal.calls,
      storedInstructions: journal.storedInstructions,
      key,
      attempt: number,
      signal,
    });
    return { task, attempt, inner, timeout, failures };
  }

  /**
   * Calls the function once, and stores how that ends.
   * @param {AttemptState} state
   * @returns {Promise<End>}
   */
  async #attempt(state) {
    let value;
    try {
      const { probe } = this.#parts.heldRun; // only in a crash test
      // The probe can end this host before or after the function.
      const work = () => this.#work(state);
      value = await (probe?.attempt(state.task, state.attempt, work) ?? work());
      value = await storeValue(this.#parts.outbox, subjectOf(state), state.attempt, value);
    } catch (error) {
      return this.#fail(state, state.timeout?.failure ?? error);
    }
    await state.task.scope.order.live();
    return { value };
  }

  /**
   * Calls the function, and keeps the counters of this class. It rejects at once when the attempt's signal aborts.
   * @param {AttemptState} state
   */
  async #work(state) {
    const {
      task: { name, repeat, call, work, watch },
      attempt,
      inner,
      timeout,
    } = state;
    const { steps, heldRun, journal, slot } = this.#parts;
    // Track what the function changes in a framework's context object. The step's record stores these changes.
    watch?.context.begin(name, repeat);
    this.working++;
    this.unrecorded.add(attempt);
    if (call) this.calls.add(call.id);
    try {
      timeout?.start();
      // `inner.run` calls the function in its own scope, and `inAttempt` puts it into a tracing span.
      const value = await inner.run(() =>
        steps.spans.inAttempt(name, () => this.#countWhileRunning(() => work?.(attempt))),
      );
      timeout?.stop();
      // This abandons the inner waits, such as sleeps, that the function has not awaited.
      steps.end(inner, "returned");
      // The function must have repeated all inner steps that earlier hosts have recorded.
      if (inner.hasSteps) await inner.order.replayed();
      return value;
    } finally {
      timeout?.stop();
      if (!inner.ended) steps.end(inner, "failed");
      this.working--;
      // If the host has stopped, the call and the attempt stay in their sets, because no record of them will be stored.
      if (call && !heldRun.signal.aborted) this.calls.delete(call.id);
      if (!heldRun.signal.aborted) this.unrecorded.delete(attempt);
      attempt.close();
      journal.addUsage(attempt.cost.usage);
      // The run may have given up its concurrency slot while an inner step waited for a child.
      await slot.take();
      state.context = watch?.context.end(name);
    }
  }

  /**
   * Counts a function in `functions` until it really returns.
   * @param {() => unknown} work
   */
  async #countWhileRunning(work) {
    this.functions.up();
    try {
      return await work();
    } finally {
      this.functions.down();
    }
  }

  /**
   * Ends an attempt that has stored no value.
   * @param {AttemptState} state
   * @param {unknown} error
   * @returns {Promise<End>}
   */
  async #fail(state, error) {
    const { task, attempt, inner, timeout } = state;
    const { outbox } = this.#parts;
    // The scope around the step has stopped. The error is then no failure of the step, and is not stored.
    if (task.scope.signal.aborted || (task.scope.isStopped && inner.hasSteps)) return this.#cutOff(state);
    // The timeout has also aborted the inner steps. Let them end before this step's record is stored.
    if (timeout?.failure) await inner.stepsEnded();
    // After a timeout, the function may have had its effect. A step that must not be repeated is stored as interrupted.
    if (timeout?.failure && !task.repeat)
      return this.#throw(task, await storeInterruption(outbox, subjectOf(state), attempt, timeoutCode), error);
    if (await mayRetry(state, error)) return this.#retry(state, error);
    // If the function has returned, the error comes from storing its result.
    const code = inner.ended === "returned" ? unstoredCode : undefined;
    const record = await storeError(outbox, subjectOf(state), attempt, error, code);
    return this.#throw(task, record, error);
  }

  /**
   * Ends an attempt without an outcome, because the work around it has stopped.
   * @param {AttemptState} state
   * @returns {Promise<never>}
   */
  async #cutOff({ task, attempt }) {
    const { heldRun, outbox } = this.#parts;
    // If this host keeps the run, no takeover will withdraw the attempt's text, so do it here.
    if (!heldRun.signal.aborted) await storeCutOff(outbox, attempt);
    throw task.scope.stopReason;
  }

  /**
   * Stores a failed attempt that gets another one, after its inner steps have ended.
   * @param {AttemptState} state
   * @param {unknown} error
   */
  async #retry({ task, attempt, inner, timeout, failures }, error) {
    const { heldRun, outbox } = this.#parts;
    const { clock } = heldRun;
    const until = clock.after(delayOf(/** @type {import("./retry.js").Retry} */ (task.retry), failures + 1, error));
    timeout?.start(); // it also limits the steps that the attempt has left behind
    // `retract` waits for the attempt's inner steps, and takes back their notes, such as metadata for RUN_FINISHED.
    await inner.retract().finally(() => timeout?.stop());
    await storeRetry(outbox, attempt, { name: task.name, until, clock: clock.stamp, error });
    return { retry: { until, hasSteps: inner.hasSteps } };
  }

  /**
   * Throws the failure that was just stored, when it is its turn.
   * @param {Task} task
   * @param {Finished} record
   * @param {unknown} thrown
   * @returns {Promise<never>}
   */
  async #throw(task, record, thrown) {
    await task.scope.order.live();
    throw keepThrown(errorOf(record, task), thrown);
  }
}

/**
 * Returns what step-outcome.js needs to store the outcome of an attempt.
 * @param {AttemptState} state
 */
const subjectOf = ({ task: { name, call, recall, exact }, inner: { notes }, context }) => ({
  name,
  call,
  recall,
  exact,
  context,
  notes: notes.length > 0 ? notes : undefined,
});

/**
 * Reports whether a failed attempt gets another one. A function that has returned gets none, because it has had its
 * effect even if its value cannot be stored. The step around it gets none either: it would only get the same failure
 * again. Nor does an attempt that has raised an interrupt.
 * @param {AttemptState} state
 * @param {unknown} error
 */
const mayRetry = ({ task: { retry }, inner, failures }, error) =>
  retry !== undefined &&
  inner.ended === "failed" &&
  !(error instanceof StepFailed && error.code === unstoredCode) &&
  !inner.notes.some(({ interrupt }) => interrupt) &&
  triesAgain(retry, failures + 1, error);
