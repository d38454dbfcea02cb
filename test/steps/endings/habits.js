// What people do with errors. Each host has these programs in its own language, in a file with the name "natives".
//
// A program has the step "work", waits for a message, has the step "last", and returns "last". While it is in "work",
// it meets one of the ways in which a host lets go of a run. Another run is on the same host, and the host has no
// further location. A test fails as soon as the process of its host ends.
import assert from "node:assert/strict";
import { cutOff, Office } from "../office.js";
import { play } from "../play.js";
import { native, quick, step } from "../program.js";

/**
 * @import { Language } from "../hosts.js"
 * @import { Asked } from "../office.js"
 * @import { Job } from "../processes.js"
 *
 * @typedef {object} Habit
 * @property {Language[]} [only] the default is all languages
 * @property {string} [beside] a step that ends while "work" runs
 * @property {string[]} [effects] the functions that run beside "work" and "last", each once
 * @property {string[]} [notes] what `finally` blocks note whenever the agent ends
 * @property {boolean} [hangs] "work" ignores its signal
 * @property {boolean} [fails] the run fails after its last step
 *
 * @typedef {Asked & { host: Job, bystander: Asked, hangs?: boolean, serve: () => unknown, checkPlace: () =>
 *   Promise<unknown> }} Scene
 *
 * @typedef {object} Meeting
 * @property {(scene: Scene) => Promise<unknown>} meet
 * @property {boolean} [cuts] "work" is cut off, and runs again
 * @property {boolean} [cancels]
 */

/** @type {Language[]} */
const canExit = ["Go", "Python"];

/** @type {Record<string, Habit>} */
export const habits = {
  "catches all errors in a loop": {},
  "catches all errors, and refunds": {},
  "gives up at any error": {},
  "awaits late": { beside: "other#1", effects: ["other"] },
  "awaits a failure late": { beside: "other#1" },
  "nests finally": { effects: ["close", "unlock"], notes: ["inner finally", "outer finally"] },
  "uses threads": { beside: "both#1/other#1", effects: ["other"] },
  "exits in a step": { only: canExit },
  "exits in a task of a step": { only: ["Python"] },
  "exits outside steps": { only: canExit, fails: true },
  "panics in a step": {},
  "panics outside steps": { fails: true },
  "hangs in a step": { hangs: true },
  "hangs in a step with a timeout": {},
  "hangs after any error": {},
};

/** @type {Record<string, Meeting>} */
export const meetings = {
  "a release": {
    async meet({ run, job, checkPlace }) {
      job.openAll();
      await run.asleep("message");
      await checkPlace();
    },
  },

  "a cancel": {
    cancels: true,
    async meet({ run, checkPlace }) {
      await run.cancel(2000);
      await checkPlace();
    },
  },

  "a drain": {
    async meet({ job, host, bystander, serve }) {
      host.drain(120_000);
      await host.message("draining");
      for (const each of [job, bystander.job]) each.openAll();
      assert.equal((await host.message("done")).status, "served");
      assert.equal((await bystander.run.ended("completed")).epoch, 1);
      serve();
    },
  },

  "a drain without time": {
    cuts: true,
    async meet({ job, host, serve }) {
      await cutOff(host);
      job.held.clear(); // so a function that hangs never returns
      job.openAll();
      serve();
    },
  },

  "a takeover": {
    cuts: true,
    async meet({ run, job, hangs, serve, checkPlace }) {
      await run.steal();
      if (hangs) {
        job.held.clear();
        serve();
      }
      job.openAll(); // the old host learns of it when it stores the step
      await checkPlace();
    },
  },
};

/**
 * @param {import("../play.js").Stage} stage
 * @param {Language} language
 * @param {string} name of the habit
 * @param {Meeting} meeting
 */
export const playHabit = (stage, language, name, { meet, cuts, cancels }) =>
  play(stage, async (thread) => {
    const { beside, effects = [], notes = [], hangs, fails } = habits[name];
    const office = new Office(thread, language);
    const [{ run, job }, bystander] = [await office.ask([native(name)]), await office.ask([step("work")])];
    const start = () => office.serve({ concurrency: 2, result: true });
    const hosts = [start()];
    await Promise.all([
      job.openAll("work").message("gate", "work"),
      bystander.job.message("gate"),
      beside && run.recorded("step", beside),
    ]);

    await meet({
      run,
      job,
      bystander,
      hangs,
      host: hosts[0],
      serve: () => hosts.push(start()),
      checkPlace: async () => (await office.ask([quick("next")])).run.ended("completed"),
    });
    for (const label of notes) await job.message("note", label);
    if (!cancels) {
      await run.asleep("message");
      await office.say(run, "go on", {}, []);
    }
    const { result } = await run.ended(
      cancels ? "cancelled" : fails ? "failed" : "completed",
      fails && !cancels ? "agent_failed" : undefined,
    );
    bystander.job.openAll();
    await bystander.run.ended("completed");
    await Promise.all(hosts.filter((host) => host.all("done").length === 0).map(cutOff));

    const expected = cancels
      ? ["work", ...effects.filter((label) => label === "other")]
      : ["work", ...(cuts ? ["work"] : []), "last", ...effects];
    assert.deepEqual(
      job
        .all("began")
        .map(({ label }) => label)
        .sort(),
      expected.sort(),
    );
    assert.equal(new Set(job.all("began", "work").map(({ key }) => key)).size, 1);
    assert.deepEqual([...new Set(job.all("note").map(({ label }) => label))], notes);
    assert.equal(result, cancels || fails ? undefined : "last");
  });
