// A proxy rejects a write of which a node may have carried out an earlier attempt. The node is real.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { runlog } from "../index.js";
import { startCluster } from "./stage.js";

/** @type {import("./stage.js").Cluster} */
let cluster;
before(async () => (cluster = await startCluster({ single: true })));
after(() => cluster.stop());

/**
 * A text that a proxy rejects. With `passes`, its first attempt reaches the node, and the response gets lost. With
 * `late`, that attempt arrives after the next request to the same address of its run.
 * @param {number} status
 * @param {"passes" | "stops" | "late"} first
 */
const marked = (status, first) => `<${status} ${first} ${crypto.randomUUID()}>`.padEnd(status === 413 ? 5000 : 0);

/**
 * Returns a client whose proxy rejects marked texts. After a rejection, 20 seconds pass with each renewal.
 * @param {import("node:test").TestContext} t
 */
function behindProxy(t) {
  const seen = new Set();
  const late = new Map();
  let skew = 0;
  let rejects = false;
  for (const clock of [Date, performance]) {
    const real = clock.now.bind(clock);
    t.mock.method(clock, "now", () => real() + skew);
  }
  t.mock.method(Math, "random", () => 0); // the shortest pauses
  t.mock.method(console, "warn", () => {});
  /** @type {typeof fetch} */
  const proxy = async (url, init) => {
    const marks = String(init?.body).match(/<\d+ \w+ .{36}>/g);
    if (!marks) {
      const answer = await fetch(url, init);
      const held = late.get(url);
      if (late.delete(url)) await held();
      if (rejects && init?.method === "PUT") skew += 20_000;
      return answer;
    }
    const status = Number(marks.find((mark) => mark.includes("stops") || seen.has(mark))?.slice(1, 4));
    if (status) return ((rejects ||= status !== 413), new Response("Blocked", { status }));
    for (const mark of marks) seen.add(mark);
    const isShared = String(url).endsWith("/v1/append"); // it has a line for each run
    for (const body of isShared ? String(init?.body).split(/(?<=\n)/) : [String(init?.body)]) {
      const deliver = async () => (await fetch(url, { ...init, body })).text();
      if (!body.includes(" late ")) await deliver();
      else if (isShared) late.set(`${cluster.urls[0]}/v1/runs/${JSON.parse(body).runId}/events`, deliver);
      // The look-up of a deferred child is that of an append.
      else late.set(body.includes('"defer"') ? String(url).replace(/calls$/, "events") : url, deliver);
    }
    throw new Error("the connection broke");
  };
  // Together less than the minute of a firewall.
  const log = runlog(cluster.urls, { fetch: proxy, leaseMs: 1000, takeoverMs: 30_000 });
  t.after(() => log.close());
  return log;
}

/** @param {Promise<unknown>} step */
const outcomeOf = (step) =>
  step.then(
    () => "stored",
    (error) => /too_large/.exec(error.message)?.[0] ?? error,
  );

it("a step has the outcome that is stored, and runs once", async (t) => {
  const log = behindProxy(t);
  const agent = "checked";
  /** @type {Record<string, (run: any, text: string) => Promise<unknown>>} */
  const writes = {
    step: (run, text) => run.step("work", () => text),
    text: (run, text) => run.step("say", (/** @type {any} */ step) => step.text(text)),
    call: (run, text) => run.call("child", { state: text }, { agent }),
    defer: (run, text) => run.defer("child", { state: text }, { agent }),
  };
  const children = runlog(cluster.urls);
  const serving = children.serve(() => 1, { agent });
  t.after(() => Promise.all([children.close(), serving]));
  await Promise.all(
    Object.entries(writes).flatMap(([kind, write]) =>
      [413, 403, 200].flatMap((status) =>
        /** @type {const} */ (["passes", "stops", "late"]).map(async (first) => {
          const run = await log.record(async (run) => [
            await outcomeOf(write(run, marked(status, first))),
            await run.step("next", () => 2),
          ]);
          const { status: end, result, tail, error } = await run.done;
          const mayArrive = first === "late" || (first === "stops" && status === 200);
          if (mayArrive && kind === "call") assert.match(`${end} ${error}`, /^failed .* may still create the child/);
          else
            assert.deepEqual(
              [kind, status, end, result],
              [kind, status, "completed", [first === "passes" ? "stored" : "too_large", 2]],
            );
          if (kind === "defer") {
            const response = await fetch(`${cluster.urls[0]}/v1/runs?callerRunId=${run.runId}`);
            assert.equal(/** @type {any} */ (await response.json()).runs.length, first === "passes" ? 1 : 0);
          }
          const stored = await children.run(run.runId);
          assert.deepEqual([end, tail], [stored?.status, stored?.tail]);
        }),
      ),
    ),
  );
});

it("the end of a run counts if it is stored", async (t) => {
  const run = await behindProxy(t).record(() => marked(413, "passes"), { result: true });
  const { status, tail } = await run.done;
  assert.deepEqual([status, tail], ["completed", (await runlog(cluster.urls).run(run.runId))?.tail]);
});

it("a user message is too large only if no attempt can have created its run", async (t) => {
  const log = behindProxy(t);
  await assert.rejects(log.ask({ state: marked(413, "stops") }), { code: "too_large" });
  await assert.rejects(log.ask({ state: marked(413, "passes") }), {
    code: "unreachable",
    message: /may have been carried out/,
  });
});
