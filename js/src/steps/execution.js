// The execution of one run with steps on one host. `Steps` connects the parts in this folder: it reads the journal,
// calls the agent, replays or performs each step, and builds the terminal event.
//
// Its life cycle is: `call` (the agent), `ready` (before the first step), `perform` (for each step), and `finish`.
// The terms of this file:
// - The *journal* is what earlier hosts have left in the log, and `past` is the index of its step records.
// - A *scope* is code that calls steps: the agent (the root scope), or the function of one step.
// - A *task* is one call of a step, with its options. A *note* is something to add to the terminal event.
// - The *outbox* is the queue of the run's appends.
// - An *earlier run* has resumed the same interrupt as this run, and did not finish.
// - `heldRun.test` is set in tests. With `onlyReads`, the host only checks that the agent replays, and writes nothing.
//
// Other copies of this package use `Steps` and the objects that it leads to. So their public properties keep their
// names.
import { readInput, readRunHistory } from "../cluster/history.js";
import { jobsLevel, lifetimesLevel, retriesLevel } from "../cluster/levels.js";
import { readRun } from "../cluster/nodes.js";
import { readPrompt } from "../cluster/prompt.js";
import { readRejected } from "../conversation/rejected-attachments.js";
import { EarlierRecords } from "../conversation/earlier-run-records.js";
import {
  decisionsIn,
  withExpects,
  expectsApproval,
  isRestricted,
  needsOf,
  withNeeds,
} from "../conversation/interrupt-options.js";
import { RunlogError, hasCode } from "../errors.js";
import { cancelledResult, resultEvent, stepRecord } from "../events.js";
import { Clock } from "../lease/clock.js";
import { tooManyCutOffsError } from "../lease/held-run.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { checkOptions, warnOfOptions } from "../options/option-names.js";
import { pause, turn } from "../platform/timers.js";
import { onAbort, sharedController } from "../platform/abort-signals.js";
import { Spans } from "../platform/tracing.js";
import { hasOpenCalls, withResults } from "../records/steps-of-earlier-resumes.js";
import { reorderedText, withoutNumber } from "../records/same-name-warning.js";
import { reportedUsage, finishedEvent } from "../records/terminal-event.js";
import { Journal } from "../records/journal.js";
import { ReplayOrder } from "../records/replay-order.js";
import { currentScope, followAgent, followsAwait, isBound, isJob, runHandleOf } from "../runtime/async-context.js";
import { SharedNames, warnOfUnknownCalls } from "../runtime/determinism-warnings.js";
import { containUnhandledErrors } from "../runtime/unhandled-errors.js";
import { beforeAgents, workingAgents } from "../runtime/running-agent-registry.js";
import { plainJson } from "../value-codec.js";
import { warnOnce } from "../warnings.js";
import { OpenSteps } from "./open-steps.js";
import { DrainGate } from "./drain-gate.js";
import { ApprovedCalls } from "./approved-call-checks.js";
import { expiryOf, nameOf } from "./argument-checks.js";
import { Abandoned } from "./errors.js";
import { ApprovedCallLock } from "./approved-call-lock.js";
import { abortedEarlier, endingWith } from "./inbox.js";
import { Outbox } from "./append-queue.js";
import { StepPerformer } from "./replay-or-run.js";
import { ConcurrencySlot } from "./concurrency-slot.js";
import { StepRunner } from "./step-runner.js";
import { Scope, escaped, markSymbol, stepsSymbol } from "./scope.js";
import { checkReplay } from "./slow-replay-warning.js";
import { spentSoFar } from "./token-usage.js";
import { summarize } from "./summary-steps.js";
import { WaitSteps } from "./wait-steps.js";
import { Waits } from "./wait-scheduler.js";
/**
 * @import { Finished, History, HeldRun, Json, Level, Nodes, PlainRunner, Position, RecordContext } from "../types.js"
 * @import { Summarize, Task, Tenant } from "../types.js"
 */

/**
 * @typedef {Object} Parts what the classes that perform the steps of a run share
 * @property {Steps} steps
 * @property {HeldRun} heldRun
 * @property {Journal} journal
 * @property {Outbox} outbox
 * @property {AbortController} halt aborts when no step of the run may begin
 * @property {DrainGate} drainGate
 * @property {ConcurrencySlot} slot
 * @property {Waits} waits
 * @property {Level} level
 * @property {Tenant} tenant
 */

/** After this time, the host names the steps that keep the run of an ended agent open. */
const warnAfterMs = 10_000;

