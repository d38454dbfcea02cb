// The main entry point of runlog for JavaScript. Its client adds the work of a host to the frontend's client: it
// records the steps or the events of an agent, serves queued runs, and takes over runs whose host has died.
import { agentOf, defineAgent, isDeclared } from "./src/client/typed-agent.js";
import { PageClient } from "./src/client/frontend-client.js";
import { readRunHistory } from "./src/cluster/run-history-reads.js";
import { RunlogError } from "./src/errors.js";
import { Claims } from "./src/lease/claims.js";
import { avoidSilentNodes, endsInTime } from "./src/lease/drain-deadline.js";
import { givenUpError } from "./src/lease/held-run-errors.js";
import { Leases } from "./src/lease/leases.js";
import { dropHeldRun } from "./src/lease/held-run-registry.js";
import { check } from "./src/hosting/check.js";
import { recordRun } from "./src/hosting/agent-execution.js";
import { startIfResuming } from "./src/hosting/resumed-run-start.js";
import { ServeLoop } from "./src/hosting/serve.js";
import { checkedSource, needsReplayCheck, rejectReplayOfTools } from "./src/hosting/source-replay-check.js";
import { checkSummarize } from "./src/hosting/summarize-option.js";
import { WakeError, WakeVerifier, respond, tooLateError } from "./src/hosting/wakes.js";
import { checkCount, checkDuration, checkTakeover, flagOf, optionError } from "./src/options/value-checks.js";
import { checkOptions, rejectOptions } from "./src/options/option-checks.js";
import { pause, settlesWithin } from "./src/platform/timers.js";
import { onAbort, sharedSignal } from "./src/platform/abort-signals.js";
import { currentRun } from "./src/runtime/async-context.js";
import { StepFailed, StepInterrupted } from "./src/steps/errors.js";
import { checkExpectedApprovals } from "./src/steps/run-conversation.js";
import { PublicError } from "./src/steps/public-error.js";
import { Execution } from "./src/steps/execution.js";
import { hookAiSdk } from "./src/usage/ai-sdk-hook.js";
/**
 * @import { AgentOrName, CheckOptions, Client, HandlerOptions, HeldRun, Options, RecordOptions, ServeContext,
 *   ServeOptions } from "./src/types.js"
 */

export { PublicError, RunlogError, StepFailed, StepInterrupted, currentRun, defineAgent };

/** @typedef {import("./src/hosting/serve.js").Options & { prefix: string }} ServingOptions */
/** @typedef {(context: ServeContext<any, any>) => any} AgentFunction */

/** A claim sends this number instead of a larger `maxTakeovers`, such as Infinity. */
const maxTakeoversInClaim = 1_000_000;
/** The default time limit of a drain. Kubernetes waits 30 s before it kills a process. */
const defaultWithinMs = 25_000;
/** The cluster waits this long for the response to a wake, which is the webhook that starts a serverless host. */
const longestInvocationMs = 3_600_000;
/** An invocation of `handler` ends when it has had no run for this time, unless `idleMs` is given. */
const defaultHandlerIdleMs = 1000;
/** The time between two checks of a drain. */
const drainPollMs = 10;

/**
 * Returns a client of a cluster.
 * @param {string | readonly string[]} urls
 * @param {Options} [options]
 */
export const runlog = (urls, options) => new Runlog(urls, options);

/** A client that also hosts runs. index.d.ts describes its methods. */
export class Runlog extends PageClient {
  /** Aborts when a drain begins. `close` replaces it. */
  #draining = new AbortController();
  /** Whether `drain` was called. The process is about to stop, so it never claims again. */
  #drained = false;
  /**
   * The calls of `serve` in progress, each with a promise for its end.
   * @type {Map<ServeLoop, Promise<void>>}
   */
  #serveLoops = new Map();
  /** The number of calls of `record` that are still acquiring their run. */
  #acquiring = 0;
  /** Resolves when all calls of `close` so far have released their runs. */
  #closed = Promise.resolve();
  /** The options of a host. The client of an invocation gets them, too. */
  #settings;
  #wakes;
  /**
   * Each invocation of `handler` has a client of its own. These are the clients of the invocations in progress.
   * @type {Set<Runlog>}
   */
  #invocations = new Set();
  /** Whether this is the client of one invocation of `handler`. */
  #isInvocation;
  /**
   * The client that the program has created. For the client of an invocation, that is its parent.
   * @type {Runlog}
   */
  #root;
  /**
   * This object, as the other modules see it.
   * @type {Client}
   */
  #client = /** @type {any} */ (this);

