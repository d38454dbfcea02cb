// Runs that wake often: callers of many children, slow replays, and the endless agent of the manual.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { runlog } from "../index.js";
import { turn } from "../src/platform/timers.js";
import { StepHistory } from "../src/records/step-history.js";
import { warnIfReplayIsSlow } from "../src/steps/slow-replay-warning.js";
import { blocksOf } from "./manual.js";
import { startCluster, until } from "./stage.js";

/** @typedef {import("../index.js").ServeContext} Context */

/** @type {import("./stage.js").Cluster} */
let cluster;
before(async () => void (cluster = await startCluster({ single: true })));
after(() => cluster.stop());

/** @param {import("node:test").TestContext} t */
function clientOf(t) {
  const log = runlog(cluster.urls, { leaseMs: 600_000, takeoverMs: 600_000 });
  t.after(() => log.close());
  return log;
}

/**
 * Starts an agent that has woken once after some steps, and then goes on with `rest`. A child ends when the test says
 * so.
 * @param {import("node:test").TestContext} t
 * @param {number} steps
 * @param {(run: Context) => unknown} rest
 * @param {import("../index.js").ServeOptions} [options]
 */
async function calling(t, steps, rest, options) {
  const log = clientOf(t);
  const host = clientOf(t);
  const threadId = crypto.randomUUID();
  const { runId } = await log.ask({}, { threadId });
  /** @type {Map<string, (value: unknown) => void>} */
  const children = new Map();
  void log.serve((run) => new Promise((resolve) => children.set(run.input.name, resolve)), {
    prefix: threadId,
    agent: "child",
  });
  void host.serve(
    async (run) => {
      await Promise.all(Array.from({ length: steps }, () => run.sleep("prepare", 0)));
      await child(run, "first");
      return rest(run);
    },
    { prefix: threadId, result: true, onEnd() {}, ...options },
  );
  const end = async (/** @type {string} */ name) => (await until(`the child ${name}`, () => children.get(name)))(name);
  const released = (/** @type {number} */ epoch) =>
    until("the release", async () => {
      const run = await log.run(runId);
      return run?.epoch === epoch && run.wait?.for === "calls";
    });
  await released(1);
  await end("first");
  return { log, host, runId, children, end, released };
}

/**
 * @param {Context} run
 * @param {string} name
 */
const child = (run, name) => run.call(name, { name }, { agent: "child" });

describe("a caller", { concurrency: true }, () => {
  it("stays on its host after a large replay, and gets the first result of a race", async (t) => {
    const { log, runId, end } = await calling(t, 50, async (run) => [
      await child(run, "a"),
      await Promise.race([child(run, "b"), child(run, "c")]),
    ]);
    await end("a");
    await end("c");
    assert.deepEqual(await log.result(runId), ["a", "c"]);
    assert.equal((await log.run(runId))?.epoch, 2);
  });

  it("leaves after a small replay", async (t) =>
    void (await (await calling(t, 5, (run) => child(run, "a"))).released(2)));

  it("leaves a host that ends when it is idle", async (t) =>
    void (await (await calling(t, 50, (run) => child(run, "a"), { idleMs: 600_000 })).released(2)));

  it("leaves a host that drains, and still waits for its child", async (t) => {
    const { host, children, released } = await calling(t, 50, (run) => child(run, "a"));
    await until("the child", () => children.has("a"));
    await host.drain();
    await released(2);
  });
});

