// An inbox takes a message only if the agent would hear it, however the agent combines its promises.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { runlog } from "../index.js";
import { crashTest } from "../testing.js";
import { recordsOf } from "./hosts.js";
import { startCluster, until } from "./stage.js";

/**
 * @typedef {import("../index.js").RecordContext} Run
 * @typedef {Object} Script
 * @property {() => Promise<any>} inbox
 * @property {() => Promise<unknown>} nap
 * @property {() => Promise<unknown>} say a step during which a message comes. It ends when the host has decided about
 *   it
 * @typedef {(run: Run, script: Script) => Promise<unknown>} Agent
 */

/** @type {import("./stage.js").Cluster} */
let cluster;
const alive = setInterval(() => {}, 1000);
before(async () => (cluster = await startCluster({ single: true })));
after(async () => {
  clearInterval(alive);
  await cluster.stop();
});

const wrapped = async (/** @type {() => Promise<unknown>} */ wait) => ({ value: await wait() });
const tagged = (/** @type {Promise<unknown>} */ step) => step.then((value) => ({ value })).catch(assert.ifError);
const quick = (/** @type {Run} */ run) => run.step("quick", () => 1);

/**
 * Lets an async function listen until another one ends. No guess sees that race.
 * @param {Run} run
 * @param {() => Promise<unknown>} work
 */
function raced(run, work) {
  const over = new AbortController();
  return Promise.race([wrapped(() => run.inbox("inbox", { signal: over.signal })), wrapped(work)]).finally(() =>
    over.abort(),
  );
}

/**
 * Agents that go on without their inbox.
 * @type {Record<string, Agent>}
 */
const deaf = {
  "a race with a sleep": (_, { inbox, nap, say }) => Promise.race([inbox(), nap()]).then(say),
  "Promise.any with a step": (run, { inbox, say }) => Promise.any([quick(run), inbox()]).then(say),
  "a race of tagged promises": (run, { inbox, say }) => Promise.race([tagged(quick(run)), tagged(inbox())]).then(say),
  "a race with an async function": (run, { inbox, say }) =>
    Promise.race([inbox(), wrapped(() => quick(run).then(() => quick(run)))]).then(say),
  "a race of async functions": (_, { inbox, nap, say }) => Promise.race([wrapped(inbox), wrapped(nap)]).then(say),
  "a race of an async function with a step": (run, { inbox, say }) =>
    Promise.race([wrapped(inbox), tagged(quick(run))]).then(say),
  "a race of an inbox that has a catch": (run, { inbox, say }) => {
    const open = inbox();
    open.catch(() => {});
    return Promise.race([quick(run), open]).then(say);
  },
  "a race by hand": (run, { inbox, say }) =>
    new Promise((resolve, reject) => [inbox(), quick(run)].forEach((step) => step.then(resolve, reject))).then(say),
  "a Promise.all that has failed": (run, { inbox, say }) =>
    Promise.all([inbox(), run.step("fails", () => assert.fail())]).catch(say),
};

/**
 * Agents that get the message, and return something that has it.
 * @type {Record<string, Agent>}
 */
const hearing = {
  async "a listener with a signal beside a pause and steps"(run, { nap, say }) {
    let heard;
    void wrapped(() => run.inbox("inbox", { signal: run.signal })).then(
      (inputs) => (heard = inputs),
      () => {},
    );
    for (await nap().then(say); !heard;) await quick(run);
    return heard;
  },
  async "a loser whose signal has not aborted"(run, { nap, say }) {
    const open = run.inbox("inbox", { signal: run.signal });
    await Promise.race([open, nap()]).then(say);
    await run.step("after", () => open);
    return open;
  },
  "a race with a signal": (run, { nap, say }) =>
    raced(run, () =>
      nap()
        .then(say)
        .then(() => run.sleep("night", 3_600_000)),
    ),
  async "a loser that is awaited again"(_, { inbox, nap, say }) {
    const open = inbox();
    await Promise.race([open, nap()]).then(say);
    return await open;
  },
  async "a loser in another race"(run, { inbox, nap, say }) {
    const open = tagged(inbox());
    await Promise.race([open, nap()]).then(say);
    return Promise.race([open, run.sleep("night", 3_600_000)]);
  },
  "a new inbox after a loser": (_, { inbox, nap, say }) => Promise.race([inbox(), nap()]).then(say).then(inbox),
  async "a new async function after a loser"(_, { inbox, nap, say }) {
    await Promise.race([wrapped(inbox), wrapped(nap)]);
    return (await Promise.all([wrapped(inbox), say()]))[0];
  },
  "Promise.all": (_, { inbox, nap, say }) => Promise.all([inbox(), nap().then(say)]),
  "Promise.all of async functions": (_, { inbox, nap, say }) => Promise.all([wrapped(inbox), wrapped(nap).then(say)]),
  "a race with a function that is not done": (run, { inbox, nap, say }) =>
    Promise.race([
      inbox(),
      wrapped(() =>
        nap()
          .then(say)
          .then(() => run.sleep("night", 3_600_000)),
      ),
    ]),
  async "a listener"(run, { inbox, nap, say }) {
    let heard;
    void inbox().then((inputs) => (heard = inputs));
    for (await nap().then(say); !heard;) await quick(run);
    return heard;
  },
  async "an async listener beside a loop with another wait"(run, { inbox, nap, say }) {
    let heard;
    void wrapped(inbox).then((inputs) => (heard = inputs));
    for (await nap().then(say); !heard;) await run.sleep("tick", 1);
    return heard;
  },
  async "an async listener beside a loop of races"(run, { inbox, say }) {
    let heard;
    void wrapped(inbox).then((inputs) => (heard = inputs));
    for (await Promise.race([quick(run)]).then(say); !heard;) await Promise.race([quick(run)]);
    return heard;
  },
  async "an async listener beside a loop"(_, { inbox, nap, say }) {
    let heard;
    void wrapped(inbox).then((inputs) => (heard = inputs));
    for (await nap().then(say); !heard;) await nap();
    return heard;
  },
};