/** The work of one host in a run with steps, from the reading of the journal to the end of the last step. */
export class Steps {
  #nodes;
  #heldRun;
  #options;
  #journal;
  #outbox;
  #performer;
  #runner;
  #openSteps;
  #waits;
  #sharedNames = new SharedNames();
  /**
   * Aborts when the host stops or cannot follow the earlier hosts, or the agent crashes. Then no step begins or returns
   * a record.
   */
  #halt = sharedController();
  #root;
  /** @type {Promise<void> | undefined} */
  #ready;
  /** Whether `ready` has resolved. */
  #isReady = false;
  /**
   * Why no step may begin.
   * @type {string | undefined}
   */
  #closedReason;
  /**
   * The steps that were called and have not ended, with their names.
   * @type {Map<Promise<unknown>, string | undefined>}
   */
  #running = new Map();
  /** Whether the run has an agent function, and not just an iterable of events. */
  hasAgent = false;
  /**
   * The `run` argument of the agent, once the agent was called.
   * @type {unknown}
   */
  agentContext;
  /**
   * The scopes of the run, by their marks in the async context.
   * @type {WeakMap<import("../runtime/async-context.js").Mark, Scope>}
   */
  scopes = new WeakMap();
  /**
   * Tells async-context.js that this agent uses no steps.
   * @type {(() => void) | undefined}
   */
  #unfollow;
  /** @type {Promise<History & { resume?: Json[] }> | undefined} */
  #history;
  /**
   * For each result object of a framework, a function that extracts the run's result, in case the agent returns it.
   * @type {WeakMap<object, () => unknown>}
   */
  answers = new WeakMap();
  /**
   * For each tool call id, the name prefix of the scope in which its tool was called.
   * @type {Map<string, string>}
   */
  toolPlaces = new Map();
  /**
   * The models for which the agent has asked for its conversation.
   * @type {Set<string>}
   */
  expectedModels = new Set();
  /**
   * Checks that run when the agent has returned and its steps have ended. `pauses`: the run ends with an interrupt.
   * @type {Array<(pauses: boolean) => void>}
   */
  lastChecks = [];
  /**
   * The durable fetch sets this. It returns the key under which `storeOnce` stores the result of a tool call.
   * @type {(callId: string) => string}
   */
  resultKeyOf = () => "";

