// Serverless hosts, with the webhooks of real nodes.
import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { on } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { runlog } from "../index.js";
import { packageLevel } from "../src/cluster/level-check.js";
import { wholeRecordsOf } from "./hosts.js";
import { blocksOf } from "./manual.js";
import { kill, startCluster, until } from "./stage.js";
import { allowLoopback, receive } from "./webhooks.js";

/** @typedef {import("../index.js").ServeContext} Run */

/** @type {import("./stage.js").Cluster} */
let cluster;
/** @type {import("./stage.js").Cluster} */
let secure;
/** @type {import("../index.js").Runlog} */
let log;
before(async () => {
  // first, because it blocks the event loop
  secure = await startCluster({ single: true, secure: true, flags: [allowLoopback] });
  cluster = await startCluster({ single: true, flags: [allowLoopback] });
  log = runlog(cluster.urls, { leaseMs: 600_000 }); // a test hangs if it needs the end of a lease
});
after(() => Promise.all([cluster?.stop(), secure?.stop()]));

/** @param {string} runId */
const endOf = (runId, client = log) =>
  until(`the end of ${runId}`, async () => [await client.run(runId)].find((run) => run?.ended));
const askFor = async (/** @type {string} */ agent, client = log) =>
  (await client.ask({}, { agent, keepWaiting: true })).runId;
const never = () => new Promise(() => {});

/**
 * Returns a function that makes requests from a real wake. Its run stays ready.
 * @param {import("node:test").TestContext} t
 * @param {string} agent
 * @returns {Promise<(change?: { body?: (body: string) => string, signature?: (header: string) => string }) => Request>}
 */
async function wakeFor(t, agent, nodes = cluster, client = log) {
  /** @type {Request[]} */
  const wakes = [];
  await receive(t, nodes, agent, async (request) => (wakes.push(request), new Response()));
  await askFor(agent, client);
  const wake = await until("a wake", () => wakes[0]);
  const text = await wake.text();
  const header = wake.headers.get("Webhook-Signature") ?? "";
  return ({ body = String, signature = String } = {}) =>
    new Request(wake.url, { method: "POST", headers: { "Webhook-Signature": signature(header) }, body: body(text) });
}

