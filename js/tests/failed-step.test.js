// Which step's error has ended a run: the host records it, and the node names it.
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { cluster, log } from "./shared-cluster.js";

/** @typedef {import("../index.js").RecordContext} Run */

const fetchFailed = () => Promise.reject(new TypeError("fetch failed"));

/** @type {(step: Promise<unknown>) => Promise<any>} */
const errorOf = (step) => step.catch((error) => error);

/** @type {Record<string, {step?: string, agent: (run: Run, leave: () => unknown) => Promise<unknown>}>} */
const cases = {
  "the first of two errors with one text": {
    step: "charge#1",
    async agent(run, leave) {
      const first = await errorOf(run.step("charge", fetchFailed));
      await errorOf(run.step("undo", fetchFailed));
      await leave();
      throw first;
    },
  },
  "a wrapped error of an inner step": {
    step: "order#1/charge#1",
    async agent(run, leave) {
      const error = await errorOf(run.step("order", () => run.step("charge", fetchFailed)));
      await leave();
      throw new Error("no order", { cause: error.cause });
    },
  },
  "a step with an error of its own": {
    step: "order#1",
    async agent(run, leave) {
      const error = await errorOf(run.step("order", () => run.step("avatar", fetchFailed).catch(fetchFailed)));
      await leave();
      throw error;
    },
  },
  "no step for the agent's own error": {
    async agent(run, leave) {
      await errorOf(run.step("avatar", fetchFailed));
      await leave();
      await fetchFailed();
    },
  },
};

/** @param {string} runId */
async function failedStepOf(runId) {
  const response = await fetch(`${cluster.urls[0]}/v1/runs/${runId}/steps?consistency=linearizable`);
  const { failure } = /** @type {any} */ (await response.json());
  assert.equal(failure.stepGuessed, undefined);
  return failure.step;
}

describe("the failed step is", () => {
  for (const [name, { step, agent }] of Object.entries(cases)) {
    it(`${name}, also after a takeover`, async () => {
      for (const takesOver of [false, true]) {
        const runId = crypto.randomUUID();
        if (takesOver) {
          const release = new AbortController();
          const leave = () => (release.abort(), new Promise(() => {}));
          await (
            await log.record((run) => agent(run, leave), { runId, signal: release.signal })
          ).done;
        }
        await (
          await log.record((run) => agent(run, () => {}), { runId })
        ).done;
        assert.equal(await failedStepOf(runId), step);
      }
    });
  }

  it("the call of a child that has failed", async () => {
    const stop = new AbortController();
    const served = log.serve((run) => run.step("charge", fetchFailed), {
      agent: "failing",
      signal: stop.signal,
      onEnd() {},
    });
    const { runId, done } = await log.record((run) => run.call("pay", {}, { agent: "failing" }));
    await done;
    stop.abort();
    await served;
    assert.equal(await failedStepOf(runId), "pay#1");
  });
});
