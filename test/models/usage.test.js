// The usage records of single cases. bill.test.js has random chats.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { createOpenAI } from "@ai-sdk/openai";
import { runlog } from "@runlog/client";
import { agentEvents, invoke } from "@runlog/client/ai-sdk";
import { fetchFor } from "@runlog/client/models";
import { counted } from "@runlog/client/tanstack";
import { chat } from "@tanstack/ai";
import { codeInterpreterTool, fileSearchTool, imageGenerationTool, webSearchTool } from "@tanstack/ai-openai/tools";
import { embed, generateObject, generateText, streamText } from "ai";
import OpenAI from "openai";
import { geminiTools } from "tanstack-providers";
import { z } from "zod";
import { oldThreads, restoreThread } from "../../js/tests/old-runs.js";
import { releasedPackage } from "../../js/tests/releases.js";
import { adapters, aiSdkOptions, tanStackAdapters, tanStackCores } from "./adapters.js";
import { apiKey } from "./libraries.js";
import { cluster, mock, play, recordsOf } from "./stage.js";

const prompt = "Go.";
const withTool = [{ text: "Wait.", calls: [{ name: "charge", args: { euros: 1 } }] }, { text: "Done." }];
const usageOf = async (runId) => (await (await fetch(`${cluster.url}/v1/runs/${runId}/usage`)).json()).own;

/** Returns the input tokens of each billed call. The mock reports 100. */
const billed = ({ records }) => records.flatMap(({ usage = [] }) => usage.map(({ inputTokens }) => inputTokens));

describe("a call inside a step counts once", () => {
  const modelWith = (url, fetch) => createOpenAI({ apiKey, baseURL: `${url}/v1`, fetch }).chat("m");
  const schema = z.object({});
  const messages = [{ role: "user", content: prompt }];
  const tokensOf = ({ usage: { inputTokens, outputTokens } }) => ({ inputTokens, outputTokens });
  const vectors = {
    model: "e",
    data: [{ embedding: [1], index: 0 }],
    usage: { prompt_tokens: 100, total_tokens: 100 },
  };
  const embeddingsOf = (owner) => ({ apiKey, fetch: fetchFor(owner, { fetch: async () => Response.json(vectors) }) });
  const embedWithOpenAI = (owner) =>
    new OpenAI(embeddingsOf(owner)).embeddings.create({ model: "e", input: prompt, encoding_format: "float" });
  const cases = {
    "OpenAI's embeddings with fetchFor": async (_, step) =>
      assert.deepEqual((await embedWithOpenAI(step)).data, vectors.data),
    "OpenAI's embeddings with the run's fetch": (_, step, run) => embedWithOpenAI(run),
    "OpenAI's embeddings with step.usage": async (_, step) =>
      step.usage({ model: "e", inputTokens: (await embedWithOpenAI(step)).usage.prompt_tokens }),
    "embed with fetchFor": (_, step) =>
      embed({ model: createOpenAI(embeddingsOf(step)).embedding("e"), value: prompt }),
    generateText: (url) => generateText({ model: modelWith(url), prompt }),
    streamText: (url) => streamText({ model: modelWith(url), prompt }).text,
    generateObject: (url) => generateObject({ model: modelWith(url), prompt, schema }),
    embed() {
      const doEmbed = async () => ({ embeddings: [[1]], usage: { tokens: 100 }, warnings: [] });
      return embed({ model: { specificationVersion: "v4", provider: "p", modelId: "e", doEmbed }, value: prompt });
    },
    "generateText with fetchFor": (url, step) => generateText({ model: modelWith(url, fetchFor(step)), prompt }),
    "generateObject with fetchFor": (url, step) =>
      generateObject({ model: modelWith(url, fetchFor(step)), prompt, schema }),
    "generateText with step.usage": async (url, step) =>
      step.usage(tokensOf(await generateText({ model: modelWith(url), prompt }))),
    "step.usage with only the input": async (url, step) =>
      step.usage({ inputTokens: (await generateText({ model: modelWith(url), prompt })).usage.inputTokens }),
    "step.usage with only the total": async (url, step) =>
      step.usage({ totalTokens: (await generateText({ model: modelWith(url), prompt })).usage.totalTokens }),
    "step.usage around the step of the call": async (url, step) =>
      step.usage(await step.step("inner", async () => tokensOf(await generateText({ model: modelWith(url), prompt })))),
    async "agentEvents with step.emit"(url, step, run) {
      for await (const event of agentEvents(streamText({ model: modelWith(url), prompt }), run.runId)) {
        if (event.type === "RUN_FINISHED") step.usage(event.usage[0]);
        else step.emit(event);
      }
    },
    invoke: (url, step, run) => invoke(run, streamText, { model: modelWith(url), prompt }),
    "chat of TanStack AI": (url, step) =>
      chat({ adapter: counted(step, tanStackAdapters.openai(url)), threadId: step.key, messages, stream: false }),
    "chat with an outputSchema": (url, step) =>
      chat({
        adapter: counted(step, tanStackAdapters.openai(url)),
        threadId: step.key,
        messages,
        outputSchema: schema,
      }),
  };
  for (const [name, ask] of Object.entries(cases)) {
    it(name, async () => {
      const { url } = mock.script({ turns: [{ text: "{}" }] });
      const run = await play((run) => run.step("ask", async (step) => void (await ask(url, step, run))));
      assert.deepEqual([run.error, billed(run), (await usageOf(run.runId)).complete], [undefined, [100], true]);
    });
  }

  it("step.usage with the same tokens is a gap if it names another model", async () => {
    const choices = [{ index: 0, message: { role: "assistant", content: "Hi." }, finish_reason: "stop" }];
    const reply = { model: "m-1", choices, usage: { prompt_tokens: 100, completion_tokens: 1 } };
    const model = modelWith(mock.url, async () => Response.json(reply));
    for (const [name, isComplete] of Object.entries({ m: true, "m-1": true, other: false })) {
      const run = await play((run) =>
        run.step("ask", async (step) =>
          step.usage({ model: name, ...tokensOf(await generateText({ model, prompt })) }),
        ),
      );
      const { inputTokens, complete } = await usageOf(run.runId);
      assert.deepEqual([run.error, inputTokens, complete], [undefined, 100, isComplete], name);
    }
  });

  it("the sum of several calls in step.usage adds nothing, and other counts do", async () => {
    const options = aiSdkOptions({ api: "openai", url: mock.script({ turns: withTool }).url, charge: () => "ok" });
    const run = await play((run) =>
      run.step("ask", async (step) => {
        const { totalUsage: usage } = await generateText({ ...options, prompt });
        step.usage({ inputTokens: 7, outputTokens: 1 });
        step.usage(tokensOf({ usage }));
      }),
    );
    assert.deepEqual(billed(run), [100, 100, 7]);
  });
});

