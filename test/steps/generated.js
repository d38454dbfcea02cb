// The programs of the simulation's generator, with real hosts that take turns and are killed. A user decides on their
// interrupts, sends messages, cancels, and retries after each failure. The seed decides the program and the choices,
// but not the timing.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { random } from "../../js/tests/stage.js";
import { approval, Office, stop } from "./office.js";
import { play, Thread } from "./play.js";
import { returns, sleep as takes } from "./program.js";

/**
 * @import { Host } from "./hosts.js"
 * @import { Run } from "./play.js"
 * @import { Job, Verdict } from "./processes.js"
 * @import { Program } from "./program.js"
 * @typedef {any} Generated a job or an instruction. proptest/sim/program/program.go describes their members
 */

/**
 * Returns the jobs of the seeds from `first` on.
 * @param {number} first
 * @param {number} count
 * @returns {{ seed: number, job: Generated }[]}
 */
export function generate(first, count) {
  const flags = ["-first", String(first), "-count", String(count), "-without", "crash"];
  const command = ["run", "-buildvcs=false", "./proptest/sim/program/print", ...flags];
  const lines = execFileSync("go", command, {
    cwd: resolve(import.meta.dirname, "../.."),
    encoding: "utf8",
    maxBuffer: Infinity,
  });
  return lines
    .split("\n")
    .filter(Boolean)
    .map((line) => JSON.parse(line));
}

/** Translates a generated job for the hosts, and decides at its gates what their functions do. */
class Script {
  /**
   * The instructions by their labels. `deferred`: it belongs to a deferred child.
   * @type {Map<string, Generated>}
   */
  instructions = new Map();
  /**
   * The programs that follow an approval, by the id of the interrupt.
   * @type {Map<string, Program>}
   */
  answered = new Map();
  /**
   * How often a function was told to fail, by its label.
   * @type {Map<string, number>}
   */
  failures = new Map();
  /** Outages are over. */
  repaired = false;
  /** How many more gates may open, apart from those of deferred children. */
  budget = Infinity;
  #prefix;

  /**
   * @param {Job} job gets the messages of all runs
   * @param {string} prefix makes the keys of limits unique
   */
  constructor(job, prefix) {
    this.job = job;
    this.#prefix = prefix;
  }

