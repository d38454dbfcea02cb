// What happens to the steps of a host when a node dies. test/steps has the deaths of hosts.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { runlog } from "../index.js";
import { killHosts, startHost } from "./hosts.js";
import { startCluster, until } from "./stage.js";

/** @type {Awaited<ReturnType<typeof startCluster>>} */
let cluster;
/** @type {import("../index.js").Runlog} */
let log;
before(async () => {
  cluster = await startCluster();
  log = runlog(cluster.urls);
});
after(async () => {
  await killHosts();
  await cluster.stop();
});

it("a run goes on when the leader dies in a step", async () => {
  const host = startHost(new URL("shop-host.js", import.meta.url), {
    urls: cluster.urls,
    record: { runId: "leader" },
    stopAt: ["answer"],
  });
  await host.reached("answer");
  await until("the half answer", async () =>
    (await log.history("leader")).messages.some(({ content }) => content === "answer "),
  );
  await cluster.kill(await cluster.leader());
  host.goOn();

  const {
    status,
    result: [plan, charge, email, answer],
  } = await host.outcome();
  assert.equal(status, "completed");
  const { messages } = await log.history("leader");
  assert.deepEqual(
    messages.map(({ role }) => role),
    ["reasoning", "assistant", "tool", "tool", "reasoning", "assistant"],
  );
  const results = messages[1].toolCalls.map(
    (/** @type {any} */ { id }) => messages.find(({ toolCallId }) => toolCallId === id)?.content,
  );
  assert.deepEqual(
    [messages[1].content, ...results, messages[5].content],
    [plan, JSON.stringify(charge), email, answer],
  );
  assert.equal(host.points().filter((point) => point === "answer").length, 1);
});
