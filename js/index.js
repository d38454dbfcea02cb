// runlog for JavaScript: record the steps or the events of an agent, follow a run, take over a run whose host died.
import { ask } from "./src/ask.js";
import { RunlogError, hasCode } from "./src/error.js";
import { filterQuery } from "./src/filter.js";
import { readBranch, readQuestion, readThread } from "./src/history.js";
import { Leases, drop } from "./src/leases.js";
import { Level } from "./src/level.js";
import { Nodes, runPath, threadPath } from "./src/nodes.js";
import { recordRun } from "./src/recording.js";
import { serve } from "./src/serve.js";
import { StepFailed, StepInterrupted } from "./src/steps/errors.js";
import { Steps } from "./src/steps/steps.js";
import { follow, tail } from "./src/tail.js";
import { Tenant } from "./src/tenant.js";

export { RunlogError, StepFailed, StepInterrupted };

/** @typedef {import("./index.js").RecordOptions} RecordOptions */

/**
 * runlog returns a client of a cluster.
 * @param {string | readonly string[]} urls
 * @param {import("./index.js").Options} [options]
 */
export const runlog = (urls, options) => new Runlog(urls, options);

/** Runlog is a client of a cluster. index.d.ts describes its methods. */
export class Runlog {
  #takeoverMs;
  #maxTakeovers;
  #closing = new AbortController();

  /**
   * @param {string | readonly string[]} urls
   * @param {import("./index.js").Options} [options]
   */
  constructor(urls, { holder = `js-${crypto.randomUUID()}`, leaseMs = 15_000, takeoverMs = 60_000, maxTakeovers = 5, tenant, ...connection } = {}) {
    if (!(maxTakeovers >= 0)) throw new TypeError("runlog: maxTakeovers must be a number that is 0 or more");
    this.#maxTakeovers = maxTakeovers;
    this.holder = holder;
    this.#takeoverMs = takeoverMs;
    /** The parts that the other modules of this package use. */
    this._nodes = new Nodes(urls, connection);
    this._tenant = new Tenant(this._nodes, tenant);
    this._level = new Level(this._nodes);
    this._leases = new Leases(this._nodes, { holder, leaseMs, takeoverMs });
  }

  /**
   * @param {any} source
   * @param {RecordOptions} [options]
   */
  async record(source, options = {}) {
    const { threadId, signal } = options;
    const runId = options.runId ?? (await this._tenant.newRun(threadId, crypto.randomUUID(), signal));
    return this._record(source, this._tenant.sent({ ...options, runId }));
  }