  /**
   * Returns the input of a job, and the options of its run.
   * @param {Generated} job
   */
  translate({ label, limit, timeoutMs, program, answered }, deferred = false) {
    if (answered) this.answered.set(program.at(-1).label, [...this.#program(answered, deferred), returns(label)]);
    const input = this.inputOf([...this.#program(program, deferred), returns(label)]);
    return { input, timeoutMs, limit: limit && { ...limit, key: this.#prefix + limit.key } };
  }

  /** @param {Program} program */
  inputOf = (program) => ({ forwardedProps: { job: this.job.number, program } });

  /**
   * @param {Generated[] | undefined} program
   * @param {boolean} deferred
   * @returns {Program}
   */
  #program(program = [], deferred) {
    return program.map((generated) => {
      this.instructions.set(generated.label, { ...generated, deferred });
      const { child, branches, inner, ms = 0, ...it } = generated;
      if (child) return { ...it, ...this.translate(child, deferred || it.op === "defer") };
      if (branches)
        return {
          ...it,
          branches: branches.map((/** @type {Generated[]} */ branch) => this.#program(branch, deferred)),
        };
      if (it.op === "try")
        return { ...it, inner: this.#program(inner, deferred), catch: this.#program(it.catch, deferred) };
      if (it.op === "step" || it.op === "tool")
        return { ...it, fails: false, deaf: it.hangs, inner: [...this.#program(inner, deferred), takes(ms)] };
      return { ...it, ms };
    });
  }

  /**
   * Opens this many gates from now on.
   * @param {number} budget
   */
  allow(budget) {
    this.budget = budget;
    this.job.decide((label) => this.#verdict(label));
  }

  /**
   * @param {string} label
   * @returns {Verdict}
   */
  #verdict(label) {
    const { fails, flaky = 0, outage, hangs, deferred } = this.instructions.get(label);
    if (!deferred && this.budget-- <= 0) return "hold";
    const failures = this.failures.get(label) ?? 0;
    if (!fails && failures >= flaky && (!outage || this.repaired)) return "pass";
    this.failures.set(label, failures + 1);
    if (hangs) this.job.held.delete(label);
    return hangs ? "hold" : "fail";
  }
}

/** Follows a job until nothing more can happen. */
class User {
  /**
   * The runs that were resumed.
   * @type {Set<string>}
   */
  #answered = new Set();
  /**
   * The exceptions of the failed runs.
   * @type {string[]}
   */
  #failures = [];

  /**
   * @param {Office} office
   * @param {Script} script
   * @param {Run} run
   */
  constructor(office, script, run) {
    this.office = office;
    this.script = script;
    /** The newest run of the job. */
    this.run = run;
  }

  /**
   * @param {string} what
   * @returns {Promise<any[]>}
   */
  async #list(what) {
    return (
      await this.run.thread.send("GET", `/v1/${what}?prefix=${this.office.prefix}&limit=1000&consistency=linearizable`)
    )[what];
  }

  /** The interrupts that somebody can still approve. */
  questions = () => this.#list("interrupts");

  /** Whether a run has not ended. */
  isBusy = async () => (await this.#list("threads")).some(({ activeRuns }) => activeRuns.length > 0);

  /** Does what there is to do, and reports whether it has done anything. */
  async act() {
    const question = (await this.questions()).find(({ runId }) => !this.#answered.has(runId));
    if (question) await this.#approve(question);
    return Boolean(question) || this.#retry();
  }

  /** @param {{ runId: string, threadId: string, interruptId: string }} question */
  async #approve({ runId, threadId, interruptId }) {
    this.#answered.add(runId);
    const isOwn = threadId === this.run.thread.id;
    const thread = isOwn ? this.run.thread : new Thread(this.run.thread.stage, threadId);
    const input = this.script.inputOf(this.script.answered.get(interruptId) ?? []);
    try {
      const run = await thread.ask({ ...input, ...approval(interruptId), runId: `answer-${runId}` });
      if (isOwn) this.run = run;
    } catch (error) {
      if (/** @type {any} */ (error).problem?.code !== "interrupt_not_pending") throw error; // it has expired meanwhile
    }
  }

  /** Repairs the outages, and continues a failed run. Some jobs can never complete. */
  async #retry() {
    const { status, error } = await this.run.read();
    if (status !== "failed" || this.#failures.length === 4) return false;
    assert.ok(["agent_failed", "run_timeout"].includes(error.code), `the run has failed with ${error.code}`);
    const word = (await this.run.failure())?.cause?.message.match(/(?:step|tool)\d+ \d+$/)?.[0];
    assert.ok(!word || word !== this.#failures.at(-1), `a retry has failed with the stored error ${word}`);
    this.script.repaired = true;
    try {
      this.run = await this.run
        .retry()
        .catch((error) =>
          ["later_step", "cleaned_up", "child"].includes(error.problem?.reason)
            ? this.run.retry({ force: true })
            : Promise.reject(error),
        );
    } catch (error) {
      if (/** @type {any} */ (error).problem?.reason === "thread_moved_on") return false;
      throw error;
    }
    this.#failures.push(word);
    return true;
  }

  /** Acts until all runs have ended. */
  async finish() {
    for (const end = Date.now() + 300_000; ; await sleep(500)) {
      const wasBusy = await this.isBusy();
      if (!(await this.act()) && !wasBusy) return;
      assert.ok(Date.now() < end, "a run does not end");
    }
  }
}

/**
 * Checks the promises for each step. A retry has a deferred child of its own, whose steps begin again.
 * @param {Script} script
 */
function checkSteps({ job, instructions, failures }) {
  for (const [label, { op, once, deferred, child }] of instructions) {
    if (deferred) continue;
    const began = job.all("began", label);
    const values = job.all("got", label).flatMap(({ value }) => (value === undefined ? [] : JSON.stringify(value)));
    assert.ok(new Set(began.map(({ key }) => key)).size <= 1, `${label} has one key`);
    assert.ok(!once || began.length <= 1 + (failures.get(label) ?? 0), `${label} must not run again`);
    assert.ok(new Set(values.filter((value) => !value.includes("interrupted"))).size <= 1, `${label} has one result`);
    if (op === "call") for (const value of values) assert.equal(JSON.parse(value), child.label);
  }
}

/**
 * Checks that one inbox has got a message, or that it had its turn.
 * @param {Job} job
 * @param {Run} message
 * @param {boolean} completed
 */
async function checkHeard(job, message, completed) {
  const { takenBy } = await message.end();
  const inboxes = new Set(
    job
      .all("got")
      .filter(({ value }) => Array.isArray(value) && JSON.stringify(value).includes(`"${message.id}-question"`))
      .map(({ label }) => label),
  );
  assert.ok(
    inboxes.size === (takenBy ? 1 : 0) || (takenBy && !completed && inboxes.size === 0),
    `${message.id} was taken by ${takenBy}, and heard by ${[...inboxes]}`,
  );
}

/**
 * @param {import("./play.js").Stage} stage
 * @param {{ seed: number, job: Generated }} generated
 * @param {Host[]} hosts
 */
export const playGenerated = (stage, { seed, job: generated }, hosts) =>
  play(stage, async (thread) => {
    const next = random(seed);
    const below = (/** @type {number} */ n) => Math.floor(next() * n);
    const office = new Office(thread, hosts[0]);
    const script = new Script(office.child([]).job, office.prefix);
    const { input, ...options } = script.translate(generated);
    const first = await new Thread(stage, `${office.prefix}user`, thread.runs).ask({ ...input, ...options });
    const user = new User(office, script, first);
    const hears = [...script.instructions.values()].some(({ op }) => op === "inbox");
    const serve = (/** @type {number} */ n, /** @type {import("./processes.js").Fate} */ fate) =>
      office.serve(
        { maxTakeovers: 100, ...(fate === "dies" && { leaseMs: 2000 }) },
        fate,
        hosts[(seed + n) % hosts.length],
      );

    const messages = [];
    const kills = 1 + below(2);
    for (let n = 0; n < kills; n++) {
      const calls = script.job.all("called").length;
      const host = serve(n, "dies");
      script.allow(1 + below(5));
      for (let ticks = 0; script.budget >= 0 && ticks < 10; ticks += script.job.all("called").length > calls ? 1 : 0.25)
        await sleep(300);
      if (hears && below(2) === 0) messages.push((await office.say(first, "More", {}, [])).run);
      await host.process.kill(host);
      if (below(2) === 0) await user.act();
    }

    const host = serve(kills, "lives");
    if (below(4) === 0 && user.run === first) {
      script.allow(below(3));
      await sleep(below(4000));
      script.allow(0);
      await first.cancel(1000).catch((error) => assert.equal(error.problem?.code, "run_ended"));
    }
    const cancelled = (await first.read()).cancelRequested && (await first.end()).status === "cancelled";
    if (!cancelled)
      script.allow(Infinity); // after a cancel, all runs must end with closed gates
    else assert.deepEqual(await user.questions(), [], "a question is open below a cancelled run");
    await user.finish();
    await stop(host);

    checkSteps(script);
    const { status } = await user.run.read();
    assert.ok(
      ["completed", "failed", "waiting", ...(cancelled ? ["cancelled"] : [])].includes(status),
      `the job is ${status}`,
    );
    for (const message of messages) await checkHeard(script.job, message, status === "completed");
  });