  /**
   * @param {string | readonly string[] | Runlog} urls for an invocation, the client whose connections it uses
   * @param {Options} [options]
   */
  constructor(urls, options) {
    super(urls, options);
    const { holder, leaseMs = 15_000, maxTakeovers = 5, tenant, globalHooks } = options ?? {};
    const takeoverMs = this._takeoverMs;
    if (!(maxTakeovers >= 0)) throw new TypeError("runlog: maxTakeovers must be a number that is 0 or more");
    this.#settings = {
      holder,
      leaseMs,
      takeoverMs,
      maxTakeovers,
      tenant,
      globalHooks: flagOf("globalHooks", globalHooks ?? true) ?? false,
    };
    if (this.#settings.globalHooks) hookAiSdk();
    this.#isInvocation = urls instanceof Runlog;
    this.#root = urls instanceof Runlog ? urls : this;
    this._leases = new Leases(this._nodes, { holder, leaseMs, takeoverMs });
    this.#wakes = new WakeVerifier(this._nodes);
  }

  get holder() {
    return this._leases.holder;
  }

  /**
   * @param {any} source
   * @param {RecordOptions} [given]
   */
  async record(source, given = {}) {
    const options = { ...given, signal: sharedSignal(given.signal) };
    const { threadId, signal, onBusy } = options;
    if (["enqueue", "interrupt"].includes(onBusy ?? ""))
      throw optionError("onBusy of record", '"allow" or "reject" (only a run of `ask` can wait)', onBusy);
    if ("keepWaiting" in options && options.keepWaiting)
      throw new TypeError(
        "runlog: record has no keepWaiting, because no `serve` takes its runs. Use `ask`, or a long takeoverMs",
      );
    checkOptions("record", given);
    checkTakeover(options.onTakeover);
    this.#acquiring++;
    try {
      const runId = options.runId ?? (await this._tenant.newRun(threadId, crypto.randomUUID(), signal));
      signal?.throwIfAborted();
      const wanted = this._tenant.sent({ ...options, runId, retries: true });
      const heldRun = await this._leases.acquire(wanted);
      return this._start(heldRun, source, options, () => startIfResuming(this._nodes, heldRun, options.input));
    } finally {
      this.#acquiring--;
    }
  }

  /**
   * Calls an agent for a run whose lease this process holds, and records the run.
   * @param {HeldRun} heldRun
   * @param {any} source an agent, or a source of events
   * @param {RecordOptions} options
   * @param {(execution: Execution) => Promise<object>} [moreContext] returns further properties of the agent's context
   */
  _start(heldRun, source, options, moreContext) {
    const stopListening = onAbort(options.signal, (cause) => heldRun.stop(givenUpError(cause)));
    const { epoch, takenOver, createdBy, scheduledAt, agent, metadata = {} } = heldRun;
    const { runId, threadId, retryOf } = this._tenant.received({
      runId: heldRun.runId,
      threadId: heldRun.threadId,
      retryOf: heldRun.retryOf,
    });
    // The cluster counts the takeovers of a run that a claim has assigned.
    const maxTakeovers = heldRun.served ? Infinity : this.#settings.maxTakeovers;
    const maxCutOffs = this.#isInvocation ? this.#settings.maxTakeovers : Infinity;
    const execution = new Execution(this._nodes, heldRun, {
      input: options.input,
      maxTakeovers,
      maxCutOffs,
      globalHooks: this.#settings.globalHooks,
      draining: this.#draining.signal,
      tenant: this._tenant,
    });
    const history = () =>
      execution.keep(async () => {
        const { messages, interrupts } = await readRunHistory(this._nodes, heldRun, options.input);
        checkExpectedApprovals(execution, interrupts, options.input);
        return this._tenant.received({ messages: await execution.completed(messages), interrupts });
      });
    const context = {
      signal: heldRun.signal,
      runId,
      threadId,
      epoch,
      takenOver,
      retryOf,
      createdBy,
      scheduledAt,
      agent,
      metadata,
      tail: heldRun.tail,
      history,
      ...execution.context(),
    };
    const checksReplay = needsReplayCheck(heldRun, source, options.onTakeover);
    const completeContext = async () => {
      const moreProperties = (await moreContext?.(execution)) ?? {};
      if (checksReplay) await rejectReplayOfTools(this._nodes, heldRun, execution);
      // A getter may throw, so this copies the descriptors and reads no values.
      return Object.defineProperties(context, Object.getOwnPropertyDescriptors(moreProperties));
    };
    const start = () => {
      if (typeof source === "function") return execution.call(execution.spans.around(source), completeContext);
      return checksReplay ? checkedSource(this._nodes, heldRun, execution, source) : source;
    };
    const recordOptions = { ...options, maxCutOffs, tenant: this._tenant };
    const done = recordRun(this._nodes, heldRun, execution, start, recordOptions).finally(() => {
      stopListening();
      dropHeldRun(heldRun);
    });
    return { runId, threadId, epoch, takenOver, signal: heldRun.signal, done };
  }

