// Steps can be nested. A scope is the code that calls steps: the agent, or the function of one step. A step's full name
// has the names of the steps around it, and counts the uses of each name, as in `order#1/charge#2`. A new host finds
// the stored result of a step by that name.
//
// A `Scope` gives out these names, and passes each step on to `Steps`, the execution of the whole run. In a runtime
// without AsyncLocalStorage, a call of `run.step` after an `await` may come from inside any running step. Such a call
// is *doubtful*: it counts for the agent's scope, and its name may be used only once.
import { turn } from "../platform/timers.js";
import { enter } from "../runtime/async-context.js";
import { Races } from "../runtime/lost-race-detection.js";
import { callOf, deferOf, inboxOf, nameOf, sleepOf, stepOptionsOf, workOf } from "./argument-checks.js";
import { WaitGroup } from "./wait-group.js";
import { StepInterrupted } from "./errors.js";
import { LateCalls } from "./calls-after-stop.js";
/** @import { ChangeTracker, Watch } from "../context/change-tracker.js" */
/** @import { Attempt, Metadata, Note, PlainRunner, Steps, Task } from "../types.js" */

/** The property of an agent's context that has its steps. */
export const stepsSymbol = Symbol.for("@runlog/client/1/steps");
/** The property of an agent's context, and of a step, that identifies its scope. See `Mark` in async-context.js. */
export const markSymbol = Symbol.for("@runlog/client/1/mark");

/**
 * Returns the scope of the caller: the step that it runs in, or the run. From then on the agent uses steps.
 * @param {any} run the context of `record` or `serve`
 * @returns {Scope}
 */
export function scopeOf(run) {
  if (!run?.[stepsSymbol])
    throw new TypeError("the first argument must be the context that `record` or `serve` gives to the agent");
  return run[stepsSymbol].scope();
}

/**
 * @typedef {Object} Outer the step whose function is a scope
 * @property {Scope} parent
 * @property {string} name the numbered name
 * @property {import("../records/step-history.js").StepHistory} past
 * @property {Origin} [origin] if it is a tool that continues one of an earlier run, or is inside such a tool
 * @property {Watch} [watch] tracks the changes of a framework's context object
 * @property {boolean} [isModelCall] an adapter calls a model in it
 * @typedef {{ runId: string, name: string }} Origin where a step first began. Its idempotency key comes from there
 * @typedef {Partial<Pick<Task, "repeat" | "retry" | "timeoutMs" | "endsWith" | "hurriesWith" | "exact" | "doubtful" |
 *   "watch">>} Options of a step
 */

/**
 * The agent, or the function of one step. It numbers the names of the steps directly inside it.
 *
 * Most steps have no steps inside them, so a scope allocates its collections lazily. That matters because its entry in
 * the WeakMap `Steps.scopes` keeps it in memory until the next full garbage collection.
 */
export class Scope {
  #steps;
  #entered = performance.now();
  /** @type {import("../records/replay-order.js").ReplayOrder | undefined} */
  #order;
  /**
   * How often each step name was used.
   * @type {Map<string, number> | undefined}
   */
  #counts;
  /**
   * The names of doubtful calls.
   * @type {Set<string> | undefined}
   */
  #ambiguousNames;
  /**
   * The results of `changed`.
   * @type {Map<string, Promise<boolean>> | undefined}
   */
  #changes;
  /** @type {Set<Promise<unknown>> | undefined} */
  #running;
  /** @type {Races | undefined} */
  #races;
  /**
   * What this scope adds to the terminal event, such as interrupts. A new host skips a finished step, so the step's
   * record keeps these.
   * @type {Note[]}
   */
  notes = [];
  /**
   * How the code of this scope has ended. `retried`: its step runs again in another scope.
   * @type {"returned" | "failed" | "retried" | undefined}
   */
  ended;
  /** Counts the open steps that have a stored result. They are not in `running`. */
  replaying = new WaitGroup();
  /** Handles the calls that come after the scope has stopped. */
  refusals = new LateCalls();
  /**
   * Ends the code of this scope with an error, from outside that code.
   * @type {(error: unknown) => void}
   */
  crash = () => {};

  /**
   * @param {Steps} steps
   * @param {AbortSignal} signal aborts when the host stops, or when this step or one around it times out
   * @param {Outer} [outer]
   */
  constructor(steps, signal, outer) {
    this.signal = signal;
    this.#steps = steps;
    this.outer = outer;
    /** Stands for this scope in the async context, without keeping the run in memory. */
    this.mark = { run: steps.remains };
    steps.scopes.set(this.mark, this);
    /** What the names of the steps in this scope begin with. */
    this.prefix = outer ? `${outer.name}/` : "";
  }

  /** The step history: what earlier hosts have recorded. It is known when `ready` has resolved. */
  get past() {
    return this.outer?.past ?? this.#steps.past;
  }

