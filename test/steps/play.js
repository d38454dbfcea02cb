// One thread with its runs and their hosts, as a test directs it.
import assert from "node:assert/strict";
import { createHash, randomUUID } from "node:crypto";
import { once } from "node:events";
import { Agent, request } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout as delay } from "node:timers/promises";
import { restoreThread } from "../../js/tests/old-runs.js";
import { until } from "../../js/tests/stage.js";
import { StoredJob } from "./processes.js";
import { stepsOf } from "./program.js";

/**
 * @import { Host } from "./hosts.js"
 * @import { Assignment, Fate, Job, Processes, Service } from "./processes.js"
 * @import { Program } from "./program.js"
 * @import { StoredThread } from "./stored-threads.js"
 * @typedef {Host | StoredThread} First the first host of a scenario, or the thread that such a host has left
 * @typedef {{ urls: string[], processes: Processes }} Stage
 * @typedef {{ onBusy?: string, startAt?: number, timeoutMs?: number, takeoverMs?: number, limit?: { key: string, max:
 *   number } }} Queueing
 * @typedef {{ epoch: number, begin?: string, step?: string, cancelled?: string, [member: string]: unknown }} StepRecord
 */

/**
 * If a host misses a cancel, it learns of it when it renews its lease. If the lease has expired, the cluster ends the
 * run without it.
 */
export const shortLeaseMs = 8000;

/**
 * The suite sends many thousands of requests, and `fetch` needs several times as long for each. The agent closes an
 * idle connection before the node does, because a request could cross that close.
 */
const agent = new Agent({ keepAlive: true, timeout: 10_000 });

/**
 * Sends a request again if the node closes the connection without a response. It closes a new connection after 5 s
 * without a request, and a busy test process can need longer to write one.
 * @param {string} url
 * @param {import("node:http").RequestOptions} options
 * @param {string | undefined} body
 * @returns {Promise<any>}
 */
async function answerTo(url, options, body) {
  for (let tries = 1; ; tries++) {
    try {
      return (await once(request(url, { ...options, agent }).end(body), "response"))[0];
    } catch (error) {
      if (tries === 5 || !["ECONNRESET", "EPIPE"].includes(/** @type {any} */ (error).code)) throw error;
    }
  }
}

/**
 * Returns why the cluster refuses a request.
 * @param {Promise<unknown>} request
 * @returns {Promise<any>}
 */
export const problemOf = (request) =>
  request.then(
    () => assert.fail("the request was accepted"),
    (error) => error.problem ?? Promise.reject(error),
  );

/**
 * @param {string} runId
 * @param {string} name
 */
export const keyOf = (runId, name) => createHash("sha256").update(`${runId}\0${name}`).digest("hex").slice(0, 32);

/**
 * Returns the name of a step's records inside its scope, without the number.
 * @param {import("./program.js").Step} step
 */
export const localNameOf = ({ op, name }) =>
  `${op === "tool" ? "tool:" : ""}${name.replace(/[%/#]/g, encodeURIComponent)}#`;

/**
 * Calls a test with a new thread. If the test fails, its error tells what each host has done.
 * @param {Stage} stage
 * @param {(thread: Thread) => Promise<void>} test
 */
export async function play(stage, test) {
  const thread = new Thread(stage);
  try {
    await Promise.race([test(thread), thread.crash]);
  } catch (error) {
    const story = [
      ...(await Promise.all(thread.runs.map((run) => run.describe()))),
      "children",
      ...thread.children.slice(0, 20).map(storyOf),
    ];
    throw new Error(`${/** @type {Error} */ (error).message}\n${story.join("\n")}`, { cause: error });
  } finally {
    await Promise.all(thread.mortal.map((job) => job.process.kill(job))); // other tests wait for this
  }
}

/** @param {Job} job */
const storyOf = ({ host, messages }) =>
  `  ${host}: ${messages
    .slice(0, 200)
    .map((message) =>
      Object.entries(message)
        .flatMap(([name, value]) =>
          ["id", "key", "messages"].includes(name) ? [] : [typeof value === "string" ? value : JSON.stringify(value)],
        )
        .join(" "),
    )
    .join("; ")}`;

