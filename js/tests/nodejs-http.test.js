// Which requests use node:http, and that they behave as those of `fetch` do. The node is a mock.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { it } from "node:test";
import { gzipSync } from "node:zlib";
import { checkedClient } from "./level-checked.js";
import { until } from "./stage.js";

/**
 * Returns the address of a server, and its requests.
 * @param {import("node:test").TestContext} t
 * @param {import("node:http").RequestListener} [answer]
 */
async function mock(
  t,
  answer = ({ headers }, response) =>
    response.setHeader("Content-Type", headers.accept ?? "application/json").end('{"runId":"r"}'),
) {
  /** @type {import("node:http").IncomingMessage[]} */
  const requests = [];
  const server = createServer((request, response) => (requests.push(request), answer(request, response)));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`;
  return { url, requests, byFetch: () => requests.map(({ headers }) => "sec-fetch-mode" in headers) };
}

it("Node.js uses node:http, with the path, the headers and the credential", async (t) => {
  const { url, requests, byFetch } = await mock(t);
  await checkedClient(`${url}/below/`, { headers: async () => ({ "X-Team": "a" }), access: "secret\n" }).run("ü/1");
  const [{ url: path, headers }] = requests;
  assert.deepEqual(
    [byFetch(), path, headers["x-team"], headers.authorization],
    [[false], "/below/v1/runs/%C3%BC%2F1?consistency=linearizable", "a", "Bearer secret"],
  );
});

it("the option fetch, a replaced fetch and `connect` use fetch", async (t) => {
  const { url, byFetch } = await mock(t);
  await checkedClient(url, { fetch }).run("r");
  assert.ok((await checkedClient(url).connect({ threadId: "t" })) instanceof Response);
  const original = fetch;
  for (const replaced of [
    (/** @type {Parameters<typeof fetch>} */ ...request) => original(...request),
    new Proxy(original, {}),
  ]) {
    Object.assign(globalThis, { fetch: replaced });
    const log = checkedClient(url);
    Object.assign(globalThis, { fetch: original });
    await log.run("r");
  }
  await checkedClient(url).run("r"); // the dispatcher that `fetch` has made by now does not count
  assert.deepEqual(byFetch(), [true, true, true, true, false]);
});

it("a Node.js whose dispatcher the package cannot read uses fetch", async (t) => {
  const { url, byFetch } = await mock(t);
  const version = /** @type {PropertyDescriptor} */ (Object.getOwnPropertyDescriptor(process.versions, "node"));
  Object.defineProperty(process.versions, "node", { ...version, value: "24.0.0" });
  t.after(() => Object.defineProperty(process.versions, "node", version));
  await checkedClient(url).run("r");
  assert.deepEqual(byFetch(), [true]);
});

it("a global dispatcher gets the requests, also if it is set later", async (t) => {
  const { url, byFetch } = await mock(t);
  const log = checkedClient(url);
  await (await fetch(url)).text();
  const global = /** @type {any} */ (globalThis);
  const key = Symbol.for("undici.globalDispatcher.2");
  const plain = global[key] ?? assert.fail("fetch has no dispatcher");
  const Agent = plain.constructor;
  t.after(() => (global[key] = plain));
  for (const dispatcher of [
    new Agent({ connect: { timeout: 60_000 } }),
    new (class ProxyAgent extends Agent {})(),
    plain.compose((/** @type {unknown} */ next) => next),
    plain,
  ]) {
    global[key] = dispatcher;
    await log.run("r");
  }
  assert.deepEqual(byFetch().slice(1), [true, true, true, false]);
});

it("a large response is read whole, also if it is compressed, and one that breaks is requested again", async (t) => {
  const run = { runId: "r", text: Array.from({ length: 20_000 }, () => `€${crypto.randomUUID()}`).join("") };
  for (const compressed of [false, true]) {
    const body = compressed ? gzipSync(JSON.stringify(run)) : Buffer.from(JSON.stringify(run));
    const { url, requests } = await mock(t, ({ socket }, response) => {
      response.writeHead(200, compressed ? { "Content-Encoding": "gzip" } : {});
      if (requests.length > 1) response.end(body);
      else response.write(body.subarray(0, body.length / 2), () => socket.destroy());
    });
    assert.deepEqual([await checkedClient(url).run("r"), requests.length], [run, 2]);
  }
});

it("a caller cannot ask for an encoding that the package does not read", async (t) => {
  const { url, requests } = await mock(t);
  await checkedClient(url, { headers: { "accept-encoding": "br" } }).run("r");
  assert.deepEqual(
    requests.map(({ headers }) => headers["accept-encoding"]),
    ["gzip"],
  );
});

it("changes continue behind those that the node has left out", async (t) => {
  const { url, requests } = await mock(t, (_, response) => {
    const changes = requests.length > 1 ? [{ offset: 90, runId: "r", threadId: "t" }] : [];
    response.end(JSON.stringify({ changes, first: 0, tail: 90 + changes.length, next: 90 + changes.length }));
  });
  for await (const { offset } of checkedClient(url).changes({ from: 7 })) if (offset === 90) break;
  assert.deepEqual(
    requests.map((request) => new URL(String(request.url), url).searchParams.get("from")),
    ["7", "90"],
  );
});

it("a tail that has ended leaves its connection for the next request, and one that is given up closes it", async (t) => {
  const { url, requests } = await mock(t, ({ url: path }, response) => {
    response.setHeader("content-type", "text/event-stream");
    if (path?.includes("open")) response.write('id: 0\ndata: {"type":"RUN_STARTED"}\n\n');
    else response.end('id: 0\ndata: {"type":"RUN_FINISHED"}\n\n');
  });
  const log = checkedClient(url);
  for (let i = 0; i < 10; i++) for await (const { offset } of log.tail("ended")) assert.equal(offset, 0);
  assert.ok(new Set(requests.map(({ socket }) => socket)).size < 10);
  const stop = new AbortController();
  const [left, aborted] = [log.tail("open"), log.tail("open", { signal: stop.signal })];
  await Promise.all([left.next(), aborted.next()]);
  await left.return();
  const next = aborted.next();
  stop.abort(new Error("enough"));
  await assert.rejects(next, /enough/);
  await until("both connections are closed", () => requests.slice(-2).every(({ socket }) => socket.destroyed));
});
