// What the package adds to summaries. test/steps has the rules that hold in all languages.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { runlog } from "@runlog/client";
import { answerOf, chatResponse, invoke, toModelMessages, toUIMessages } from "@runlog/client/ai-sdk";
import { fetchFor, historyFor } from "@runlog/client/models";
import { invoke as invokeChat } from "@runlog/client/tanstack";
import { crashTest } from "@runlog/client/testing";
import { chat, toolDefinition } from "@tanstack/ai";
import { simulateReadableStream, streamText } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { startCluster, until } from "../../js/tests/stage.js";
import { scripted } from "./tanstack-agent.js";

/** @typedef {import("@runlog/client").ServeContext} Context */

/** @type {import("../../js/tests/stage.js").Cluster} */
let cluster;
before(async () => void (cluster = await startCluster({ single: true })));
after(() => cluster.stop());

const long = "word ".repeat(200);
const input = {
  messages: ["Q0", long, "Q1"].map((content, n) => ({ id: `m${n}`, role: n === 1 ? "assistant" : "user", content })),
};
const summarize = { aboveChars: 1000, write: () => "GIST" };

/**
 * @param {import("node:test").TestContext} t
 * @param {(run: Context) => any} answer
 * @param {import("@runlog/client").ServeOptions} options
 */
function serve(t, answer, options) {
  const log = runlog(cluster.urls);
  const agent = crypto.randomUUID();
  const served = log.serve(answer, { agent, ...options });
  t.after(() => Promise.all([log.close(), served]));
  return { log, agent };
}

it("a chat of the AI SDK keeps its messages, and its kept turns keep their reasoning", async (t) => {
  let answers = 0;
  const model = new MockLanguageModelV4({
    async doStream() {
      /** @type {any[]} */
      const chunks = ["reasoning", "text"].flatMap((id) => [
        { type: `${id}-start`, id, providerMetadata: { openai: { itemId: `item-${id}-${answers}` } } },
        { type: `${id}-delta`, id, delta: long + answers },
        { type: `${id}-end`, id },
      ]);
      chunks.push({ type: "finish", finishReason: { unified: "stop" }, usage: { inputTokens: {}, outputTokens: {} } });
      answers++;
      return { stream: simulateReadableStream({ chunks }) };
    },
  });
  const { log, agent } = serve(t, (run) => invoke(run, streamText, { model }), {
    summarize: { ...summarize, aboveChars: 6000, keepChars: 3000 },
  });
  for (let n = 0; n < 5; n++) {
    /** @type {import("ai").UIMessage} */
    const message = { id: `q${n}`, role: "user", parts: [{ type: "text", text: `Q${n}` }] };
    const response = await chatResponse(log, { id: "chat", message }, { agent, runId: `turn-${n}` });
    assert.doesNotMatch(await response.text(), /GIST/);
  }
  assert.deepEqual(JSON.stringify(model.doStreamCalls[4].prompt).match(/GIST|Q\d|item-[\w-]+/g), [
    "GIST",
    "Q2",
    "item-reasoning-2",
    "item-text-2",
    "Q3",
    "item-reasoning-3",
    "item-text-3",
    "Q4",
  ]);
  const shown = toUIMessages(await log.history("chat"));
  assert.deepEqual([shown.length, (await answerOf(log, "turn-3"))?.message], [10, shown[7]]);
});

it("a reply loses the ids of its items only if a summary has removed all reasoning", async () => {
  const answer = {
    id: "a",
    role: "assistant",
    content: "Hi",
    metadata: { "ai-sdk": { providerMetadata: { openai: { itemId: "item" } } } },
  };
  for (const keeps of [true, false]) {
    const summary = {
      id: "s",
      role: "user",
      content: "GIST",
      metadata: { "runlog.summary": true, ...(keeps && { "runlog.keepsReasoning": true }) },
    };
    assert.equal(
      JSON.stringify(await toModelMessages(/** @type {any[]} */ ([summary, answer]))).includes("itemId"),
      keeps,
    );
  }
});

it("the screenshot of a tool of TanStack AI counts as a file", async (t) => {
  const image = { type: "image", source: { type: "data", mimeType: "image/png", value: "A".repeat(100_000) } };
  const tools = [toolDefinition({ name: "shot", description: "" }).server(() => [image])];
  const { log, agent } = serve(t, (run) => invokeChat(run, chat, { adapter: scripted(), tools }), {
    summarize: { ...summarize, aboveChars: 20_000 },
    result: true,
  });
  for (const content of ["#shot", "Thanks"])
    await log.result(
      (await log.ask({ messages: [{ id: content, role: "user", content }] }, { agent, threadId: agent })).runId,
    );
  assert.deepEqual(JSON.stringify(await log.history(agent)).match(/image\/png|GIST/g), ["image/png"]);
});

it("the durable fetch is silent in a summary, and check needs the option", async (t) => {
  const model = async () =>
    Response.json({ choices: [{ message: { role: "assistant", content: "GIST" }, finish_reason: "stop" }] });
  /** @type {import("@runlog/client").Summarize["write"]} */
  const write = async (messages, step) => {
    const response = await fetchFor(step, { fetch: model })("http://model.invalid/v1/chat/completions", {
      method: "POST",
      body: JSON.stringify({ model: "m", messages }),
    });
    return /** @type {any} */ (await response.json()).choices[0].message.content;
  };
  const sleeper = (/** @type {Context} */ run) => run.sleep(String(run.messages[0].content).slice(-4), 3_600_000);
  const { log, agent } = serve(t, sleeper, { summarize: { ...summarize, write } });
  const { runId, threadId } = await log.ask(input, { agent });
  await until("the run sleeps", async () => (await log.run(runId))?.wait?.for === "time");
  assert.deepEqual(
    (await log.history(threadId)).messages.map(({ role }) => role),
    ["user", "assistant", "user", "activity"],
  );
  const [same, without] = await Promise.all([log.check(sleeper, { agent, summarize }), log.check(sleeper, { agent })]);
  assert.deepEqual([same.checked, same.diverged, without.diverged[0].step], [1, [], "%summary#1"]);
});

it("a crash test includes the summary", async () => {
  const agent = async (/** @type {Context} */ run) =>
    assert.match(JSON.stringify(await historyFor(run, "openai")), /GIST/);
  assert.equal((await crashTest(() => agent, { input, summarize, status: "completed" })).points, 4);
});

it("mistakes have their errors", async (t) => {
  /** @type {unknown} */
  let thrown;
  const { log, agent } = serve(t, async function* () {}, { summarize, onEnd: ({ error }) => (thrown = error) });
  await log.ask(input, { agent });
  await until("the run has failed", () => thrown);
  assert.match(String(thrown), /TypeError: .*summarize needs an agent with steps/);
  for (const [name, value] of Object.entries({ keepChars: 1000, aboveChars: 0, write: "text" })) {
    await assert.rejects(
      log.serve(() => {}, { summarize: { ...summarize, [name]: value } }),
      new RegExp(`TypeError: .*summarize.${name}`),
    );
  }
});