export class Thread {
  /**
   * The jobs of the runs that agents create.
   * @type {Job[]}
   */
  children = [];
  /**
   * The jobs whose processes must be killed.
   * @type {Job[]}
   */
  mortal = [];
  /** @type {Map<string, number>} */
  #calls = new Map();
  /** @type {(error: Error) => void} */
  #crashed = () => {};
  /**
   * It rejects if the process of one of the jobs ends by itself.
   * @type {Promise<never>}
   */
  crash = new Promise((_, reject) => (this.#crashed = reject));

  /**
   * @param {Stage} stage
   * @param {string} [id]
   * @param {Run[]} [runs] gets the runs that the test creates
   */
  constructor(stage, id = randomUUID(), runs = []) {
    this.id = id;
    this.runs = runs;
    this.stage = stage;
    this.crash.catch(() => {});
  }

  /**
   * Returns the result of a step's function. It is different in each call: "pay 1", "pay 2".
   * @param {string} label
   */
  nextWord = (label) => {
    this.#calls.set(label, (this.#calls.get(label) ?? 0) + 1);
    return `${label} ${this.#calls.get(label)}`;
  };

  /**
   * Becomes a stored thread, and returns its newest run.
   * @param {StoredThread} stored
   */
  async restore(stored) {
    this.id = /** @type {typeof this.id} */ (stored.threadId);
    await restoreThread(this.stage, stored);
    for (const [n, { runId }] of stored.runs.entries()) {
      const run = new Run(this, runId);
      run.jobs = stored.seen.jobs[n].map((messages) => new StoredJob(`level 18 ${stored.seen.language}`, messages));
      for (const { label } of run.jobs.flatMap((job) => job.all("began"))) this.nextWord(label);
      this.runs.push(run);
    }
    return this.runs[this.runs.length - 1];
  }

  /**
   * Gives a job to a host.
   * @param {Host} host
   * @param {Fate} fate
   * @param {Assignment | { serve: Service }} assignment
   */
  assign(host, fate, assignment) {
    const job = this.stage.processes.assign(host, fate, assignment, this.nextWord);
    job.process.crash.catch(this.#crashed);
    if (fate !== "lives") this.mortal.push(job);
    return job;
  }

  /**
   * Creates a run without a host.
   * @param {{ runId?: string, resume?: object[], parentRunId?: string, agent?: string, forwardedProps?: object,
   *   members?: object, content?: string } & Queueing} [options]
   */
  async ask({
    resume,
    forwardedProps,
    members,
    content = "Hello",
    runId = `${this.id.replaceAll("/", "-")}-${this.runs.length}`,
    ...options
  } = {}) {
    const run = new Run(this, runId);
    const input = {
      messages: resume ? [] : [{ id: `${run.id}-question`, role: "user", content }],
      resume,
      forwardedProps,
      ...members,
    };
    await this.send("POST", "/v1/runs", { runId, threadId: this.id, takeoverMs: 600_000, input, ...options });
    this.runs.push(run);
    return run;
  }

  /**
   * @param {string} method
   * @param {string} path
   * @param {unknown} [body]
   * @param {Record<string, string>} [headers]
   * @returns {Promise<any>}
   */
  async send(method, path, body, headers) {
    const answer = await answerTo(this.stage.urls[0] + path, { method, headers }, JSON.stringify(body));
    const content = await text(answer);
    // Large inputs of parallel tests can fill the node's queue. It has then written nothing.
    if (answer.statusCode === 429 && JSON.parse(content).code === "overloaded") {
      await delay(1000 * Number(answer.headers["retry-after"]));
      return this.send(method, path, body, headers);
    }
    if (answer.statusCode >= 300)
      throw Object.assign(new Error(`${method} ${path}: ${content}`), { problem: JSON.parse(content) });
    return content && JSON.parse(content);
  }
}

export class Run {
  /** @type {Job[]} */
  jobs = [];
  /**
   * The steps of all programs of the run, by their labels.
   * @type {Map<string, import("./program.js").Step>}
   */
  steps = new Map();
  /**
   * Of a retry.
   * @type {string[]}
   */
  keptFailures = [];

  /**
   * @param {Thread} thread
   * @param {string} id
   */
  constructor(thread, id) {
    this.thread = thread;
    this.id = id;
    this.path = `/v1/runs/${encodeURIComponent(id)}`;
  }

  /**
   * @param {string} [below]
   * @param {string} [query]
   */
  read(below = "", query = "") {
    return this.thread.send("GET", `${this.path}${below}?consistency=linearizable${query}`);
  }

  /** @returns {Promise<any[]>} */
  async messages(scope = "run") {
    return (await this.read("/transcript", `&scope=${scope}`)).messages;
  }

  /** @returns {Promise<any[]>} */
  async events() {
    return (await this.read("/events", "&limit=10000")).events.map((/** @type {any} */ { event }) => event);
  }

  /** @returns {Promise<StepRecord[]>} */
  async records() {
    /** @type {any[]} */
    const stored = [];
    for (let page = { next: 0, tail: 1, records: [] }; page.next < page.tail; stored.push(...page.records))
      page = await this.read("/records", `&from=${page.next}`);
    return stored.map((/** @type {any} */ { epoch, event }) => ({ ...event.event, epoch }));
  }

  /**
   * Gives the run to a host. Its gates are closed.
   * @param {Host} host
   * @param {Fate} fate
   * @param {Program} program
   * @param {{ leaseMs?: number, maxTakeovers?: number }} [options]
   */
  start(host, fate, program, { leaseMs = 600_000, maxTakeovers = 100 } = {}) {
    const job = this.thread.assign(host, fate, { runId: this.id, program, leaseMs, maxTakeovers });
    for (const step of stepsOf(program)) this.steps.set(step.label, step);
    this.jobs.push(job);
    return job;
  }

  /**
   * Waits until a host is at a gate, the log has its start records, and readers have the live text of that step.
   * @param {Job} job
   * @param {string} label
   */
  async reach(job, label) {
    await job.message("gate", label);
    await this.#untilState("the start records", async () => this.#hasBegins(job));
    if (!this.steps.get(label)?.speaks) return;
    const { word } = job.all("began", label)[0];
    await this.#untilEvent(`the text ${word}`, ({ type, delta }) => type === "TEXT_MESSAGE_CONTENT" && delta === word);
  }

  /**
   * Reports whether each function that a job has called has its start record. A step need not wait for that.
   * @param {Job} job
   */
  async #hasBegins(job) {
    const called = job
      .all("began")
      .flatMap(({ label }) => this.steps.get(label) ?? [])
      .map(localNameOf);
    const stored = (await this.records()).flatMap(({ begin, epoch }) =>
      begin && epoch === job.epoch ? begin.replace(/^.*\/|\d+$/gs, "") : [],
    );
    return called.every(
      (name) => called.filter((it) => it === name).length <= stored.filter((it) => it === name).length,
    );
  }

  /**
   * @param {string} what
   * @param {(event: any) => boolean} is
   */
  async #untilEvent(what, is, from = 0) {
    for (;;) {
      const events = await this.#eventsFrom(from, what);
      if (events.some((/** @type {any} */ { event }) => is(event))) return;
      from += events.length;
    }
  }

  /**
   * Waits for the next events. A parent is silent while its children work.
   * @param {number} from
   * @param {string} what
   * @returns {Promise<any[]>}
   */
  async #eventsFrom(from, what) {
    for (let minutes = 0; minutes < 3; minutes++) {
      const { events } = await this.thread.send("GET", `${this.path}/events?from=${from}&waitMs=60000`);
      if (events.length > 0) return events;
    }
    assert.fail(`still waiting for ${what}`);
  }

