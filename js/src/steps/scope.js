// A *scope* is code that calls steps: the agent, or the function of one step. This agent has three scopes:
//
//   await run.step("order", async () => {   // the agent's scope names this step "order#1"
//     await run.step("charge", pay);        // the scope of "order#1" names this one "order#1/charge#1"
//   });                                     // and `pay` runs in a third scope
//
// A scope names its steps, tracks them, and passes them on to the execution of the whole run.
//
// Without AsyncLocalStorage, a call of `run.step` after an `await` may come from any of these scopes. Such a call is
// *doubtful*: it counts for the agent's scope, and its name may be used only once.
import { enter } from "../runtime/async-context.js";
import { CallsAfterStop } from "./calls-after-stop.js";
import { CodeChanges } from "./code-changes.js";
import { InboxRaceCheck } from "./inbox-race-check.js";
import { stepMethodsOf } from "./run-methods.js";
import { StepNumbers, escaped } from "./step-names.js";
import { UnorderedSteps } from "./unordered-steps.js";
import { WorkCounter } from "./work-counter.js";
/** @import { ChangeTracker, Watch } from "../context/change-tracker.js" */
/** @import { Attempt, Execution, Metadata, Note, PlainRunner, StepCall } from "../types.js" */

/** The property of an agent's context that has its execution. */
export const executionSymbol = Symbol.for("@runlog/client/1/steps");
/** The property of an agent's context, and of a step, that identifies its scope. See `Mark` in async-context.js. */
export const markSymbol = Symbol.for("@runlog/client/1/mark");

/**
 * Returns the scope of the caller: the step that it runs in, or the agent. As a side effect, the agent then counts as
 * one that uses steps, and not as one that returns events.
 * @param {any} run the context of `record` or `serve`
 * @returns {Scope}
 */
export function scopeOf(run) {
  if (!run?.[executionSymbol])
    throw new TypeError("the first argument must be the context that `record` or `serve` gives to the agent");
  return run[executionSymbol].scope();
}

/**
 * @typedef {Object} Outer the step whose function is a scope: "order#1" for the second scope above
 * @property {Scope} parent the scope that has called the step
 * @property {string} name the full name of the step
 * @property {import("../records/step-history.js").StepHistory} past
 * @property {Origin} [origin] if it is a tool that continues one of an earlier run, or is inside such a tool
 * @property {Watch} [watch] tracks the changes of a framework's context object
 * @property {boolean} [isModelCall] an adapter calls a model in it
 * @typedef {{ runId: string, name: string }} Origin where a step first began. Its idempotency key comes from there
 * @typedef {Partial<Pick<StepCall, "repeat" | "retry" | "timeoutMs" | "endsWith" | "hurriesWith" | "exact" |
 *   "doubtful" | "watch" | "marksCutOff">>} Options of a step
 */

/**
 * The agent, or the function of one step. It numbers the names of the steps directly inside it.
 *
 * Most steps have no steps inside them, so a scope allocates its collections lazily. That matters because its entry in
 * the WeakMap `Execution.scopes` keeps it in memory until the next full garbage collection.
 */
export class Scope {
  #execution;
  /** When this host entered the scope. The replay order needs it. */
  #entered = performance.now();
  /** @type {import("../records/replay-order.js").ReplayOrder | undefined} */
  #order;
  /** @type {StepNumbers | undefined} */
  #numbers;
  /** @type {CodeChanges | undefined} */
  #changes;
  /** @type {Set<Promise<unknown>> | undefined} */
  #running;
  /** @type {InboxRaceCheck | undefined} */
  #races;
  /** @type {UnorderedSteps | undefined} */
  #unordered;
  /**
   * What this scope adds to the terminal event, such as interrupts. A new host skips a finished step, so the step's
   * record keeps these.
   * @type {Note[]}
   */
  notes = [];
  /**
   * Callbacks that run when the function of this scope's step has ended. They can still add to `notes`.
   * @type {Array<() => void>}
   */
  onEnd = [];
  /**
   * How the code of this scope has ended, or undefined while it runs. `retried`: its step runs again in another scope.
   * @type {"returned" | "failed" | "retried" | undefined}
   */
  ended;
  /**
   * Counts the model calls of a step's function. The agent's own scope has none.
   * @type {import("../usage/attempt-usage.js").AttemptUsage | undefined}
   */
  usage;
  /**
   * The call of a step's function, while it runs.
   * @type {Attempt | undefined}
   */
  attempt;
  /** Counts the steps that wait for their turn to return a result of an earlier host. They are not in `running`. */
  replaying = new WorkCounter();
  /** Rejects the steps that are called after this scope has stopped, or the run has ended. */
  refusals = new CallsAfterStop();
  /**
   * Ends the code of this scope with an error, from outside that code.
   * @type {(error: unknown) => void}
   */
  crash = () => {};

