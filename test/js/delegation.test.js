// The loops of the frameworks as a child, and beside a wait.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { runlog } from "@runlog/client";
import * as aiSdk from "@runlog/client/ai-sdk";
import * as tanstack from "@runlog/client/tanstack";
import { startCluster, until } from "../../js/tests/stage.js";
import { frameworks } from "./frameworks.js";

/** @type {import("../../js/tests/stage.js").Cluster} */
let cluster;
before(async () => {
  cluster = await startCluster({ single: true });
});
after(() => cluster.stop());

const input = { messages: [{ id: "q", role: "user", content: "Go." }] };

/**
 * Returns what an agent returns in a run that no other run has called.
 * @param {(run: import("@runlog/client").ServeContext) => unknown} agent
 */
async function resultOf(agent) {
  const log = runlog(cluster.urls);
  const threadId = crypto.randomUUID();
  const { runId } = await log.ask(input, { threadId });
  /** @type {Array<import("@runlog/client").Outcome & { runId: string }>} */
  const outcomes = [];
  void log.serve(agent, { prefix: threadId, onEnd: (outcome) => outcomes.push(outcome) });
  const { result, error } = await until("the end", () =>
    outcomes.find((it) => it.runId === runId && it.status !== "released"),
  ).finally(() => log.close());
  assert.ifError(error);
  return result;
}

for (const name of ["the AI SDK", "TanStack AI"]) {
  it(`${name}: the caller of a run gets the text of the model`, async () => {
    const text = await resultOf((run) =>
      run.callerRunId ? frameworks[name]({ aiSdk, tanstack }, run, { plan: [], tools: {} }) : run.call("child", input),
    );
    assert.match(/** @type {string} */ (text), /^answer/);
  });

  it(`${name}: a deadline does not release the run while a callback of the loop works`, async () => {
    const slow = () => sleep(1200); // longer than a host waits after a result
    const options = name === "the AI SDK" ? { prepareStep: slow } : { middleware: [{ onStart: slow }] };
    const epoch = await resultOf(async (run) => {
      await Promise.race([
        run.sleep("deadline", 3_600_000),
        frameworks[name]({ aiSdk, tanstack }, run, { plan: [], tools: {}, options }),
      ]);
      return run.epoch;
    });
    assert.equal(epoch, 1);
  });
}
