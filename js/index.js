// runlog for JavaScript: record the steps or the events of an agent, follow a run, take over a run whose host died.
import { checkFixed } from "./src/access.js";
import { agentOf, defineAgent, isDeclared } from "./src/agents.js";
import { ask, retry } from "./src/ask.js";
import { check } from "./src/check.js";
import { Claims } from "./src/claims.js";
import { copiesOf } from "./src/copies.js";
import { avoidSilentNodes, endsInTime } from "./src/drain.js";
import { RunlogError, hasCode } from "./src/error.js";
import { filterQuery } from "./src/filter.js";
import { checkEvents } from "./src/foreign.js";
import { readBranch, readQuestion, readThread } from "./src/history.js";
import { Leases, drop } from "./src/leases.js";
import { Level, endingsLevel, jobsLevel, retriesLevel } from "./src/level.js";
import { changes, list } from "./src/lists.js";
import { Nodes, runPath, threadPath } from "./src/nodes.js";
import { checkOptions, warnOfOptions } from "./src/option-names.js";
import { checkCount, checkDuration, checkName, checkTakeover, flagOf, wrong } from "./src/options.js";
import { pause, settlesWithin } from "./src/pause.js";
import { recordRun } from "./src/recording.js";
import { resultOf } from "./src/result.js";
import { schedule, unschedule } from "./src/schedules.js";
import { Serving } from "./src/serve.js";
import { shared } from "./src/signals.js";
import { StepFailed, StepInterrupted } from "./src/steps/errors.js";
import { Steps } from "./src/steps/steps.js";
import { tail } from "./src/tail.js";
import { Tenant } from "./src/tenant.js";
import { Refusal, Wakes, respond, tooLate } from "./src/wakes.js";

export { RunlogError, StepFailed, StepInterrupted, defineAgent };

/** @typedef {import("./index.js").RecordOptions} RecordOptions */
/** @typedef {string | import("./index.js").Agent} Named */
/** @typedef {import("./src/serve.js").Options & { prefix: string }} Served */

/** A claim sends this for a larger `maxTakeovers`, such as Infinity. */
const mostTakeovers = 1_000_000;
/** The time of a drain. Kubernetes waits 30 s. */
const defaultWithinMs = 25_000;
/** The cluster waits this long for the answer to a wake. */
const longestInvocationMs = 3_600_000;

/**
 * runlog returns a client of a cluster.
 * @param {string | readonly string[]} urls
 * @param {import("./index.js").Options} [options]
 */
export const runlog = (urls, options) => new Runlog(urls, options);

/** Runlog is a client of a cluster. index.d.ts describes its methods. */
export class Runlog {
  #leaseMs;
  #takeoverMs;
  #keepWaiting;
  #maxTakeovers;
  /** Aborts when a drain begins. `close` replaces it. */
  #draining = new AbortController();
  /** Whether `drain` was called. The process is about to stop, so it never claims again. */
  #drained = false;
  /** The calls of `serve`, each with its end. @type {Map<Serving, Promise<void>>} */
  #servings = new Map();
  /** The number of calls of `record` that do not have their run yet. */
  #acquiring = 0;
  /** Resolves when all calls of `close` so far have given their runs up. */
  #closed = Promise.resolve();
  /** The options that the client of an invocation needs. */
  #settings;
  #wakes;
  /** The clients of the invocations of `handler` that have not ended. @type {Set<Runlog>} */
  #invocations = new Set();
  /** Whether this is such a client. */
  #isInvocation;
  /** This object, as the other modules see it. @type {import("./src/client.js").Client} */
  #client = /** @type {any} */ (this);