/**
 * Returns whether the result has the message, and whether the run has taken it.
 * @param {Agent} agent
 * @param {boolean} moves whether another host continues before the message comes
 */
async function play(agent, moves) {
  const runId = crypto.randomUUID();
  const release = new AbortController();
  let offered = false;
  const log = runlog(cluster.urls, {
    leaseMs: 600_000,
    async fetch(url, init) {
      const answer = await fetch(url, init);
      if (!String(url).endsWith("/inbox")) return answer;
      const body = await answer.json();
      return Object.assign(answer, { text: async () => ((offered ||= body.inputs?.length > 0), JSON.stringify(body)) });
    },
  });
  /** @type {{ runId: string } | undefined} */
  let message;
  const send = async () => {
    message = await log.ask(
      { messages: [{ id: "m", role: "user", content: "No, stop" }] },
      { threadId: runId, onBusy: "enqueue" },
    );
    await until("the host has seen the message", () => offered);
  };
  const host = (/** @type {() => unknown} */ say, /** @type {AbortSignal | undefined} */ signal) =>
    log.record(
      (run) =>
        agent(run, {
          inbox: () => run.inbox("inbox", { waitMs: Infinity }),
          nap: () => run.sleep("nap", 1),
          say: () => run.step("say", say),
        }),
      { runId, signal },
    );
  if (moves) await (await host(() => release.abort(), release.signal)).done;
  const { status, result } = await (await host(send, undefined)).done;
  return [
    status,
    String(JSON.stringify(result)).includes("No, stop"),
    (await log.run(String(message?.runId)))?.takenBy === runId,
  ];
}

it("the host warns when an inbox without a signal holds a message back", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  await play(hearing["a listener with a signal beside a pause and steps"], false);
  assert.equal(warn.mock.callCount(), 0);
  await play(deaf["a race of async functions"], false);
  assert.match(String(warn.mock.calls[0].arguments), /holds a message back.*signal/);
});

for (const moves of [false, true]) {
  describe(moves ? "on a later host" : "on the first host", { concurrency: true }, () => {
    for (const [name, agent] of Object.entries(deaf))
      it(`a message stays queued after ${name}`, async () =>
        assert.deepEqual(await play(agent, moves), ["completed", false, false]));
    for (const [name, agent] of Object.entries(hearing))
      it(`a message reaches ${name}`, async () =>
        assert.deepEqual(await play(agent, moves), ["completed", true, true]));
  });
}