describe("a long run", { concurrency: true }, () => {
  it("gets one warning if its replay is slow", async (t) => {
    const warn = t.mock.method(console, "warn", () => {});
    const log = clientOf(t);
    const threadId = crypto.randomUUID();
    const { runId } = await log.ask({}, { threadId });
    void log.serve(
      async (run) => {
        if (run.takenOver) await sleep(1010);
        await Promise.all(Array.from({ length: 99 }, () => run.step("work", () => null)));
        await run.inbox("mail", { waitMs: Infinity });
      },
      { prefix: threadId },
    );
    await until("the release", async () => (await log.run(runId))?.wait?.for === "message");
    await log.ask({}, { threadId, onBusy: "enqueue" });
    await log.result(runId);
    warnIfReplayIsSlow(runId, 100, 5000);
    warnIfReplayIsSlow("quick", 100, 999);
    warnIfReplayIsSlow("short", 99, 5000);
    const texts = warn.mock.calls.map(({ arguments: [text] }) => String(text));
    const warnings = texts.filter((text) => / run (quick|short) /.test(text) || text.includes(runId));
    assert.equal(warnings.length, 1);
    assert.match(warnings[0], /took [\d.]+ s for 100 steps.*Continue in a new run/);
  });

  it("continues in a new run as the manual says, and loses no message, also if its host stops at the handover", async (t) => {
    const { code = "" } =
      blocksOf("docs/howto/queues.md", cluster.urls).find(({ code }) => code.includes("handOver")) ?? {};
    const log = clientOf(t);
    const threadId = crypto.randomUUID();
    let sent = 0;
    let handovers = 0;
    const send = () =>
      log.ask(
        { messages: [{ id: `m${sent}`, role: "user", content: String(sent++) }] },
        { threadId, agent: "assistant", onBusy: "enqueue" },
      );
    /**
     * The memory after the newest message.
     * @type {number[]}
     */
    let heard = [];
    const answer = (/** @type {any[]} */ [{ content }], /** @type {{ all?: number[] }} */ { all = [] }) => ({
      all: (heard = [...all, Number(content)]),
    });

    const startHost = () => {
      const host = clientOf(t);
      const stop = new AbortController();
      /**
       * Messages come directly before and after the memory. The first handover finds a full queue. Two hosts stop in
       * theirs.
       */
      const ask = async (/** @type {object} */ input, /** @type {object} */ options) => {
        const number = ++handovers;
        const crash = () => (stop.abort(), startHost(), new Promise(() => {}));
        await Promise.all(Array.from({ length: number === 1 ? 100 : 1 }, send));
        if (number === 2) await crash();
        const created = await host.ask(input, options);
        await send();
        if (number === 3) await crash();
        return created;
      };
      const serve = (/** @type {any} */ agent, /** @type {object} */ options) =>
        host.serve(agent, { ...options, signal: stop.signal });
      new Function("log", "answer", code.replace("round >= 500", "memory.all.length < 108"))({ ask, serve }, answer);
    };
    await send();
    startHost();
    await until("the last message", () => heard.length >= 108);
    assert.deepEqual(
      heard.toSorted((a, b) => a - b),
      Array.from({ length: sent }, (_, n) => n),
    );
    assert.deepEqual(heard.slice(101), [101, 102, 103, 104, 105, 106, 107]);
  });
});

describe("a long replay", () => {
  it("gives reactions, ticks and earlier turns their time before each result, and does not block the event loop", async (t) => {
    const log = clientOf(t);
    const threadId = crypto.randomUUID();
    const { runId } = await log.ask({}, { threadId });
    const tick = () => new Promise((resolve) => process.nextTick(resolve));
    void log.serve(
      async (run) => {
        let reactions = 0;
        let late = 0;
        let hasYielded = false;
        for (let round = 1; round <= 60; round++) {
          if (round === 20) setImmediate(() => (hasYielded = true));
          void (round === 10 ? turn() : tick().then(tick).then(tick)).then(() => reactions++);
          await run.step("work", () => {});
          if (reactions !== round) late++;
        }
        const seen = { late, hasYielded };
        await run.inbox("mail", { waitMs: Infinity });
        return seen;
      },
      { prefix: threadId, result: true },
    );
    await until("the release", async () => (await log.run(runId))?.wait?.for === "message");
    await log.ask({}, { threadId, onBusy: "enqueue" });
    assert.deepEqual(await log.result(runId), { late: 0, hasYielded: true });
  });

  it("takes a joined row as a begin and an outcome", () => {
    const [apart, joined] = [
      [{ record: { begin: "a#1" } }, { record: { step: "a#1" } }],
      [{ record: { step: "a#1" }, joined: true }],
    ].map((rows) => {
      const past = new StepHistory();
      for (const row of [...rows, { record: { cancelled: "a#1" } }]) past.add({ ...row, epoch: 1, time: 0 });
      return [
        past.attemptsOf("a#1"),
        past.isCutOff("a#1"),
        past.records,
        past.recordsIn("").map(({ record }) => record),
      ];
    });
    assert.deepEqual(joined, apart);
  });
});
