// The appends of many runs share requests. A proxy counts them. Like many reverse proxies, it holds data back.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, request as forward } from "node:http";
import { text } from "node:stream/consumers";
import { after, before, it } from "node:test";
import { runlog } from "../index.js";
import { slowMs } from "../src/cluster/append-batching.js";
import { random, startCluster, until } from "./stage.js";

/**
 * @typedef {{ route: string, body: string, port?: number }} Request
 * @typedef {"before" | "after" | "half" | number | undefined} Fault when the connection breaks, or the status of the
 *   response
 * @typedef {import("../index.js").Runlog} Runlog
 */

/** @type {import("./stage.js").Cluster} */
let cluster;
// On a busy machine, three nodes can elect another leader. The appends of that time are sent again, each of them alone.
before(async () => (cluster = await startCluster({ single: true })));
after(() => cluster.stop());

const shared = "POST /v1/append";
const single = "POST /v1/runs/*/events";

/**
 * Returns a client, and the list of its requests.
 * @param {import("node:test").TestContext} t
 * @param {(request: Request) => Fault | Promise<Fault>} [fault]
 */
async function behindProxy(t, fault = () => undefined, leaseMs = 8000) {
  /** @type {Request[]} */
  const requests = [];
  const server = createServer(
    { keepAliveTimeout: 600_000 },
    (incoming, outgoing) =>
      void (async () => {
        const { method, url = "", headers, socket } = incoming;
        const request = {
          route: `${method} ${url.replace(/\?.*/, "").replace(/runs\/[^/]+/, "runs/*")}`,
          body: await text(incoming),
          port: socket.remotePort,
        };
        requests.push(request);
        const what = await fault(request);
        if (what === "before") return socket.destroy();
        if (typeof what === "number") return outgoing.writeHead(what).end();
        const kept = Object.entries(headers).filter(([name]) => /^(run|producer|idempotency)-/.test(name));
        const answer = await fetch(cluster.urls[0] + url, {
          method,
          headers: /** @type {any} */ (kept),
          body: request.body || undefined,
        });
        const body = await answer.text();
        if (what === "after") return socket.destroy();
        outgoing.writeHead(answer.status, { Connection: answer.headers.get("Connection") ?? "keep-alive" });
        if (what === "half") return outgoing.write(body.slice(0, body.length / 2), () => socket.destroy());
        outgoing.end(body);
      })().catch(() => outgoing.destroy()),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  const log = runlog(`http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`, {
    leaseMs,
  });
  t.after(async () => {
    await log.close();
    server.close().closeAllConnections();
  });
  return {
    log,
    requests,
    count: (/** @type {string} */ route) => requests.filter((request) => request.route === route).length,
  };
}

/**
 * Starts runs, 20 at a time. Their agents wait for `go`, which resolves with the outcomes.
 * @param {Runlog} log
 * @param {number} count
 * @param {(run: any, i: number) => Promise<unknown>} agent
 */
async function startRuns(log, count, agent) {
  const gate = new EventTarget();
  const open = once(gate, "open");
  /** @type {Awaited<ReturnType<Runlog["record"]>>[]} */
  const runs = [];
  while (runs.length < count) {
    const next = Array.from({ length: Math.min(20, count - runs.length) }, (_, i) => runs.length + i);
    runs.push(
      ...(await Promise.all(
        next.map(
          (i) =>
            new Promise((begun, failed) => {
              const started = log.record(async (run) => {
                await run.step("begin", () => null);
                begun(started);
                await open;
                return agent(run, i);
              });
              started.catch(failed);
            }),
        ),
      )),
    );
  }
  const go = () => (gate.dispatchEvent(new Event("open")), Promise.all(runs.map(({ done }) => done)));
  return { runs, go };
}

const numbers = [0, 1, 2, 3, 4];

/**
 * Makes five appends, and the end of its run is one more.
 * @param {any} run
 */
async function counting(run) {
  for (const value of numbers)
    await run.step("count", (/** @type {any} */ step) => step.emit({ type: "CUSTOM", name: run.runId, value }));
}

/** @param {Awaited<ReturnType<typeof startRuns>>} started */
async function assertAllCount({ runs, go }) {
  assert.deepEqual(new Set((await go()).map(({ status }) => status)), new Set(["completed"]));
  for (const { runId } of runs) {
    const { events } = await (await fetch(`${cluster.urls[0]}/v1/runs/${runId}/events`)).json();
    const counted = events
      .map((/** @type {any} */ { event }) => event)
      .filter((/** @type {any} */ { type }) => type === "CUSTOM");
    assert.deepEqual(
      counted,
      numbers.map((value) => ({ type: "CUSTOM", name: runId, value })),
    );
  }
}

it("400 runs need few connections and requests", async (t) => {
  // The counts must not depend on the speed of the machine. So no request counts as slow, and none times out. After a
  // timeout, each append of a shared request is sent alone.
  const { setTimeout } = globalThis;
  const patient = (/** @type {() => void} */ call, /** @type {number} */ ms, /** @type {any[]} */ ...rest) =>
    setTimeout(call, ms === slowMs || ms >= 1000 ? 600_000 : ms, ...rest);
  Object.assign(globalThis, { setTimeout: patient });
  t.after(() => Object.assign(globalThis, { setTimeout }));
  const { log, requests, count } = await behindProxy(t, undefined, 600_000);
  const started = await startRuns(log, 400, counting);
  const earlier = requests.length;
  await assertAllCount(started);
  const connections = new Set(requests.map(({ port }) => port)).size;
  t.diagnostic(`2400 appends in ${requests.length - earlier} requests, ${connections} connections since the start`);
  assert.ok(requests.length - earlier < 2400 / 5);
  assert.ok(connections < 400 / 5);
  assert.ok(
    requests.length - count(shared) - count(single) - count("PUT /v1/leases") - count("POST /v1/cancels") <=
      2 * 400 + 1,
    "each run is created and read once, and the level is read once",
  );
});

it("one request renews the leases of 400 runs", async (t) => {
  const { log, requests } = await behindProxy(t);
  const { go } = await startRuns(log, 400, async () => {});
  await until("one renewal of all runs", () =>
    requests.some(({ route, body }) => route === "PUT /v1/leases" && JSON.parse(body).runs.length === 400),
  );
  assert.deepEqual(new Set((await go()).map(({ status }) => status)), new Set(["completed"]));
});

it("a lone run sends each append as a request of its own", async (t) => {
  const { log, count } = await behindProxy(t);
  assert.equal((await (await log.record(counting)).done).status, "completed");
  assert.equal(count(shared), 0);
});

it("each event is stored once and in order, whatever happens to shared requests", async (t) => {
  /** @type {Fault[]} */
  const faults = ["before", "after", "half", 502, 200];
  for (const [seed, fault] of faults.entries()) {
    const next = random(seed);
    let armed = false;
    const { log, requests } = await behindProxy(t, ({ route }) =>
      !armed ? undefined : route === shared ? fault : next() < 0.05 ? "after" : undefined,
    );
    const started = await startRuns(log, 10, counting);
    const earlier = requests.length;
    armed = true;
    await assertAllCount(started);
    assert.ok(requests.slice(earlier).some(({ route }) => route === shared));
  }
});

it("a node without the route gets single requests", async (t) => {
  const { log, count } = await behindProxy(t, ({ route }) => (route === shared ? 404 : undefined));
  await assertAllCount(await startRuns(log, 10, counting));
  assert.ok(count(shared) > 0 && count(shared) < 11, "the client does not try again in each round");
});

it("a rejected, fenced, cancelled or large append concerns only its run", async (t) => {
  const { log, requests } = await behindProxy(t);
  const large = "x".repeat(100_000);
  const { runs, go } = await startRuns(log, 15, (run, i) => {
    if (i === 10)
      return run.step("invalid", (/** @type {any} */ step) =>
        step.emit({ type: "TEXT_MESSAGE_END", messageId: "none" }),
      );
    return i === 11 ? run.step("large", () => large) : counting(run);
  });
  const stolen = await fetch(`${cluster.urls[0]}/v1/runs/${runs[12].runId}/lease`, {
    method: "POST",
    body: `{"holder":"other","steal":true,"ifEpoch":1}`,
  });
  assert.equal(stolen.status, 200, await stolen.text());
  await log.cancel(runs[13].runId, { withinMs: 600_000 });
  const statuses = (await go()).map(({ status }) => status);
  assert.deepEqual(statuses, [
    ...Array(10).fill("completed"),
    "failed",
    "completed",
    "fenced",
    "cancelled",
    "completed",
  ]);
  assert.deepEqual(
    requests.filter(({ body }) => body.includes(large)).map(({ route }) => route),
    [single],
  );
});

it("requests without a response do not hold up other runs", async (t) => {
  const gate = new EventTarget();
  const open = once(gate, "open").then(() => undefined);
  const { log, requests } = await behindProxy(t, ({ body }) => (body.includes("stuck") ? open : undefined));
  const stuck = await startRuns(log, 5, (run) => run.step("stuck", () => null));
  const others = await startRuns(log, 5, counting);
  const outcomes = stuck.go();
  await until(
    "all five appends",
    () => requests.flatMap(({ body }) => body.match(/"begin":"stuck/g) ?? []).length >= 5,
  );
  await assertAllCount(others);
  gate.dispatchEvent(new Event("open"));
  assert.deepEqual(
    (await outcomes).map(({ status }) => status),
    Array(5).fill("completed"),
  );
});

for (const end of ["stays", "breaks before an append", "loses an answer"]) {
  it(`a busy client uses one long request, and each event is stored once if that ${end}`, async (t) => {
    let lines = 0;
    const server = createServer((incoming, outgoing) => {
      const { method, url, headers, socket } = incoming;
      const isStream = url === "/v1/append" && headers["content-length"] === undefined && lines <= 20;
      if (isStream)
        incoming.on(
          "data",
          (data) =>
            (lines += String(data).split('"events"').length - 1) > 20 &&
            end === "breaks before an append" &&
            socket.destroy(),
        );
      const sent = incoming
        .pipe(forward(cluster.urls[0] + url, { method, headers }))
        .on("error", () => socket.destroy())
        .on("response", (answer) => {
          if (isStream) answer.on("data", () => lines > 20 && end === "loses an answer" && socket.destroy());
          answer.on("error", () => socket.destroy()).pipe(outgoing.writeHead(answer.statusCode ?? 502, answer.headers));
        });
      outgoing.on("close", () => outgoing.writableEnded || sent.destroy());
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    const log = runlog(`http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`);
    t.after(async () => {
      await log.close();
      server.close().closeAllConnections();
    });
    // On a busy machine, the client may need longer to count as busy, or its first stream may be too slow.
    await until("appends in the stream", async () => {
      await assertAllCount(await startRuns(log, 20, counting));
      return lines > 20;
    });
  });
}
