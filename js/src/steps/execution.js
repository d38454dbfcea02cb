// The execution of one run with steps on one host. It creates and connects the objects of this folder, and is what the
// rest of the package uses. For the agent `async (run) => run.step("charge", charge)`, the host calls:
//
//   context()    for the methods of `run`
//   call(agent)  in which the first step awaits `ready`, and each step goes through `perform`
//   finish()     which waits for all steps, and returns the RUN_FINISHED
//
// The rest serves the adapters of frameworks.
import { readInput } from "../cluster/agent-conversation-reads.js";
import { readRun } from "../cluster/api-paths.js";
import { deepCopy } from "../cluster/json-copy.js";
import { readPrompt } from "../cluster/prompt-reads.js";
import { EarlierTurnRecords } from "../conversation/earlier-turn-records.js";
import { decisionsIn } from "../conversation/interrupts-and-decisions.js";
import { readRejected } from "../conversation/rejected-attachments.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { onAbort, sharedController } from "../platform/abort-signals.js";
import { turn } from "../platform/timers.js";
import { Spans } from "../platform/tracing.js";
import { Journal } from "../records/journal.js";
import { finishedEvent } from "../records/terminal-event.js";
import { currentScope, followAgent, isBound, runHandleOf } from "../runtime/async-context.js";
import { containUnhandledErrors } from "../runtime/unhandled-errors.js";
import { RunUsage } from "../usage/run-usage.js";
import { spentSoFar } from "../usage/usage-so-far.js";
import { encodeResult } from "../value-codec.js";
import { AppendQueue } from "./append-queue.js";
import { ApprovedCalls } from "./approved-call-checks.js";
import { ApprovedCallOutcomes } from "./approved-call-outcomes.js";
import { ChildStep } from "./child-step.js";
import { completionChecks } from "./completion-checks.js";
import { ConcurrencySlot } from "./concurrency-slot.js";
import { giveBackIfDiverged } from "./diverged-run-release.js";
import { DrainGate } from "./drain-gate.js";
import { storeOnce } from "./events-outside-steps.js";
import { FallbackResults } from "./fallback-results.js";
import { InboxStep } from "./inbox-step.js";
import { Inbox } from "./inbox.js";
import { OpenSteps } from "./open-steps.js";
import { PendingSteps } from "./pending-steps.js";
import { PrivateLists } from "./private-lists.js";
import { eventsBeforeRelease, resultsBeforeRelease } from "./release-events.js";
import { createReplayOrder } from "./replay-order-factory.js";
import { ResultsAwaitingRequests } from "./results-awaiting-requests.js";
import { readHistoryAndDecisions, withEarlierResults } from "./run-conversation.js";
import { runMethodsOf } from "./run-methods.js";
import { RunStartup } from "./run-startup.js";
import { RunningFunctions } from "./running-functions.js";
import { Scope, markSymbol, executionSymbol } from "./scope.js";
import { StepDispatcher } from "./step-dispatcher.js";
import { StepReplayer } from "./step-replayer.js";
import { StepRunner } from "./step-runner.js";
import { summarize } from "./summary-steps.js";
import { WaitScheduler } from "./wait-scheduler.js";
import { WaitSteps } from "./wait-steps.js";
/** @import { HeldRun, History, Json, Nodes, Position, StepCall, Summarize, Tenant } from "../types.js" */
/** @import { StartupOptions } from "./run-startup.js" */

/**
 * @typedef {Object} HostOptions
 * @property {AbortSignal} draining aborts when a drain begins
 * @property {boolean} globalHooks
 * @property {Tenant} tenant
 */

/** The work of one host in a run with steps, from the reading of the journal to the end of the last step. */
export class Execution {
  #nodes;
  #heldRun;
  #options;
  #journal;
  #appendQueue;
  #openSteps;
  #waitScheduler;
  #functions;
  #startup;
  #pendingSteps;
  #agentScope;
  /**
   * Aborts when the host stops or cannot follow the earlier hosts, or the agent crashes. Then no step begins or returns
   * a record.
   */
  #halt = sharedController();
  /** @type {Promise<void> | undefined} */
  #ready;
  /**
   * Why no step may begin after `finish` or `forbid`, as the text of the error.
   * @type {string | undefined}
   */
  #closedReason;
  /**
   * Tells async-context.js that this agent uses no steps.
   * @type {(() => void) | undefined}
   */
  #stopTrackingScopes;
  /** @type {Promise<History & { resume?: Json[] }> | undefined} */
  #cachedHistory;
  /**
   * Set if the agent has called `run.recall`.
   * @type {PrivateLists | undefined}
   */
  privateLists;

