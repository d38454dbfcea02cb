// Random parallel programs fail in an outage, and are retried after its repair.
//
// The law: unchanged code never diverges in a retry, and no finished effect runs again. Also, a retry completes unless
// its response names the failures that it keeps.
import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { random, until } from "../../js/tests/stage.js";
import { Office, stop } from "./office.js";
import { play, Thread } from "./play.js";
import {
  call,
  eager,
  group,
  nap,
  parallel,
  race,
  returns,
  sleep,
  step,
  storedRace,
  timeout,
  uncaught,
} from "./program.js";

/**
 * @import { Host } from "./hosts.js"
 * @import { Run, Stage } from "./play.js"
 * @import { Job } from "./processes.js"
 * @import { Instruction, Program } from "./program.js"
 */

/** Makes the program of a seed, and decides at its gates. */
class Outage {
  /**
   * The steps that fail until the repair.
   * @type {Set<string>}
   */
  broken = new Set();
  /**
   * The steps with `repeat: false`.
   * @type {Set<string>}
   */
  once = new Set();
  /** Whether a branch throws a failure on after another step. Its failure looks handled until it ends the agent. */
  compensates = false;
  isRepaired = false;
  #labels = 0;
  #next;
  #job;
  #isGo;

  /**
   * @param {number} seed
   * @param {Job} job gets the messages of all runs
   * @param {Host} host
   */
  constructor(seed, job, host) {
    this.#next = random(seed);
    this.#job = job;
    this.#isGo = host === "Go";
    job.decide((label) => (this.broken.has(label) && !this.isRepaired ? "fail" : "pass"));
  }

