// Runs that a host with other code continues.
import assert from "node:assert/strict";
import { play } from "./play.js";
import { changed, ignore, model, parallel, pause, sleep, step, tool } from "./program.js";
import { checkPromises } from "./promises.js";

/**
 * @import { Host } from "./hosts.js"
 * @import { Program } from "./program.js"
 * @typedef {object} Deploy
 * @property {Program} before the first host is killed at the gate "deploy"
 * @property {Program} [between] so is a second one
 * @property {Program} after
 * @property {string[]} ran the steps whose functions the later hosts call
 * @property {string} [missing] the run fails with steps_diverged, and names this step
 * @property {boolean} [slow] it takes ten seconds or more
 */

const deploy = pause("deploy");
const [a, b, added] = [step("a"), step("b"), step("added")];

/** @type {Record<string, Deploy>} */
export const deploys = {
  "a step after the last recorded one": { before: [a, deploy], after: [a, added], ran: ["added"] },
  "changed is true if the run has not passed it": {
    before: [a, deploy],
    after: [a, changed("v2", [added], [b])],
    ran: ["added"],
  },
  "changed is false if the run has passed it": {
    before: [a, b, deploy],
    after: [a, changed("v2", [added], []), b, step("c")],
    ran: ["c"],
  },
  "changed is false before a step that was cut off": {
    before: [a, step("deploy")],
    after: [a, changed("v2", [added], [step("deploy")])],
    ran: ["deploy"],
  },
  "changed keeps its first answer": {
    before: [a, deploy],
    after: [changed("v2", [added], []), a, changed("v2 again", [added], [b], "v2"), changed("v3", [step("c")], [])],
    ran: ["b", "c"],
  },
  "changed belongs to its scope": {
    before: [step("outer", { inner: [a, deploy] })],
    after: [step("outer", { inner: [changed("inner v2", [added], [], "v2"), a] }), changed("v2", [b], [])],
    ran: ["outer", "b"],
  },
  "changed is true beside a recorded step": {
    before: [a, deploy],
    after: [parallel([changed("v2", [added], [b])], [a])],
    ran: ["added"],
  },
  "changed is true before the stored result of a parallel step": {
    before: [parallel([a], [b]), deploy],
    after: [parallel([a, changed("v2", [added], [step("c")])], [b, changed("v2 again", [], [], "v2")])],
    ran: ["added"],
  },
  "changed is false beside a parallel step if its branch has passed it": {
    before: [parallel([a, b], [step("c")]), deploy],
    after: [parallel([a, changed("v2", [added], []), b], [step("c")]), step("d")],
    ran: ["d"],
  },
  "a step is renamed": { before: [a, b, deploy], after: [a, added], ran: [], missing: "b#1" },
  "a step is inserted": { before: [a, b, deploy], after: [a, added, b], ran: [], missing: "b#1" },
  "the last step is removed": { before: [a, b, deploy], after: [a], ran: [], missing: "b#1" },
  "a step that was cut off is removed": {
    before: [a, step("deploy")],
    after: [a, added],
    ran: [],
    missing: "deploy#1",
  },
  "a step that was cut off does not start on another path": {
    before: [parallel([step("held")], [b, deploy])],
    after: [step("held")],
    ran: [],
    missing: "b#1",
  },
  "the agent catches the error": {
    before: [a, b, deploy],
    after: [a, ignore(added), ignore(step("c"))],
    ran: [],
    missing: "b#1",
  },
  "a step inside a tool is renamed": {
    before: [model("plan", "t"), tool("t", { inner: [a, deploy] })],
    after: [model("plan", "t"), tool("t", { inner: [added] }), b],
    ran: ["t"],
    missing: "tool:t#1/a#1",
  },
  "a step inside a step is removed": {
    before: [step("outer", { inner: [a, deploy] })],
    after: [step("outer"), b],
    ran: ["outer"],
    missing: "outer#1/a#1",
  },
  "the limit grows with the time that the first host has needed": {
    before: [a, sleep(5000), b, deploy],
    after: [a, parallel([sleep(11_000), b], [added])],
    ran: ["added"],
    slow: true,
  },
  "the limit grows with the time that a second host has needed": {
    before: [a, deploy],
    between: [a, sleep(5000), b, deploy],
    after: [a, parallel([sleep(11_000), b], [added])],
    ran: ["b", "added"],
    slow: true,
  },
  "the limit does not run while nothing waits": {
    before: [a, b, deploy],
    after: [a, sleep(11_000), b, added],
    ran: ["added"],
    slow: true,
  },
};

/**
 * @param {import("./play.js").Run} run
 * @param {Host} host
 * @param {Program} program
 */
async function killAtDeploy(run, host, program) {
  const dead = run.start(host, "dies", program).openAll("deploy", "held");
  await run.reach(dead, "deploy");
  await run.kill(dead);
}

/**
 * @param {import("./play.js").Stage} stage
 * @param {Deploy} scenario
 * @param {import("./play.js").First} first
 * @param {Host} later
 */
export const playDeploy = (stage, { before, between, after, ran, missing, slow }, first, later) =>
  play(stage, async (thread) => {
    const run = await (typeof first === "string" ? thread.ask() : thread.restore(first));
    if (typeof first === "string") await killAtDeploy(run, first, before);
    if (between) await killAtDeploy(run, later, between);
    if (!missing && !slow) await run.killAt(later, [...after, pause("end")], "end");
    const { error } = await run.done(run.start(later, "lives", after).openAll(), missing ? "failed" : "completed");
    assert.deepEqual(
      run.jobs.slice(1).flatMap((job) => job.all("began").map(({ label }) => label)),
      ran,
    );
    if (!missing) return checkPromises(run);
    assert.equal(error.code, "steps_diverged");
    assert.equal(
      error.message.replace("steps.Changed", "run.changed"),
      `An earlier host has called the step ${missing}, and this host does not. If the code has changed, use run.changed.`,
    );
    assert.deepEqual(
      (await run.records()).filter((record) => record.step && record.epoch > 1),
      [],
      "the error is not the result of a step",
    );
  });