  /** Whether the run has an agent function, and not just an iterable of events. */
  hasAgent = false;
  /**
   * The `run` argument of the agent, once the agent was called.
   * @type {unknown}
   */
  agentContext;
  /**
   * A copy of `run.messages`, if the agent has got any. It is a copy because the agent may change its own list.
   * @type {unknown[] | undefined}
   */
  initialMessages;
  /**
   * The scopes of the run, by their marks.
   * @type {WeakMap<import("../runtime/async-context.js").Mark, Scope>}
   */
  scopes = new WeakMap();

  // What the adapters of frameworks store about the run

  /**
   * For each result object of a framework that the agent may return, a function that extracts the run's result.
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
  /** What the tool calls get whose results an adapter still holds back when the run ends. */
  fallbackResults = new FallbackResults();
  /**
   * Checks that run when the agent has returned and its steps have ended.
   * @type {Array<(endsWithInterrupt: boolean) => void>}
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
   * @param {StartupOptions & HostOptions} options
   */
  constructor(nodes, heldRun, options) {
    const halt = this.#halt;
    this.#nodes = nodes;
    this.#heldRun = heldRun;
    this.#options = options;
    /** Tracks the tool calls that a person has approved for this run. */
    this.approved = new ApprovedCalls(nodes, heldRun, halt);
    /** Keeps the outcomes of the executed approved calls, so that a second `invoke` does not repeat them. */
    this.executions = new ApprovedCallOutcomes(this);
    this.runId = heldRun.runId;
    /** The weak handle by which async contexts know the run. It remains after this object is garbage-collected. */
    this.remains = runHandleOf(this);
    this.spans = new Spans(heldRun);
    this.earlierRecords = new EarlierTurnRecords(nodes, heldRun);

    this.#agentScope = new Scope(this, heldRun.signal);
    // An uncaught exception in a callback of the agent halts the whole run.
    this.#agentScope.crash = (error) => halt.abort(error);
    /** Aborts when no step of the run may begin. */
    this.halted = halt.signal;
    this.clock = heldRun.clock;

    const hasDecisions = options.input?.resume?.length > 0;
    const slot = new ConcurrencySlot(heldRun);
    this.#journal = new Journal(nodes, heldRun, hasDecisions);
    /** The results of durable tools that readers get from the next request to a model. */
    this.awaitingRequests = new ResultsAwaitingRequests(this, this.#journal);
    this.#appendQueue = new AppendQueue(heldRun);
    /** Writes the usage records of the model calls. */
    this.modelCalls = new RunUsage(this.#appendQueue, heldRun.epoch, this.#journal.usageByCall);
    this.#openSteps = new OpenSteps(heldRun, this.#appendQueue, slot, options.draining);
    this.#waitScheduler = new WaitScheduler(heldRun, halt, this.#openSteps, slot);
    this.#functions = new RunningFunctions(heldRun.signal);
    this.#startup = new RunStartup(heldRun, this.#journal, this.#openSteps, options);
    this.#pendingSteps = new PendingSteps(this.runId, this.#openSteps.replaying);
    const dispatcher = this.#createDispatcher(slot);
    /**
     * Returns the promise that the agent gets for a step. It is bound and not wrapped, because a crash test finds the
     * user's line among the few frames of a stack trace.
     * @type {(stepCall: StepCall) => Promise<any>}
     */
    this.perform = dispatcher.perform.bind(dispatcher);

    heldRun.waits = this.#waitScheduler;
    // A drain can be a reason to release a run that only waits.
    heldRun.onDrain = () => this.#openSteps.review();
    onAbort(heldRun.signal, (reason) => halt.abort(reason));
  }

  /** @param {ConcurrencySlot} slot */
  #createDispatcher(slot) {
    const heldRun = this.#heldRun;
    const journal = this.#journal;
    const appendQueue = this.#appendQueue;
    const waitScheduler = this.#waitScheduler;
    const { draining, tenant } = this.#options;
    const drainGate = new DrainGate(heldRun, this.#openSteps, draining);
    const childStep = new ChildStep({ heldRun, journal, appendQueue, waitScheduler, tenant });
    const inboxStep = new InboxStep(new Inbox(heldRun, appendQueue), appendQueue, waitScheduler);
    return new StepDispatcher({
      execution: this,
      heldRun,
      halt: this.#halt,
      startup: this.#startup,
      journal,
      openSteps: this.#openSteps,
      slot,
      replayer: new StepReplayer(journal, appendQueue, this.#halt),
      runner: new StepRunner({
        execution: this,
        heldRun,
        journal,
        appendQueue,
        slot,
        drainGate,
        waitScheduler,
        functions: this.#functions,
      }),
      waitSteps: new WaitSteps({ clock: this.clock, appendQueue, drainGate, waitScheduler, childStep, inboxStep }),
    });
  }

  // The life cycle

  /** Returns the methods that steps add to the agent's `run` argument: `step`, `tool`, `sleep` and so on. */
  context() {
    return { [executionSymbol]: this, [markSymbol]: this.#agentScope.mark, ...runMethodsOf(this, this.#functions) };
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
    if (mayHaveRecords(this.#heldRun)) {
      // Unlike `ready`, this reads only the step records.
      await this.#journal.peek();
      if (this.#journal.hasRecords) await this.ready();
    }

    const context = await contextOf();
    this.agentContext = context;
    // Track the current scope in the async context. `forbid` turns that off again, because it slows all promises.
    this.#stopTrackingScopes = followAgent();
    this.initialMessages = deepCopy(/** @type {any} */ (context).messages);
    return await this.#agentScope.enter(() => agent(context));
  }

  /** Reads what earlier hosts have left in the log, at the first call. It resolves when the first step can begin. */
  ready() {
    if (this.#closedReason) throw this.#heldRun.signal.reason ?? new TypeError(this.#closedReason);
    if (!this.#ready) {
      this.#installHooks();
      this.#ready = this.#startup.run();
      this.#ready.catch((error) => this.#halt.abort(error));
    }
    return this.#ready;
  }

  /** Installs the hooks that only an agent with steps needs. */
  #installHooks() {
    const heldRun = this.#heldRun;
    if (this.#options.globalHooks) containUnhandledErrors(this.remains);
    heldRun.onRelease = () => eventsBeforeRelease(heldRun, this.#appendQueue, this.#functions, this.modelCalls);
    heldRun.separateAppendsOnRelease = () => resultsBeforeRelease(heldRun, this, this.#functions);
  }

  /** Forbids further steps, because the agent returns events, or because the work on the run has stopped. */
  forbid() {
    if (!this.#closedReason && !this.used) this.#stopTrackingScopes?.();
    this.#closedReason ??=
      "an agent that returns events cannot use steps. Make it an async function that calls `step.text` and `step.emit`";
  }

  /**
   * Waits for all steps, and returns the RUN_FINISHED.
   * @param {boolean} returned whether the agent has returned, and has not thrown
   */
  async finish(returned) {
    this.end(this.#agentScope, returned ? "returned" : "failed");
    try {
      // Wait for the steps and their appends. An agent that has returned must also have repeated all recorded calls.
      await this.#ready;
      if (returned) await this.#agentScope.order.replayed().catch(() => {});
      await turn(); // the code that has got the last stored result may call the next step
      if (!this.#pendingSteps.isEmpty) await this.#pendingSteps.allEnded();
      this.modelCalls.close();
      await this.#appendQueue.drained();
      this.#halt.signal.throwIfAborted(); // also if the agent has caught it
      await this.fallbackResults.storeWithheld(this);
      this.awaitingRequests.addSkipped();
      await this.awaitingRequests.publishAll();
    } finally {
      this.#closedReason = "the run has ended, so no step can begin";
    }
    // Only a crash test has a probe. It may end this host here.
    if (this.#heldRun.probe) await this.#heldRun.probe.ends();

    if (returned) {
      const checks = completionChecks(
        { execution: this, nodes: this.#nodes, heldRun: this.#heldRun, journal: this.#journal },
        this.#agentScope,
      );
      for (const check of checks) await check;
    }
    return finishedEvent(this.#heldRun, this.#agentScope.notes, this.usage);
  }

  /**
   * Returns the agent's result as JSON with its lost fields, for the calling run or client.
   * @param {any} result
   */
  async answerOf(result) {
    const value = this.answers.has(result) ? await this.answers.get(result)?.() : result;
    if (value === undefined) return undefined;
    const isChild = this.#heldRun.claim?.callerRunId;
    return encodeResult(isChild ? "the result of a child" : "the result of the agent", value);
  }

  /** Leaves the run to the other hosts if this one cannot follow its records. It reports whether it has done so. */
  giveBack() {
    return giveBackIfDiverged(this.#heldRun, this.halted.reason);
  }

  // Scopes, and work between steps

  /** Returns the scope of the calling code. From then on, the agent counts as one that uses steps. */
  scope() {
    if (!this.#closedReason) void this.ready();
    return currentScope(this) ?? this.#agentScope;
  }

  /**
   * Creates the replay order of a scope.
   * @param {Scope} scope
   * @param {number} entered when this host entered the scope, as `performance.now` gives it
   */
  orderOf(scope, entered) {
    return createReplayOrder(this.#heldRun, this.#journal, this.#halt, scope, entered);
  }

  /**
   * If no step may begin in a scope, returns the promise that such a step gets instead: it rejects, or never settles.
   * Otherwise it returns undefined. It always rejects for a job of a queue that other runs share, or they would hang.
   * @param {Scope} scope
   */
  refusal(scope) {
    if (scope.isStopped) {
      const refusal = scope.refusals.refuse(scope.stopReason, isBound());
      refusal.catch(() => {}); // the agent need not await it
      return refusal;
    }
    if (this.#closedReason) return scope.refusals.refuse(new TypeError(this.#closedReason), isBound());
    return undefined;
  }

  /**
   * Says that the code of a scope has ended. Its open waits never return.
   * @param {Scope} scope
   * @param {"returned" | "failed"} how
   */
  end(scope, how) {
    scope.ended = how;
    if (scope.hasRunning) this.#waitScheduler.abandon();
  }

  /**
   * Makes the end of the run wait for a promise. It returns a promise that resolves when `outcome` has settled.
   * @param {Promise<unknown>} outcome
   * @param {{ scope?: Scope, name?: string }} [step] whose outcome it is
   */
  track(outcome, step) {
    return this.#pendingSteps.add(outcome, step);
  }

  /**
   * Does work for the agent outside steps. Meanwhile, the host does not release the run as one that only waits.
   * @template T
   * @param {() => Promise<T>} work
   */
  keep(work) {
    const scope = currentScope(this) ?? this.#agentScope;
    if (scope.isStopped) return scope.refusals.refuse(scope.stopReason);
    const unnamedStep = { name: "", repeat: true };
    return this.#openSteps.during(unnamedStep, work);
  }

  /**
   * Says that the agent loop of a framework runs, until the returned function is called. Such a loop works between its
   * steps, so meanwhile the host does not release the run as one that only waits.
   */
  loop() {
    return this.#openSteps.loop();
  }

  /** Resolves when no function of a step runs. */
  functionsReturned() {
    return this.#functions.unreturned.zero();
  }

  /** Whether a function runs, also one whose step has timed out. */
  get hasFunctions() {
    return this.#functions.unreturned.size > 0;
  }

  // The conversation

  /**
   * Returns the conversation up to the run's user message, in the format of a model provider.
   * @param {import("../cluster/prompt-reads.js").PromptQuery} query
   * @param {Json[]} conversation the same conversation as AG-UI messages
   */
  prompt(query, conversation) {
    return readPrompt(this.#nodes, this.#heldRun, query, conversation);
  }

  /** Returns the messages, the interrupts and the decisions with which the run has begun, as the log has them. */
  history() {
    this.#cachedHistory ??= readHistoryAndDecisions(this.#nodes, this.#heldRun, this.#journal);
    return this.#cachedHistory;
  }

  /**
   * Implements `run.recall`.
   * @param {string} name
   * @param {boolean} acceptsPartial
   */
  recall(name, acceptsPartial) {
    this.privateLists ??= new PrivateLists(this, this.#nodes, this.#heldRun, this.#appendQueue);
    return this.privateLists.recall(name, acceptsPartial);
  }

  /**
   * Returns the present end of the run's log.
   * @returns {Promise<Position>}
   */
  async position() {
    const { tail } = await readRun(this.#nodes, this.runId, {
      signal: this.#heldRun.signal,
      patienceMs: Infinity,
    });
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

  /**
   * Returns the summarized conversation. From then on, histories and prompts are summarized, too.
   * @param {Summarize} options
   * @param {Json[]} [claimed] the summarized conversation, if the claim of the run had it
   */
  async summarize(options, claimed) {
    const heldRun = this.#heldRun;
    await this.ready();
    heldRun.view = { summarized: true };
    const summarized = await summarize(
      { execution: this, nodes: this.#nodes, heldRun, journal: this.#journal },
      options,
      claimed,
    );
    const messages = await this.completed(summarized);
    this.halted.throwIfAborted();
    this.initialMessages = deepCopy(messages);
    return messages;
  }

  /**
   * Returns a conversation to which the results of the tools of earlier runs are added.
   * @param {Json[]} messages up to the run's user message
   */
  completed(messages) {
    return withEarlierResults(this, this.#journal, messages);
  }

  // Events outside steps

  /**
   * Writes an event that belongs to no step. If the log refuses it, it is dropped.
   * @param {unknown} event
   */
  stream(event) {
    this.#appendQueue.stream({ event: serializeEvent(event), source: {} });
  }

  /**
   * Appends events that belong to no step, unless a host has done so with the same idempotency key.
   * @param {string} key
   * @param {Json[]} events
   */
  storeOnce(key, events) {
    return storeOnce(this.#heldRun, this.#journal, this.#appendQueue, key, events);
  }

  /**
   * Reports whether the durable fetch has stored the result of a tool call already, from a model request that had it.
   * @param {string} callId
   */
  hasResultOfRequest(callId) {
    return this.#journal.storedOnce.has(this.resultKeyOf(callId));
  }

  /** Resolves when all that the steps have given to the log so far is written or refused. */
  drained() {
    return this.#appendQueue.drained();
  }

  // The state of the run

  /** The part of the journal that has the steps which earlier hosts have recorded. */
  get past() {
    return this.#journal.past;
  }

  /** The steps of the earlier runs that have resumed the same interrupt, and did not finish. */
  get earlier() {
    return this.#journal.earlier;
  }

  /** The first recorded step of the agent that this host has not reached. It is known when `ready` has resolved. */
  get missing() {
    return this.#agentScope.order.missing;
  }

  /** The first step of the agent that this host has called too early, among those that share a name. */
  get reordered() {
    return this.#agentScope.order.earlyCalls.reordered;
  }

  /** The ids of the run's tool calls without a result. */
  get unansweredCalls() {
    return this.#journal.toolCalls.idsWithoutResult;
  }

  /** Removes and returns the records of the tools that earlier runs have finished. A second call returns none. */
  takeEarlierTools() {
    return this.#journal.resumes ? this.#journal.earlier.finishedTools.splice(0) : [];
  }

  /** Whether the agent uses steps. */
  get used() {
    return this.#ready !== undefined;
  }

  /** Whether no step may begin any more: the agent and all its steps have ended, or `forbid` was called. */
  get isClosed() {
    return this.#closedReason !== undefined;
  }

  get closedReason() {
    return this.#closedReason;
  }

  /** Whether the calling code repeats what an earlier host has done. A read-only check does nothing else. */
  get isReplaying() {
    return this.#heldRun.test?.onlyReads === true || (currentScope(this) ?? this.#agentScope).isReplaying;
  }

  /**
   * Reports whether a step of this run has made a tool call.
   * @param {string} id
   */
  hasCall(id) {
    return this.#journal.toolCalls.ids.has(id);
  }

  /**
   * Reports whether the agent has raised an interrupt about a call.
   * @param {string} id
   */
  asksAbout(id) {
    return this.#agentScope.notes.some(({ interrupt }) => interrupt?.toolCallId === id);
  }

  /** The tokens that the run has used so far. */
  get usage() {
    // Old records have their token counts in `notes`.
    const fromOldRecords = this.#agentScope.notes.flatMap(({ usage }) => (usage ? [usage] : []));
    return this.modelCalls.sumsWith(fromOldRecords);
  }

  /**
   * Implements `run.usage`.
   * @param {AbortSignal} signal
   */
  async readUsage(signal) {
    await this.#appendQueue.drained(); // the node must have all usage records
    return spentSoFar(this.#nodes, this.runId, signal);
  }
}

/**
 * Reports whether a run can have step records before this host has stored any.
 * @param {HeldRun} heldRun
 */
function mayHaveRecords({ takenOver, leases, retryOf }) {
  const hadEarlierHost = takenOver && leases > 1;
  const inheritsRecords = retryOf !== undefined;
  return hadEarlierHost || inheritsRecords;
}