describe("a handler", { concurrency: true }, () => {
  it("completes ten steps in a process that is frozen after each response, also during an election", async (t) => {
    const three = await startCluster({ flags: [allowLoopback] });
    const client = runlog(three.urls);
    const host = fork(new URL("function-host.js", import.meta.url), [JSON.stringify(three.urls)], { execArgv: [] });
    t.after(() => Promise.all([kill(host), three.stop()]));
    /** @type {number[]} */
    const steps = [];
    host.on("message", (/** @type {any} */ { began }) => began === undefined || steps.push(began));
    let workMs = 150;
    let open = 0;
    let invocations = 0;
    await receive(t, three, "frozen", async (request) => {
      const id = ++invocations;
      const before = steps.length;
      const body = await request.text();
      open++;
      host.kill("SIGCONT");
      host.send({ id, body, headers: Object.fromEntries(request.headers), workMs });
      for await (const [answer] of on(host, "message")) {
        if (answer.id !== id) continue;
        if (--open === 0) host.kill("SIGSTOP");
        if (steps.length > before) return new Response(answer.body, answer);
        workMs = Math.ceil(workMs * 1.5); // the machine is slow
        return Response.json({ runs: 1 }); // the next attempt need not wait
      }
      throw new Error("the messages have no end");
    });
    const runId = await askFor("frozen", client);
    await until("the fifth step", () => steps.length >= 5);
    await three.kill(await three.leader());
    const { status, epoch = 0 } = await endOf(runId, client);
    assert.deepEqual([status, steps], ["completed", [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]]);
    assert.ok(epoch >= 10, `${epoch} hosts`);
  });

  it("refuses what is no new wake for its runs", async (t) => {
    const root = runlog(secure.urls, { access: secure.root, fetch: secure.fetch });
    const wake = await wakeFor(t, "signed", secure, root);
    const client = runlog(secure.urls, { access: secure.root, fetch: secure.fetch });
    let calls = 0;
    const handler = client.handler(() => void calls++, { agent: "signed", workMs: 600_000, idleMs: 0 });
    const statusOf = async (/** @type {Request} */ request, by = handler) => (await by(request)).status;
    assert.deepEqual(
      await Promise.all([
        statusOf(new Request("http://function.test")),
        statusOf(wake({ signature: () => "" })),
        statusOf(wake({ signature: (header) => header.replace(/t=\d+/, "t=1000000000") })),
        statusOf(wake({ signature: (header) => header.replace(/t=(\d+)/, (_, time) => `t=${time - 1}`) })),
        statusOf(wake({ signature: (header) => header.replace("kid=", "kid=x") })),
        statusOf(wake({ body: (body) => `${body} ` })),
        statusOf(wake({ body: (body) => body.padEnd(20_000) })),
        statusOf(
          wake(),
          client.handler(() => {}, { agent: "other", workMs: 600_000 }),
        ),
        statusOf(
          wake(),
          log.handler(() => {}, { agent: "signed", workMs: 600_000 }),
        ),
      ]),
      [405, 401, 401, 401, 401, 401, 413, 400, 401],
    );
    const read = wake();
    await read.json();
    assert.deepEqual([await statusOf(read), calls], [400, 0]);
    assert.deepEqual((await Promise.all([statusOf(wake()), statusOf(wake())])).sort(), [200, 409]);
    assert.equal(calls, 1);
  });

  it("refuses to work for a cluster whose level is too low", async (t) => {
    const wake = await wakeFor(t, "old");
    const old = runlog(cluster.urls, {
      fetch: async (url, init) =>
        String(url).endsWith("/v1/access") ? Response.json({ open: true, level: packageLevel - 1 }) : fetch(url, init),
    });
    const answer = await old.handler(() => {}, { agent: "old", workMs: 600_000 })(wake());
    assert.deepEqual([answer.status, await answer.json()], [503, { error: "the host cannot work: upgrade_pending" }]);
  });

  it("works in two invocations at once, and a drain of the client ends both", async (t) => {
    const client = runlog(cluster.urls, { leaseMs: 600_000 });
    const wakes = await Promise.all(["short", "long", "late"].map((agent) => wakeFor(t, agent)));
    /** @type {string[]} */
    const began = [];
    let mayEnd = false;
    /** @param {Run} run */
    const agent = async (run) => {
      await run.step(
        "first",
        () => (
          began.push(`first of ${run.agent}`),
          until("the other invocation", () => run.agent === "short" || mayEnd)
        ),
      );
      await run.step("second", () => (began.push(`second of ${run.agent}`), never()));
    };
    const long = client.handler(agent, { agent: "long", workMs: 600_000 })(wakes[1]());
    await until("the first step", () => began.length > 0);
    await client.handler(agent, { agent: "short", workMs: 1000, withinMs: 0 })(wakes[0]());
    mayEnd = true;
    await until("the next step", () => began.includes("second of long"));
    await client.drain({ withinMs: 0 });
    assert.deepEqual(await (await long).json(), { runs: 1 });
    assert.equal((await client.handler(agent, { agent: "late", workMs: 600_000 })(wakes[2]())).status, 503);
  });

  it("fails a run whose step or events outlast each invocation", async (t) => {
    // An invocation waits only 2 s for its last requests. On a busy machine, the end of a lease must replace a release.
    const client = runlog(cluster.urls, { leaseMs: 10_000, maxTakeovers: 1 });
    const agents = {
      steps: (/** @type {Run} */ run) => run.step("endless", never),
      events: async function* () {
        yield { type: "CUSTOM", name: "begun", value: 1 };
        await never();
      },
    };
    const [stepped] = await Promise.all(
      Object.entries(agents).map(async ([name, agent]) => {
        await receive(
          t,
          cluster,
          name,
          client.handler(agent, { agent: name, workMs: 700, withinMs: 0, idleMs: 0, onEnd() {} }),
        );
        const { runId, error } = await endOf(await askFor(name));
        assert.equal(error?.code, "too_many_takeovers");
        assert.match(error.message ?? "", /longer than one invocation/);
        return runId;
      }),
    );
    assert.equal((await wholeRecordsOf(cluster.urls[0], stepped)).filter(({ cutOff }) => cutOff).length, 2);
  });

  it("is woken after a pause, for a child, and for the caller that has waited without a host", async (t) => {
    /** @type {string[]} */
    const ends = [];
    const onEnd = async (/** @type {import("../index.js").Outcome} */ { status }) =>
      void ends.push(await until("a moment", () => status));
    const pause = async (/** @type {boolean} */ paused) =>
      assert.ok(
        (await fetch(`${cluster.urls[0]}/v1/agents/child`, { method: "PATCH", body: JSON.stringify({ paused }) })).ok,
      );
    const options = { workMs: 600_000, idleMs: 0, result: true };
    const caller = log.handler((run) => run.call("help", {}, { agent: "child" }), {
      ...options,
      agent: "caller",
      onEnd,
    });
    let answered = 0;
    await receive(t, cluster, "caller", (request) => caller(request).finally(() => answered++));
    await receive(
      t,
      cluster,
      "child",
      log.handler(() => 42, { ...options, agent: "child" }),
    );
    await pause(true);
    const runId = await askFor("caller");
    await until("the caller has no host", () => answered > 0);
    assert.deepEqual(ends, ["released"]);
    await pause(false);
    assert.equal(await log.result(runId), 42);
  });

  it("runs as the route of the guide", async (t) => {
    const { code = "" } =
      blocksOf("docs/howto/queues.md", cluster.urls).find(({ code }) => code.startsWith("// Next.js")) ?? {};
    writeFileSync(join(cluster.dir, "package.json"), '{"type":"module"}');
    writeFileSync(join(cluster.dir, "agent.js"), 'export const agent = (run) => run.step("work", () => 1);');
    writeFileSync(join(cluster.dir, "route.js"), code.replace("@runlog/client", import.meta.resolve("../index.js")));
    process.env.RUNLOG_SERVER = cluster.urls[0];
    const { POST } = await import(join(cluster.dir, "route.js"));
    const answer = await POST((await wakeFor(t, "researcher"))());
    assert.deepEqual(await answer.json(), { runs: 1 });
  });

  it("gets further invocations while all are full", async (t) => {
    let begun = 0;
    const meet = (/** @type {Run} */ run) =>
      run.step("meet", () => (begun++, until("three runs at once", () => begun === 3)));
    await receive(t, cluster, "full", log.handler(meet, { agent: "full", concurrency: 1, workMs: 600_000, idleMs: 0 }));
    for (const runId of await Promise.all([1, 2, 3].map(() => askFor("full"))))
      assert.equal((await endOf(runId)).status, "completed");
  });

  it("is woken at once after a host has ended", async (t) => {
    await receive(
      t,
      cluster,
      "next",
      log.handler(() => {}, { agent: "next", workMs: 600_000, idleMs: 0 }),
    );
    await log.serve(() => {}, { agent: "next", idleMs: 0 });
    assert.equal((await endOf(await askFor("next"))).status, "completed");
  });
});