  /**
   * @param {AgentFunction} agent
   * @param {ServeOptions<AgentOrName>} [given]
   */
  async serve(agent, given = {}) {
    await this.#serve(agent, this.#checkServeOptions("serve", agent, given));
  }

  /**
   * @param {AgentFunction} agent
   * @param {HandlerOptions<AgentOrName>} given
   * @returns {(request: Request) => Promise<Response>}
   */
  handler(agent, given) {
    const options = this.#checkServeOptions("handler", agent, given);
    const { workMs } = given;
    const withinMs = given.withinMs ?? defaultWithinMs;
    checkCount("workMs", workMs);
    checkDuration("withinMs", withinMs);
    if (workMs + withinMs >= longestInvocationMs)
      throw optionError("the sum of workMs and withinMs", "less than an hour", workMs + withinMs);
    return async (request) => {
      if (typeof request?.headers?.get !== "function")
        throw optionError("the argument of a handler", "a Request of the Fetch API", request?.constructor?.name);
      const times = { arrivedAt: performance.now(), workMs, withinMs };
      return respond(async () => {
        const signal = AbortSignal.timeout(workMs);
        await this.#wakes
          .verify(request, options, signal)
          .catch((error) => Promise.reject(error === signal.reason ? tooLateError() : error));
        if (this.#drained) throw new WakeError(503, "this process drains");
        // An invocation has a client of its own, so that its drain affects no other one.
        const invocation = new Runlog(this, this.#settings);
        this.#invocations.add(invocation);
        return invocation
          .#runInvocation(agent, { ...options, idleMs: given.idleMs ?? defaultHandlerIdleMs }, times)
          .finally(() => this.#invocations.delete(invocation));
      });
    };
  }

  /**
   * Checks and returns the options that `serve` and `handler` have in common.
   * @param {"serve" | "handler"} method
   * @param {unknown} agentFunction
   * @param {ServeOptions<AgentOrName>} given
   * @returns {ServingOptions}
   */
  #checkServeOptions(method, agentFunction, given) {
    if (typeof agentFunction !== "function")
      throw optionError(`the first argument of ${method}`, "a function", agentFunction);
    if (typeof given !== "object")
      throw optionError(`the second argument of ${method}`, "an object with options", given);
    const { agent: agentOption, prefix, ...options } = checkOptions(method, given);
    const agent = agentOf(agentOption);
    const declared = isDeclared(agentOption);
    const result = options.result ?? declared;
    const concurrency = options.concurrency ?? 1000;
    const idleMs = options.idleMs ?? Infinity;
    for (const [option, ms] of Object.entries({ leaseMs: this.#settings.leaseMs, takeoverMs: this._takeoverMs })) {
      if (typeof ms === "number" && !Number.isFinite(ms))
        throw optionError(option, "a finite number of milliseconds", ms);
    }
    checkTakeover(options.onTakeover);
    checkSummarize(options.summarize);
    if (concurrency !== Infinity) checkCount("concurrency", concurrency);
    checkDuration("idleMs", idleMs);
    return { ...options, agent, prefix: this._tenant.inCluster(prefix ?? ""), concurrency, idleMs, result, declared };
  }

  /**
   * @param {AgentFunction} agent
   * @param {ServingOptions} options
   */
  async #serve(agent, options) {
    if (this.#drained) return pause(10); // a loop around `serve` must not block the steps that still run
    const claims = new Claims(
      this._nodes,
      {
        holder: this.holder,
        agent: options.agent,
        prefix: options.prefix,
        leaseMs: this.#settings.leaseMs,
        takeoverMs: this._takeoverMs,
        maxTakeovers: Math.floor(Math.min(this.#settings.maxTakeovers, maxTakeoversInClaim)),
      },
      (lease) => this.#worksUnder(lease),
      options.summarize?.aboveChars,
    );
    const serveLoop = new ServeLoop(this.#client, claims, agent, options);
    const ended = serveLoop.run().finally(() => this.#serveLoops.delete(serveLoop));
    this.#serveLoops.set(serveLoop, ended);
    await ended;
  }

  /**
   * Reports whether this process still works under a lease. It also checks the other invocations, because an expired
   * lease makes the cluster wake this process again.
   * @param {import("./src/lease/claims.js").Lease} lease
   */
  #worksUnder(lease) {
    return [this.#root, ...this.#root.#invocations].some((client) => client._leases.worksUnder(lease));
  }

  /**
   * Serves until this invocation is idle or its time is over. It returns the number of its runs when nothing is left to
   * do, because the platform can then freeze the process.
   * @param {AgentFunction} agent
   * @param {ServingOptions} options
   * @param {{ arrivedAt: number, workMs: number, withinMs: number }} times `arrivedAt` is from `performance.now`
   */
  async #runInvocation(agent, { onEnd, ...options }, { arrivedAt, workMs, withinMs }) {
    const workEnd = arrivedAt + workMs;
    const drainEnd = workEnd + withinMs;
    let runCount = 0;
    /** @type {AgentFunction} */
    const countingAgent = (context) => {
      runCount++;
      return agent(context);
    };
    /**
     * What `onEnd` has returned. These can be promises, which must settle before the process is frozen.
     * @type {unknown[]}
     */
    const onEndResults = [];
    /** @type {typeof onEnd} */
    const trackedOnEnd =
      onEnd &&
      ((run) => {
        const result = onEnd(run);
        onEndResults.push(result);
        return result;
      });

    const served = this.#serve(countingAgent, { ...options, onEnd: trackedOnEnd });
    const isIdle = await settlesWithin(served, workEnd - performance.now());
    if (isIdle) await served;
    else await this.drain({ withinMs: Math.max(drainEnd - performance.now(), 0) });
    // Without runs, this invocation would have become idle if the cluster had responded to its claims.
    if (!isIdle && runCount === 0 && options.idleMs < workMs) throw tooLateError();
    await settlesWithin(Promise.allSettled(onEndResults), drainEnd - performance.now());
    return runCount;
  }

  /**
   * @param {AgentFunction} agent
   * @param {CheckOptions<AgentOrName>} [given]
   */
  async check(agent, given) {
    if (typeof (given ?? {}) !== "object")
      throw optionError("the second argument of check", "an object with options", given);
    const options = checkOptions("check", given);
    return check(this.#client, agent, {
      ...options,
      agent: agentOf(options.agent),
      declared: isDeclared(options.agent),
    });
  }

  /** @param {{ withinMs?: number }} [options] */
  async drain(options = {}) {
    if (typeof options === "number") throw optionError("the argument of drain", "an object with withinMs", options);
    const withinMs = checkOptions("drain", options).withinMs ?? defaultWithinMs;
    checkDuration("withinMs", withinMs);
    this.#drained = true;
    const drainOver = new AbortController();
    void avoidSilentNodes(this._nodes, drainOver.signal);
    const drains = [this, ...this.#invocations].map((client) => client.#drain(withinMs));
    await Promise.all(drains).finally(() => drainOver.abort());
  }

  /**
   * Lets the runs of this client finish their steps, and then releases them.
   * @param {number} withinMs
   */
  async #drain(withinMs) {
    const draining = this.#draining;
    draining.abort();
    for (const heldRun of this._leases.all) heldRun.onDrain?.();
    for (const serveLoop of this.#serveLoops.keys()) serveLoop.stop();
    const end = performance.now() + withinMs;
    // A call of `close` replaces `#draining`, and ends the wait.
    const wasClosed = () => draining !== this.#draining;
    const hasRuns = () => this._leases.kept.length > 0 || this.#acquiring > 0;
    while (!wasClosed() && hasRuns() && performance.now() < end) await pause(drainPollMs);

    if (this.#isInvocation) {
      for (const heldRun of this._leases.all) heldRun.isCutOff = !heldRun.signal.aborted;
    }
    const closed = wasClosed() ? this.#closed : this.#close();
    if (await endsInTime(closed, end - performance.now(), () => this._leases.kept.length)) return;
    for (const heldRun of this._leases.kept) heldRun.abandon();
    for (const serveLoop of this.#serveLoops.keys()) serveLoop.abandon();
  }

  /** @param {unknown[]} extra */
  async close(...extra) {
    rejectOptions("close", extra, "To let steps finish, use drain({ withinMs })");
    await Promise.all([this, ...this.#invocations].map((client) => client.#close()));
  }

  async #close() {
    this.#draining = new AbortController();
    for (const serveLoop of this.#serveLoops.keys()) serveLoop.stop();
    const releases = this._leases.all.map(async (heldRun) => {
      heldRun.stop(new RunlogError("released", "the client was closed"));
      await heldRun.release().catch(() => {}); // the lease expires by itself
      dropHeldRun(heldRun);
    });
    const endings = [this.#closed, ...releases, ...this.#serveLoops.values()];
    this.#closed = Promise.allSettled(endings).then(() => {});
    await this.#closed;
  }
}
