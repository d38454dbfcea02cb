import { digest } from "../digest.js";
import { RunlogError, hasCode } from "../error.js";
import { pause } from "../pause.js";
import { write } from "../written.js";
import { Attempt } from "./attempt.js";
import { finishedEvent } from "./ending.js";
import { cancelledResult, resultEvent, stepRecord } from "./events.js";
import { Journal } from "./journal.js";
import { Outbox } from "./outbox.js";
import { outcomeOf, storeError, storeInterruption, storeValue } from "./record.js";
import { Scope, currentScope, followsAwait, stepsMember } from "./scope.js";

/** @typedef {import("./record.js").Subject & { scope: Scope, work: (attempt: Attempt) => unknown, repeat: boolean }} Task */

/** Steps runs the steps of one host in one run. A step that has a record returns it, and writes nothing. */
export class Steps {
  #hold;
  #options;
  #journal;
  #outbox;
  #root = new Scope(this);
  /** @type {Promise<void> | undefined} */
  #ready;
  /** Why no step may begin. @type {string | undefined} */
  #closed;
  /** The steps that were called and have not ended. @type {Set<Promise<unknown>>} */
  #running = new Set();
  /** The number of functions of steps that run. */
  #working = 0;
  #attempts = 0;
  /** The ids of the calls whose tools run, or ran when the work was stopped. @type {Set<string>} */
  #calls = new Set();

  /**
   * @param {import("../nodes.js").Nodes} nodes
   * @param {import("../hold.js").Hold} hold
   * @param {{ input?: Record<string, unknown>, maxTakeovers: number }} options
   */
  constructor(nodes, hold, options) {
    this.#hold = hold;
    this.#options = options;
    this.#journal = new Journal(nodes, hold);
    this.#outbox = new Outbox(hold);
  }

  /** Whether the agent uses steps. */
  get used() {
    return this.#ready !== undefined;
  }

  /** context returns what steps add to the context of an agent. */
  context() {
    const runner = () => this.scope().forUsers(!followsAwait && !currentScope(this) && this.#working > 0);
    return /** @satisfies {Partial<import("../../index.js").RecordContext> & Record<symbol, Steps>} */ ({
      [stepsMember]: this,
      step: (name, fn, options) => runner().step(name, fn, options),
      tool: (callId, fn, options) => runner().tool(callId, fn, options),
      interrupt: (id, { reason = "input_required", message, toolCallId } = {}) => {
        if (typeof id !== "string" || id === "") throw new TypeError("interrupt: give an id");
        this.scope().note({ interrupt: { id, reason, message, toolCallId } });
      },
    });
  }

  /**
   * call calls the agent. If an earlier host has used steps, it first prepares them. So an agent that kills each of its
   * hosts is not called for ever.
   * @param {() => unknown} agent
   */
  async call(agent) {
    if (this.#hold.takenOver && this.#hold.epoch > 1) {
      await this.#journal.peek();
      if (this.#journal.hasRecords) await this.ready();
    }
    return agent();
  }

  /** scope returns the scope of the caller. */
  scope() {
    void this.ready();
    return currentScope(this) ?? this.#root;
  }

  /** ready says that the agent uses steps. It resolves when the first one can begin. */
  ready() {
    if (this.#closed) throw this.#hold.signal.reason ?? new TypeError(this.#closed);
    if (!this.#ready) (this.#ready = this.#begin()).catch(() => {}); // each step and `finish` report it
    return this.#ready;
  }

  /** forbid says that the agent returns events. */
  forbid() {
    this.#closed ??= "an agent that returns events cannot use steps. Make it an async function that calls `step.text` and `step.emit`";
  }

  /** finish waits for all steps, and returns the RUN_FINISHED. */
  async finish() {
    try {
      await this.#ready;
      while (this.#running.size > 0) {
        await Promise.all(this.#running);
        await pause(0); // the code that awaits a step may call the next one
      }
      await this.#outbox.drained();
    } finally {
      this.#closed = "the run has ended, so no step can begin";
    }
    return finishedEvent(this.#hold, this.#root.notes);
  }

  /**
   * perform returns the outcome of a step.
   * @param {Task} task
   * @returns {Promise<any>}
   */
  perform(task) {
    const outcome = this.ready().then(() => this.#perform(task));
    /** @type {Promise<unknown>} */
    const ended = outcome.catch(() => {}).then(() => this.#running.delete(ended));
    this.#running.add(ended);
    return outcome;
  }

  /**
   * stream writes an event that belongs to no step. If the log refuses it, it is dropped.
   * @param {unknown} event
   */
  stream(event) {
    this.#outbox.stream({ event: write(event), speaker: {} });
  }

  async #begin() {
    const hold = this.#hold;
    const { input, maxTakeovers } = this.#options;
    hold.onRelease = () => this.#lastEvents().map(write);
    if (hold.tail === 0) await hold.append([write({ type: "RUN_STARTED", threadId: hold.threadId, runId: hold.runId, input })]);
    await hold.append((await this.#journal.read()).map(write));
    const { takeovers } = this.#journal;
    if (takeovers > maxTakeovers) throw new RunlogError("too_many_takeovers", `The run was taken over ${takeovers} times in a row, and no step finished.`);
  }

  /**
   * lastEvents returns what the host stores before it releases the run. After a cancel, the cluster answers only the calls
   * that this run has made. An approved call is from an earlier run, so the host answers the calls of its tools.
   */
  #lastEvents() {
    const { reason } = this.#hold.signal;
    if (hasCode(reason, "cancelled")) return [...this.#calls].map((id) => resultEvent(id, cancelledResult, { interrupted: true }));
    return hasCode(reason, "released") && this.#journal.known ? [stepRecord({ released: true })] : [];
  }

  /** @param {Task} task */
  async #perform(task) {
    this.#hold.signal.throwIfAborted();
    let record = this.#journal.recordOf(task.name);
    if (!record && !task.repeat && this.#journal.attemptsOf(task.name) > 0) record = await storeInterruption(this.#outbox, task);
    if (!record) return this.#attempt(task);
    for (const note of record.notes ?? []) task.scope.note(note);
    return outcomeOf(record, task);
  }

  /** @param {Task} task */
  async #attempt({ name, call, recall, work, scope: outer }) {
    const { runId, epoch, signal } = this.#hold;
    const [key] = await Promise.all([digest(`${runId}\0${name}`), this.#outbox.store(() => [write(stepRecord({ begin: name }))])]);
    signal.throwIfAborted();
    const scope = new Scope(this, outer, name);
    const attempt = new Attempt(this.#outbox, scope, { id: `${runId}-${epoch}-${++this.#attempts}`, key, attempt: this.#journal.attemptsOf(name) + 1, signal });
    const subject = () => ({ name, call, recall, notes: scope.notes.length > 0 ? scope.notes : undefined });
    try {
      const value = await this.#work(attempt, call, () => scope.enter(() => work(attempt)));
      return await storeValue(this.#outbox, subject(), attempt, value);
    } catch (cause) {
      signal.throwIfAborted(); // the step was cut off. That is not its failure
      return outcomeOf(await storeError(this.#outbox, subject(), attempt, cause), subject(), { cause });
    }
  }

  /**
   * @param {Attempt} attempt
   * @param {import("./record.js").Call | undefined} call
   * @param {() => unknown} work
   */
  async #work(attempt, call, work) {
    this.#working++;
    if (call) this.#calls.add(call.id);
    try {
      return await work();
    } finally {
      this.#working--;
      if (call && !this.#hold.signal.aborted) this.#calls.delete(call.id);
      attempt.close();
    }
  }
}
