// Hosts of this version and of the last release get the input of a run as it was sent. They often read it from
// RUN_STARTED, so the node must add nothing there: see docs/adr/0008-json-bytes.md.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { resolve } from "node:path";
import { after, describe, it } from "node:test";
import { runlog } from "../../js/index.js";
import { packageLevel } from "../../js/src/cluster/level-check.js";
import { releasedBinary, releasedLevel, releasedPackage } from "../../js/tests/releases.js";
import { kill, provideBinary, startCluster, until } from "../../js/tests/stage.js";
import { allLanguages, buildHosts, releaseFolder, strictHost } from "./hosts.js";
import { Office, approval, cutOff, stop } from "./office.js";
import { Run, Thread, play } from "./play.js";
import { Processes } from "./processes.js";
import { call, defer, inbox, inputs, step, uncaught } from "./program.js";

/** @import { Host } from "./hosts.js" */
/** @import { Job } from "./processes.js" */

const languages = allLanguages.filter((language) => process.env.STEPS_LANGUAGES?.includes(language) ?? true);
const cluster = await startCluster({ single: true });
const commands = buildHosts(cluster.dir, languages);
const hosts = languages.flatMap((language) => /** @type {Host[]} */ ([language, `old ${language}`]));
const stage = { urls: cluster.urls, processes: new Processes(commands, cluster.urls) };
after(() => stage.processes.stop().then(cluster.stop));

const messages = [{ id: "u", role: "user", content: "Hello" }];

/**
 * Returns the names in each input and first input that the hosts of a job have got.
 * @param {Job} job
 */
const fieldsSeen = (job) =>
  job
    .all("got", "inputs")
    .flatMap(({ value }) => /** @type {object[]} */ (value).map((input) => Object.keys(input).sort().join()));
const sent = "forwardedProps,messages";

/** @type {Record<string, (office: Office) => Promise<void>>} */
const scenarios = {
  async "a claim and a takeover"(office) {
    const first = office.serve();
    const { run, job } = await office.ask([inputs, step("work")]);
    await job.message("gate", "work");
    await cutOff(first);
    await run.free((await run.read()).epoch);
    const second = office.serve();
    await job.until("the second host", () => job.all("got", "inputs").length === 2);
    job.openAll();
    await run.ended("completed");
    await stop(second);
    assert.deepEqual(fieldsSeen(job), Array(4).fill(sent));
  },

  async "an input that is too large for a claim"(office) {
    const host = office.serve();
    const { run, job } = await office.ask([inputs], { content: "word ".repeat(1 << 20) });
    await run.ended("completed");
    await stop(host);
    assert.deepEqual(fieldsSeen(job), [sent, sent]);
  },

  async "a retry, and its copy of a deferred child"(office) {
    const host = office.serve();
    const child = office.child([inputs]);
    const { run, job } = await office.ask([
      inputs,
      defer("later", { input: { ...child.input, messages } }, { on: ["completed"] }),
      uncaught(step("work")),
    ]);
    await job.fail("work");
    await run.ended("failed");
    job.openAll();
    await (await run.retry()).ended("completed");
    await child.job.message("got", "inputs");
    await stop(host);
    assert.deepEqual([...fieldsSeen(job), ...fieldsSeen(child.job)], Array(6).fill(sent));
  },

  async "a child"(office) {
    const host = office.serve();
    const { job, input } = office.child([inputs]);
    const { run } = await office.ask([call("child", { input: { ...input, messages } })]);
    await run.ended("completed");
    await stop(host);
    assert.deepEqual(fieldsSeen(job), [sent, sent]);
  },

  async "a resume"(office) {
    const host = office.serve();
    const { run, job } = await office.ask([step("ok", { asks: true })]);
    job.openAll();
    await run.ended("waiting");
    const resumed = await office.askIn(run.thread, [inputs], approval("ok"));
    await resumed.run.ended("completed");
    await stop(host);
    assert.deepEqual(fieldsSeen(resumed.job), [`${sent},resume`, sent]);
  },

  async "a message that an inbox takes, and one that waits for its turn"(office) {
    const { run, job } = await office.ask([inbox("news", 600_000), step("work")]);
    await office.say(run, "taken");
    const host = office.serve();
    await job.message("gate", "work");
    const queued = await office.say(run, "queued", {}, [inputs]);
    job.openAll();
    await queued.run.ended("completed");
    await stop(host);
    const [taken] = /** @type {object[]} */ (job.all("got", "news")[0].value);
    assert.deepEqual([Object.keys(taken).sort().join(), ...fieldsSeen(queued.job)], Array(3).fill(sent));
  },

  async "a schedule"(office) {
    const host = office.serve();
    const { job, input } = office.child([inputs]);
    const operator = new Thread(stage);
    const path = `/v1/schedules/${office.prefix}often`;
    await operator.send("PUT", path, { cron: "@every 1s", input: { ...input, messages } });
    await job.message("got", "inputs");
    await operator.send("DELETE", path);
    await stop(host);
    assert.deepEqual(fieldsSeen(job).slice(0, 2), [sent, sent]);
  },
};