it("TanStack AI marks a call that has a billed tool of the provider, unless its chunks show the use", async () => {
  for (const [api, tool, expected] of [
    ["responses", fileSearchTool({ type: "file_search", vector_store_ids: ["v"] }), 1],
    ["responses", codeInterpreterTool({ type: "auto" }), 1],
    ["responses", imageGenerationTool({}), 1],
    ["responses", webSearchTool({ type: "web_search" }), undefined],
    ["responses", { name: "file_search", description: "A tool of the program." }, undefined],
    ["gemini", geminiTools.googleSearchTool(), 1],
    ["gemini", geminiTools.googleSearchRetrievalTool(), 1],
    ["gemini", geminiTools.googleMapsTool(), 1],
  ]) {
    const adapter = tanStackAdapters[api](mock.script({ turns: [{ text: "Hi." }] }).url);
    const options = { messages: [{ role: "user", content: prompt }], tools: [tool], stream: false };
    const { records } = await play((run) =>
      run.step("ask", (step) =>
        tanStackCores[api].chat({ ...options, adapter: counted(step, adapter), threadId: step.key }),
      ),
    );
    const [entry] = records.flatMap(({ usage = [] }) => usage);
    assert.deepEqual([entry.inputTokens, entry.toolsWithHiddenCalls], [100, expected], tool.name);
  }
});

