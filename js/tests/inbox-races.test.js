// An inbox takes a message only if the agent would hear it. So beside other steps, it needs a signal.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { runlog } from "../index.js";
import { crashTest } from "../testing.js";
import { recordsOf } from "./hosts.js";
import { oldThreads, restoreThread } from "./old-runs.js";
import { startCluster, until } from "./stage.js";

/**
 * @typedef {import("../index.js").RecordContext} Run
 * @typedef {Object} Script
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

const stop = { messages: [{ id: "m", role: "user", content: "No, stop" }] };
const wrapped = async (/** @type {() => Promise<unknown>} */ wait) => ({ value: await wait() });
const quick = (/** @type {Run} */ run) => run.step("quick", () => 1);

/**
 * Lets an async function listen until another one ends.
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
  "Promise.all with a signal": (run, { nap, say }) =>
    Promise.all([run.inbox("inbox", { signal: run.signal }), nap().then(say)]),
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
    message = await log.ask(stop, { threadId: runId, onBusy: "enqueue" });
    await until("the host has seen the message", () => offered);
  };
  const host = (/** @type {() => unknown} */ say, /** @type {AbortSignal | undefined} */ signal) =>
    log.record(
      (run) =>
        agent(run, {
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

for (const moves of [false, true]) {
  describe(moves ? "on a later host" : "on the first host", { concurrency: true }, () => {
    for (const [name, agent] of Object.entries(hearing))
      it(`a message reaches ${name}`, async () =>
        assert.deepEqual(await play(agent, moves), ["completed", true, true]));
  });
}

describe("an inbox that waits without a signal", { concurrency: true }, () => {
  const hourMs = 3_600_000;
  const needsSignal = /^TypeError: runlog: the inbox .*inbox#1 waits beside the step .*option signal.*run\.signal/;
  /** @typedef {import("../index.js").StepRunner} Runner */
  const inbox = (/** @type {Runner} */ run, waitMs = hourMs) => run.inbox("inbox", { waitMs });
  const child = (/** @type {Runner} */ run) => run.call("child", {}, { agent: "nobody" });
  const work = (/** @type {Runner} */ run) => run.step("work", () => assert.fail("the step has run"));

  /**
   * Returns the outcome of a run behind which a message is queued, and whether the run has taken that.
   * @param {(run: Run) => Promise<unknown>} agent
   */
  async function withMessage(agent) {
    const log = runlog(cluster.urls);
    const { runId, threadId } = await log.ask({});
    const message = await log.ask(stop, { threadId, onBusy: "enqueue" });
    const outcome = await (await log.record(agent, { runId })).done;
    return { ...outcome, isTaken: (await log.run(message.runId))?.takenBy !== undefined };
  }

  /** @type {Record<string, (run: Run) => Promise<unknown>>} */
  const mistakes = {
    "before a sleep": (run) => Promise.race([inbox(run), run.sleep("night", hourMs)]),
    "after a sleep": (run) => Promise.race([run.sleep("night", hourMs), inbox(run)]),
    "before a step": (run) => Promise.all([inbox(run, 1), work(run)]),
    "after a step": (run) => Promise.all([work(run), inbox(run, 1)]),
    "before a child": (run) => Promise.race([inbox(run, 1), child(run)]),
    "for long after a child": (run) => Promise.race([child(run), inbox(run, 5001)]),
    "beside an inbox with a signal": (run) => Promise.race([run.inbox("other", { signal: run.signal }), inbox(run)]),
    "inside a step that is retried": (run) =>
      run.step("outer", (step) => Promise.race([inbox(step), work(step)]), { retry: { attempts: 2, delayMs: hourMs } }),
    "in an agent that catches the error": (run) => Promise.race([inbox(run), work(run)]).catch(() => work(run)),
  };
  for (const [name, agent] of Object.entries(mistakes))
    it(`fails the run and takes nothing ${name}`, async () => {
      const { status, error, isTaken } = await withMessage(agent);
      assert.match(String(error), needsSignal);
      assert.deepEqual([status, isTaken], ["failed", false]);
    });

  /** @type {Record<string, (run: Run) => Promise<unknown>>} */
  const allowed = {
    "after other steps have ended": (run) => Promise.all([quick(run), run.sleep("nap", 1)]).then(() => inbox(run)),
    "after an inbox was aborted": (run) => run.inbox("other", { signal: AbortSignal.abort() }).catch(() => inbox(run)),
    "in a step of its own": (run) => Promise.race([run.step("outer", inbox), run.sleep("night", hourMs)]),
    "if it does not wait": (run) => Promise.all([quick(run), inbox(run, 0), run.sleep("nap", 1)]),
    "if it polls beside a child": (run) => (void child(run), inbox(run, 5000)),
  };
  for (const [name, agent] of Object.entries(allowed))
    it(`takes a message ${name}`, async () => {
      const { error, result, isTaken } = await withMessage(agent);
      assert.deepEqual([error, isTaken], [undefined, true]);
      assert.match(JSON.stringify(result), /No, stop/);
    });

  it("leaves a message to the next inbox if it polls, and a child has ended", async (t) => {
    const log = runlog(cluster.urls);
    const agent = crypto.randomUUID();
    t.after(() => log.close());
    void log.serve(() => "done", { agent: `${agent}-child` });
    void log.serve(
      async (run) => {
        const waits = [run.call("child", {}, { agent: `${agent}-child` }), inbox(run, 5000)];
        await waits[0];
        await log.ask(stop, { threadId: run.threadId, agent, onBusy: "enqueue", key: run.runId });
        return [await waits[1], await inbox(run)].map((inputs) => /** @type {unknown[]} */ (inputs).length);
      },
      { agent, result: true },
    );
    assert.deepEqual(await log.result((await log.ask({}, { agent })).runId), [0, 1]);
  });

  describe("in a run of level 18", () => {
    /**
     * Restores a run whose host has paid, has played a race, and has left in the step after it.
     * @param {string} name
     */
    async function racedEarlier(name) {
      const log = runlog(cluster.urls);
      const old = oldThreads("inbox-races-18")[name];
      const runId = await restoreThread(cluster, old);
      const message = old.runs[0].takes?.[0] ?? (await log.ask(stop, { threadId: old.threadId, onBusy: "enqueue" }));
      /** @type {string[]} */
      const effects = [];
      /** @type {(hasSignal: boolean) => (run: Run) => Promise<unknown>} */
      const agent = (hasSignal) => async (run) => {
        const over = new AbortController();
        const signal = hasSignal ? over.signal : undefined;
        await run.step("pay", () => effects.push("pay"));
        const first = await Promise.race([run.inbox("inbox", { waitMs: hourMs, signal }), run.sleep("nap", hourMs)]);
        over.abort();
        return run.step("last", () => effects.push("last")).then(() => first?.length ?? 0);
      };
      /** @type {(runId: string, hasSignal?: boolean) => Promise<import("../index.js").Outcome>} */
      const host = async (runId, hasSignal = false) => (await log.record(agent(hasSignal), { runId })).done;
      return { log, runId, host, effects, takenBy: async () => (await log.run(message.runId))?.takenBy };
    }

    it("is replayed if it has its result", async () => {
      const { runId, host, effects, takenBy } = await racedEarlier("an inbox that has won a race");
      const { status, result } = await host(runId);
      assert.deepEqual([status, result, effects, await takenBy()], ["completed", 1, ["last"], runId]);
    });

    it("fails the run if it is still open, and a retry with a signal continues", async () => {
      const { log, runId, host, effects, takenBy } = await racedEarlier("an inbox that has lost a race");
      assert.match(String((await host(runId)).error), needsSignal);
      assert.deepEqual([effects, await takenBy()], [[], undefined]);

      // The queued message would be the next turn, which the retry must pass.
      const retry = await log.retry(runId, { force: true });
      const { status, result } = await host(retry.runId, true);
      assert.deepEqual([status, result, effects], ["completed", 0, ["last"]]);
    });
  });
});

describe("an inbox whose signal aborts", { concurrency: true }, () => {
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