  /**
   * @param {Execution} execution
   * @param {AbortSignal} signal aborts when the host stops, or when this step or one around it times out
   * @param {Outer} [outer]
   */
  constructor(execution, signal, outer) {
    this.signal = signal;
    this.#execution = execution;
    this.outer = outer;
    // The mark refers to the run only weakly, so a timer that outlives the run does not keep it in memory.
    this.mark = { run: execution.remains };
    execution.scopes.set(this.mark, this);
    /** What the names of the steps in this scope begin with. */
    this.prefix = outer ? `${outer.name}/` : "";
  }

  // Calling steps

  /**
   * Resolves when steps can begin. If it is too late for that, it ends as a step would: it rejects or never settles.
   */
  ready() {
    return this.#execution.refusal(this) ?? this.#execution.ready();
  }

  /**
   * Runs a function as a step.
   * @template T
   * @param {string} name
   * @param {(attempt: Attempt) => T | PromiseLike<T>} work
   * @param {Options & Pick<StepCall, "streams" | "pulled" | "callId" | "recall" | "usageOf" | "onAbandoned">} [options]
   *   `callId`: the step executes this tool call, but stores no TOOL_CALL_RESULT. `recall` is called only on a later
   *   host. step-call.js describes the others
   * @returns {Promise<T>}
   */
  step(name, work, options = {}) {
    const { repeat = true, doubtful, watch = this.outer?.watch } = options;
    return this.#execution.perform({
      scope: this,
      name: this.#numberedName(name, doubtful),
      work,
      ...options,
      repeat,
      watch,
    });
  }

  /**
   * Runs a function as a step whose outcome is also stored as the result of a tool call.
   * @template T
   * @param {string} callId
   * @param {(attempt: Attempt) => T | PromiseLike<T>} work
   * @param {Options & { metadata?: (value: unknown) => Metadata | undefined, edit?: object[],
   *   hold?: import("../records/step-outcome.js").Call["hold"] }} [options]
   * @returns {Promise<T>}
   */
  tool(callId, work, { repeat = true, doubtful, watch = this.outer?.watch, metadata, edit, hold, ...options } = {}) {
    // At its end, the run checks that each approved tool call was executed. It needs to know in which scope.
    this.#execution.toolPlaces.set(callId, this.prefix);
    // A tool call gets only one TOOL_CALL_RESULT. The durable `fetch` may have stored it from a request to the model.
    const callWithoutResult = this.#execution.hasResultOfRequest(callId)
      ? undefined
      : { id: callId, metadata, edit, hold };
    const outcome = this.#execution.perform({
      scope: this,
      name: this.#numberedName(`tool:${callId}`, doubtful),
      doubtful,
      work,
      repeat,
      watch,
      callId,
      call: callWithoutResult,
      ...options,
    });
    // Keep the outcome of a call that a person has approved, so that another agent loop does not execute it again.
    const isFromInterruptedRun = !this.#execution.hasCall(callId);
    if (isFromInterruptedRun) this.executions.keep(callId, async () => ({ output: await outcome }));
    return outcome;
  }

  /**
   * Runs a step without a function, which waits for a time, a message or a child.
   * @param {string} name
   * @param {import("./wait-steps.js").Awaited} awaited
   * @param {boolean} [doubtful]
   */
  wait(name, awaited, doubtful) {
    return this.#execution.perform({
      scope: this,
      name: this.#numberedName(name, doubtful),
      doubtful,
      awaited,
      repeat: true,
    });
  }

  /**
   * Implements `run.changed`: reports whether this scope takes the new path of a change in the code.
   * @param {string} change
   */
  changed(change) {
    const refusal = this.#execution.refusal(this);
    if (refusal) return refusal;
    this.#changes ??= new CodeChanges(this.#execution, this);
    return this.#changes.takesNewPath(change);
  }

  /**
   * Returns the public methods that start steps.
   * @returns {PlainRunner}
   */
  forUsers() {
    return stepMethodsOf(this, this.#execution.clock);
  }

  /**
   * Counts a use of a name, and returns the full name of the step.
   * @param {string} name
   * @param {boolean | undefined} doubtful
   */
  #numberedName(name, doubtful) {
    this.#numbers ??= new StepNumbers();
    const number = this.#numbers.next(name, doubtful);
    return `${this.prefix}${escaped(name)}#${number}`;
  }

  /**
   * Returns the numbered name that the next step with this name will have.
   * @param {string} name
   */
  nextName(name) {
    return `${this.prefix}${escaped(name)}#${this.countOf(name) + 1}`;
  }

  /**
   * Returns how often this host has used a name.
   * @param {string} name
   */
  countOf(name) {
    return this.#numbers?.countOf(name) ?? 0;
  }

  // Running and ending the code of this scope

  /**
   * Calls a function with this scope as the current one.
   * @template T
   * @param {() => T} work
   */
  enter(work) {
    return enter(this.mark, work);
  }

  /**
   * Calls the function of a step in this scope. It rejects at once when the signal aborts, or a callback crashes.
   * @param {() => unknown} work
   */
  run(work) {
    const { signal } = this;
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const abort = () => reject(signal.reason);
      const stopListening = () => signal.removeEventListener("abort", abort);
      this.crash = reject;
      const outcome = Promise.resolve(this.enter(work));
      outcome.then(
        (value) => {
          stopListening();
          resolve(value);
        },
        (error) => {
          stopListening();
          reject(error);
        },
      );
      // The synchronous part of `work` may have aborted the signal already.
      if (signal.aborted) abort();
      else signal.addEventListener("abort", abort, { once: true });
    });
  }

  /**
   * Whether no step may begin in this scope: its signal has aborted, or all steps of the run are halted. They are
   * halted, for example, if this host's code does not fit the step records of earlier hosts.
   */
  get isStopped() {
    return this.signal.aborted || this.#execution.halted.aborted;
  }

  get stopReason() {
    return (this.signal.aborted ? this.signal : this.#execution.halted).reason;
  }

  throwIfStopped() {
    if (this.isStopped) throw this.stopReason;
  }

  /** The steps of this scope that were called and have not ended. */
  get running() {
    return (this.#running ??= new Set());
  }

  get hasRunning() {
    return Boolean(this.#running?.size);
  }

  /** Keeps an inbox that loses a `Promise.race` in this scope from taking a message that nobody would read. */
  get races() {
    return (this.#races ??= new InboxRaceCheck());
  }

  /** Finds the parallel steps of this scope that share a name and have no fixed order. */
  get unordered() {
    return (this.#unordered ??= new UnorderedSteps());
  }

  /**
   * Reports whether this scope gives up a step that waits.
   * @param {StepCall} stepCall
   */
  abandons({ awaited }) {
    if (this.ended === undefined) return false;
    if (awaited !== undefined) return true; // nobody needs the sleep, the message or the child any more
    // The step has a function, and waits for its next attempt. It gets that only from an agent that has returned.
    const isReturnedAgent = this.outer === undefined && this.ended === "returned";
    return !isReturnedAgent;
  }

  /** Resolves when no step of this scope runs. */
  async stepsEnded() {
    while (this.running.size + this.replaying.size > 0) await Promise.all([...this.running, this.replaying.zero()]);
  }

  /** Ends this scope before a retry. It waits for its steps, and removes their notes from the scopes around it. */
  async retract() {
    this.ended = "retried";
    await this.stepsEnded();
    for (let scope = this.outer?.parent; scope; scope = scope.outer?.parent)
      scope.notes = scope.notes.filter((note) => !this.notes.includes(note));
  }

  /**
   * Adds an interrupt, tokens or metadata to the terminal event of the run.
   * @param {Note} note
   */
  note(note) {
    if (this.signal.aborted) return; // the function has timed out
    this.notes.push(note);
    this.outer?.parent.note(note);
  }

  toString() {
    return `${this.outer ? `the step ${this.outer.name} in ` : ""}run ${this.#execution.runId}`;
  }

  // Replay

  /** The step history: what earlier hosts have recorded. It is known when `ready` has resolved. */
  get past() {
    return this.outer?.past ?? this.#execution.past;
  }

  /** Makes the steps of this scope return in their recorded order. Use it only after `ready` has resolved. */
  get order() {
    return (this.#order ??= this.#execution.orderOf(this, this.#entered));
  }

  /** Whether this host has not yet repeated all that an earlier host has done in this scope. */
  get isReplaying() {
    // Before its first step, the scope has no order yet. It is then behind if it has any records.
    return this.#order?.isBehind ?? this.past.recordsIn(this.prefix).length > 0;
  }

  /** Whether this host or an earlier one has called a step in this scope. */
  get hasSteps() {
    return this.#numbers !== undefined || this.past.recordsIn(this.prefix).length > 0;
  }

  // For the adapters of frameworks

  /**
   * The outcomes of the approved tool calls that the run has executed.
   * @returns {import("./approved-call-outcomes.js").ApprovedCallOutcomes}
   */
  get executions() {
    return this.#execution.executions;
  }

  /**
   * Keeps the run on this host until the returned function is called. An adapter calls this around the agent loop of
   * its framework. That loop works between its steps, so the host must not release the run as one that only waits.
   */
  keepRun() {
    return this.#execution.loop();
  }

  /**
   * Sets the function that gives the run's result, in case the agent returns this result object of a framework.
   * @param {object} result
   * @param {() => unknown} getResult
   */
  answerWith(result, getResult) {
    this.#execution.answers.set(result, getResult);
  }

  /**
   * An earlier run may have resumed the same interrupt as this one, and then failed. The tools that it has finished do
   * not run again, so this applies their stored changes to the framework's context object.
   * @param {ChangeTracker} context
   */
  restoreEarlier(context) {
    context.restoreEarlier(this.#execution.takeEarlierTools());
  }

  /**
   * Writes an event soon, without a step. The caller must know that no earlier host has written it.
   * @param {unknown} event
   */
  stream(event) {
    this.#execution.stream(event);
  }
}
