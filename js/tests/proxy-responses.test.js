// Responses that are not from runlog. The node and the proxy are mocks. test/proxies has real ones.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { describe, it } from "node:test";
import { runlog } from "../index.js";
import { AppendBatcher } from "../src/cluster/append-batching.js";
import { packageLevel } from "../src/cluster/level-check.js";
import { checkedClient, checkedNodes } from "./level-checked.js";
import { until } from "./stage.js";

/** @import { Nodes } from "../src/cluster/nodes.js" */
/** @typedef {import("node:http").RequestListener} Listener */

/**
 * Returns the address of a server.
 * @param {import("node:test").TestContext} t
 * @param {Listener} answer
 */
async function mock(t, answer) {
  const server = createServer(answer);
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`;
}

/**
 * Serves each request of these tests.
 * @type {Listener}
 */
const node = ({ headers }, response) =>
  headers.accept === "text/event-stream"
    ? response.setHeader("Content-Type", "text/event-stream").end('id: 0\ndata: {"type":"RUN_FINISHED"}\n\n')
    : response.end(JSON.stringify({ runId: "r", tail: 5, open: true, level: packageLevel, runs: [] }));

/** @type {(status: number, body?: string, headers?: Record<string, string>) => Listener} */
const page =
  (status, body = "", headers = {}) =>
  (_, response) =>
    response.writeHead(status, headers).end(body);

const pages = {
  "a login page": page(200, "<html>Sign in</html>"),
  "an empty success": page(200),
  "other JSON": page(200, '{"status":"ok"}'),
  "a redirect": page(302, "", { Location: "/login" }),
  401: page(401),
  "JSON with a code": page(403, '{"code":"fenced","message":"no"}'),
  "another's problem": page(404, '{"type":"about:blank","code":"run_not_found"}'),
  "413 for all": page(413),
  521: page(521, "<html>Web server is down</html>"),
};

const head = { runId: "r", runEpoch: 1, producerId: "p", producerEpoch: 1, producerSeq: 0 };
const append = (/** @type {Nodes} */ nodes, events = "[]") =>
  new AppendBatcher(nodes).send(head, events, { signal: new AbortController().signal, patienceMs: Infinity });

/**
 * Each use fails unless it gets the response of the node.
 * @type {Record<string, (log: any) => Promise<unknown>>}
 */
const uses = {
  ask: async (log) => assert.equal((await log.ask({})).runId, "r"),
  append: async (log) => assert.equal((await append(log._nodes)).tail, 5),
  tail: async (log) => assert.equal((await log.tail("r").next()).value?.offset, 0),
  connect: async (log) => assert.match(await (await log.connect({ threadId: "t" })).text(), /RUN_FINISHED/),
  serve: (log) => log.serve(() => {}, { idleMs: 1 }),
};

describe("the response of a proxy", { concurrency: true }, () => {
  for (const [kind, answer] of Object.entries(pages)) {
    it(`is no response of runlog: ${kind}`, async (t) => {
      await Promise.all(
        Object.values(uses).map(async (use) => {
          let left = 0;
          const log = runlog(await mock(t, (request, response) => (left > 0 ? answer : node)(request, response)), {
            onRetry: () => void left--,
          });
          await use(log);
          left = 2;
          await use(log);
          assert.equal(left, 0);
        }),
      );
    });

    if (kind !== "521")
      it(`means a wrong address if runlog has never responded: ${kind}`, async (t) => {
        const url = await mock(t, answer);
        await Promise.all(
          Object.values(uses).map((use) =>
            assert.rejects(use(runlog(url)), { code: "unreachable", message: /not from a runlog node/ }),
          ),
        );
      });
  }

  it("can last long at a right address", async (t) => {
    const warn = t.mock.method(console, "warn", () => {});
    // Other tests can warn, too.
    const warned = () => warn.mock.calls.some((call) => /not from a runlog node: 410/.test(String(call.arguments[0])));
    let blocked = false;
    const log = runlog(
      await mock(t, (request, response) => (blocked && !warned() ? page(410) : node)(request, response)),
    );
    await uses.ask(log);
    blocked = true;
    await uses.tail(log);
    assert.ok(warned());
  });
});

it("a large request fails at once if each address has a lower limit", async (t) => {
  const limited = await mock(t, page(413));
  const large = JSON.stringify(["x".repeat(20_000)]);
  await assert.rejects(checkedNodes(limited).json("/v1/runs", { method: "POST", body: large }), {
    code: "too_large",
    message: /a proxy/,
  });
  assert.equal((await append(checkedNodes([limited, await mock(t, node)]), large)).tail, 5);
});

it("a redirect is followed only if it leaves the request as it is", async (t) => {
  for (const options of [{}, { fetch }, { access: "secret" }]) {
    for (const status of [301, 302, 303, 307, 308]) {
      for (const method of ["GET", "POST", "PUT"]) {
        /** @type {unknown[]} */
        const arrived = [];
        const to = await mock(t, (request, response) => (arrived.push(request.method), node(request, response)));
        const sent = checkedNodes(await mock(t, page(status, "", { Location: to })), options).json("/v1/runs", {
          method,
          once: true,
        });
        const follows = !("access" in options) && (method === "GET" || status >= 307);
        await (follows
          ? sent
          : assert.rejects(sent, { code: "unreachable", message: new RegExp(`${status} redirect to ${to}`) }));
        assert.deepEqual(arrived, follows ? [method] : []);
      }
    }
  }
});

it("a browser, which hides the status of a redirect, follows the same ones with a write", async (t) => {
  /** @type {typeof fetch} */
  const browser = async (url, init) => {
    const answer = await fetch(url, init);
    return answer.headers.has("Location")
      ? Object.defineProperty(Response.error(), "type", { value: "opaqueredirect" })
      : answer;
  };
  for (const access of [undefined, "secret"]) {
    for (const status of [301, 302, 303, 307, 308]) {
      /** @type {unknown[]} */
      const arrived = [];
      const to = await mock(t, (request, response) => {
        if (request.url !== "/v1/access") arrived.push(request.method);
        (request.url === "/v1/access" && request.method !== "GET" ? page(405) : node)(request, response);
      });
      const from = await mock(t, (request, response) =>
        page(status, "", { Location: to + request.url })(request, response),
      );
      const sent = checkedNodes(from, { fetch: browser, access }).json("/v1/runs", { method: "POST", once: true });
      const follows = !access && status >= 307;
      await (follows ? sent : assert.rejects(sent, { code: "unreachable", message: /a redirect/ }));
      assert.deepEqual(arrived, follows ? ["POST"] : []);
    }
  }
});

it("other JSON is neither a conversation nor the keys of the cluster", async (t) => {
  const nodes = checkedNodes(await mock(t, pages["other JSON"]));
  for (const path of [
    "/v1/runs/r/transcript",
    "/v1/threads/t/envelope",
    "/v1/search?q=a",
    "/v1/stats",
    "/v1/stream/__ds/jwks.json",
  ]) {
    await assert.rejects(nodes.json(path, { once: true }), { code: "unreachable" });
  }
});

it("requests leave a node that does not respond to a probe", async (t) => {
  let asked = false;
  const nodes = checkedNodes([await mock(t, () => (asked = true)), await mock(t, node)]);
  const open = nodes.json("/v1/runs", { attemptMs: 600_000 });
  await until("the request", () => asked);
  await nodes.probe(10);
  assert.equal((await open).runId, "r");
});

it("a poll moves when the proxy in front of it reports a silent node", async (t) => {
  const answers = [() => {}, page(504)];
  const nodes = checkedNodes(await mock(t, (request, response) => (answers.shift() ?? node)(request, response)));
  const poll = nodes.json("/v1/cancels", { attemptMs: 600_000, polls: true });
  await until("the poll", () => answers.length === 1);
  await Promise.all([nodes.json("/v1/runs"), poll]);
});

it("a request that a firewall blocks for a minute is rejected, but only if others pass all the time", async (t) => {
  let now = 0;
  t.mock.method(Date, "now", () => now);
  /** @type {Nodes} */
  const nodes = checkedNodes("http://proxy.invalid", {
    fetch: async (_, init) => {
      if (!init?.body) return new Response('{"runs":[]}');
      now += 20_000;
      if (now >= 80_000) await nodes.json("/v1/runs");
      return new Response("Blocked", { status: 406 });
    },
  });
  await nodes.json("/v1/runs");
  const append = () => nodes.json("/v1/runs/r/events", { method: "POST", body: "[{}]", patienceMs: 200_000 });
  await assert.rejects(append(), { code: "too_large", status: 406, message: /proxy .* 406/ });
  assert.equal(now, 140_000, "a minute after the outage");
  await assert.rejects(append(), { code: "too_large" });
  assert.equal(now, 220_000, "a minute after its own first page");
});

it("requests soon leave a silent node behind one address, and a slow node still gets its time", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  /** @param {(log: any) => Promise<unknown>} use */
  const secondsOf = async (use) => {
    /** @type {number[]} */
    const waits = [];
    /** @type {typeof fetch} */
    const silent = async (_, init) => {
      if (waits.length === 3)
        return Response.json({
          runId: "r",
          tail: 1,
          ended: true,
          status: "completed",
          result: 1,
          changes: [{ offset: 0, threadId: "t" }],
          next: 1,
        });
      let seconds = 0;
      for (; !init?.signal?.aborted; seconds++) t.mock.timers.tick(1000);
      waits.push(seconds);
      throw init.signal.reason;
    };
    await use(
      checkedClient("http://127.0.0.1", {
        fetch: silent,
        onRetry: () => queueMicrotask(() => t.mock.timers.tick(2000)),
      }),
    );
    return waits;
  };
  assert.deepEqual(await secondsOf((log) => log.run("r")), [4, 4, 15]);
  assert.deepEqual(await secondsOf((log) => log.result("r")), [9, 9, 20]);
  assert.deepEqual(await secondsOf((log) => log.changes().next()), [9, 9, 20]);
});

it("a probe finds a silent node behind one address", async (t) => {
  let requests = 0;
  const nodes = checkedNodes(
    await mock(t, (request, response) => [1, 4].includes(++requests) || node(request, response)),
  );
  const reading = nodes.json("/v1/runs/r", {
    attemptMs: 60_000,
    patienceMs: Infinity,
    signal: AbortSignal.timeout(30_000),
  });
  await until("the first attempt", () => requests > 0);
  await nodes.probe(1000);
  await reading;
});

it("a response may take any time, unless it is silent or its caller gives up", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  /**
   * Gets one byte after each pause.
   * @param {number} pauseMs
   * @param {AbortSignal} [signal]
   */
  function read(pauseMs, signal) {
    const bytes = [...new TextEncoder().encode('{"runId":"Zoë 😀"}')];
    /** @type {typeof globalThis.fetch} */
    const fetch = async (_, init) =>
      new Response(
        new ReadableStream(
          {
            pull(out) {
              t.mock.timers.tick(pauseMs);
              init?.signal?.throwIfAborted();
              if (bytes.length > 0) out.enqueue(Uint8Array.from(bytes.splice(0, 1)));
              else out.close();
            },
          },
          { highWaterMark: 0 },
        ),
      );
    return checkedNodes("http://127.0.0.1", { fetch }).json("/v1/runs/r", { once: true, signal });
  }
  assert.deepEqual(await read(19_000), { runId: "Zoë 😀" });
  await assert.rejects(read(21_000), /stalled/);
  const caller = new AbortController();
  setTimeout(() => caller.abort(new Error("too late")), 100_000);
  await assert.rejects(read(19_000, caller.signal), /too late/);
});
