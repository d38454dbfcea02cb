// What the package adds to the cluster's queues and claims. test/steps has the rules that hold in all languages.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { after, before, describe, it } from "node:test";
import { promisify } from "node:util";
import { runlog } from "../index.js";
import { recordsOf } from "./hosts.js";
import { refusal, startCluster, until } from "./stage.js";

/** @type {import("./stage.js").Cluster} */
let cluster;
/** @type {import("../index.js").Runlog} */
let log;
const alive = setInterval(() => {}, 1000);
before(async () => {
  cluster = await startCluster();
  log = runlog(cluster.urls, { takeoverMs: 600_000 });
});
after(async () => {
  clearInterval(alive);
  await cluster.stop();
});

/** @param {string} content */
const question = (content) => ({ messages: [{ id: crypto.randomUUID(), role: "user", content }] });

/** @param {import("../index.js").ServeContext} run */
const echo = (run) => run.step("echo", (step) => step.text(run.messages.map(({ content }) => content).join("|")));

/** @param {AbortSignal} signal */
const aborted = async (signal) => void (signal.aborted || (await once(signal, "abort")));

/** @param {string} runId */
const endOf = async (runId) =>
  ((await until(`the end of ${runId}`, () => log.run(runId).then((run) => run?.ended && run))) || undefined)?.status;

/** A promise that the test resolves. */
function gate() {
  let open = () => {};
  const opened = new Promise((resolve) => (open = () => resolve(undefined)));
  return { open, opened };
}

/**
 * Returns a client whose requests to a path pass through a function.
 * @param {string} path
 * @param {(body: any, send: () => Promise<Response>, init: RequestInit) => Promise<Response>} spy
 * @param {import("../index.js").Options} [options]
 */
const spied = (path, spy, options) =>
  runlog(cluster.urls, {
    ...options,
    fetch: (url, init = {}) =>
      new URL(String(url)).pathname.endsWith(path) && init.body
        ? spy(JSON.parse(String(init.body)), () => fetch(url, init), init)
        : fetch(url, init),
  });