  /**
   * Ends a host with SIGKILL. The next host need not wait for the end of its lease.
   * @param {Job} job
   */
  async kill(job, takeoverMs = 600_000) {
    await job.process.kill(job);
    await this.free(job.epoch, takeoverMs);
  }

  /**
   * Ends a lease, and stores nothing in the run.
   * @param {number} epoch
   */
  async free(epoch, takeoverMs = 600_000) {
    await this.thread.send("DELETE", `${this.path}/lease?takeoverMs=${takeoverMs}`, undefined, {
      "Run-Epoch": String(epoch),
    });
  }

  /**
   * Lets a host work until it is at a gate, and kills it.
   * @param {Host} host
   * @param {Program} program
   * @param {string} label
   * @param {{ maxTakeovers?: number }} [options]
   */
  async killAt(host, program, label, options) {
    const job = this.start(host, "dies", program, options).openAll(label);
    await this.reach(job, label);
    await this.kill(job);
    return job;
  }

  /** Takes the run from its host, which lives on, and frees it for the next one. */
  async steal() {
    const { epoch } = await this.thread.send("POST", `${this.path}/lease`, {
      holder: "test",
      steal: true,
      ifEpoch: (await this.read()).epoch,
    });
    await this.free(epoch);
  }

  /**
   * Returns the run that continues this one. It has no host yet.
   * @param {{ force?: boolean, from?: string, retryKept?: boolean }} [options]
   */
  async retry(options) {
    const { runId, keptFailures } = await this.thread.send("POST", `${this.path}/retry`, options);
    const run = new Run(this.thread, runId);
    run.keptFailures = keptFailures?.names ?? [];
    this.thread.runs.push(run);
    return run;
  }

