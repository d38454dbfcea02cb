// The runs and the hosts of a scenario in which hosts claim their runs.
import assert from "node:assert/strict";
import { Thread } from "./play.js";
import { step } from "./program.js";

/**
 * @import { Host } from "./hosts.js"
 * @import { Queueing, Run } from "./play.js"
 * @import { Job, Service } from "./processes.js"
 * @import { Program } from "./program.js"
 * @typedef {{ run: Run, job: Job }} Asked `job` gets the messages of all hosts of the run
 * @typedef {Queueing & { agent?: string, content?: string, resume?: object[], members?: object, versions?:
 *   Record<string, Program> }} Options
 */

/** Has the runs and the hosts of one scenario. The ids of its threads begin with the id of the first one. */
export class Office {
  #thread;
  #threads = 0;

  /**
   * @param {Thread} thread
   * @param {Host} host
   */
  constructor(thread, host) {
    this.#thread = thread;
    this.stage = thread.stage;
    this.host = host;
  }

  /** What the ids of the scenario's threads begin with. */
  get prefix() {
    return `${this.#thread.id}.`;
  }

  /**
   * Creates a run in a thread of its own. Its gates are closed.
   * @param {Program} program
   * @param {Options} [options]
   */
  ask(program, options) {
    return this.askIn(new Thread(this.#thread.stage, `${this.prefix}${this.#threads++}`), program, options);
  }

  /**
   * @param {Thread} thread
   * @param {Program} program
   * @param {Options} [options]
   * @returns {Promise<Asked>}
   */
  async askIn(thread, program, { versions, ...options } = {}) {
    const job = thread.stage.processes.expect(thread.nextWord);
    const run = await thread.ask({ ...options, forwardedProps: { job: job.number, program, versions } });
    run.jobs.push(job);
    if (!this.#thread.runs.includes(run)) this.#thread.runs.push(run);
    return { run, job };
  }

  /**
   * Queues a message behind a run. If it gets its turn, its gates are open.
   * @param {Run} run
   * @param {string} content
   * @param {Options} [options]
   * @param {Program} [program]
   */
  async say({ thread }, content, options, program = [step("turn")]) {
    const asked = await this.askIn(thread, program, { content, onBusy: "enqueue", ...options });
    asked.job.openAll();
    return asked;
  }

  /**
   * Returns the input for a call, and the job of the run that the call creates. Its gates are closed.
   * @param {Program} program
   */
  child(program) {
    const { stage, nextWord } = this.#thread;
    const job = stage.processes.expect(nextWord);
    this.#thread.children.push(job);
    return { job, input: { forwardedProps: { job: job.number, program } } };
  }

  /**
   * @param {Partial<Service>} [options]
   * @param {import("./processes.js").Fate} [fate]
   */
  serve(options, fate = "lives", host = this.host) {
    return this.#thread.assign(host, fate, {
      serve: { prefix: this.prefix, concurrency: 1000, leaseMs: 600_000, maxTakeovers: 5, ...options },
    });
  }

  /**
   * Shortens the leases of dead hosts, and reports whether all runs have ended. Hosts have long leases, because a
   * short one also expires when the machine is busy.
   * @param {string[]} holders
   */
  async expire(holders) {
    const open = (await Promise.all(this.#thread.runs.map((run) => run.read()))).filter(({ ended }) => !ended);
    for (const holder of holders) {
      const runs = open
        .filter(({ lease }) => lease?.holder === holder && lease.state === "held" && lease.expiresInMs > 1000)
        .map(({ runId, epoch }) => ({ runId, epoch }));
      if (runs.length > 0) await this.#thread.send("PUT", "/v1/leases", { holder, runs, leaseMs: 1000 });
    }
    return open.length === 0;
  }
}

/**
 * Drains a host.
 * @param {Job} host
 */
export const stop = (host) => drain(host, 60_000);

/**
 * Drains a host, and gives its steps no time.
 * @param {Job} host
 */
export const cutOff = (host) => drain(host, 1);

/**
 * @param {Job} host
 * @param {number} withinMs
 */
async function drain(host, withinMs) {
  host.drain(withinMs);
  assert.equal((await host.message("done")).status, "served");
}

/**
 * Doubles a time until something happens within it. A busy machine can need seconds for any request.
 * @template T
 * @param {(ms: number) => Promise<T | false | undefined>} attempt returns a falsy value if the time was too short
 * @returns {Promise<T>}
 */
export async function withEnoughTime(attempt) {
  for (let ms = 2000; ms < 100_000; ms *= 2) {
    const value = await attempt(ms);
    if (value) return value;
  }
  assert.fail("no time is enough");
}

/** @param {string} interruptId */
export const approval = (interruptId) => ({ resume: [{ interruptId, status: "resolved", payload: true }] });

/**
 * Returns the texts of a run's own messages.
 * @param {Run} run
 */
export const contentsOf = async (run) => (await run.messages()).flatMap(({ content }) => content || []);

/** @param {Job} job */
export const attemptsOf = (job) => job.all("began").map(({ label, attempt }) => `${label} ${attempt}`);
