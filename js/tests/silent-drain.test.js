// A drain beside nodes that take requests and never respond.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { runlog } from "../index.js";
import { unlessAborted } from "../src/platform/timers.js";
import { wholeRecordsOf } from "./hosts.js";
import { startCluster, until } from "./stage.js";

/** @type {import("./stage.js").Cluster} */
let cluster;
before(async () => (cluster = await startCluster({ single: true })));
after(() => cluster?.stop());

/**
 * Drains a host with two addresses, some of which go silent during its first step. It returns the run, and the
 * requests that have waited until their own time was over.
 * @param {string[]} silent
 */
async function drainBeside(...silent) {
  const agent = silent.join("-");
  const [url] = cluster.urls;
  let began = false;
  let isSilent = false;
  /** @type {string[]} */
  const timedOut = [];
  const log = runlog(["http://first.test", "http://second.test"], {
    leaseMs: 600_000,
    async fetch(address, init) {
      const { hostname, pathname, search } = new URL(String(address));
      if (!isSilent || !silent.includes(hostname)) return fetch(url + pathname + search, init);
      return unlessAborted(new Promise(() => {}), /** @type {AbortSignal} */ (init?.signal)).catch((error) => {
        if (/no response within/.test(error.message) && pathname.startsWith("/v1/runs/")) timedOut.push(pathname);
        throw error;
      });
    },
  });
  const { runId } = await log.ask({}, { agent });
  const served = log.serve(
    async (run) => {
      await run.step("first", () => ((began = true), until("the silence", () => isSilent)), { repeat: false });
      await run.step("second", () => {});
    },
    { agent, onEnd() {} },
  );
  await until("the step", () => began);
  isSilent = true;
  await Promise.all([log.drain({ withinMs: silent.length === 1 ? 600_000 : 0 }), served]);
  return { runId, timedOut, lease: (await runlog(url).run(runId))?.lease?.state };
}

describe("a drain", { concurrency: true }, () => {
  it("leaves a silent node, stores the running step and releases the run", async () => {
    const { runId, ...rest } = await drainBeside("first.test");
    assert.deepEqual(rest, { timedOut: [], lease: "released" });
    assert.deepEqual(
      (await wholeRecordsOf(cluster.urls[0], runId)).flatMap(({ step }) => step ?? []),
      ["first#1"],
    );
  });

  it("ends although all nodes are silent", async () => {
    const { timedOut, lease } = await drainBeside("first.test", "second.test");
    assert.deepEqual({ timedOut, lease }, { timedOut: [], lease: "held" });
  });
});
