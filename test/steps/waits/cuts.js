// Programs that wait, with a host that is killed after one of its writes. The conversation is as without the kill.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { random } from "../../../js/tests/stage.js";
import { Office, stop } from "../office.js";
import { play } from "../play.js";
import { call, fail, inbox, model, nap, parallel, returns, step, tool } from "../program.js";
import { hourMs } from "./sleeps.js";

/**
 * @import { Host } from "../hosts.js"
 * @import { Asked } from "../office.js"
 * @import { Stage } from "../play.js"
 * @typedef {(office: Office) => Promise<Asked & { check?: () => Promise<void> }>} Scenario creates a run. `check`
 *   begins with the first host
 */

/** After how many of its writes a host is killed, unless all are asked for. */
const sample = 4;

/** @type {Record<string, Scenario>} */
export const cuts = {
  sleeps: (office) =>
    office.ask([
      model("a"),
      nap("top", 50),
      step("outer", { inner: [nap("inner", 50)] }),
      parallel([nap("x", 80)], [nap("y", 20)]),
      model("b"),
    ]),

  async messages(office) {
    const { run, job } = await office.ask([
      model("a"),
      inbox("queued"),
      model("b"),
      inbox("awaited", hourMs),
      inbox("empty"),
      model("c"),
    ]);
    const queued = [await office.say(run, "one"), await office.say(run, "two")];
    const check = async () => {
      await run.recorded("begin", "awaited#1");
      await run.asleep("message");
      queued.push(await office.say(run, "three"));
      await run.ended("completed");
      for (const other of queued)
        assert.deepEqual([(await other.run.read()).takenBy, other.job.messages], [run.id, []]);
    };
    return { run, job, check };
  },

  async children(office) {
    const limit = { key: office.prefix, max: 1 };
    const children = [
      office.child([step("work"), returns("first")]),
      office.child([fail]),
      office.child([returns({ third: true })]),
    ];
    children[0].job.openAll();
    const { run, job } = await office.ask(
      [
        parallel([call("a", children[0])], [call("b", children[1])]),
        model("plan", "t"),
        tool("t", { inner: [call("c", children[2], { limit })] }),
      ],
      { limit },
    );
    const check = async () => {
      await run.ended("completed");
      assert.equal((await run.children()).length, 3);
      assert.deepEqual(
        [(await job.message("got", "a")).value, (await job.message("got", "c")).value],
        ["first", { third: true }],
      );
    };
    return { run, job, check };
  },

  async retries(office) {
    const inner = [step("good"), step("bad", { fails: true }), nap("nap", 10)];
    const { run, job } = await office.ask([
      model("plan", "t"),
      tool("t", { speaks: true, fails: true, inner, retry: { attempts: 3, delayMs: 20 } }),
      model("answer"),
    ]);
    const check = async () => {
      await run.ended("completed");
      const records = await run.records();
      const count = (/** @type {string} */ kind, /** @type {string} */ name) =>
        records.filter((record) => record[kind] === name).length;
      assert.deepEqual(
        [count("retry", "tool:t#1"), count("step", "tool:t#1/good#1"), count("step", "tool:t#1/bad#1")],
        [2, 1, 3],
      );
    };
    return { run, job, check };
  },
};

/**
 * Plays a scenario without a kill, and then with one after each write.
 * @param {Stage} stage
 * @param {import("./cutter.js").Cutter} cutter
 * @param {Scenario} scenario
 * @param {Host} first
 * @param {Host} later
 * @param {number} [seed] chooses a few of the writes
 */
export async function playCuts(stage, cutter, scenario, first, later, seed) {
  const cutAfter = (/** @type {number} */ last) => playCut(stage, cutter, scenario, first, later, last);
  const { writes, conversation } = await cutAfter(Infinity);
  assert.ok(writes >= 6, "the cutter sees the writes");
  const next = random(seed ?? 0);
  const points =
    seed === undefined
      ? Array.from({ length: writes }, (_, n) => n + 1)
      : Array.from({ length: sample }, (_, n) => 1 + Math.floor(((n + next()) * writes) / sample));
  await Promise.all(
    points.map(async (last) =>
      assert.deepEqual((await cutAfter(last)).conversation, conversation, `killed after write ${last}`),
    ),
  );
}

/**
 * @param {Stage} stage
 * @param {import("./cutter.js").Cutter} cutter
 * @param {Scenario} scenario
 * @param {Host} first
 * @param {Host} later
 * @param {number} last
 */
async function playCut(stage, cutter, scenario, first, later, last) {
  const result = { writes: 0, conversation: [""] };
  await play(stage, async (thread) => {
    const office = new Office(thread, first);
    const { run, job, check } = await scenario(office);
    job.openAll();
    const cut = new EventEmitter();
    const line = cutter.connect(office.prefix, last, () => cut.emit("cut"));
    const dying = office.serve({}, "cut");
    const ended = Promise.all([run.ended("completed"), check?.()]);
    await Promise.race([once(cut, "cut"), ended]).finally(() => dying.process.kill(dying));

    const host = office.serve({}, "lives", later);
    do await freeRuns(run, line.holder);
    while (!(await Promise.race([ended, sleep(200)])));
    await stop(host);
    await checkSteps({ run, job });
    // A function that was cut off says something else when it runs again, and Python has another name for errors.
    const conversation = (await run.messages()).map(
      ({ role, content = "" }) => `${role}: ${content.replace(/ \d+|Runtime/g, "")}`,
    );
    Object.assign(result, { writes: line.writes, conversation });
  }).catch((error) => assert.fail(`killed after write ${last}: ${error.message}`));
  return result;
}

/**
 * Ends the leases of a dead host. Its last claim can get a run even after its death.
 * @param {import("../play.js").Run} parent
 * @param {string | undefined} holder
 */
async function freeRuns(parent, holder) {
  for (const run of [parent, ...(await parent.children())]) {
    const { lease, epoch, ended } = await run.read();
    // A write that was on its way can end the lease first.
    if (!ended && lease?.state === "held" && lease.holder === holder) await run.free(epoch).catch(() => {});
  }
}

/**
 * Checks that each step has one key and one outcome, and that each wait has begun once.
 * @param {Asked} asked
 */
async function checkSteps({ run, job }) {
  const records = await run.records();
  const results = records.flatMap(({ step }) => (step && !step.includes("bad") ? step : []));
  assert.equal(new Set(results).size, results.length);
  const waits = records.flatMap(({ begin, until }) => (begin && until ? begin : []));
  assert.equal(new Set(waits).size, waits.length);
  for (const label of new Set(job.messages.map((message) => message.label).filter(Boolean))) {
    assert.ok(new Set(job.all("began", label).map(({ key }) => key)).size <= 1, `the key of ${label}`);
    if (label !== "bad")
      assert.ok(
        new Set(job.all("got", label).map(({ value, error }) => JSON.stringify([value, error]))).size <= 1,
        `the outcome of ${label}`,
      );
  }
}