  /**
   * The outcomes of the approved tool calls that the run has executed.
   * @returns {import("./approved-call-lock.js").ApprovedCallLock}
   */
  get executions() {
    return this.#steps.executions;
  }

  /** Makes the steps of this scope return in their recorded order. Use it only after `ready` has resolved. */
  get order() {
    return (this.#order ??= this.#steps.orderOf(this, this.#entered));
  }

  /** The steps of this scope that were called and have not ended. */
  get running() {
    return (this.#running ??= new Set());
  }

  get hasRunning() {
    return Boolean(this.#running?.size);
  }

  /** Detects whether an inbox of this scope has lost a race. */
  get races() {
    return (this.#races ??= new Races());
  }

  /** Whether this host has not yet repeated all that an earlier host has done in this scope. */
  get isReplaying() {
    // Before its first step, the scope has no order yet. It is then behind if it has any records.
    return this.#order?.isBehind ?? this.past.recordsIn(this.prefix).length > 0;
  }

  /** Whether this host or an earlier one has called a step in this scope. */
  get hasSteps() {
    return this.#counts !== undefined || this.past.recordsIn(this.prefix).length > 0;
  }

  /** Whether no step may begin in this scope. That is also so if this host cannot follow the earlier ones. */
  get isStopped() {
    return this.signal.aborted || this.#steps.halted.aborted;
  }

  get stopReason() {
    return (this.signal.aborted ? this.signal : this.#steps.halted).reason;
  }

  throwIfStopped() {
    if (this.isStopped) throw this.stopReason;
  }

  toString() {
    return `${this.outer ? `the step ${this.outer.name} in ` : ""}run ${this.#steps.runId}`;
  }

  /** Resolves when RUN_STARTED is in the log, and steps can begin. */
  ready() {
    return this.#steps.refusal(this) ?? this.#steps.ready();
  }

  /**
   * Runs a function as a step.
   * @template T
   * @param {string} name
   * @param {(attempt: Attempt) => T | PromiseLike<T>} work
   * @param {Options & Pick<Task, "streams" | "pulled" | "callId" | "recall" | "usageOf" | "onAbandoned">} [options]
   *   `callId`: the step executes this tool call, but stores no TOOL_CALL_RESULT. `recall` is called only on a later
   *   host
   * @returns {Promise<T>}
   */
  step(name, work, options = {}) {
    const { repeat = true, doubtful, watch = this.outer?.watch } = options;
    return this.#steps.perform({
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
   * @param {Options & { metadata?: (value: unknown) => Metadata | undefined, edit?: object[] }} [options]
   * @returns {Promise<T>}
   */
  tool(callId, work, { repeat = true, doubtful, watch = this.outer?.watch, metadata, edit, ...options } = {}) {
    // Record that the tool was called. At its end, the run checks that each approved tool call was executed.
    this.#steps.toolPlaces.set(callId, this.prefix);
    // A tool call gets only one result. The durable fetch may have stored it already.
    const call = this.#steps.hasResultOfRequest(callId) ? undefined : { id: callId, metadata, edit };
    const outcome = this.#steps.perform({
      scope: this,
      name: this.#numberedName(`tool:${callId}`, doubtful),
      doubtful,
      work,
      repeat,
      watch,
      callId,
      call,
      ...options,
    });
    // A tool call from another run is an approved one. Keep its outcome, so that no later loop executes it again.
    if (!this.#steps.hasCall(callId)) this.executions.keep(callId, async () => ({ output: await outcome }));
    return outcome;
  }

  /**
   * Runs a step without a function, which waits for a time, a message or a child.
   * @param {string} name
   * @param {import("./wait-steps.js").Awaited} awaited
   * @param {boolean} [doubtful]
   */
  wait(name, awaited, doubtful) {
    return this.#steps.perform({
      scope: this,
      name: this.#numberedName(name, doubtful),
      doubtful,
      awaited,
      repeat: true,
    });
  }

  /**
   * Reports whether a waiting step is given up, because the code of this scope has ended. The one exception is a step
   * that waits for its next attempt after the agent has returned.
   * @param {Task} task
   */
  abandons({ awaited }) {
    if (this.ended === undefined) return false;
    const isReturnedAgent = this.outer === undefined && this.ended === "returned";
    // A step with a function has no `awaited`. Its only wait is the delay between two attempts.
    const waitsForRetry = awaited === undefined;
    return !(isReturnedAgent && waitsForRetry);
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
   * Keeps the run on this host until the returned function is called. An adapter calls this around the agent loop of
   * its framework. That loop works between its steps, so the host must not release the run as one that only waits.
   */
  keepRun() {
    return this.#steps.loop();
  }

  /**
   * Sets the function that gives the run's result, in case the agent returns this result object of a framework.
   * @param {object} result
   * @param {() => unknown} getResult
   */
  answerWith(result, getResult) {
    this.#steps.answers.set(result, getResult);
  }

  /**
   * Implements `run.changed`: reports whether this scope takes the new path of a change in the code. It takes the old
   * path if an earlier host has come past this point without calling `changed`. The new path is stored as a step.
   * @param {string} change
   */
  changed(change) {
    const refusal = this.#steps.refusal(this);
    if (refusal) return refusal;
    const name = `${this.prefix}%changed:${escaped(change)}#1`;
    // The new path applies if an earlier host has taken it, or if this host has repeated all recorded calls: no record
    // is left to replay (`isBehind`), or no recorded call is `missing`.
    const isNew = () => this.past.attemptsOf(name) > 0 || !this.order.isBehind || this.order.missing === undefined;
    const store = () => this.#steps.perform({ scope: this, name, work: () => true, repeat: true });
    const decide = () => {
      if (isNew()) return store();
      // If the replay waits for a recorded call, a parallel branch may still make that call in this turn of the event
      // loop, so check again after it. Otherwise decide at once, because waiting would let other results overtake this
      // one.
      if (!this.order.isCallDue) return false;
      return turn().then(() => (isNew() ? store() : false));
    };

    // Decide once for each change, so that all calls in this scope get the same result.
    this.#changes ??= new Map();
    let result = this.#changes.get(name);
    if (!result) {
      result = this.ready().then(decide);
      // The run must not end before the decision is stored.
      void this.#steps.track(result);
      this.#changes.set(name, result);
    }
    return result;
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
    return this.#counts?.get(name) ?? 0;
  }

  /**
   * Applies the context changes of the tools that an earlier run has finished, when it resumed the same interrupt.
   * @param {ChangeTracker} context
   */
  restoreEarlier(context) {
    context.restoreEarlier(this.#steps.takeEarlierTools());
  }

  /**
   * Writes an event soon, without a step. The caller must know that no earlier host has written it.
   * @param {unknown} event
   */
  stream(event) {
    this.#steps.stream(event);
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
      const ended = () => signal.removeEventListener("abort", abort);
      this.crash = reject;
      const outcome = Promise.resolve(this.enter(work));
      outcome.then(
        (value) => {
          ended();
          resolve(value);
        },
        (error) => {
          ended();
          reject(error);
        },
      );
      // The synchronous part of `work` may have aborted the signal already.
      if (signal.aborted) abort();
      else signal.addEventListener("abort", abort, { once: true });
    });
  }

  /**
   * Returns the public methods that start steps.
   * @param {boolean} [doubtful] the caller may be inside another step, and the runtime cannot tell
   * @returns {PlainRunner}
   */
  forUsers(doubtful) {
    return {
      step: (name, fn, options) =>
        this.step(
          name,
          workOf("step", "a name", name, fn),
          // Most calls have no options, and need no object for them.
          options === undefined && !doubtful ? undefined : { doubtful, ...stepOptionsOf("step", options) },
        ),
      tool: (callId, fn, options) => {
        // A tool that was interrupted does not throw. It returns the message that says so, as its result.
        const result = this.tool(callId, workOf("tool", "the id of a call", callId, fn), {
          doubtful,
          ...stepOptionsOf("tool", options),
        }).catch((error) => (error instanceof StepInterrupted ? error.message : Promise.reject(error)));
        result.catch(() => {}); // the log has the failure of a tool that nobody awaits
        return result;
      },
      changed: (name) => this.changed(nameOf("changed", name)),
      sleep: (name, time, ...extra) =>
        this.wait(nameOf("sleep", name), sleepOf(time, this.#steps.clock, extra), doubtful),
      inbox: (name, options) => this.wait(nameOf("inbox", name), inboxOf(options, this.#steps.clock), doubtful),
      call: (name, input, options) => this.wait(nameOf("call", name), callOf(input, options), doubtful),
      defer: (name, input, options) => this.wait(nameOf("defer", name), deferOf(input, options), doubtful),
    };
  }

  /**
   * Counts a use of a name, and returns the full name of the step.
   * @param {string} name
   * @param {boolean | undefined} doubtful
   */
  #numberedName(name, doubtful) {
    const count = this.countOf(name) + 1;
    if (doubtful) (this.#ambiguousNames ??= new Set()).add(name);
    if (count > 1 && this.#ambiguousNames?.has(name)) {
      throw new TypeError(
        `this runtime cannot tell whether the step ${name} is inside another step. Give it a name that is used once, or call \`step.step\` of the outer step`,
      );
    }
    (this.#counts ??= new Map()).set(name, count);
    return `${this.prefix}${escaped(name)}#${count}`;
  }
}

/**
 * Percent-encodes `%`, `/` and `#`, which have a meaning in the full name of a step.
 * @param {string} name
 */
export const escaped = (name) => (/[%/#]/.test(name) ? name.replace(/[%/#]/g, encodeURIComponent) : name);