it("a request for embeddings is free after an HTTP error, and a gap if it breaks off or has no counts", async () => {
  for (const [fetch, isComplete] of [
    [async () => Response.json({}, { status: 429 }), true],
    [() => Promise.reject(new TypeError("terminated")), false],
    [async () => Response.json({ data: [] }), false],
  ]) {
    const ask = (step) =>
      fetchFor(step, { fetch })(`${mock.url}/embeddings`, { method: "POST", body: '{"model":"e"}' });
    const { runId } = await play((run) => run.step("search", (step) => Promise.allSettled([ask(step)]).then(() => {})));
    assert.equal((await usageOf(runId)).complete, isComplete);
  }
});

it("an invalid step.usage throws, and makes the sums incomplete", async () => {
  const reports = ["10", 1.5, -1].map((inputTokens) => ({ provider: "p", model: "m", inputTokens, outputTokens: 2 }));
  for (const report of [...reports, undefined]) {
    const { runId, error } = await play((run) =>
      run.step("ask", (step) => assert.throws(() => step.usage(report), /usage/)),
    );
    const gaps = (await usageOf(runId)).gaps?.map(({ model, reason }) => [model, reason]);
    assert.deepEqual([error, gaps], [undefined, [[report && "p/m", "no_counts"]]]);
  }
});

it("run.usage says that a broken attempt is missing, and has its early counts", async () => {
  const { url } = mock.script({ faults: [{ cut: 3 }] });
  const { result } = await play(async (run) => {
    const before = await run.usage("before");
    const body = JSON.stringify({ model: "m", stream: true, messages: [{ role: "user", content: prompt }] });
    const fetch = fetchFor(run, { retry: { attempts: 2, delayMs: 1 } });
    await (await fetch(`${url}/v1/messages`, { method: "POST", body })).text();
    return [before, await run.usage("after")];
  });
  assert.deepEqual(
    result.map(({ inputTokens, complete, gaps }) => [inputTokens, complete, gaps]),
    [
      [0, true, []],
      [200, false, [{ model: "anthropic/m", reason: "unfinished" }]],
    ],
  );
});

it("a background response is one call, which is unfinished until a poll finds its reply", async () => {
  const usage = { input_tokens: 100, output_tokens: 1 };
  const provider = async (_, { method }) =>
    Response.json({
      id: "r",
      output: [],
      ...(method === "POST" ? { status: "queued" } : { status: "completed", usage }),
    });
  for (const polls of [0, 2]) {
    const { runId } = await play(async (run) => {
      const fetch = fetchFor(run, { fetch: provider });
      const body = JSON.stringify({ model: "m", input: prompt, background: true });
      await fetch(`${mock.url}/v1/responses`, { method: "POST", body });
      for (let n = 0; n < polls; n++) await fetch(`${mock.url}/v1/responses/r`, { method: "GET" });
    });
    const { inputTokens, complete } = await usageOf(runId);
    assert.deepEqual([inputTokens, complete], polls > 0 ? [100, true] : [0, false]);
  }
});

it("the records of a quick call share the append of its step", async () => {
  const appends = [];
  const log = runlog(cluster.url, {
    fetch: (input, init) => (appends.push(String(init?.body)), fetch(input, init)),
  });
  const agent = (run) => run.step("ask", (step) => step.usage({ inputTokens: 1, outputTokens: 1 }));
  await (
    await log.record(agent)
  ).done;
  await log.close();
  assert.deepEqual(
    appends.filter((body) => body.includes("modelCall")).map((body) => body.includes("tookMs")),
    [true],
  );
});

it("agentEvents keeps the finished calls of a run that is stopped", async () => {
  const { url } = mock.script({ turns: withTool, faults: [null, { hang: 4 }] });
  const options = aiSdkOptions({ api: "anthropic", url, charge: () => "ok" });
  const { runId, done } = await cluster.log.record((run) =>
    agentEvents(streamText({ ...options, prompt, abortSignal: run.signal }), run.runId),
  );
  for await (const { event } of cluster.log.tail(runId)) if (event.delta === "Done") await cluster.log.cancel(runId);
  await done;
  const { inputTokens, complete } = await usageOf(runId);
  assert.deepEqual([inputTokens, complete], [200, false]);
});

it("agentEvents marks a call that is stopped before its reply", async () => {
  const sent = Promise.withResolvers();
  const model = createOpenAI({ apiKey, baseURL: mock.url, fetch: () => new Promise(() => sent.resolve()) }).chat("m");
  const { runId, done } = await cluster.log.record((run) => agentEvents(streamText({ model, prompt }), run.runId));
  await sent.promise;
  await cluster.log.cancel(runId);
  assert.deepEqual([(await done).status, (await usageOf(runId)).complete], ["cancelled", false]);
});

