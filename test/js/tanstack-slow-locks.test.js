// These tests mock the clock, so their process has no real client. The timers of such a client would mix with the mocked
// ones, and some of those would then never fire.
import assert from "node:assert/strict";
import { it } from "node:test";
import { runlogPersistence } from "@runlog/client/tanstack";
import { packageLevel } from "../../js/src/cluster/level-check.js";

for (const [acquireMs, hasExpired] of /** @type {const} */ ([
  [12_000, false],
  [40_000, false],
  [40_000, true],
])) {
  it(`a lock is held after ${acquireMs} ms for acquiring${hasExpired ? ", in which the first lease has expired" : ""}`, async (t) => {
    t.mock.timers.enable({ apis: ["setTimeout", "Date"], now: 1e12 });
    const elapse = async (/** @type {number} */ ms) => {
      for (let passed = 0; passed < ms; passed += 50) {
        t.mock.timers.tick(50);
        await new Promise(setImmediate);
      }
    };
    const problem = (/** @type {number} */ status, /** @type {string} */ code) =>
      Response.json({ type: `urn:runlog:problem:${code}`, code }, { status });
    const start = Date.now();
    let epoch = 0;
    /** @type {typeof fetch} */
    const node = async (url, init) => {
      if (String(url).endsWith("/v1/access")) return Response.json({ open: true, level: packageLevel });
      await new Promise((done) => setTimeout(done, 100));
      init?.signal?.throwIfAborted();
      if (init?.method === "POST" && Date.now() < start + acquireMs) return problem(503, "no_leader");
      if (init?.method === "POST") epoch++;
      else if (hasExpired && epoch === 1) return problem(409, "fenced");
      return Response.json({ epoch, expiresInMs: 15_000 });
    };
    const { locks } = runlogPersistence("http://127.0.0.1:1", { fetch: node, onRetry() {} });
    const held = locks.withLock("slow", async (signal) => {
      const epochOfWork = epoch;
      await new Promise((done) => setTimeout(done, 20_000));
      return { epoch: epochOfWork, lost: signal.aborted };
    });
    await elapse(acquireMs + 30_000);
    assert.deepEqual(await Promise.race([held, "still waiting"]), { epoch: hasExpired ? 2 : 1, lost: false });
  });
}