  cancel(withinMs = 60_000) {
    return this.thread.send("POST", `${this.path}/cancel`, { withinMs });
  }

  /** Waits for the end of the run, and returns its state. */
  async end() {
    const state = await this.read();
    if (state.ended) return state;
    await this.#untilEvent(
      "the end of the run",
      ({ type }) => type === "RUN_FINISHED" || type === "RUN_ERROR",
      state.tail,
    );
    return this.read();
  }

  /**
   * Waits for the end of the run, and checks it.
   * @param {string} status
   * @param {string} [code] of its error
   */
  async ended(status, code) {
    const state = await this.end();
    assert.deepEqual(
      [state.status, code && state.error?.code],
      [status, code],
      `the run has ended as ${state.status} ${state.error?.code ?? ""}, not as ${status} ${code ?? ""}`,
    );
    return state;
  }

  /**
   * Returns the record of the exception that has ended the agent.
   * @returns {Promise<any>}
   */
  async failure() {
    return (await this.records()).find((record) => record.failure)?.failure;
  }

  /**
   * Returns the statuses of the interrupts of the run's thread.
   * @returns {Promise<string[]>}
   */
  async questions() {
    const { interrupts } = await this.thread.send(
      "GET",
      `/v1/threads/${encodeURIComponent(this.thread.id)}?messages=false&consistency=linearizable`,
    );
    return interrupts.map((/** @type {any} */ { status }) => status);
  }

  /**
   * Waits until the run has no host, and waits for this.
   * @param {"time" | "message" | "calls"} what
   */
  asleep(what) {
    return this.#untilState(`a wait for ${what}`, async (state) => state.wait?.for === what);
  }

  /**
   * Waits for a step record with this field.
   * @param {"begin" | "step"} kind
   * @param {string} name
   */
  recorded(kind, name) {
    return this.#untilState(`the record ${kind} ${name}`, async () =>
      (await this.records()).some((record) => record[kind] === name),
    );
  }

  /**
   * Checks a condition after each append.
   * @param {string} what
   * @param {(state: any) => Promise<boolean>} is
   */
  async #untilState(what, is) {
    for (;;) {
      const state = await this.read();
      if (await is(state)) return state;
      assert.ok(!state.ended, `the run has ended without ${what}`);
      await this.#eventsFrom(state.tail, what);
    }
  }

  /**
   * Returns the runs that this one has called.
   * @returns {Promise<Run[]>}
   */
  async children() {
    const { runs } = await this.thread.send(
      "GET",
      `/v1/runs?callerRunId=${encodeURIComponent(this.id)}&limit=1000&consistency=linearizable`,
    );
    return runs.map(
      (/** @type {any} */ { runId, threadId }) => new Run(new Thread(this.thread.stage, threadId), runId),
    );
  }

  /** Waits for the first run that this one calls. */
  child() {
    return until("a child", async () => (await this.children())[0]);
  }

  /**
   * Waits for the end of a job that ends the run.
   * @param {Job} job
   */
  async done(job, status = "completed") {
    const told = status === "waiting" && job.process.host.endsWith("Go") ? "completed" : status;
    assert.equal((await job.message("done")).status, told);
    return this.ended(status);
  }

  async describe() {
    const { status, wait, error } = await this.read();
    const records = JSON.stringify(await this.records(), (name, value) =>
      name === "stack" ? undefined : typeof value === "string" ? value.slice(0, 300) : value,
    );
    return [
      `run ${this.id}: ${JSON.stringify({ status, wait, error })}`,
      ...this.jobs.map(storyOf),
      `  records: ${records}`,
    ].join("\n");
  }
}