  /**
   * _record is `record` with the ids of the cluster.
   * @param {any} source
   * @param {RecordOptions} options
   */
  async _record(source, options) {
    const { signal } = options;
    signal?.throwIfAborted();
    const hold = await this._leases.acquire(options);
    const release = () => hold.stop(new RunlogError("released", "the caller gave the run up", { cause: signal?.reason }));
    signal?.addEventListener("abort", release, { once: true });
    if (signal?.aborted) release();
    const { epoch, takenOver } = hold;
    const { runId, threadId } = this._tenant.received({ runId: hold.runId, threadId: hold.threadId });
    const steps = new Steps(this._nodes, hold, { input: options.input, maxTakeovers: this.#maxTakeovers });
    const history = async () => {
      const { messages, interrupts } = await readQuestion(this._nodes, hold, options.input);
      return this._tenant.received({ messages: await steps.completed(messages), interrupts });
    };
    const context = { signal: hold.signal, runId, threadId, epoch, takenOver, tail: hold.tail, history, ...steps.context() };
    const start = () => (typeof source === "function" ? steps.call(() => source(context)) : source);
    const done = recordRun(this._nodes, hold, steps, start, { ...options, tenant: this._tenant }).finally(() => {
      signal?.removeEventListener("abort", release);
      drop(hold);
    });
    return { runId, threadId, epoch, takenOver, signal: hold.signal, done };
  }

  /**
   * @param {Record<string, unknown>} input
   * @param {import("./index.js").AskOptions} [options]
   */
  async ask(input, { takeoverMs = this.#takeoverMs, ...options } = {}) {
    return ask(/** @type {any} */ (this), input, { ...options, takeoverMs });
  }

  /**
   * @param {(context: import("./index.js").ServeContext) => any} agent
   * @param {import("./index.js").ServeOptions} [options]
   */
  async serve(agent, { signal, ...options } = {}) {
    const stop = new AbortController();
    const signals = [signal, this.#closing.signal].filter((given) => given !== undefined);
    const abort = () => stop.abort(signals.find(({ aborted }) => aborted)?.reason);
    for (const given of signals) given.addEventListener("abort", abort);
    if (signals.some(({ aborted }) => aborted)) abort();
    try {
      await serve(/** @type {any} */ (this), agent, { ...options, signal: stop.signal });
    } finally {
      for (const given of signals) given.removeEventListener("abort", abort);
    }
  }

  /**
   * @param {string} runId
   * @param {{ after?: number, live?: boolean, signal?: AbortSignal }} [options]
   */
  async *tail(runId, options = {}) {
    for await (const { offset, event } of tail(this._nodes, this._tenant.inCluster(runId), options)) {
      yield { offset, event: this._tenant.receivedEvent(event) };
    }
  }

  /**
   * @param {string} threadId
   * @param {{ after?: string, signal?: AbortSignal }} [options]
   */
  async *follow(threadId, options = {}) {
    for await (const { cursor, event } of follow(this._nodes, this._tenant.inCluster(threadId), options)) {
      yield { cursor, event: this._tenant.receivedEvent(event) };
    }
  }

  /**
   * @param {{ threadId: string }} input
   * @param {{ signal?: AbortSignal | null }} [options]
   * @returns {Promise<Response>}
   */
  connect(input, { signal } = {}) {
    const sent = { ...input, threadId: this._tenant.inCluster(input.threadId) };
    return this._nodes.send(threadPath(sent.threadId, "/connect?consistency=linearizable"), {
      method: "POST", headers: { Accept: "text/event-stream" }, body: JSON.stringify(sent), signal: signal ?? undefined,
    }, (response, attempt) => {
      attempt.keep();
      return response;
    });
  }

  /**
   * @param {string} runId
   * @param {{ signal?: AbortSignal }} [options]
   */
  async run(runId, { signal } = {}) {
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
  async thread(threadId, { signal } = {}) {
    return this._tenant.received(await this._nodes.json(threadPath(this._tenant.inCluster(threadId), "?consistency=linearizable"), { signal }));
  }

  /**
   * @param {string} threadId
   * @param {{ signal?: AbortSignal }} [options]
   */
  async history(threadId, { signal } = {}) {
    const thread = await readThread(this._nodes, this._tenant.inCluster(threadId), { signal });
    const { messages, interrupts } = await readBranch(this._nodes, thread, { signal });
    return this._tenant.received({ messages, interrupts });
  }

  /**
   * @param {string} words
   * @param {import("./index.js").SearchOptions} [options]
   */
  async search(words, { signal, limit, cursor, ...filter } = {}) {
    const page = await this._nodes.json(`/v1/search?${filterQuery(this._tenant, filter, { q: words, limit, cursor })}`, { signal });
    return { ...page, hits: page.hits.map((/** @type {import("./index.js").Hit} */ hit) => this._tenant.received(hit)) };
  }

  /** @param {import("./index.js").RunFilter & { signal?: AbortSignal }} [options] */
  async stats({ signal, ...filter } = {}) {
    return this._nodes.json(`/v1/stats?${filterQuery(this._tenant, filter)}`, { signal });
  }

  /**
   * @param {string} runId
   * @param {{ reason?: string, withinMs?: number, signal?: AbortSignal }} [options]
   */
  async cancel(runId, { reason, withinMs, signal } = {}) {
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
  async ticket(grants, { expiresInMs, sub, signal } = {}) {
    const { ticket } = await this._nodes.json("/v1/tickets", { method: "POST", json: { grants: grants.map((grant) => this._tenant.grant(grant)), expiresInMs, sub }, signal });
    return ticket;
  }

  async close() {
    this.#closing.abort(new RunlogError("released", "the client was closed"));
    this.#closing = new AbortController();
    await Promise.all(this._leases.all.map(async (hold) => {
      hold.stop(new RunlogError("released", "the client was closed"));
      await hold.release().catch(() => {}); // the lease expires by itself
      drop(hold);
    }));
  }
}