describe("an inbox whose signal aborts", { concurrency: true }, () => {
  const stop = { messages: [{ id: "m", role: "user", content: "No, stop" }] };
  const isCancelled = async (/** @type {string} */ runId) =>
    (await recordsOf(cluster.urls[0], runId)).some(({ cancelled }) => cancelled === "inbox#1");

  /** @param {(run: Run, log: import("../index.js").Runlog) => Promise<unknown>} agent */
  async function hosted(agent, runId = crypto.randomUUID()) {
    const log = runlog(cluster.urls, { leaseMs: 600_000 });
    return (await log.record((run) => agent(run, log), { runId, threadId: runId })).done;
  }

  it("leaves later messages to the next inbox", async () => {
    const { result } = await hosted(async (run, log) => {
      await raced(run, () => quick(run));
      await run.step("say", () =>
        log
          .ask(stop, { threadId: run.threadId, onBusy: "enqueue" })
          .then(() => until("the log has the abort", () => isCancelled(run.runId))),
      );
      await assert.rejects(run.inbox("aborted before", { signal: AbortSignal.abort(new RangeError()) }), RangeError);
      return (await run.inbox("next")).length;
    });
    assert.equal(result, 1);
  });

  it("either returns a message or leaves it, at each moment of taking it", async () => {
    const outcomes = new Set();
    for (let turns = 0; !outcomes.has("1,0"); turns += 1 + (turns >> 2)) {
      const { result } = await hosted(async (run, log) => {
        await run.step("say", () => log.ask(stop, { threadId: run.threadId, onBusy: "enqueue" }));
        const over = new AbortController();
        const first = run.inbox("inbox", { signal: over.signal }).catch(() => []);
        for (let n = 0; n < turns; n++) await setImmediate();
        over.abort();
        return `${(await first).length},${(await run.inbox("next")).length}`;
      });
      assert.match(String(result), /^(0,1|1,0)$/);
      outcomes.add(result);
    }
    assert.equal(outcomes.size, 2);
  });

  it("rejects at the same point after each crash", async () => {
    const { points } = await crashTest(() => async (run) => {
      const over = new AbortController();
      const say = (/** @type {string} */ text) => run.step("say", () => text);
      const listening = run.inbox("inbox", { signal: over.signal }).catch((reason) => say(reason));
      await run.sleep("night", 3_600_000);
      over.abort("over");
      return Promise.all([
        listening,
        say("one").then(() => say("two")),
        run.inbox("short", { signal: run.signal, waitMs: 1 }),
      ]);
    });
    assert.ok(points > 10);
  });

  it("rejects on a later host that lacks the cause of the abort", async () => {
    const runId = crypto.randomUUID();
    await hosted(async (run, log) => {
      await run
        .inbox("inbox", { signal: AbortSignal.abort() })
        .catch(() => until("the log has the abort", () => isCancelled(runId)));
      await log.close();
    }, runId);
    assert.equal(
      (await hosted((run) => run.inbox("inbox", { signal: run.signal }).catch(({ name }) => name), runId)).result,
      "AbortError",
    );
  });

  it("listens again in the next attempt of its step, and in a retry of its run", async (t) => {
    const log = runlog(cluster.urls);
    const agent = crypto.randomUUID();
    t.after(() => log.close());
    /** @type {(run: Run, fails: boolean) => Promise<unknown>} */
    const attempt = (run, fails) =>
      raced(run, () =>
        run.step("work", async () => {
          assert.ok(!fails);
          const { runId } = await log.ask(stop, { threadId: run.threadId, agent, onBusy: "enqueue" });
          await log.result(runId);
        }),
      ).finally(
        () =>
          fails &&
          until("the log has the abort", async () =>
            (await recordsOf(cluster.urls[0], run.runId)).some(({ cancelled }) => cancelled),
          ),
      );
    const inStep = (/** @type {Run} */ run) =>
      run.step("outer", (step) => attempt(run, step.attempt === 1), { retry: { attempts: 2, delayMs: 1 } });
    void log.serve((run) => (run.input.inStep ? inStep(run) : attempt(run, !run.retryOf)), {
      agent,
      result: true,
      onEnd() {},
    });
    const [stepped, failed] = await Promise.all([true, false].map((inStep) => log.ask({ inStep }, { agent })));
    await assert.rejects(log.result(failed.runId));
    for (const { runId } of [stepped, await log.retry(failed.runId)])
      assert.match(JSON.stringify(await log.result(runId)), /No, stop/);
  });
});

it("a run that only listens is released with a warning, and wakes for a message", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const log = runlog(cluster.urls);
  const agent = crypto.randomUUID();
  t.after(() => log.close());
  void log.serve(
    async (run) => [
      await run.inbox("short", { signal: AbortSignal.timeout(100) }).catch(() => "aborted"),
      (await run.inbox("long", { signal: run.signal })).length,
    ],
    { agent, result: true },
  );
  const { runId, threadId } = await log.ask({}, { agent });
  await until("the host warns", () =>
    warn.mock.calls.some((call) => String(call.arguments).includes("only an inbox with a signal")),
  );
  await log.ask({}, { agent, threadId, onBusy: "enqueue" });
  assert.deepEqual(await log.result(runId), ["aborted", 1]);
});