describe("ask", () => {
  it("names the option that is wrong", async () => {
    /** @type {[any, RegExp][]} */
    const cases = [
      [{ agent: "" }, /agent must/],
      [{ agent: 7 }, /agent must/],
      [{ onBusy: "queue" }, /onBusy must.*not "queue"/],
      [{ startAt: new Date("never") }, /startAt must.*Invalid Date/],
      [{ startAt: "2030-01-01" }, /startAt must/],
      [{ startAt: NaN }, /startAt must/],
      [{ startAt: 60_000 }, /startAt must.*delay/],
      [{ limit: 3 }, /limit must/],
      [{ limit: { max: 1 } }, /limit.key must/],
      [{ limit: { key: "k" } }, /limit.max must/],
      [{ limit: { key: "k", max: 1.5 } }, /limit.max must/],
    ];
    for (const [options, message] of cases) await assert.rejects(log.ask({}, options), { name: "TypeError", message });
    for (const options of [{ concurrency: 0 }, { concurrency: "4" }, { idleMs: -1 }, { idleMs: NaN }, { agent: "" }]) {
      await assert.rejects(log.serve(echo, /** @type {any} */ (options)), {
        name: "TypeError",
        message: new RegExp(`${Object.keys(options)[0]} must`),
      });
    }
    await assert.rejects(log.drain({ withinMs: NaN }), /withinMs must/);
    await assert.rejects(log.drain(/** @type {any} */ (5000)), /an object with withinMs/);
    await assert.rejects(log.serve(echo, /** @type {any} */ ("support")), /an object with options/);
    await assert.rejects(runlog(cluster.urls, { leaseMs: NaN }).serve(echo), /leaseMs must/);
    await assert.rejects(log.record([], /** @type {any} */ ({ onBusy: "enqueue" })), /only a run of `ask` can wait/);
  });

  it("sends the agent, the time and the limit", async () => {
    const startAt = new Date(Date.now() + 3_600_000);
    const limit = { key: "user-7", max: 2 };
    const run = await log.run((await log.ask({}, { agent: "later", startAt, limit })).runId);
    assert.deepEqual([run?.agent, run?.limit, run?.wait], ["later", limit, { for: "time", until: startAt.getTime() }]);
  });

  it("queues a second message by default, but no second job", async () => {
    const options = { agent: "nobody", threadId: "by-default" };
    const waits = [];
    for (const input of [question("a"), question("b"), { order: 7 }])
      waits.push((await log.run((await log.ask(input, options)).runId))?.wait?.for);
    assert.deepEqual(waits, ["host", "thread", "host"]);
  });

  it("fails if a key or an id comes again with another input", async () => {
    for (const once of [{ key: "customer-7" }, { runId: "Bestellung für 7" }]) {
      const order = (/** @type {string} */ item) => log.ask({ item }, { agent: "nobody", ...once });
      const first = await order("lamp");
      assert.deepEqual(await order("lamp"), first);
      await assert.rejects(order("desk"), (/** @type {any} */ { code, problem }) => {
        assert.deepEqual([code, problem.runId], ["key_conflict", first.runId]);
        return true;
      });
    }
  });

  it("gives a chat the first run of its key, also if the input has changed", async () => {
    const acme = runlog(cluster.urls, { tenant: "acme" });
    const options = { agent: "nobody", threadId: "same-key", key: "request-1" };
    const first = await acme.submit(question("a"), options);
    assert.deepEqual(await acme.submit({ ...question("b"), state: { page: 2 } }, options), first);
  });

  it("queues messages with the ids of its tenant, and each reply knows the one before", async () => {
    const acme = runlog(cluster.urls, { tenant: "acme" });
    for (const runId of ["a", "b", "c"])
      await acme.ask(question(runId), { runId, threadId: "chat", onBusy: "enqueue" });
    assert.deepEqual(
      (await acme.thread("chat")).queued?.map(({ runId, threadId }) => [runId, threadId]),
      [
        ["b", "chat"],
        ["c", "chat"],
      ],
    );
    for await (const { event } of acme.follow("chat")) {
      if (event.name !== "runlog.queued") continue;
      assert.deepEqual(event.value.runIds, ["b", "c"]);
      break;
    }
    await acme.cancel("b");
    const serving = acme.serve(echo);
    assert.equal(await endOf("acme:c"), "completed");
    assert.deepEqual(
      (await acme.history("chat")).messages.map(({ content }) => content),
      ["a", "a", "c", "a|a|c"],
    );
    await acme.close();
    await serving;
  });

  it("does not repeat a request for a full queue", async () => {
    let retries = 0;
    const asker = runlog(cluster.urls, { onRetry: ({ code }) => void (code === "queue_full" && retries++) });
    const ask = () => asker.ask({}, { threadId: "full", onBusy: "enqueue", agent: "nobody" });
    await Promise.all(Array.from({ length: 101 }, ask));
    await assert.rejects(ask(), { code: "queue_full" });
    assert.equal(retries, 0);
  });
});

