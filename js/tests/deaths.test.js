// What happens to the steps of a host that is killed or paused.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { after, before, describe, it } from "node:test";
import { runlog } from "../index.js";
import { eventsOf, killHosts, recordsOf, startHost } from "./hosts.js";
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

const interrupted = '{"status":"interrupted","reason":"host_lost"}';

/** @param {string} runId @param {Record<string, unknown>} [options] */
const shop = (runId, options) => startHost(new URL("shop-host.js", import.meta.url), { urls: cluster.urls, record: { runId }, ...options });

/**
 * stoppedAt starts a host, and waits until it is at a point and the log shows all before it.
 * @param {string} runId
 * @param {string} point
 * @param {Record<string, unknown>} [options]
 */
async function stoppedAt(runId, point, options) {
  const host = shop(runId, { stopAt: [point], ...options });
  await host.reached(point);
  if (point === "plan" || point === "answer") await until("the half answer", async () => (await log.history(runId)).messages.some(({ content }) => content === `${point} `));
  if (point === "charge") await until("the other tool", async () => (await log.history(runId)).messages.some(({ role }) => role === "tool"));
  return host;
}

/**
 * checkConversation checks that readers have one conversation, and that it is the one that the agent has seen.
 * @param {string} runId
 * @param {{ status: string, result?: any }} outcome
 */
async function checkConversation(runId, { status, result }) {
  assert.equal(status, "completed");
  const { messages } = await log.history(runId);
  assert.deepEqual(messages.map(({ role }) => role), ["reasoning", "assistant", "tool", "tool", "reasoning", "assistant"]);
  const results = messages[1].toolCalls.map((/** @type {any} */ { id }) => messages.find(({ toolCallId }) => toolCallId === id)?.content);
  const [plan, charge, email, answer] = result;
  assert.deepEqual([messages[1].content, ...results, messages[5].content], [plan, typeof charge === "string" ? charge : JSON.stringify(charge), email, answer]);
}

describe("a host with steps", { concurrency: 4 }, () => {
  for (const [point, again] of Object.entries({
    plan: ["called", "plan", "between", "charge", "email", "answer", "last"],
    between: ["called", "between", "charge", "email", "answer", "last"],
    charge: ["called", "between", "charge", "answer", "last"],
    answer: ["called", "between", "answer", "last"],
    last: ["called", "between", "last"],
  })) {
    it(`is killed at ${point}, and only unfinished steps run again`, async () => {
      await (await stoppedAt(point, point)).kill();
      const second = shop(point);
      await checkConversation(point, await second.outcome());
      assert.deepEqual(second.points().sort(), again.sort());
    });
  }

  it("gives a tool the same key in its next attempt", async () => {
    const first = await stoppedAt("key", "charge");
    await first.kill();
    const second = shop("key");
    await second.outcome();
    const { step } = (await recordsOf(cluster.urls[0], "key")).find(({ step }) => step?.startsWith("tool:charge"));
    const key = createHash("sha256").update(`key\0${step}`).digest("hex").slice(0, 32);
    assert.deepEqual([await first.reached("charge"), await second.reached("charge")], [{ key, attempt: 1 }, { key, attempt: 2 }]);
  });

  it("does not repeat a tool with repeat: false, also on a third host", async () => {
    await (await stoppedAt("once", "charge", { repeat: false })).kill();
    const second = await stoppedAt("once", "answer", { repeat: false });
    await second.kill();
    const third = shop("once", { repeat: false });
    const outcome = await third.outcome();
    await checkConversation("once", outcome);
    assert.equal(outcome.result[1], interrupted);
    assert.ok(![...second.points(), ...third.points()].includes("charge"));
    assert.deepEqual((await eventsOf(log, "once")).find(({ content }) => content === interrupted).metadata, { interrupted: true });
  });

  for (const point of ["between", "charge", "answer"]) {
    it(`is paused at ${point}, and stores and starts nothing when it wakes`, async () => {
      const runId = `paused-${point}`;
      const first = await stoppedAt(runId, point);
      first.child.kill("SIGSTOP");
      const before = first.points();
      const second = shop(runId, { stopAt: ["last"] });
      await second.reached("last");
      const tail = (await log.run(runId))?.tail;
      first.goOn();
      first.child.kill("SIGCONT");
      const { status, aborted } = await first.outcome();
      assert.deepEqual([status, aborted, first.points(), (await log.run(runId))?.tail], ["fenced", true, before, tail]);
      second.goOn();
      await checkConversation(runId, await second.outcome());
    });
  }

  it("is cancelled, and each open call gets a result", async () => {
    const host = await stoppedAt("cancelled", "charge");
    await log.cancel("cancelled");
    const { status, aborted } = await host.outcome();
    const results = (await log.history("cancelled")).messages.filter(({ role }) => role === "tool");
    assert.deepEqual([status, aborted, results.length], ["cancelled", true, 2]);
    assert.ok(results.some(({ content }) => content === '{"status":"interrupted","reason":"cancelled"}'));
  });

  it("is lost if no host comes, and keeps its half text", async () => {
    await (await stoppedAt("lost", "answer", { client: { takeoverMs: 0, leaseMs: 3000 } })).kill();
    await until("the end", async () => (await log.run("lost"))?.status === "lost");
    assert.equal((await log.history("lost")).messages.at(-1)?.content, "answer ");
  });

  it("fails after too many takeovers in a row, without a call of the agent", async () => {
    const client = { maxTakeovers: 1 };
    for (const point of ["plan", "answer", "answer"]) await (await stoppedAt("loop", point, { client })).kill(); // the second host finishes steps
    const last = shop("loop", { client });
    assert.deepEqual([(await last.outcome()).status, last.points()], ["failed", []]);
    assert.equal((await eventsOf(log, "loop")).at(-1).code, "too_many_takeovers");
    assert.equal((await log.history("loop")).messages.at(-1)?.role, "tool");
  });
});

it("a run goes on when the leader dies in a step", async () => {
  const host = await stoppedAt("leader", "answer");
  await cluster.kill(await cluster.leader());
  host.goOn();
  await checkConversation("leader", await host.outcome());
  assert.equal(host.points().filter((point) => point === "answer").length, 1);
});