  /**
   * @param {string | readonly string[] | Runlog} urls for an invocation, the client whose connections it uses
   * @param {import("./index.js").Options} [options]
   */
  constructor(urls, options) {
    const { holder, leaseMs = 15_000, takeoverMs = 60_000, keepWaiting, maxTakeovers = 5, tenant, globalHooks, ...connection } = checkOptions("runlog", options);
    if (!(maxTakeovers >= 0)) throw new TypeError("runlog: maxTakeovers must be a number that is 0 or more");
    this.#maxTakeovers = maxTakeovers;
    this.#leaseMs = leaseMs;
    this.#takeoverMs = takeoverMs;
    this.#keepWaiting = flagOf("keepWaiting", keepWaiting);
    this.#settings = { holder, leaseMs, takeoverMs, maxTakeovers, tenant, globalHooks: flagOf("globalHooks", globalHooks ?? true) ?? false };
    const parent = urls instanceof Runlog ? urls.#client : undefined;
    this.#isInvocation = parent !== undefined;
    /** The parts that the other modules of this package use. */
    this._nodes = parent?._nodes ?? new Nodes(/** @type {string} */ (urls), connection);
    this._tenant = new Tenant(this._nodes, tenant);
    this._level = parent?._level ?? new Level(this._nodes);
    this._leases = new Leases(this._nodes, { holder, leaseMs, takeoverMs });
    this.#wakes = new Wakes(this._nodes, this._level);
  }

  get holder() {
    return this._leases.holder;
  }

  /**
   * @param {any} source
   * @param {RecordOptions} [given]
   */
  async record(source, given = {}) {
    const options = { ...given, signal: shared(given.signal) };
    const { threadId, signal, onBusy } = options;
    if (["enqueue", "interrupt"].includes(onBusy ?? "")) throw wrong("onBusy of record", '"allow" or "reject" (only a run of `ask` can wait)', onBusy);
    if ("keepWaiting" in options && options.keepWaiting) throw new TypeError("runlog: record has no keepWaiting, because no `serve` takes its runs. Use `ask`, or a long takeoverMs");
    checkOptions("record", given);
    checkTakeover(options.onTakeover);
    this.#acquiring++;
    try {
      const runId = options.runId ?? (await this._tenant.newRun(threadId, crypto.randomUUID(), signal));
      signal?.throwIfAborted();
      return this._start(await this._leases.acquire(this._tenant.sent({ ...options, runId, retries: true })), source, options);
    } finally {
      this.#acquiring--;
    }
  }

