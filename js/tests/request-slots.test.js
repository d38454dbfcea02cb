// Short requests wait for one of a bounded number of connections.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { it } from "node:test";
import { promisify } from "node:util";
import { checkedNodes } from "./level-checked.js";
import { startCluster, until } from "./stage.js";

it("thousands of calls at once need fewer than 1,024 files", async (t) => {
  const cluster = await startCluster({ single: true });
  t.after(() => cluster.stop());
  const program = `
    import { runlog } from "${new URL("../index.js", import.meta.url).href}";
    const log = runlog("${cluster.urls[0]}", { onRetry(error) { if (/EMFILE/.test(error.message)) throw error; } });
    const asked = await Promise.all(Array.from({ length: 1500 }, () => log.ask({}, { agent: "many" })));
    await Promise.all(asked.map(({ runId }) => log.cancel(runId)));
    console.log(new Set(asked.map(({ runId }) => runId)).size);`;
  const { stdout } = await promisify(execFile)("sh", [
    "-c",
    'ulimit -n 1024 && exec "$0" --input-type=module -e "$1"',
    process.execPath,
    program,
  ]);
  assert.match(stdout, /1500/);
});

/** Responds to a request only when the test does. */
function heldNodes() {
  /** @type {{ headers: Headers, answer: (response: Response) => void }[]} */
  const sent = [];
  const nodes = checkedNodes(["http://127.0.0.1:1"], {
    fetch: (_, init) => new Promise((answer) => sent.push({ headers: new Headers(init?.headers), answer })),
  });
  /**
   * @param {string} path
   * @param {import("../src/cluster/nodes.js").Init} [init]
   */
  const send = (path, init) => nodes.send(path, { method: "POST", attemptMs: 600_000, ...init }, () => "ok");
  const fill = (/** @type {Parameters<typeof send>} */ ...request) =>
    Array.from({ length: 64 }, () => send(...request));
  const answer = async (/** @type {number} */ count, status = 200) => {
    await until(`${count} requests`, () => sent.length >= count);
    assert.equal(sent.length, count);
    return sent.splice(0).map((request) => (request.answer(new Response("", { status })), request.headers));
  };
  return { send, fill, answer };
}

it("renewals, cancels, appends and reads pass waiting writes, and polls take no slot", async () => {
  const { send, fill, answer } = heldNodes();
  const stop = new AbortController();
  const calls = [...fill("/v1/runs"), ...fill("/v1/runs/r", { method: "GET", polls: true })];
  const aborted = fill("/v1/runs", { signal: stop.signal }).map((call) => assert.rejects(call, { name: "AbortError" }));
  calls.push(
    send("/v1/runs"),
    send("/v1/leases"),
    send("/v1/runs/r/cancel"),
    send("/v1/runs/r/events"),
    send("/v1/runs/r", { method: "GET" }),
  );
  stop.abort();
  await Promise.all(aborted);
  await answer(128 + 4);
  await answer(1);
  await Promise.all(calls);
});

it("the wait for a slot does not count toward the timeout, and shifts no start time", async (t) => {
  const { send, fill, answer } = heldNodes();
  const later = Date.now() + 100_000;
  const calls = [...fill("/v1/runs"), send("/v1/runs", { sendsClock: true })];
  t.mock.method(Date, "now", () => later);
  await answer(64);
  const [headers] = await answer(1, 502);
  assert.equal(headers.get("Runlog-Now"), String(later));
  await answer(1);
  await Promise.all(calls);
});

it("an outage also fails the requests that wait", async (t) => {
  const { fill, answer } = heldNodes();
  const later = Date.now() + 100_000;
  const calls = [...fill("/v1/runs"), ...fill("/v1/runs"), ...fill("/v1/runs")].map((call) =>
    assert.rejects(call, { code: "unreachable" }),
  );
  t.mock.method(Date, "now", () => later);
  await answer(64, 502);
  await Promise.all(calls);
});