describe("the input as it was sent", { concurrency: true }, () => {
  for (const host of hosts) {
    for (const [name, test] of Object.entries(scenarios))
      it(`${host}: ${name}`, () => play(stage, (thread) => test(new Office(thread, host))));
  }

  for (const [agent, root] of Object.entries({
    present: resolve(import.meta.dirname, "../.."),
    old: releaseFolder(),
  })) {
    it(
      `${agent} Python: a typed agent that forbids extra fields, also after a takeover`,
      { skip: !languages.includes("Python") },
      async (t) => {
        const ask = (/** @type {object} */ more) => new Thread(stage).ask({ agent, members: { messages, ...more } });
        const takenOver = await ask({});
        const { epoch } = await takenOver.thread.send("POST", `${takenOver.path}/lease`, { holder: "first", agent });
        await takenOver.thread.send(
          "POST",
          `${takenOver.path}/events`,
          { type: "CUSTOM", name: "begun", value: 1 },
          { "Run-Epoch": String(epoch) },
        );
        await takenOver.free(epoch);
        const { program, args, env } = strictHost(root);
        const host = spawn(program, [...args, agent, ...cluster.urls], {
          env: { ...process.env, ...env },
          stdio: "ignore",
        });
        t.after(() => kill(host));
        await takenOver.ended("completed");
        await (await ask({})).ended("completed");
        await (await ask({ threadId: "extra" })).ended("failed");
      },
    );
  }

  it("a repeated ask finds its run during an upgrade, also with the new package", repeatAsks);
});

/** @param {import("node:test").TestContext} t */
async function repeatAsks(t) {
  const mixed = await startCluster({ binary: releasedBinary() });
  t.after(mixed.stop);
  /** @type {(typeof runlog)[]} */
  const packages = [(await releasedPackage(mixed.dir)("index")).runlog];
  /** @type {Map<string, string>} */
  const runs = new Map();

  /**
   * Sends new keys first to each node with each package, and repeats all keys so far.
   * @param {string} phase
   */
  async function askEverywhere(phase) {
    const logs = mixed.urls.flatMap((url) => packages.map((open) => open(url)));
    const ask = async (/** @type {typeof logs[0]} */ log, /** @type {string} */ key) =>
      (await log.ask({ messages }, { threadId: key, key, keepWaiting: true })).runId;
    for (const [n, log] of logs.entries()) runs.set(`${phase}-${n}`, await ask(log, `${phase}-${n}`));
    for (const [key, runId] of runs)
      assert.deepEqual(
        await Promise.all(logs.map((log) => ask(log, key))),
        logs.map(() => runId),
      );
    await Promise.all(logs.map((log) => log.close()));
  }

  const operator = new Thread({ ...stage, urls: mixed.urls });
  /** @type {(level: number) => Promise<unknown>} */
  const reached = (level) =>
    until(`level ${level}`, async () => (await operator.send("GET", "/v1/cluster")).level === level);
  await reached(releasedLevel());
  await askEverywhere("old");
  await mixed.replace(1, provideBinary(), []);
  await askEverywhere("mixed");
  for (const node of [2, 3]) await mixed.replace(node, provideBinary(), []);
  await reached(packageLevel);
  packages.push(runlog);
  await askEverywhere("new");
  assert.equal((await operator.send("GET", "/v1/runs?consistency=linearizable")).runs.length, runs.size);
  for (const runId of runs.values())
    assert.deepEqual(
      (await new Run(operator, runId).events()).map(({ input }) => input),
      [{ messages }],
    );
}