for (const lost of ["RUN_STARTED", "TEXT_MESSAGE_START"]) {
  it(`a source marks a call that is stopped while its ${lost} is on the way to the log`, async () => {
    const held = Promise.withResolvers();
    let isHeld = false;
    // The first append with this event never arrives.
    const log = runlog(cluster.url, {
      fetch(input, init) {
        if (isHeld || !String(init?.body).includes(lost)) return fetch(input, init);
        isHeld = true;
        held.resolve();
        return new Promise((_, reject) => init.signal.addEventListener("abort", () => reject(init.signal.reason)));
      },
    });
    const { runId, done } = await log.record(async function* ({ runId, threadId }) {
      yield { type: "RUN_STARTED", runId, threadId };
      yield { type: "TEXT_MESSAGE_START", messageId: "m", role: "assistant" };
      await new Promise(() => {});
    });
    await held.promise;
    await cluster.log.cancel(runId);
    assert.deepEqual([(await done).status, (await usageOf(runId)).complete], ["cancelled", false]);
    await log.close();
  });
}

it("agentEvents yields no step record, and copies of its events keep each call", async () => {
  const options = aiSdkOptions({ api: "openai", url: mock.script({ turns: withTool }).url, charge: () => "ok" });
  let sent = "";
  const run = await play(async function* ({ runId }) {
    for await (const event of agentEvents(streamText({ ...options, prompt }), runId)) {
      sent += JSON.stringify(event);
      yield { ...event, timestamp: 1 };
    }
  });
  assert.deepEqual([sent.includes("modelCall"), billed(run)], [false, [100, 100]]);
});

it("the ends of a source are added up only if that loses nothing", async () => {
  const plain = { model: "m", inputTokens: 100, outputTokens: 1 };
  const usageAfter = async (second) => {
    const ends = [plain, second].flatMap((entry) => [
      { type: "RUN_STARTED", threadId: "t", runId: "r" },
      { type: "RUN_FINISHED", threadId: "t", runId: "r", usage: [entry] },
    ]);
    return (await play(() => ends)).events.at(-1).usage;
  };
  assert.deepEqual(await usageAfter(plain), [{ model: "m", inputTokens: 200, outputTokens: 2 }]);
  for (const second of [
    { ...plain, webSearches: 3 },
    { ...plain, tier: "priority" },
    { model: "m", inputTokens: 5 },
  ])
    assert.deepEqual(await usageAfter(second), [plain, second]);
});

it("both calls count in a run that a host of level 18 has taken over and ended", async () => {
  const old = oldThreads("usage-18")["a takeover from a host of level 19"];
  const runId = await restoreThread({ urls: [cluster.url] }, old);
  const { status, usage } = await cluster.log.run(runId);
  assert.deepEqual([status, usage[0].inputTokens, (await usageOf(runId)).inputTokens], ["completed", 200, 200]);
});

describe("a host of the last release", () => {
  const withRelease = async (t) => {
    const dir = mkdtempSync(join(tmpdir(), "runlog-release-"));
    const load = releasedPackage(dir);
    const log = (await load("index")).runlog(cluster.url);
    t.after(() => log.close().finally(() => rmSync(dir, { recursive: true })));
    return { log, load };
  };

  it("continues a run with usage records, and both calls count", async (t) => {
    const { log, load } = await withRelease(t);
    const { url, requests } = mock.script({ turns: withTool });
    const { runId } = await play((run, stop) =>
      adapters["AI SDK"](run, { api: "anthropic", url, charge: stop }, { prompt }),
    );
    const options = { ...aiSdkOptions({ api: "anthropic", url, charge: () => "ok" }), prompt };
    const { invoke } = await load("ai-sdk");
    const { status } = await (await log.record((run) => invoke(run, streamText, options), { runId })).done;
    assert.deepEqual(
      [status, requests.length, (await log.run(runId)).usage[0].inputTokens, (await usageOf(runId)).inputTokens],
      ["completed", 2, 200, 200],
    );
    assert.ok((await recordsOf(runId)).some(({ modelCall }) => modelCall));
  });
});