  /**
   * @param {Nodes} nodes
   * @param {HeldRun} heldRun
   * @param {{ input?: Json, maxTakeovers: number, maxCutOffs?: number, globalHooks: boolean, draining: AbortSignal,
   *   level: Level, tenant: Tenant }} options
   */
  constructor(nodes, heldRun, options) {
    this.#nodes = nodes;
    this.#heldRun = heldRun;
    this.approved = new ApprovedCalls(nodes, heldRun, this.#halt);
    /** Lets only the first loop of the run execute an approved call. */
    this.executions = new ApprovedCallLock(this);
    this.#options = options;
    this.runId = heldRun.runId;
    /** The weak handle by which async contexts know the run. It remains after this object is garbage-collected. */
    this.remains = runHandleOf(this);
    this.globalHooks = options.globalHooks;
    this.spans = new Spans(heldRun);
    this.earlierRecords = new EarlierRecords(nodes, heldRun);

    // The agent's scope. An uncaught exception in a callback of the agent halts the whole run.
    this.#root = new Scope(this, heldRun.signal);
    const { input, draining, level, tenant } = options;
    const halt = this.#halt;
    this.#root.crash = (error) => halt.abort(error);
    /** Aborts when no step of the run may begin. */
    this.halted = halt.signal;

    // Create the parts that read, write and schedule the steps.
    this.clock = heldRun.clock ??= new Clock(); // it can be from an older copy of this package
    const journal = new Journal(nodes, heldRun, input?.resume?.length > 0);
    this.#journal = journal;
    const outbox = new Outbox(heldRun);
    this.#outbox = outbox;
    const slot = new ConcurrencySlot(heldRun);
    this.#openSteps = new OpenSteps(heldRun, outbox, slot, draining);
    const waits = new Waits(heldRun, halt, this.#openSteps, slot);
    this.#waits = waits;
    heldRun.waits = waits;
    // A drain can be a reason to release a run that only waits. `review` decides that again.
    heldRun.onDrain = () => this.#openSteps.review();
    const drainGate = new DrainGate(heldRun, this.#openSteps, draining);

    // Create the parts that perform the steps.
    const parts = { steps: this, heldRun, journal, outbox, halt, drainGate, slot, waits, level, tenant };
    this.#runner = new StepRunner(parts);
    this.#performer = new StepPerformer({ ...parts, runner: this.#runner, waiter: new WaitSteps(parts) });
    onAbort(heldRun.signal, (reason) => {
      workingAgents.delete(this); // an agent that was stopped need not end
      halt.abort(reason);
    });
  }

  /** The step history: what the earlier hosts of the run have recorded. */
  get past() {
    return this.#journal.past;
  }

  /** The steps of the earlier runs that have resumed the same interrupt, and did not finish. */
  get earlier() {
    return this.#journal.earlier;
  }

  /** The first recorded step of the agent that this host has not reached. It is known when `ready` has resolved. */
  get missing() {
    return this.#root.order.missing;
  }

  /** The first step of the agent that this host has called too early, among those that share a name. */
  get reordered() {
    return this.#root.order.earlyCalls.reordered;
  }

  /** The ids of the run's tool calls without a result. */
  get unansweredCalls() {
    return this.#journal.callsWithoutResult;
  }

  /** Removes and returns the records of the tools that earlier runs have finished. */
  takeEarlierTools() {
    return this.#journal.resumes ? this.#journal.earlier.finishedTools.splice(0) : [];
  }

  /** Whether the agent uses steps. */
  get used() {
    return this.#ready !== undefined;
  }

  /** Whether the agent and all its steps have ended. */
  get isClosed() {
    return this.#closedReason !== undefined;
  }

  /**
   * Reports whether a step of this run has made a tool call.
   * @param {string} id
   */
  hasCall(id) {
    return this.#journal.calls.has(id);
  }

  /**
   * Reports whether the agent has raised an interrupt about a call.
   * @param {string} id
   */
  asksAbout(id) {
    return this.#root.notes.some(({ interrupt }) => interrupt?.toolCallId === id);
  }

  /**
   * Returns the conversation up to the run's user message, in the format of a model provider.
   * @param {import("../cluster/prompt.js").PromptQuery} query
   * @param {Json[]} conversation the same conversation as AG-UI messages
   */
  prompt(query, conversation) {
    return readPrompt(this.#nodes, this.#heldRun, query, conversation);
  }

  /** Returns the messages, the interrupts and the decisions with which the run has begun, as the log has them. */
  history() {
    this.#history ??= readRunHistory(this.#nodes, this.#heldRun, { forAdapter: true }).then(async (history) => {
      // The decisions are in the run's input. Skip that request if the run cannot have any.
      const mayResume = history.interrupts.length > 0 && this.#journal.mayResume;
      const resume = mayResume ? (await readInput(this.#nodes, this.#heldRun))?.resume : [];
      return { ...history, resume };
    });
    return this.#history;
  }

  /**
   * Returns the present end of the run's log.
   * @returns {Promise<Position>}
   */
  async position() {
    const { tail } = await readRun(this.#nodes, this.runId, { signal: this.#heldRun.signal, patienceMs: Infinity });
    return { runId: this.runId, at: tail };
  }

  /**
   * Returns the attachments that a model has rejected in an earlier run.
   * @param {Json[]} messages
   * @param {string} [model]
   */
  rejected(messages, model) {
    if (model) this.expectedModels.add(model);
    return this.keep(() => readRejected(this, messages, model));
  }

  /** Returns what the run was created with. Call it after `ready`. */
  input() {
    return this.keep(() => readInput(this.#nodes, this.#heldRun));
  }

  /**
   * Returns the `resume` of the run. Call it after `ready`.
   * @returns {Promise<Json[]>}
   */
  async decisions() {
    // Use the input that the caller has given. Otherwise read it from the log, but only if it may have decisions.
    return decisionsIn(this.#options.input ?? (this.#journal.mayResume && (await this.input())));
  }

  /** Whether the cluster is known to hide step records from readers. An old one would show them. */
  get hidesRecords() {
    return this.#heldRun.served || this.#journal.clusterHasRecords;
  }

  /** The tokens that the run has used so far. */
  get usage() {
    // Older versions of this package have stored token counts as notes.
    const fromOldRecords = this.#root.notes.flatMap(({ usage }) => (usage ? [usage] : []));
    return reportedUsage([...this.#journal.usage, ...fromOldRecords]);
  }

  /** Returns the methods that steps add to the agent's `run` argument: `step`, `tool`, `sleep` and so on. */
  context() {
    // Returns the step methods of the scope in which the caller runs.
    const runner = () => {
      const scope = this.scope();
      // Without AsyncLocalStorage, a call after an `await` can come from inside any step that runs.
      const mayBeInsideStep = !followsAwait && !currentScope(this) && this.#runner.working > 0;
      return scope.forUsers(mayBeInsideStep);
    };
    return /** @satisfies {PlainRunner & Pick<RecordContext, "interrupt" | "usage" | "isReplaying"> & Record<symbol, object>} */ ({
      [stepsSymbol]: this,
      [markSymbol]: this.#root.mark,
      step: (name, fn, options) => runner().step(name, fn, options),
      tool: (callId, fn, options) => runner().tool(callId, fn, options),
      changed: (name) => runner().changed(name),
      isReplaying: () => this.#heldRun.test?.onlyReads === true || (currentScope(this) ?? this.#root).isReplaying,
      sleep: (...given) => runner().sleep(...given),
      inbox: (name, options) => runner().inbox(name, options),
      call: (name, input, options) => runner().call(name, input, options),
      defer: (name, input, options) => runner().defer(name, input, options),
      usage: (name, ...extra) => {
        if (typeof name === "object")
          throw new TypeError("run.usage takes the name of a step. To count tokens, call step.usage inside a step");
        warnOfOptions("run.usage", extra);
        // The count is a step, so that a new host gets the same numbers.
        return runner().step(nameOf("usage", name), async ({ signal }) => {
          await this.#options.level.need(jobsLevel, "run.usage", signal, Infinity);
          return spentSoFar(this.#nodes, this.runId, this.usage, signal);
        });
      },
      interrupt: (id, details) => {
        const {
          reason = "input_required",
          message,
          toolCallId,
          expiresAt,
          needs,
          expects,
        } = checkOptions("interrupt", details);
        if (typeof id !== "string" || id === "") throw new TypeError("interrupt: give an id");
        // An interrupt after the end of the agent is a mistake of the program, unless the run was halted.
        if (this.#closedReason && !this.halted.aborted) throw new TypeError(this.#closedReason);
        const scope = this.scope();
        // `clock.expiry` converts the time to the clock of the nodes, which expire the interrupt.
        const interrupt = { id, reason, message, toolCallId, expiresAt: this.clock.expiry(expiryOf(expiresAt)) };
        scope.note({ interrupt: withExpects(withNeeds(interrupt, needsOf("needs", needs)), expects) });
      },
    });
  }

  /**
   * Calls the agent. If an earlier host has used steps, it awaits `ready` first, which fails a run with too many
   * takeovers. So an agent that kills each of its hosts is not called for ever.
   * @template Context
   * @param {(context: Context) => unknown} agent
   * @param {() => Context | Promise<Context>} contextOf
   */
  async call(agent, contextOf) {
    this.hasAgent = true;
    // `takenOver` says that the log has events. `leases` counts the run's leases, including this one.
    const hadEarlierHost = this.#heldRun.takenOver && this.#heldRun.leases > 1;
    if (hadEarlierHost || this.#heldRun.retryOf !== undefined) {
      await this.#journal.peek();
      if (this.#journal.hasRecords) await this.ready();
    }

    // Register the agent for the global hooks, and call it in the root scope.
    const context = await contextOf();
    this.agentContext = context;
    // `install` sets up a process-wide hook. `followAgent` turns on the tracking of the current scope across `await`.
    if (this.globalHooks) for (const install of beforeAgents) install();
    this.#unfollow = followAgent();
    if (!this.halted.aborted) workingAgents.set(this, /** @type {any} */ (context).messages?.slice());
    try {
      return await this.#root.enter(() => agent(context));
    } finally {
      workingAgents.delete(this);
    }
  }

  /**
   * Returns the summarized conversation. From then on, histories and prompts are summarized, too.
   * @param {Summarize} options
   * @param {Json[]} [claimed] the summarized conversation, if the claim of the run had it
   */
  async summarize(options, claimed) {
    const heldRun = this.#heldRun;
    await this.ready();
    heldRun.view = { summarized: true };
    const messages = await this.completed(
      await summarize({ steps: this, nodes: this.#nodes, heldRun, resumes: this.#journal.resumes }, options, claimed),
    );
    this.halted.throwIfAborted();
    workingAgents.set(this, messages.slice());
    return messages;
  }

  /**
   * Returns a conversation to which the results of the tools of earlier runs are added.
   * @param {Json[]} messages up to the run's user message
   */
  async completed(messages) {
    // An agent without steps needs the journal only if a tool call of the conversation lacks its result.
    if (!this.used && !hasOpenCalls(messages)) return messages;
    const journal = this.#journal;
    if (!this.used) await journal.peek();
    // `earlier.results` are the tool results that earlier runs have stored. Using them counts as using steps.
    if (!this.#closedReason && (this.used || journal.earlier.results.length > 0)) await this.ready();
    const fromEarlierRuns = journal.earlier.results.map(({ event, toolCallId }) => ({ ...event, toolCallId }));
    // An older version (commit 06136c83) gave such tool calls the result "interrupted", without running a tool step.
    // Its model has read these results, so they stay in the conversation.
    const closed = [...journal.results.values()].filter(
      ({ toolCallId, metadata }) =>
        metadata?.interrupted && this.past.attemptsOf(`tool:${escaped(toolCallId)}#1`) === 0,
    );
    return withResults(messages, [...closed, ...fromEarlierRuns]);
  }

  /**
   * Creates the replay order of a scope.
   * @param {Scope} scope
   * @param {number} entered when this host entered the scope, as `performance.now` gives it
   */
  orderOf(scope, entered) {
    const { past, prefix } = scope;
    // The adapters of an older version (commit 06136c83) closed the calls of earlier runs with the steps `result:ID`
    // and `interrupted:ID`. This host need not call these.
    const mayOmit = (/** @type {string} */ name) => {
      const { resumes, results, calls } = this.#journal;
      if (!resumes && results.size === 0) return false;
      const [, id] = /^(?:result|interrupted):(.*)#1$/.exec(name.slice(prefix.length)) ?? [];
      return id !== undefined && ![...calls].some((made) => escaped(made) === id);
    };
    const { test } = this.#heldRun;
    // Warn of a slow replay only for the agent's own scope, and not in tests.
    const onReplayed =
      scope.outer || test
        ? undefined
        : () => checkReplay(this.runId, past.size, performance.now() - this.#journal.firstPageAt);
    const warn = (/** @type {string} */ step) =>
      warnOnce(`run ${this.runId}: ${reorderedText(step)}`, `reordered ${withoutNumber(step.slice(prefix.length))}`);
    return new ReplayOrder(past.recordsIn(prefix), {
      scope,
      halt: this.#halt,
      entered,
      mayOmit,
      test,
      onReplayed,
      onReordered: test?.onlyReads ? undefined : warn,
    });
  }

  /** Returns the scope of the calling code. From then on, the agent counts as one that uses steps. */
  scope() {
    if (!this.#closedReason) void this.ready();
    return currentScope(this) ?? this.#root;
  }

  /** Reads the journal, at the first call. It resolves when the first step can begin. */
  ready() {
    if (this.#closedReason) throw this.#heldRun.signal.reason ?? new TypeError(this.#closedReason);
    if (!this.#ready) {
      this.#ready = this.#begin();
      this.#ready.catch((error) => this.#halt.abort(error));
    }
    return this.#ready;
  }

  /**
   * If no step may begin in a scope, returns the promise that such a step gets instead: it rejects, or never settles.
   * Otherwise it returns undefined.
   * @param {Scope} scope
   */
  refusal(scope) {
    // `scope.refusals` builds the promise. It needs to know whether the caller is a job of a queue that runs share,
    // because the call of such a job must return.
    if (!scope.isStopped) {
      return this.#closedReason ? scope.refusals.refuse(new TypeError(this.#closedReason), isJob()) : undefined;
    }
    const refusal = scope.refusals.refuse(scope.stopReason, isJob());
    refusal.catch(() => {}); // the agent need not await it
    return refusal;
  }

  /** Forbids steps, because the agent returns events. */
  forbid() {
    if (!this.#closedReason && !this.used) this.#unfollow?.();
    this.#closedReason ??=
      "an agent that returns events cannot use steps. Make it an async function that calls `step.text` and `step.emit`";
  }

  /**
   * Says that the code of a scope has ended. Its open waits never return.
   * @param {Scope} scope
   * @param {"returned" | "failed"} how
   */
  end(scope, how) {
    scope.ended = how;
    if (scope.hasRunning) this.#waits.abandon();
  }

  /**
   * Does work for the agent outside steps. Meanwhile, the host does not release the run as one that only waits.
   * @template T
   * @param {() => Promise<T>} work
   */
  keep(work) {
    const scope = currentScope(this) ?? this.#root;
    return scope.isStopped
      ? scope.refusals.refuse(scope.stopReason)
      : // The work counts as a busy step without a name.
        this.#openSteps.during({ name: "", repeat: true }, work);
  }

  /**
   * Says that the agent loop of a framework runs, until the returned function is called. Such a loop works between its
   * steps, so meanwhile the host does not release the run as one that only waits.
   */
  loop() {
    return this.#openSteps.loop();
  }

  /**
   * Returns the agent's result as JSON, for the calling run or client.
   * @param {any} result
   */
  async answerOf(result) {
    const value = this.answers.has(result) ? await this.answers.get(result)?.() : result;
    if (value === undefined) return undefined;
    const isChild = this.#heldRun.claim?.callerRunId;
    return plainJson(isChild ? "the result of a child" : "the result of the agent", value);
  }

  /**
   * Waits for all steps, and returns the RUN_FINISHED.
   * @param {boolean} returned whether the agent has returned, and has not thrown
   */
  async finish(returned) {
    // Wait for the steps and their appends. An agent that has returned must also have repeated all recorded calls.
    this.end(this.#root, returned ? "returned" : "failed");
    try {
      await this.#ready;
      if (returned) await this.#root.order.replayed().catch(() => {});
      await turn(); // the code that has got the last stored result may call the next step
      if (this.#hasRunning) await this.#stepsEnded();
      await this.#outbox.drained();
      this.#halt.signal.throwIfAborted(); // also if the agent has caught it
    } finally {
      this.#closedReason = "the run has ended, so no step can begin";
    }
    // Only a crash test has a probe. It may end this host here.
    if (this.#heldRun.probe) await this.#heldRun.probe.ends();

    // Check the agent's tool calls and interrupts before the run completes.
    if (returned) {
      const { notes } = this.#root;
      const { test, signal } = this.#heldRun;
      if (!test) await warnOfUnknownCalls(this.#nodes, this.#heldRun, notes, this.#journal.calls);
      // An approved tool call must have run, or be the subject of a new interrupt.
      if (!test?.onlyReads)
        await this.approved.check((id) => this.toolPlaces.has(id) || (this.asksAbout(id) && !this.hasCall(id)));

      const interrupts = this.#root.notes.map(({ interrupt }) => interrupt);
      if (!test?.onlyReads) for (const check of this.lastChecks) check(interrupts.some(Boolean));
      // An older node would ignore these options of an interrupt. For example, it would let everybody decide. So they
      // need a minimum level of the cluster.
      const { level } = this.#options;
      if (interrupts.some(expectsApproval))
        await level.need(lifetimesLevel, "an interrupt that expects an approval", signal, Infinity);
      if (interrupts.some(isRestricted))
        await level.need(retriesLevel, "an interrupt that needs write", signal, Infinity);
    }
    return finishedEvent(this.#heldRun, this.#root.notes, this.usage);
  }

  /** Leaves the run to the other hosts if this one cannot follow its records. It reports whether it has done so. */
  async giveBack() {
    const heldRun = this.#heldRun;
    const { reason } = this.halted;
    // Only a run from a claim (`served`) is assigned to another host afterwards. That host may have code that fits.
    if (!hasCode(reason, "steps_diverged") || !heldRun.served || heldRun.test) return false;
    if (!(await this.#options.level.has(jobsLevel, heldRun.signal, Infinity))) return false;
    // This record keeps the next lease from counting as a takeover.
    await heldRun.appendWhole([serializeEvent(stepRecord({ released: true }))]);
    if (!(await heldRun.giveBack(reason.message))) return false;
    heldRun.stop(new RunlogError("released", "this host cannot follow the records of the run", { cause: reason }));
    return true;
  }

  /** Resolves when all that the steps have given to the log so far is written or refused. */
  drained() {
    return this.#outbox.drained();
  }

  /** Resolves when no function of a step runs. */
  functionsReturned() {
    return this.#runner.functions.zero();
  }

  /** Whether a function runs, also one whose step has timed out. */
  get hasFunctions() {
    return this.#runner.functions.size > 0;
  }

  get #hasRunning() {
    return this.#running.size + this.#openSteps.replaying.size > 0;
  }

  /** Waits for the steps that the agent has left behind, and for those that follow from them. */
  async #stepsEnded() {
    /** @type {Set<string | undefined>} */
    // Warn once of each step that keeps the run open. Work without a name (`undefined`) is never reported.
    const reported = new Set([undefined]);
    const timer = setInterval(() => {
      const names = [];
      for (const name of this.#running.values()) {
        if (reported.has(name)) continue;
        reported.add(name);
        names.push(name);
      }
      if (names.length > 0)
        console.warn(
          `runlog: the agent of run ${this.runId} has ended, but the run still waits for the step ${names.join(", ")}. Give it a timeoutMs.`,
        );
    }, warnAfterMs);
    while (this.#hasRunning) {
      await Promise.all([...this.#running.keys(), this.#openSteps.replaying.zero()]);
      await pause(0); // the code that awaits a step may call the next one
    }
    clearInterval(timer);
  }

  /**
   * Returns the promise that the agent gets for a step. It has the stored outcome, or else the step is performed.
   * @param {Task} task
   * @returns {Promise<any>}
   */
  perform(task) {
    const { scope, name, streams } = task;
    const signal = task.awaited?.signal;
    const refusal = this.refusal(scope);
    if (refusal) return refusal;

    // The fast path: the journal is read, and has the outcome. Tests always take the general path below.
    const stored = this.#isReady && !this.#heldRun.test ? scope.past.recordOf(name) : undefined;
    if (stored && !scope.past.isCancelled(name)) return this.#replay(task, stored);
    // The general path: wait for the journal, and then replay or perform the step. `late` marks the start record of a
    // step that is called after its scope has thrown.
    const late = scope.ended === "failed" || undefined;
    const performed = this.ready().then(() => {
      // `order.call` adds the call to the scope's replay order, and returns the fields that store its position there.
      const beginFields = { late, ...scope.order.call(name, streams) };
      const record = scope.past.recordOf(name);
      // The agent has cancelled this step on an earlier host. An inbox with a signal rejects again, and any other step
      // never returns.
      if (scope.past.isCancelled(name)) return signal ? abortedEarlier(task) : Promise.reject(new Abandoned());
      // While `during` runs, the step counts as busy, which keeps the run on this host unless the step begins to wait.
      return this.#openSteps.during(task, () =>
        record ? this.#storedOutcome(task, record) : this.#performer.perform(task, beginFields),
      );
    });

    // Track the step, and build the promise that the agent gets. Only a crash test has a probe.
    const outcome = this.#heldRun.probe?.step(task, performed) ?? performed;
    // This only warns, if parallel calls share a step name.
    this.#sharedNames.watch(task, outcome);
    const ended = this.track(outcome, task);
    // For an inbox with an AbortSignal, `endingWith` makes the promise reject when that aborts.
    const abortable = signal ? endingWith(task, signal, outcome, this.#waits) : outcome;
    // An abandoned step never returns, and the end of the run does not wait for it. But a job that `bindToRun` or
    // `fetchFor` has bound gets an error, so that it does not block its queue.
    const returned = abortable.catch((error) => {
      if (!(error instanceof Abandoned)) throw error;
      if (scope.ended && isBound()) throw new RunlogError("run_ended", "the agent or the step of this job has ended");
      return new Promise(() => task.onAbandoned?.());
    });
    returned.catch(() => {}); // the log has the failure of a step that nobody awaits
    // `races` detects whether an inbox of the scope has lost a race against another step. `watch` tells it of this call
    // now, and returns the function that tells it of the step's end.
    void ended.then(scope.races.watch(task, returned));
    return returned;
  }

  /**
   * Returns a stored outcome when it is its turn.
   * @param {Task} task
   * @param {Finished} record
   */
  #storedOutcome(task, record) {
    return new Promise((resolve, reject) =>
      this.#performer.replay(task, record, (isFailure, outcome) => {
        if (isFailure) reject(outcome);
        else resolve(outcome);
      }),
    );
  }

  /**
   * The fast path of `perform` for a stored outcome. A run that wakes replays all its steps, and promises are most of
   * that cost.
   * @param {Task} task
   * @param {Finished} record
   */
  #replay(task, record) {
    // Register the call in the replay order, and count it as open until the order releases its outcome.
    task.scope.order.call(task.name, task.streams);
    task.scope.replaying.up();
    this.#openSteps.beginReplay();
    /** @type {Promise<unknown>} */
    const outcome = new Promise((resolve, reject) =>
      this.#performer.replay(task, record, (isFailure, value) => {
        if (isFailure) outcome.catch(() => {}); // the log has the failure of a step that nobody awaits
        this.#sharedNames.gotResult();
        ended();
        if (isFailure) reject(value);
        else resolve(value);
        task.scope.replaying.down();
        this.#openSteps.endReplay();
      }),
    );
    const ended = task.scope.races.watch(task, outcome);
    return outcome;
  }

  /**
   * Makes the end of the run wait for a promise. It returns a promise that resolves when `outcome` has settled.
   * @param {Promise<unknown>} outcome
   * @param {{ scope?: Scope, name?: string }} [step] whose outcome it is
   */
  track(outcome, { scope, name } = {}) {
    const forget = () => {
      this.#running.delete(ended);
      scope?.running.delete(ended);
    };
    /** @type {Promise<unknown>} */
    const ended = outcome.then(forget, forget);
    this.#running.set(ended, name);
    scope?.running.add(ended);
    return ended;
  }

  /**
   * Writes an event that belongs to no step. If the log refuses it, it is dropped.
   * @param {unknown} event
   */
  stream(event) {
    this.#outbox.stream({ event: serializeEvent(event), source: {} });
  }

  /**
   * Appends events that belong to no step, unless a host has done so with the same idempotency key. It returns "stored"
   * if the run has events with this key. If the log rejects the events, it drops them, and returns the error code.
   * @param {string} key
   * @param {Json[]} events
   * @returns {Promise<string | undefined>}
   */
  async storeOnce(key, events) {
    const { storedOnce, calls } = this.#journal;
    if (storedOnce.has(key)) return "stored";
    if (events.length === 0 || this.#heldRun.test?.onlyReads) return undefined;
    storedOnce.add(key);
    const outcome = await this.#outbox
      // The record with `shown` tells later hosts that the events of this key are in the log.
      .store(() => [...events, stepRecord({ shown: key })].map(serializeEvent))
      .then(
        () => "stored",
        (error) => (hasCode(error, "invalid_event", "too_large") ? error.code : Promise.reject(error)),
      );
    for (const { type, toolCallId } of events) if (type === "TOOL_CALL_START") calls.add(toolCallId);
    return outcome;
  }

  /**
   * Reports whether the durable fetch has stored the result of a tool call already, from a model request that had it.
   * @param {string} callId
   */
  hasResultOfRequest(callId) {
    return this.#journal.storedOnce.has(this.resultKeyOf(callId));
  }

  /**
   * Starts the run if it is new, and reads the journal. It fails a run that has lost too many hosts without progress.
   */
  async #begin() {
    if (this.globalHooks) containUnhandledErrors(this.remains);
    const heldRun = this.#heldRun;
    const { input, maxTakeovers, maxCutOffs = Infinity } = this.#options;
    // The events that this host appends last, when it gives the run up.
    heldRun.onRelease = () => [
      ...this.#outbox.takeUnsent(),
      ...[...this.#stoppedUsage(), ...this.#lastEvents()].map(serializeEvent),
    ];
    // The log of a new run is empty.
    if (heldRun.tail === 0)
      await heldRun.append([
        serializeEvent({ type: "RUN_STARTED", threadId: heldRun.threadId, runId: heldRun.runId, input }),
      ]);
    const events = await this.#journal.read();
    if (events.length > 0) await heldRun.append(events.map(serializeEvent));

    // A cut-off is a release because a serverless invocation has run out of time.
    const { takeovers, cutOffs } = this.#journal;
    if (cutOffs > maxCutOffs) throw tooManyCutOffsError("A step", cutOffs);
    if (takeovers > maxTakeovers) {
      throw new RunlogError(
        "too_many_takeovers",
        `The run was taken over ${takeovers} times in a row, and no step finished. Its hosts died, or a blocked event loop kept them from renewing the lease.`,
      );
    }
    this.#openSteps.replayedSteps = this.past.size;
    this.#isReady = true;
  }

  /** Returns a record with the tokens of the attempts that get no record of their own. */
  #stoppedUsage() {
    const usage = reportedUsage([...this.#runner.unrecorded].flatMap((attempt) => attempt.usage));
    return usage.length > 0 ? [stepRecord({ usage })] : [];
  }

  /**
   * Returns what the host stores before it releases the run. After a cancel, these are results for the running tools.
   * The cluster adds such results only for the tool calls that this run has made, and not for an approved call from the
   * interrupted run. After a release, it is a record that keeps the next lease from counting as a takeover.
   */
  #lastEvents() {
    const { reason } = this.#heldRun.signal;
    if (hasCode(reason, "cancelled"))
      return [...this.#runner.calls].map((id) => resultEvent(id, cancelledResult, { interrupted: true }));
    if (!hasCode(reason, "released") || !this.#journal.clusterHasRecords) return [];
    return [stepRecord({ released: true, cutOff: this.#heldRun.isCutOff || undefined })];
  }
}