describe("serve", () => {
  it("with idleMs works off a backlog, and then resolves", async () => {
    const asked = await Promise.all(Array.from({ length: 20 }, () => log.ask(question("?"), { agent: "idle" })));
    let now = 0;
    let most = 0;
    await runlog(cluster.urls).serve(
      async (run) => {
        most = Math.max(most, ++now);
        await echo(run).finally(() => now--);
      },
      { agent: "idle", concurrency: 3, idleMs: 0 },
    );
    for (const { runId } of asked) assert.equal((await log.run(runId))?.status, "completed");
    assert.equal(most, 3);
  });

  it("takes a backlog in growing portions, so that other hosts get a part", async () => {
    await Promise.all(Array.from({ length: 19 }, () => log.ask(question("?"), { agent: "burst" })));
    /** @type {Map<string, number>} */
    const claims = new Map();
    await spied(
      "/v1/claims",
      ({ max }, send, { headers }) => (claims.set(String(new Headers(headers).get("Idempotency-Key")), max), send()),
    ).serve(echo, { agent: "burst", idleMs: 0 });
    assert.deepEqual([...claims.values()].slice(0, 3), [4, 6, 9]);
  });

  it("fails the run of an agent that throws before its first step or event", async () => {
    const error = new Error("no database");
    const broken = () => {
      throw error;
    };
    for (const agent of [
      broken,
      async () => broken(),
      async function* () {
        yield broken();
      },
    ]) {
      const { runId } = await log.ask(question("?"), { agent: "broken" });
      /** @type {unknown[]} */
      const outcomes = [];
      await runlog(cluster.urls).serve(agent, {
        agent: "broken",
        idleMs: 0,
        onEnd: (end) => void outcomes.push(end.status, end.error),
      });
      assert.deepEqual(
        [outcomes, (await log.run(runId))?.error],
        [["failed", error], { message: "The agent failed.", code: "agent_failed" }],
      );
    }
  });

  it("claims nothing after a drain", async () => {
    const { runId } = await log.ask(question("?"), { agent: "late" });
    const host = runlog(cluster.urls);
    await host.drain();
    await host.serve(echo, { agent: "late", idleMs: 0 });
    assert.equal((await log.run(runId))?.epoch, 0);
  });

  it("is not idle while it has a run", async () => {
    const first = await log.ask(question("?"), { agent: "slow" });
    let claims = 0;
    let second = "";
    await spied("/v1/claims", (_, send) => (claims++, send())).serve(
      (run) =>
        run.step("wait", async () => {
          if (run.runId !== first.runId) return;
          await until("claims that get nothing", () => claims > 3);
          ({ runId: second } = await log.ask(question("?"), { agent: "slow" }));
        }),
      { agent: "slow", idleMs: 1 },
    );
    assert.equal((await log.run(second))?.status, "completed");
  });

  it("shows that it is alive while it is full", async () => {
    const asked = [await log.ask(question("?"), { agent: "full" }), await log.ask(question("?"), { agent: "full" })];
    const full = gate();
    await spied("/v1/claims", ({ max, waitMs }, send) => (max === 0 && waitMs > 0 && full.open(), send())).serve(
      (run) => run.step("wait", () => full.opened),
      { agent: "full", concurrency: 1, idleMs: 0 },
    );
    for (const { runId } of asked) assert.equal((await log.run(runId))?.status, "completed");
  });

  it("gets the runs of a claim whose response was lost, and reads what the response lacks", async () => {
    const { runId } = await log.ask({ ...question("lost"), forwardedProps: 7 }, { agent: "lost" });
    let claims = 0;
    const host = spied("/v1/claims", async (_, send) => {
      const { runs } = await (await send()).json();
      if (++claims === 1) throw new TypeError("the answer was lost");
      return Response.json({
        runs: runs.map((/** @type {object} */ run) => ({ ...run, input: undefined, messages: undefined })),
      });
    });
    /** @type {unknown[]} */
    const seen = [];
    await host.serve((run) => (seen.push(run.epoch, run.input.forwardedProps, run.messages[0].content), []), {
      agent: "lost",
      idleMs: 0,
    });
    assert.deepEqual([seen, await endOf(runId)], [[1, 7, "lost"], "completed"]);
  });

  for (const how of ["close", "drain", "signal"]) {
    it(`gives back a run whose response is on its way at a ${how}`, async () => {
      const { runId } = await log.ask(question("?"), { agent: how });
      const given = gate();
      const stop = new AbortController();
      const host = spied("/v1/claims", async ({ max }, send, { signal }) => {
        const answer = await send();
        if (max === 0) return answer;
        given.open();
        await aborted(/** @type {AbortSignal} */ (signal));
        throw signal?.reason;
      });
      let calls = 0;
      const serving = host.serve(() => void calls++, { agent: how, signal: stop.signal });
      await given.opened;
      await (how === "close" ? host.close() : how === "drain" ? host.drain() : (stop.abort(), serving));
      assert.deepEqual([calls, (await log.run(runId))?.lease?.state], [0, "released"]);
      await serving;
    });
  }

  it("stops its old work on a run that a claim gives it again", async () => {
    const { runId } = await log.ask(question("?"), { agent: "paused" });
    let silent = true;
    const host = runlog(cluster.urls, {
      leaseMs: 1000,
      async fetch(url, init) {
        if (silent && String(url).endsWith("/v1/leases")) throw new TypeError("no network");
        return fetch(String(url).replace("&confirmed=none", ""), init);
      },
    });
    /** @type {AbortSignal[]} */
    const signals = [];
    const serving = host.serve(
      (run) => {
        silent = signals.push(run.signal) === 1;
        return run.step("work", () => (silent ? aborted(run.signal) : undefined));
      },
      { agent: "paused", onEnd() {} },
    );
    assert.deepEqual([await endOf(runId), signals[0].reason.code], ["completed", "fenced"]);
    await host.close();
    await serving;
  });

  it("does not claim a run again and again whose appends fail", async () => {
    const { runId } = await log.ask(question("?"), { agent: "refused" });
    const host = spied("/events", async () => refusal(403, "forbidden"), { leaseMs: 1000, maxTakeovers: 1 });
    let calls = 0;
    const serving = host.serve((run) => (calls++, echo(run)), { agent: "refused", onEnd() {} });
    assert.equal(await endOf(runId), "failed");
    assert.ok(calls <= 2, `${calls} calls`);
    await host.close();
    await serving;
  });
});

