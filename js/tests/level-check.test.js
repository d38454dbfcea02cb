// A client checks once that the cluster has its level, and tells the nodes that level.
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { runlog } from "../index.js";
import { packageLevel } from "../src/cluster/level-check.js";
import { releasedBinary, releasedLevel } from "./releases.js";
import { provideBinary, refusal, startCluster, until } from "./stage.js";

it("the package sends its level, and a web page on another origin needs no header for it", async (t) => {
  const cluster = await startCluster({ single: true });
  t.after(() => cluster.stop());
  /** @type {Request[]} */
  const sent = [];
  const log = runlog(cluster.urls, {
    fetch(url, init) {
      sent.push(new Request(url, init));
      return fetch(url, init);
    },
  });
  const { runId } = await log.ask({});
  assert.equal(sent[0].headers.get("Runlog-Client-Level"), String(packageLevel));

  Reflect.set(globalThis, "location", new URL("https://app.example"));
  t.after(() => Reflect.deleteProperty(globalThis, "location"));
  sent.length = 0;
  await log.run(runId);
  assert.equal(new URL(sent[0].url).searchParams.get("clientLevel"), String(packageLevel));
  assert.deepEqual([...sent[0].headers], []);
});

/**
 * Returns a client that notes the method and the path of each request.
 * @param {string | string[]} urls
 * @param {typeof fetch} send
 * @param {import("../index.js").Options} [options]
 */
function spied(urls, send = fetch, options = {}) {
  /** @type {string[]} */
  const sent = [];
  /** @type {typeof fetch} */
  const spy = (url, init) => (sent.push(`${init?.method ?? "GET"} ${new URL(String(url)).pathname}`), send(url, init));
  const log = runlog(urls, { ...options, fetch: spy });
  return { log, sent, reads: () => sent.filter((request) => request === "GET /v1/access").length };
}

/** @param {number} level of the cluster */
const tooLow = (level) => ({
  code: "upgrade_pending",
  message: new RegExp(`level ${packageLevel}, .* level ${level}\\. Upgrade all nodes first, .* without --hold-level`),
});

it("a client writes nothing during a rolling upgrade, and works when the level has risen", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const cluster = await startCluster({ binary: releasedBinary() });
  const { log, sent } = spied(cluster.urls);
  t.after(() => log.close().then(cluster.stop));
  const level = releasedLevel();
  const read = async (/** @type {string} */ path) => (await fetch(cluster.urls[0] + path)).json();
  await until("the level of the release", async () => (await read("/v1/access")).level === level);

  // The wait for the upgrade is no idle time.
  const serving = log.serve(() => "served", { agent: "patient", result: true, idleMs: 2000 });
  let hasServed = false;
  void serving.then(() => (hasServed = true));
  async function expectErrors() {
    const calls = [log.ask({}), log.record(() => {}), log.tail("r").next(), log.history("t"), log.cancel("r")];
    await Promise.all(calls.map((call) => assert.rejects(call, tooLow(level))));
    assert.deepEqual([[...new Set(sent)], hasServed], [["GET /v1/access"], false]);
  }
  await expectErrors();
  await cluster.replace(1, provideBinary(), ["--hold-level"]);
  await expectErrors();
  for (const node of [2, 3]) await cluster.replace(node, provideBinary(), []);
  await expectErrors();
  assert.deepEqual((await read("/v1/runs?consistency=linearizable")).runs, []);
  assert.equal(warn.mock.callCount(), 1);
  assert.match(String(warn.mock.calls[0].arguments), /--hold-level\. Until then, this process serves no runs/);

  await cluster.replace(1, provideBinary(), []);
  await until("the first claim", () => sent.includes("POST /v1/claims"));
  assert.equal((await log.thread((await log.ask({})).threadId)).runs.length, 1);
  await serving;
});

it("many first calls share one read, with a key or a ticket, and later calls need none", async (t) => {
  const cluster = await startCluster({ single: true, secure: true });
  t.after(() => cluster.stop());
  const backend = runlog(cluster.urls, { access: cluster.root, fetch: cluster.fetch });
  const ticket = await backend.ticket([{ may: ["read"], thread: "t" }]);
  for (const access of [cluster.root, ticket, async () => ticket]) {
    const { log, reads } = spied(cluster.urls, cluster.fetch, { access });
    const { signal } = new AbortController();
    await Promise.all(Array.from({ length: 100 }, () => log.thread("t", { signal })));
    await log.thread("t");
    assert.equal(reads(), 1);
  }
  await assert.rejects(runlog(cluster.urls, { fetch: cluster.fetch }).thread("t"), { status: 401 });
});

describe("with mocks of nodes", { concurrency: true }, () => {
  const access = (level = packageLevel) => Response.json({ open: true, level });
  const run = () => Response.json({ runId: "r" });

  /** Returns a client whose reads of the level get a response only when the test gives one. */
  function held() {
    /** @type {Array<{ respond: (response: Response) => void, signal: AbortSignal }>} */
    const open = [];
    /** @type {typeof fetch} */
    const send = async (url, init) => {
      if (!String(url).endsWith("/v1/access")) return run();
      const signal = /** @type {AbortSignal} */ (init?.signal);
      return new Promise((respond, reject) => {
        open.push({ respond, signal });
        signal.addEventListener("abort", () => reject(signal.reason));
      });
    };
    return { ...spied("http://node.test", send), nextRead: () => until("a read", () => open.shift()) };
  }

  it("the cancel of one caller fails no other", async () => {
    const { log, reads, nextRead } = held();
    const first = new AbortController();
    const [cancelled, other] = [log.run("r", { signal: first.signal }), log.run("r")];
    const read = await nextRead();
    first.abort(new Error("enough"));
    await assert.rejects(cancelled, /enough/);
    read.respond(access());
    assert.deepEqual([await other, reads()], [{ runId: "r" }, 1]);
  });

  it("the read ends with its last caller, and the next call begins another", async () => {
    const { log, nextRead } = held();
    const only = new AbortController();
    const cancelled = log.run("r", { signal: only.signal });
    const { signal } = await nextRead();
    only.abort(new Error("enough"));
    await assert.rejects(cancelled, /enough/);
    assert.ok(signal.aborted);
    const next = log.run("r");
    (await nextRead()).respond(access());
    assert.deepEqual(await next, { runId: "r" });
  });

  it("each caller keeps its time limit in an outage", async () => {
    const { log, nextRead } = held();
    const { _nodes: nodes } = /** @type {any} */ (log);
    const [hasty, patient] = [0, Infinity].map((patienceMs) => nodes.json("/v1/runs/r", { patienceMs }));
    (await nextRead()).respond(refusal(503, "unavailable"));
    await assert.rejects(hasty, { code: "unavailable" });
    (await nextRead()).respond(access());
    assert.deepEqual(await patient, { runId: "r" });
  });

  it("the client asks the next node if one does not know the new level yet", async () => {
    const { log, reads } = spied(["http://behind.test", "http://current.test"], async (url) => {
      if (!String(url).endsWith("/v1/access")) return run();
      return access(String(url).includes("behind") ? packageLevel - 1 : packageLevel);
    });
    assert.deepEqual([await log.run("r"), reads()], [{ runId: "r" }, 2]);
  });

  for (const [what, response] of Object.entries({
    field: () => Response.json({ open: true }),
    route: () => refusal(404, "not_found"),
  }))
    it(`a node without the ${what} is too old`, () =>
      assert.rejects(spied("http://node.test", async () => response()).log.ask({}), tooLow(0)));
});