  /** @param {Program} program */
  inputOf(program) {
    return { forwardedProps: { job: this.#job.number, program } };
  }

  /** @returns {Program} */
  program() {
    return [...this.#sequence(0, 0), this.#branches(2, true), ...this.#sequence(1, 0)];
  }

  /** @param {number} count */
  #below(count) {
    return Math.floor(this.#next() * count);
  }

  /**
   * @template T
   * @param {T[]} choices
   */
  #pick(...choices) {
    return choices[this.#below(choices.length)];
  }

  /** @param {string} kind */
  #label(kind) {
    return `${kind}${++this.#labels}`;
  }

  /**
   * @param {number} depth
   * @param {number} least
   * @returns {Program}
   */
  #sequence(depth, least = 1) {
    return Array.from({ length: least + this.#below(2) }, () => this.#part(depth)).flat();
  }

  /**
   * @param {number} depth
   * @returns {Program}
   */
  #part(depth) {
    const leaves = [
      () => [this.#step(0.1)],
      () => [this.#step(0.5)],
      () => [this.#nap(), this.#step(0.1)],
      () => [this.#onceStep()],
    ];
    const nested = [
      () => [this.#call(depth - 1)],
      () => [uncaught(step(this.#label("outer"), { inner: this.#sequence(depth - 1) }))],
      () => [this.#branches(depth - 1, false)],
      () => [this.#race()],
      () => [this.#fallback(depth - 1)],
    ];
    return this.#pick(...leaves, ...leaves, ...(depth > 0 ? nested : []))();
  }

  /** @param {number} chance that the outage concerns it */
  #step(chance) {
    const label = this.#label("step");
    if (this.#next() < chance) this.broken.add(label);
    return uncaught(step(label, { inner: [sleep(this.#below(this.#pick(20, 300, 900)))] }));
  }

  /** The program goes on if the step ends as interrupted. */
  #onceStep() {
    const it = this.#step(0);
    this.once.add(it.label);
    return { ...it, once: true, uncaught: false };
  }

  #nap() {
    return uncaught(nap(this.#label("nap"), 1 + this.#below(400)));
  }

  /** @param {number} depth */
  #call(depth) {
    const label = this.#label("call");
    return uncaught(call(label, { input: this.inputOf([...this.#sequence(depth), returns(label)]) }));
  }

  /**
   * @param {number} depth
   * @param {boolean} fails
   * @returns {Instruction}
   */
  #branches(depth, fails) {
    const branches = Array.from({ length: 2 + this.#below(2) }, () => this.#sequence(depth));
    if (fails) branches.splice(this.#below(branches.length), 0, [this.#step(1)]);
    return this.#pick(parallel, eager, group, group)(...branches);
  }

  /**
   * Go cannot replay a race of functions.
   * @returns {Instruction}
   */
  #race() {
    const racer = this.#isGo || this.#below(3) === 0 ? this.#call(0) : this.#step(0.4);
    const kind = this.#isGo ? timeout : this.#pick(race, timeout, storedRace);
    return kind(this.#label("race"), [racer, this.#step(0.1)], [this.#nap(), this.#step(0.1)]);
  }

  /**
   * @param {number} depth
   * @returns {Instruction}
   */
  #fallback(depth) {
    const rethrows = this.#below(3) === 0;
    this.compensates ||= rethrows;
    return { op: "try", inner: this.#sequence(depth), catch: [this.#step(0.2)], rethrows };
  }
}

/**
 * Confirms a retry if the cluster asks for that.
 * @param {Run} run
 * @param {boolean} retryKept
 */
async function retry(run, retryKept) {
  try {
    return await run.retry({ retryKept });
  } catch (error) {
    if (/** @type {any} */ (error).problem?.reason !== "later_step") throw error;
    return run.retry({ retryKept, force: true });
  }
}

/**
 * Checks that no function begins after its step has returned.
 * @param {Job} job
 * @param {Outage} outage
 */
function checkEffects(job, outage) {
  /** @type {Map<string, unknown>} */
  const results = new Map();
  for (const { kind, label, value } of job.messages) {
    assert.ok(kind !== "began" || !results.has(label), `${label} had finished, and runs again`);
    if (kind !== "got" || typeof value !== "string") continue;
    assert.equal(value, results.get(label) ?? value, `${label} has one result`);
    results.set(label, value);
  }
  for (const label of outage.once) assert.ok(job.all("began", label).length <= 1, `${label} must not run again`);
}

/**
 * Waits for the children, too. One that goes on can still fail because of the outage.
 * @param {Thread} thread
 * @param {string} prefix
 */
function untilAllHaveEnded(thread, prefix) {
  return until("the end of all runs", async () => {
    const { threads } = await thread.send("GET", `/v1/threads?prefix=${prefix}&limit=1000&consistency=linearizable`);
    return threads.every((/** @type {{ activeRuns: string[] }} */ { activeRuns }) => activeRuns.length === 0);
  });
}

/**
 * @param {Stage} stage
 * @param {number} seed
 * @param {Host} language
 */
export const playOutage = (stage, seed, language) =>
  play(stage, async (thread) => {
    const office = new Office(thread, language);
    const { job } = office.child([]);
    const outage = new Outage(seed, job, language);
    const { forwardedProps } = outage.inputOf(outage.program());
    let run = await new Thread(stage, `${office.prefix}user`, thread.runs).ask({ forwardedProps });
    let host = office.serve();
    await run.ended("failed", "agent_failed");
    if (seed % 5 === 0) {
      // a retry that comes too early
      run = await retry(run, false);
      await run.ended("failed", "agent_failed");
    }
    await untilAllHaveEnded(thread, office.prefix);
    outage.isRepaired = true;

    for (let retries = 1; ; retries++) {
      run = await retry(run, retries > 1 || seed % 3 === 0);
      if (seed % 2 === 0) {
        // another host takes over at some moment
        await delay(seed % 700);
        await stop(host);
        host = office.serve();
      }
      const { status, error } = await run.end();
      if (status === "completed") break;
      const program = JSON.stringify(forwardedProps.program);
      assert.equal(error.code, "agent_failed", `${error.message}: ${program}`);
      const hasReason = outage.compensates ? retries < 5 : retries < 3 && run.keptFailures.length > 0;
      assert.ok(hasReason, `the retry has failed, and has named [${run.keptFailures}]: ${program}`);
      await untilAllHaveEnded(thread, office.prefix);
    }
    await stop(host);
    checkEffects(job, outage);
  });
