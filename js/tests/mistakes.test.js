// A host warns once of mistakes that do harm only after a crash.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { runlog } from "../index.js";
import { startCluster } from "./stage.js";

/** @type {import("./stage.js").Cluster} */
let cluster;
/** @type {import("../index.js").Runlog} */
let log;
before(async () => {
  cluster = await startCluster({ single: true });
  log = runlog(cluster.urls);
});
after(async () => {
  await log.close();
  await cluster.stop();
});

/**
 * warningsOf runs an agent twice, and returns the warnings.
 * @param {import("node:test").TestContext} t
 * @param {(run: import("../index.js").RecordContext) => Promise<unknown>} agent
 */
async function warningsOf(t, agent) {
  const warn = t.mock.method(console, "warn", () => {});
  for (let i = 0; i < 2; i++) assert.equal((await (await log.record(agent, { threadId: t.name.replaceAll(" ", "-") })).done).error, undefined);
  warn.mock.restore();
  return warn.mock.calls.map((call) => String(call.arguments[0]));
}

it("warns of a name that branches without a fixed order share", async (t) => {
  assert.deepEqual(await warningsOf(t, async (run) => {
    await setImmediate();
    await Promise.all([1, 2, 3].map(async (n) => {
      for (let i = 0; i < 3; i++) await run.step("search", () => n);
    }));
    for (let i = 0; i < 2; i++) await setImmediate().then(() => run.step("search", () => i));
  }), []);
  const warnings = await warningsOf(t, async (run) => {
    const second = setImmediate().then(() => setImmediate()).then(() => run.step("search", () => 2));
    await run.step("search", () => second.then(() => 1));
  });
  assert.deepEqual(warnings.map((text) => text.includes("share the step name search,")), [true]);
});

it("warns of a question about a call that was not made", async (t) => {
  let made = false;
  assert.deepEqual(await warningsOf(t, async (run) => {
    if (!made) await run.step("model", (step) => step.toolCall("made", "refund", {}));
    made = true;
    run.interrupt("q", { toolCallId: "made" });
  }), []);
  const warnings = await warningsOf(t, async (run) => run.interrupt("q", { toolCallId: "other" }));
  assert.deepEqual(warnings.map((text) => text.includes("the tool call other,")), [true]);
});

it("warns of tools in an agent that returns events", async (t) => {
  const warn = t.mock.method(console, "warn", () => {}), host = runlog(cluster.urls);
  t.after(() => host.close());
  void host.serve(() => [
    { type: "TOOL_CALL_START", toolCallId: "c", toolCallName: "charge" }, { type: "TOOL_CALL_END", toolCallId: "c" },
    { type: "TOOL_CALL_RESULT", toolCallId: "c", messageId: "m", content: "paid" },
  ].values(), { agent: "events" });
  for (let i = 0; i < 2; i++) await log.result((await log.ask({}, { agent: "events" })).runId);
  assert.deepEqual(warn.mock.calls.map((call) => String(call.arguments[0]).includes("runs all its tools again")), [true]);
});

it("warns of a key in a page", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const ask = (/** @type {string} */ access) => runlog(cluster.urls, { access }).ask({}, { agent: "nobody" });
  await ask("rlk_of-a-server");
  Object.assign(globalThis, { document: {} });
  t.after(() => Reflect.deleteProperty(globalThis, "document"));
  await ask("a-ticket");
  assert.equal(warn.mock.callCount(), 0);
  await ask("rlk_of-a-page");
  assert.deepEqual(warn.mock.calls.map((call) => String(call.arguments[0]).includes("give the page a ticket")), [true]);
});