  /**
   * _start calls an agent for a run that this process has.
   * @param {import("./src/hold.js").Hold} hold
   * @param {any} source
   * @param {RecordOptions} options
   * @param {(steps: Steps) => Promise<object>} [more] returns further members of the agent's context
   */
  _start(hold, source, options, more) {
    const { signal } = options;
    const release = () => hold.stop(new RunlogError("released", "the caller gave the run up", { cause: signal?.reason }));
    signal?.addEventListener("abort", release, { once: true });
    if (signal?.aborted) release();
    const { epoch, takenOver, createdBy, scheduledAt, agent, metadata = {} } = hold;
    const { runId, threadId, retryOf } = this._tenant.received({ runId: hold.runId, threadId: hold.threadId, retryOf: hold.retryOf });
    const maxTakeovers = hold.served ? Infinity : this.#maxTakeovers;
    const maxCutOffs = this.#isInvocation ? this.#maxTakeovers : Infinity;
    const steps = new Steps(this._nodes, hold, { input: options.input, maxTakeovers, maxCutOffs, globalHooks: this.#settings.globalHooks, draining: this.#draining.signal, level: this._level, tenant: this._tenant });
    const history = () => steps.keep(async () => {
      const { messages, interrupts } = await readQuestion(this._nodes, hold, options.input);
      return this._tenant.received({ messages: await steps.completed(messages), interrupts });
    });
    const context = { signal: hold.signal, runId, threadId, epoch, takenOver, retryOf, createdBy, scheduledAt, agent, metadata, tail: hold.tail, history, ...steps.context() };
    const start = () => (typeof source === "function" ? steps.call(steps.spans.around(source), async () => ({ ...context, ...(await more?.(steps)) })) : source);
    const done = recordRun(this._nodes, hold, steps, start, { ...options, maxCutOffs, tenant: this._tenant }).finally(() => {
      signal?.removeEventListener("abort", release);
      drop(hold);
    });
    return { runId, threadId, epoch, takenOver, signal: hold.signal, done };
  }

  /**
   * @param {object} input
   * @param {import("./index.js").AskOptions<Named>} [given]
   */
  async ask(input, given = {}) {
    if (typeof given === "string") throw wrong("the second argument of ask", "an object with options such as agent", given);
    const { takeoverMs = this.#takeoverMs, ...options } = checkOptions("ask", given);
    return ask(this.#client, input, { ...options, takeoverMs, keepWaiting: options.keepWaiting ?? this.#keepWaiting });
  }

  /**
   * @param {string} runId
   * @param {{ force?: boolean, signal?: AbortSignal }} [options]
   */
  async retry(runId, options) {
    if (typeof options === "boolean") throw wrong("the second argument of retry", "an object such as { force: true }", options);
    return retry(this.#client, runId, checkOptions("retry", options));
  }

  /**
   * @param {string} id
   * @param {object} input
   * @param {import("./index.js").ScheduleOptions<Named>} options
   */
  schedule(id, input, options) {
    return schedule(this.#client, id, input, options);
  }

  /** @param {{ prefix?: string, signal?: AbortSignal }} [options] */
  async *schedules(options = {}) {
    if (typeof options !== "object") throw wrong("the argument of schedules", "an object with prefix", options);
    checkOptions("schedules", options);
    await this._level.need(jobsLevel, "schedules", options.signal);
    yield* list(this.#client, "schedules", options);
  }

  /**
   * @param {string} id
   * @param {{ signal?: AbortSignal }} [options]
   */
  async unschedule(id, options) {
    return unschedule(this.#client, id, checkOptions("unschedule", options).signal);
  }

  /**
   * @param {(context: import("./index.js").ServeContext<any, any>) => any} answer
   * @param {import("./index.js").ServeOptions<Named>} [given]
   */
  async serve(answer, given = {}) {
    await this.#serve(answer, this.#checkServing("serve", answer, given));
  }

  /**
   * @param {(context: import("./index.js").ServeContext<any, any>) => any} answer
   * @param {import("./index.js").HandlerOptions<Named>} given
   * @returns {(request: Request) => Promise<Response>}
   */
  handler(answer, given) {
    const options = this.#checkServing("handler", answer, given), { workMs } = given, withinMs = given.withinMs ?? defaultWithinMs;
    checkCount("workMs", workMs);
    checkDuration("withinMs", withinMs);
    if (workMs + withinMs >= longestInvocationMs) throw wrong("the sum of workMs and withinMs", "less than an hour", workMs + withinMs);
    return async (request) => {
      if (typeof request?.headers?.get !== "function") throw wrong("the argument of a handler", "a Request of the Fetch API", request?.constructor?.name);
      const times = { arrivedAt: performance.now(), workMs, withinMs };
      return respond(async () => {
        const signal = AbortSignal.timeout(workMs);
        await this.#wakes.take(request, options, signal).catch((error) => Promise.reject(error === signal.reason ? tooLate() : error));
        if (this.#drained) throw new Refusal(503, "this process drains");
        // An invocation has a client of its own, so that its drain affects no other one.
        const invocation = new Runlog(this, this.#settings);
        this.#invocations.add(invocation);
        return invocation.#work(answer, { ...options, idleMs: given.idleMs ?? 1000 }, times).finally(() => this.#invocations.delete(invocation));
      });
    };
  }

  /**
   * checkServing returns the options that `serve` and `handler` have in common.
   * @param {"serve" | "handler"} method
   * @param {unknown} answer
   * @param {import("./index.js").ServeOptions<Named>} given
   * @returns {Served}
   */
  #checkServing(method, answer, given) {
    if (typeof answer !== "function") throw wrong(`the first argument of ${method}`, "a function", answer);
    if (typeof given !== "object") throw wrong(`the second argument of ${method}`, "an object with options", given);
    const { agent: named, prefix, ...options } = checkOptions(method, given);
    const agent = agentOf(named), result = options.result ?? isDeclared(named);
    const concurrency = options.concurrency ?? 1000, idleMs = options.idleMs ?? Infinity;
    for (const [option, ms] of Object.entries({ leaseMs: this.#leaseMs, takeoverMs: this.#takeoverMs })) {
      if (typeof ms === "number" && !Number.isFinite(ms)) throw wrong(option, "a finite number of milliseconds", ms);
    }
    checkTakeover(options.onTakeover);
    if (concurrency !== Infinity) checkCount("concurrency", concurrency);
    checkDuration("idleMs", idleMs);
    return { ...options, agent, prefix: this._tenant.inCluster(prefix ?? ""), concurrency, idleMs, result };
  }

  /**
   * @param {(context: import("./index.js").ServeContext<any, any>) => any} answer
   * @param {Served} options
   */
  async #serve(answer, options) {
    if (this.#drained) return pause(10); // a loop around `serve` must not block the steps that still run
    const claims = new Claims(this._nodes, this._level, {
      holder: this.holder, agent: options.agent, prefix: options.prefix,
      leaseMs: this.#leaseMs, takeoverMs: this.#takeoverMs, maxTakeovers: Math.floor(Math.min(this.#maxTakeovers, mostTakeovers)),
    });
    const serving = new Serving(this.#client, claims, answer, options);
    const ended = serving.run().finally(() => this.#servings.delete(serving));
    this.#servings.set(serving, ended);
    await ended;
  }

  /**
   * work serves until this invocation is idle or its time is over. It returns the number of its runs when nothing is left to do,
   * because the platform can then freeze the process.
   * @param {(context: import("./index.js").ServeContext<any, any>) => any} answer
   * @param {Served} options
   * @param {{ arrivedAt: number, workMs: number, withinMs: number }} times the first is from `performance.now`
   */
  async #work(answer, { onEnd, ...options }, { arrivedAt, workMs, withinMs }) {
    const end = arrivedAt + workMs;
    let runs = 0;
    /** @type {unknown[]} */
    const reports = [];
    /** @type {typeof onEnd} */
    const report = onEnd && ((run) => (reports.push(onEnd(run)), reports.at(-1)));
    const served = this.#serve((context) => (runs++, answer(context)), { ...options, onEnd: report });
    const isIdle = await settlesWithin(served, end - performance.now());
    await (isIdle ? served : this.drain({ withinMs: Math.max(end + withinMs - performance.now(), 0) }));
    if (!isIdle && runs === 0 && options.idleMs < workMs) throw tooLate();
    await settlesWithin(Promise.allSettled(reports), end + withinMs - performance.now());
    return runs;
  }

  /**
   * @param {(context: import("./index.js").ServeContext<any, any>) => unknown} agent
   * @param {import("./index.js").CheckOptions<Named>} [given]
   */
  async check(agent, given) {
    if (typeof (given ?? {}) !== "object") throw wrong("the second argument of check", "an object with options", given);
    const options = checkOptions("check", given);
    return check(this.#client, agent, { ...options, agent: agentOf(options.agent) });
  }

  /**
   * @param {string} runId
   * @param {{ after?: number, live?: boolean, signal?: AbortSignal }} [options]
   */
  async *tail(runId, options = {}) {
    for await (const { offset, event } of tail(this._nodes, this._tenant.inCluster(runId), checkOptions("tail", options))) {
      yield { offset, event: this._tenant.receivedEvent(event) };
    }
  }

  /**
   * @param {string} runId
   * @param {{ agent?: Named, signal?: AbortSignal }} [options]
   */
  async result(runId, options) {
    const { agent, signal } = checkOptions("result", options);
    return resultOf(this.#client, runId, agentOf(agent), signal);
  }

  /**
   * @param {string} threadId
   * @param {{ after?: string, signal?: AbortSignal }} [options]
   */
  async *follow(threadId, options = {}) {
    for await (const { cursor, event } of copiesOf(this._nodes).follow(this._tenant.inCluster(threadId), checkOptions("follow", options))) {
      yield { cursor, event: this._tenant.receivedEvent(event) };
    }
  }

  /**
   * @param {{ threadId: string, messages?: unknown }} input
   * @param {{ signal?: AbortSignal | null }} [options]
   * @returns {Promise<Response>}
   */
  async connect(input, options) {
    const { signal } = checkOptions("connect", options);
    const messages = Array.isArray(input.messages) ? input.messages.map((message) => ({ id: message?.id })) : input.messages; // a node reads only ids
    const sent = { ...input, messages, threadId: this._tenant.inCluster(input.threadId) }, copies = copiesOf(this._nodes);
    return this._nodes.send(threadPath(sent.threadId, `/connect?consistency=linearizable${copies.query}`), {
      method: "POST", headers: { Accept: "text/event-stream" }, body: JSON.stringify(sent), signal: signal ?? undefined, web: true,
    }, async (response, attempt) => {
      await checkEvents(response);
      attempt.keep();
      const web = /** @type {Response} */ (response);
      return web.body ? new Response(web.body.pipeThrough(copies.completing(sent.threadId, signal ?? undefined)), web) : web;
    });
  }

  /**
   * @param {string} runId
   * @param {{ signal?: AbortSignal }} [options]
   */
  async run(runId, options) {
    const { signal } = checkOptions("run", options);
    try {
      return this._tenant.received(await this._nodes.json(runPath(this._tenant.inCluster(runId), "?consistency=linearizable"), { signal }));
    } catch (error) {
      if (hasCode(error, "run_not_found")) return null;
      throw error;
    }
  }

  /**
   * @param {string} threadId
   * @param {{ signal?: AbortSignal }} [options]
   */
  async thread(threadId, options) {
    const { signal } = checkOptions("thread", options);
    const id = this._tenant.inCluster(threadId);
    return this._tenant.received(await copiesOf(this._nodes).of(id).read(threadPath(id, "?consistency=linearizable"), { signal }, "thread"));
  }

  /**
   * @param {string} threadId
   * @param {{ signal?: AbortSignal }} [options]
   */
  async history(threadId, options) {
    const { signal } = checkOptions("history", options);
    const thread = await readThread(this._nodes, this._tenant.inCluster(threadId), { signal });
    const { messages, interrupts } = await readBranch(this._nodes, thread, { signal });
    return this._tenant.received({ messages, interrupts });
  }

  /**
   * @param {string} words
   * @param {import("./index.js").SearchOptions<Named>} [options]
   */
  async search(words, options) {
    const { limit, cursor, ...filter } = checkOptions("search", options);
    const page = await this._nodes.json(`/v1/search?${await filterQuery(this.#client, filter, { q: words, limit, cursor })}`, { signal: filter.signal });
    return { ...page, hits: page.hits.map((/** @type {import("./index.js").Hit} */ hit) => this._tenant.received(hit)) };
  }

  /** @param {import("./index.js").RunFilter<Named> & { signal?: AbortSignal }} [options] */
  async stats(options = {}) {
    return this._nodes.json(`/v1/stats?${await filterQuery(this.#client, checkOptions("stats", options))}`, { signal: options.signal });
  }

  /** @param {import("./index.js").ThreadListOptions<Named>} [options] */
  async *threads(options) {
    yield* list(this.#client, "threads", checkOptions("threads", options));
  }

  /** @param {import("./index.js").RunListOptions<Named>} [options] */
  async *runs(options) {
    yield* list(this.#client, "runs", checkOptions("runs", options));
  }

  /** @param {{ prefix?: string, threadId?: string, agent?: Named, status?: string, signal?: AbortSignal }} [options] */
  async *interrupts(options = {}) {
    checkOptions("interrupts", options);
    const isFiltered = (options.threadId ?? options.agent ?? undefined) !== undefined;
    await this._level.need(isFiltered ? endingsLevel : retriesLevel, isFiltered ? "interrupts with threadId or agent" : "interrupts", options.signal);
    yield* list(this.#client, "interrupts", options);
  }

  /** @param {{ from?: number | "tail", signal?: AbortSignal }} [options] */
  async *changes(options) {
    yield* changes(this.#client, checkOptions("changes", options));
  }

  /**
   * @param {string} threadId
   * @param {{ metadata: object | null, signal?: AbortSignal }} patch
   */
  async patchThread(threadId, patch) {
    const { metadata, signal } = checkOptions("patchThread", patch);
    checkName("the thread of patchThread", threadId ?? null);
    if (typeof metadata !== "object") throw wrong("metadata", "an object", metadata);
    await this._level.need(retriesLevel, "patchThread", signal);
    return this._tenant.received(await this._nodes.json(threadPath(this._tenant.inCluster(threadId)), { method: "PATCH", json: { metadata }, signal }));
  }

  /**
   * @param {string} threadId
   * @param {{ signal?: AbortSignal }} [options]
   */
  async deleteThread(threadId, options) {
    const { signal } = checkOptions("deleteThread", options);
    checkName("the thread of deleteThread", threadId ?? null);
    await this._nodes.json(threadPath(this._tenant.inCluster(threadId)), { method: "DELETE", signal });
  }

  /**
   * @param {string} runId
   * @param {{ reason?: string, withinMs?: number, signal?: AbortSignal }} [options]
   */
  async cancel(runId, options) {
    const { reason, withinMs, signal } = checkOptions("cancel", options);
    try {
      await this._nodes.json(runPath(this._tenant.inCluster(runId), "/cancel"), { method: "POST", json: { reason, withinMs }, signal });
    } catch (error) {
      if (!hasCode(error, "run_ended")) throw error; // it has its end
    }
  }

  /**
   * @param {import("./index.js").Grant[]} grants
   * @param {{ expiresInMs?: number, sub?: string, signal?: AbortSignal }} [options]
   * @returns {Promise<string>}
   */
  async ticket(grants, options) {
    const { expiresInMs, sub, signal } = checkOptions("ticket", options);
    for (const grant of grants) checkFixed("runs", checkOptions("a grant", grant).runs ?? {});
    const { ticket } = await this._nodes.json("/v1/tickets", { method: "POST", json: { grants: grants.map((grant) => this._tenant.grant(grant)), expiresInMs, sub }, signal });
    return ticket;
  }

  /** @param {{ withinMs?: number }} [options] */
  async drain(options = {}) {
    if (typeof options === "number") throw wrong("the argument of drain", "an object with withinMs", options);
    const withinMs = checkOptions("drain", options).withinMs ?? defaultWithinMs;
    checkDuration("withinMs", withinMs);
    this.#drained = true;
    const over = new AbortController();
    void avoidSilentNodes(this._nodes, over.signal);
    await Promise.all([this, ...this.#invocations].map((client) => client.#drain(withinMs))).finally(() => over.abort());
  }

  /** @param {number} withinMs */
  async #drain(withinMs) {
    const draining = this.#draining;
    draining.abort();
    for (const hold of this._leases.all) hold.onDrain?.();
    for (const serving of this.#servings.keys()) serving.stop();
    const end = performance.now() + withinMs;
    while (draining === this.#draining && (this._leases.kept.length > 0 || this.#acquiring > 0) && performance.now() < end) await pause(10);
    if (this.#isInvocation) for (const hold of this._leases.all) hold.isCutOff = !hold.signal.aborted;
    const closed = draining === this.#draining ? this.#close() : this.#closed;
    if (await endsInTime(closed, end - performance.now(), () => this._leases.kept.length)) return;
    for (const hold of this._leases.kept) hold.abandon?.(); // the hold can be from an older copy of this package
    for (const serving of this.#servings.keys()) serving.abandon();
  }

  /** @param {unknown[]} extra */
  async close(...extra) {
    warnOfOptions("close", extra, "To let steps finish, use drain({ withinMs })");
    await Promise.all([this, ...this.#invocations].map((client) => client.#close()));
  }

  async #close() {
    this.#draining = new AbortController();
    for (const serving of this.#servings.keys()) serving.stop();
    const releases = this._leases.all.map(async (hold) => {
      hold.stop(new RunlogError("released", "the client was closed"));
      await hold.release().catch(() => {}); // the lease expires by itself
      drop(hold);
    });
    await (this.#closed = Promise.allSettled([this.#closed, ...releases, ...this.#servings.values()]).then(() => {}));
  }
}
