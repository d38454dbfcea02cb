// A long chat needs no more requests than a short one, whatever has happened in it.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { streamText } from "ai";
import { runlog } from "@runlog/client";
import * as aiSdk from "@runlog/client/ai-sdk";
import { fetchFor, historyFor } from "@runlog/client/models";
import * as tanstack from "@runlog/client/tanstack";
import { startCluster } from "../../js/tests/stage.js";
import { heard } from "./chats.js";
import { frameworks } from "./frameworks.js";
import { scripted, text, unique } from "./scripted-model.js";

/** @typedef {(run: import("@runlog/client").ServeContext, calls: string[], onModel: () => void) => unknown} Host */

/** @type {import("../../js/tests/stage.js").Cluster} */
let cluster;
before(async () => void (cluster = await startCluster({ single: true })));
after(() => cluster.stop());

const says = (/** @type {string} */ content) => ({ messages: [{ id: crypto.randomUUID(), role: "user", content }] });
const approves = (/** @type {any} */ { outcome }) => ({
  resume: [{ interruptId: outcome.interrupts[0].id, status: "resolved", payload: { approved: true } }],
});
const failing = { forwardedProps: { fails: true } };

/**
 * Returns a client that notes the route of each read. The number of other requests depends on timing.
 * @param {string[]} reads
 */
const counting = (reads) =>
  runlog(cluster.urls, {
    leaseMs: 600_000,
    fetch(url, init) {
      const [, , kind, , part] = new URL(String(url)).pathname.split("/");
      if ((init?.method ?? "GET") === "GET" && ["runs", "threads"].includes(kind)) reads.push(part ?? kind);
      return fetch(url, init);
    },
  });

/**
 * Returns a function that plays one turn. Its result is the run, with the reads of the host.
 * @param {import("node:test").TestContext} t
 * @param {Host} host
 */
function chatWith(t, host) {
  /** @type {string[]} */
  const reads = [];
  const agent = crypto.randomUUID();
  const page = runlog(cluster.urls);
  const log = counting(reads);
  let onEnd = () => {};
  const serving = log.serve(
    async (run) => {
      await host(run, run.input.messages?.[0].content === "Refund" ? ["pay"] : [], () =>
        assert(!run.input.forwardedProps?.fails),
      );
    },
    { agent, onEnd: () => onEnd() },
  );
  t.after(() => log.close().then(() => serving));
  return async (/** @type {any} */ input, status = "completed", place = {}) => {
    const ended = new Promise((resolve) => (onEnd = () => resolve(undefined)));
    const { runId } = await page.ask(input, { agent, threadId: agent, ...place });
    const run = await ended.then(() => page.run(runId));
    assert.ok(run);
    assert.equal(run.status, status);
    return { ...run, reads: reads.splice(0).sort() };
  };
}

/**
 * Adds turns without a host, which is much faster.
 * @param {string} threadId
 * @param {number} count
 */
async function importTurns(threadId, count) {
  for (let number = 0; number < count; number++) {
    const runId = crypto.randomUUID();
    const answer = { type: "TEXT_MESSAGE_CHUNK", messageId: runId, delta: unique("answer") };
    const body = JSON.stringify([
      { type: "RUN_STARTED", threadId, runId, input: says("Hello") },
      answer,
      { type: "RUN_FINISHED" },
    ]);
    const response = await fetch(`${cluster.urls[0]}/v1/runs/${runId}/events`, { method: "POST", body });
    assert.ok(response.ok, await response.text());
  }
}

/** @type {(name: string) => Host} */
const adapter = (name) => (run, calls, onModel) =>
  frameworks[name]({ aiSdk, tanstack }, run, {
    plan: [],
    calls,
    onModel,
    tools: { pay: () => "paid" },
    approve: ["pay"],
  });

/** @type {Host} */
const durableFetch = async (run, calls, onModel) => {
  for (const { interruptId } of run.input.resume ?? []) await run.tool(interruptId, () => "paid");
  const made = calls.map((name) => ({
    id: crypto.randomUUID(),
    type: "function",
    function: { name, arguments: "{}" },
  }));
  const model = async () =>
    Response.json({
      choices: [
        {
          index: 0,
          finish_reason: "stop",
          message: { role: "assistant", content: unique("answer"), tool_calls: made },
        },
      ],
    });
  const body = JSON.stringify({ model: "m", ...(await historyFor(run, "openai")) });
  onModel();
  await (await fetchFor(run, { fetch: model })("http://127.0.0.1/chat/completions", { method: "POST", body })).json();
  for (const { id } of made) run.interrupt(id, { toolCallId: id });
};

/**
 * Each host with its reads in a plain turn, and in one while a call is open.
 * @type {Array<[string, Host, string[], string[]]>}
 */
const hosts = [
  ["the AI SDK", adapter("the AI SDK"), ["threads"], ["threads"]],
  ["TanStack AI", adapter("TanStack AI"), ["threads"], ["threads"]],
  ["the durable fetch", durableFetch, ["prompt"], ["prompt", "threads"]],
];

for (const [name, host, reads, withOpenCall] of hosts) {
  it(`${name} reads as much in turn 100 as in turn 5`, async (t) => {
    const turn = chatWith(t, host);
    const approve = async () => turn(approves(await turn(says("Refund"), "waiting")));
    await turn(says("Hello"));
    await turn(says("Hello"));
    const early = await approve();
    assert.deepEqual((await turn(says("Hello"))).reads, reads);
    for (let round = 0; round < 2; round++) {
      const approval = approves(await turn(says("Refund"), "waiting"));
      await turn({ ...approval, ...failing }, "failed");
      const { runId } = await turn(approval);
      await turn(says("Helo"));
      await turn(says("Hello"), "completed", { parentRunId: runId });
      await turn(says("Refund"), "waiting"); // nobody decides
      await turn({ ...says("Hello"), ...failing }, "failed");
    }
    await importTurns(early.threadId, 80);
    assert.deepEqual((await turn(says("Hello"))).reads, withOpenCall);
    assert.deepEqual((await approve()).reads, early.reads);
  });
}

it("a route reads the thread once", async (t) => {
  /** @type {string[]} */
  const reads = [];
  const id = crypto.randomUUID();
  const route = counting(reads);
  const log = runlog(cluster.urls);
  const model = scripted(() => text("answer"));
  const serving = log.serve((run) => aiSdk.invoke(run, streamText, { model }), { agent: id });
  t.after(() => log.close().then(() => serving));
  for (const word of ["one", "two"]) {
    reads.length = 0;
    await (
      await aiSdk.chatResponse(
        route,
        { id, message: { id: word, role: "user", parts: [{ type: "text", text: word }] } },
        { agent: id },
      )
    ).text();
  }
  assert.deepEqual(reads.slice(0, reads.indexOf("events")), ["threads", "transcript"]);
  assert.equal(heard(model), "one,answer,two");
});