describe("drain", () => {
  it("lets the parallel steps of a recorded run finish, and an agent without steps go on", async () => {
    const host = runlog(cluster.urls);
    const [fast, slow, events] = [gate(), gate(), gate()];
    let began = 0;
    const stepped = await host.record((run) =>
      Promise.all([
        run.step("fast", () => (began++, fast.opened)).then(() => run.step("next", () => began++)),
        run.step("slow", () => (began++, slow.opened)),
      ]),
    );
    const plain = await host.record(async function* () {
      await events.opened;
      yield { type: "CUSTOM", name: "n", value: 1 };
    });
    await until("both steps", () => began === 2);
    const drained = host.drain({ withinMs: Infinity });
    await host.serve(echo);
    fast.open();
    await until("the first result", async () =>
      (await recordsOf(cluster.urls[0], stepped.runId)).some(({ step }) => step),
    );
    slow.open();
    assert.equal((await stepped.done).status, "released");
    const records = await recordsOf(cluster.urls[0], stepped.runId);
    assert.deepEqual(
      [began, records.slice(2).map(({ step, released }) => step ?? released)],
      [2, ["fast#1", "slow#1", true]],
    );
    events.open();
    await drained;
    assert.equal((await plain.done).status, "completed");
    assert.equal((await (await host.record((run) => run.step("again", () => 1))).done).result, 1);
  });

  it("ends with close", async () => {
    const host = runlog(cluster.urls);
    const run = await host.record(({ step, signal }) => step("wait", () => aborted(signal)));
    const drained = host.drain({ withinMs: Infinity });
    void host.close();
    await drained;
    assert.equal((await log.run(run.runId))?.lease?.state, "released");
  });
});

describe("a cancel", () => {
  it("reaches a silent step of a recorded run, also after the death of the leader", async () => {
    const host = runlog(cluster.urls, { leaseMs: 600_000 });
    for (const kill of [false, true]) {
      const began = gate();
      const run = await host.record(({ step, signal }) => step("wait", () => (began.open(), aborted(signal))));
      await began.opened;
      if (kill) await cluster.kill(await cluster.leader());
      await log.cancel(run.runId, { withinMs: 600_000 });
      const timeout = AbortSignal.timeout(120_000); // the first renewal comes later
      await Promise.race([aborted(run.signal), aborted(timeout)]);
      assert.ok(run.signal.aborted);
      assert.equal((await run.done).status, "cancelled");
    }
  });

  it("comes with a renewal if the node is too old, which is asked only once", async () => {
    let requests = 0;
    const host = spied("/v1/cancels", async () => (requests++, refusal(404, "not_found")), { leaseMs: 4000 });
    const run = await host.record(({ step, signal }) => step("wait", () => aborted(signal)));
    await until("the request", () => requests > 0);
    await log.cancel(run.runId);
    assert.deepEqual([(await run.done).status, requests], ["cancelled", 1]);
  });

  it("leaves no request open after the last run, so that the process ends", async () => {
    const program = `
      const { runlog } = await import(${JSON.stringify(new URL("../index.js", import.meta.url))});
      let asked;
      const waits = new Promise((resolve) => (asked = resolve)), alive = setInterval(() => {}, 1000);
      const log = runlog(${JSON.stringify(cluster.urls)}, { fetch: (url, init) => (url.endsWith("/cancels") ? (asked(init.signal), fetch(url, init)) : fetch(url, init)) });
      await (await log.record((run) => run.step("wait", () => waits.then(() => 1)))).done;
      clearInterval(alive);
      console.log((await waits).aborted);`;
    const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program]);
    assert.equal(stdout, "true\n");
  });
});
