// A claim meets a lease that has expired while its own process still works on the run.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { runlog } from "../index.js";
import { startCluster, until } from "./stage.js";
import { allowLoopback, receive } from "./webhooks.js";

/** @type {import("./stage.js").Cluster} */
let cluster;
before(async () => void (cluster = await startCluster({ single: true, flags: [allowLoopback] })));
after(() => cluster?.stop());

/**
 * Returns a host whose regular renewals are lost. Its payment returns when a claim has dealt with the expired lease.
 * @param {import("node:test").TestContext} t
 */
function paying(t) {
  const agent = crypto.randomUUID();
  const log = runlog(cluster.urls);
  const seen = { starts: 0, payments: 0, isRenewed: false };
  const host = runlog(cluster.urls, {
    leaseMs: 1000,
    async fetch(url, init) {
      const isRenewal = init?.method === "PUT";
      if (isRenewal && String(url).endsWith("/v1/leases") && seen.payments > 0) throw new TypeError("fetch failed");
      seen.isRenewed ||= isRenewal && seen.payments > 0;
      return fetch(url, init);
    },
  });
  t.after(() => host.drain({ withinMs: 0 }));
  const pay = () => {
    seen.payments++;
    return until("a claim", () => seen.isRenewed || seen.starts > 1);
  };
  /** @param {import("../index.js").ServeContext} run */
  const answer = async (run) => {
    seen.starts++;
    await run.step("pay", pay, { repeat: false });
  };
  /** @param {string} runId */
  const assertKept = async (runId) => {
    const { status, epoch } = await until("the end", async () => [await log.run(runId)].find((run) => run?.ended));
    assert.deepEqual([status, epoch, seen.payments], ["completed", 1, 1]);
  };
  return { agent, log, host, seen, answer, assertKept };
}

describe("a host keeps a run whose lease has expired", { concurrency: true }, () => {
  it("under serve", async (t) => {
    const { agent, log, host, answer, assertKept } = paying(t);
    void host.serve(answer, { agent });
    await assertKept((await log.ask({}, { agent })).runId);
  });

  it("in a handler, while the client claims under another name", async (t) => {
    const { agent, log, host, seen, answer, assertKept } = paying(t);
    /** @type {Request[]} */
    const wakes = [];
    await receive(t, cluster, agent, async (request) => (wakes.push(request), new Response()));
    const { runId } = await log.ask({}, { agent });
    void host.handler(answer, { agent, workMs: 600_000, concurrency: 1 })(await until("a wake", () => wakes[0]));
    await until("the payment", () => seen.payments);
    void host.serve(answer, { agent });
    await assertKept(runId);
  });
});
