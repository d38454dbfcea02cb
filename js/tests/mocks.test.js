// The test kit beside the tools with which a test replaces `fetch` and the time. These tests change globals, so they
// run one by one.
import assert from "node:assert/strict";
import { it } from "node:test";
import { provideBinary } from "./stage.js";

provideBinary();

globalThis.fetch = async () => Response.json("scripted"); // before the import, as a setup file does
const { crashTest, testCluster } = await import("../testing.js");

const hour = 3_600_000;

/** @type {import("../testing.js").Agent} */
async function agent(run) {
  const text = await run.step("model", async () => (await fetch("http://model.test")).json());
  await run.sleep("bake", hour);
  return text;
}

it("leaves a mocked fetch to the agent", async (t) => {
  const { log, skip, stop } = await testCluster();
  t.after(stop);
  void log.serve(agent, { result: true });
  const { runId } = await log.ask({});
  await skip(hour);
  assert.equal(await log.result(runId), "scripted");
  await crashTest(() => agent, { status: "completed" });
});

it("ends waits in their real order under a frozen Date", async (t) => {
  t.mock.timers.enable({ apis: ["Date"], now: 1e12 });
  await crashTest(
    () => (run) =>
      Promise.race([
        run.call("slow", {}, { agent: "child", timeoutMs: hour }).catch(() => {}),
        run.sleep("late", 2 * hour).then(() => assert.fail("late")),
      ]),
    {
      status: "completed",
      agents: { child: (run) => run.inbox("never", { waitMs: Infinity }) },
    },
  );
});

it("ends a short sleep with a skip under a frozen Date", async (t) => {
  t.mock.timers.enable({ apis: ["Date"] });
  const { log, skip, stop } = await testCluster();
  t.after(stop);
  const { runId } = await log.record((run) => run.sleep("short", 4000));
  await skip(4000);
  await skip(0);
  assert.equal((await log.run(runId))?.status, "completed");
});

it("names fake timers, also if they begin after the cluster", async (t) => {
  const { skip, stop } = await testCluster();
  t.after(stop);
  const warning = new Promise((resolve) => t.mock.method(console, "warn", resolve));
  t.mock.timers.enable({ apis: ["setTimeout"] });
  for (const call of [() => skip(1), testCluster, () => crashTest(() => agent)])
    await assert.rejects(call, /fake timers/);
  assert.match(await warning, /fake timers/);
});
