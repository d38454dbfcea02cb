import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  Output,
  ToolLoopAgent,
  generateText,
  jsonSchema,
  smoothStream,
  stepCountIs,
  streamText,
  tool,
  toolSearch,
} from "ai";
import { invoke, toModelMessages, toUIMessages } from "@runlog/client/ai-sdk";
import { eventsOf, recordsOf, startHost } from "../../js/tests/hosts.js";
import { until } from "../../js/tests/stage.js";
import { withWarning } from "./frameworks.js";
import { call, finish, inTurn, overloaded, scripted, text, unique } from "./scripted-model.js";
import { cluster, log } from "../../js/tests/shared-cluster.js";

/** @typedef {import("@runlog/client").RecordContext} Run */

const question = () => ({ messages: [{ id: unique("q"), role: "user", content: "Go on." }] });
const inputSchema = /** @type {import("ai").Schema<any>} */ (jsonSchema({ type: "object" }));
const toolOf = (/** @type {(input: any, options: any) => unknown} */ execute, more = {}) =>
  tool({ inputSchema, execute, ...more });
const stopWhen = stepCountIs(10);
const plain = (/** @type {unknown} */ value) => JSON.parse(JSON.stringify(value));
const lastPrompt = (/** @type {ReturnType<typeof scripted>} */ model) => plain(model.doStreamCalls.at(-1)?.prompt);
const outputsIn = (/** @type {any[]} */ prompt) =>
  prompt
    .filter(({ role }) => role === "tool")
    .flatMap(({ content }) => content)
    .map(({ output }) => output);

/**
 * Runs an agent, and returns its outcome with what readers get.
 * @param {string} threadId
 * @param {(run: Run, leave: () => Promise<never>) => unknown} agent `leave` releases the run
 * @param {import("@runlog/client").RecordOptions} [options]
 */
async function hosted(threadId, agent, options) {
  const release = new AbortController();
  const leave = () => (release.abort(), /** @type {Promise<never>} */ (new Promise(() => {})));
  const { runId, done } = await log.record((run) => agent(run, leave), {
    threadId,
    input: question(),
    signal: release.signal,
    ...options,
  });
  const outcome = /** @type {any} */ (await done);
  const [events, { messages, interrupts }] = await Promise.all([eventsOf(log, runId), log.history(threadId)]);
  const withRole = (/** @type {string} */ wanted) => messages.filter(({ role }) => role === wanted);
  return {
    ...outcome,
    runId,
    events,
    end: events.at(-1),
    interrupts,
    results: withRole("tool"),
    texts: withRole("assistant").flatMap(({ content }) => content ?? []),
    calls: messages.flatMap(({ toolCalls }) => toolCalls ?? []),
  };
}

/**
 * @param {string} threadId
 * @param {any} settings
 * @param {import("@runlog/client").RecordOptions} [options]
 */
const invoked = (threadId, settings, options) =>
  hosted(threadId, (run) => invoke(run, streamText, { stopWhen, ...settings }), options);

describe("a killed host", { concurrency: 2 }, () => {
  /**
   * @param {string} runId
   * @param {string} point
   * @param {object} [options]
   */
  async function takeOver(runId, point, options) {
    const start = (/** @type {string[]} */ stopAt) =>
      startHost(new URL("invoke-host.js", import.meta.url), {
        urls: cluster.urls,
        record: { runId, input: question() },
        stopAt,
        ...options,
      });
    const first = start([point]);
    await first.reached(point);
    await until(
      "the log has all before",
      async () =>
        point === "last" ||
        (await log.history(runId)).messages.some(({ role, content }) =>
          point === "charge" ? role === "tool" : content === point,
        ),
    );
    await first.kill();
    const second = start([]);
    const { status, result } = await second.outcome();
    const { messages } = await log.history(runId);
    assert.deepEqual(
      [status, messages.filter(({ role }) => role === "assistant").map(({ content }) => content)],
      ["completed", result],
    );
    return { first, second, messages, end: (await eventsOf(log, runId)).at(-1) };
  }

  for (const [point, again] of Object.entries({
    plan: ["plan", "charge", "email", "answer", "last"],
    charge: ["charge", "answer", "last"],
    answer: ["answer", "last"],
    last: ["last"],
  })) {
    it(`at ${point}: only unfinished calls run again, and each finished call counts once`, async () => {
      const { first, second, messages, end } = await takeOver(point, point, { agent: point === "answer" });
      assert.deepEqual(
        [second.points().sort(), messages.map(({ role }) => role)],
        [again.sort(), ["user", "assistant", "tool", "tool", "assistant"]],
      );
      assert.deepEqual(
        [end.usage, end.metadata],
        [
          [
            {
              provider: "test",
              model: "script",
              inputTokens: 20,
              outputTokens: 6,
              totalTokens: 26,
              cachedInputTokens: 8,
            },
          ],
          { finishReason: "stop", "runlog.resultDropped": true },
        ],
      );
      if (point === "answer" || point === "charge")
        assert.deepEqual(await second.reached(point), await first.reached(point)); // the prompt, or the key
    });
  }

  it("in a tool of noRepeat: the model learns that the tool was cut off", async () => {
    const { second } = await takeOver("once", "charge", { noRepeat: ["charge"] });
    assert.deepEqual(
      [second.points(), outputsIn(await second.reached("answer"))[0].value],
      [["answer", "last"], withWarning('{"status":"interrupted","reason":"host_lost"}')],
    );
  });

  it("leaves steps that stopWhen counts", async () => {
    assert.deepEqual((await takeOver("limit", "charge", { steps: 1 })).second.points(), ["charge", "last"]);
  });
});

describe("failures of the model", () => {
  it("are retried by the SDK and withdrawn, and a new host skips them", async () => {
    const model = inTurn(
      overloaded(),
      [...text("wrong"), call("pay"), { type: "error", error: overloaded() }],
      text("right"),
    );
    const settings = {
      model,
      streamRetries: 1,
      tools: { pay: toolOf(() => assert.fail("the call of a failed attempt has run")) },
    };
    await hosted("retry", (run, leave) => invoke(run, streamText, settings).then(leave), { runId: "retry" });
    const { result, texts, calls, end } = await invoked("retry", settings, { runId: "retry" });
    assert.deepEqual(
      [texts, calls, model.doStreamCalls.length, end.usage[0].inputTokens],
      [[await result.text], [], 3, 20],
    ); // the failed reply has reported its tokens
    assert.match(texts[0], /^right/);
  });

  for (const [name, answer] of Object.entries({
    "a rejected request": new Error("no credit"),
    "an error in the stream": [...text("half"), { type: "error", error: new Error("no credit") }],
    "a broken stream": text("half", () => Promise.reject(new Error("no credit"))),
  })) {
    it(`${name} fails the run without text, and with the tokens that were reported`, async () => {
      const { status, error, texts, end, runId } = await invoked(name, { model: inTurn(answer) });
      const usage =
        name === "an error in the stream"
          ? [
              {
                provider: "test",
                model: "script",
                inputTokens: 10,
                outputTokens: 3,
                totalTokens: 13,
                cachedInputTokens: 4,
              },
            ]
          : undefined;
      assert.deepEqual(
        (await recordsOf(cluster.urls[0], runId)).findLast(({ modelCall }) => modelCall),
        {
          modelCall: "1-1",
          in: "model#1",
          usage: usage ?? [{ provider: "test", model: "script" }],
          partial: true,
        },
      );
      assert.deepEqual(
        [status, error.message, texts, end],
        [
          "failed",
          "no credit",
          [],
          { type: "RUN_ERROR", message: "The agent failed.", code: "agent_failed", ...(usage && { usage }) },
        ],
      );
    });
  }

  it("a timeout of the SDK fails the run, also if the provider does not listen", async () => {
    const never = () => /** @type {Promise<never>} */ (new Promise(() => {}));
    for (const settings of [
      { model: inTurn(text("half", never)), timeout: { chunkMs: 50 } },
      { model: scripted(never), timeout: { totalMs: 500 } },
    ]) {
      const { status, texts } = await invoked("timeout", settings);
      assert.deepEqual([status, texts], ["failed", []]);
    }
  });

  it("that the agent has caught stay failures on a new host", async () => {
    const [broken, spare] = [inTurn(new Error("no credit")), scripted(() => text("spare"), "spare")];
    const agent = (/** @type {Run} */ run) =>
      invoke(run, streamText, { model: broken }).catch(() => invoke(run, streamText, { model: spare }));
    await hosted("spare", (run, leave) => agent(run).then(leave), { runId: "spare" });
    const { texts, end } = await hosted("spare", agent, { runId: "spare" });
    assert.deepEqual(
      [texts.length, broken.doStreamCalls.length, spare.doStreamCalls.length, end.usage[0].model],
      [1, 1, 1, "spare"],
    );
  });

  for (const reason of ["content-filter", "length"]) {
    it(`a reply that ends with ${reason} completes, and its calls do not run`, async () => {
      const cutOff = [
        { type: "tool-input-start", id: "c", toolName: "pay" },
        { type: "tool-input-delta", id: "c", delta: '{"sum' },
      ];
      const model = inTurn([...text("I pay"), call("pay"), ...cutOff, finish(reason)]);
      const { status, end, calls, results } = await invoked(reason, { model, tools: { pay: toolOf(() => "paid") } });
      assert.deepEqual(
        [status, end.metadata, calls.length, results.map((/** @type {any} */ { metadata }) => metadata)],
        ["completed", { finishReason: reason, "runlog.resultDropped": true }, 1, [{ failed: true }]],
      );
    });
  }
});

describe("tools", () => {
  it("start only when the reply of the model is in the log, with its text before that", async () => {
    const model = inTurn(
      [
        ...text("live", () =>
          until("live text", async () => (await log.history("order")).messages.at(-1)?.content === "live"),
        ),
        call("look"),
      ],
      text("end"),
    );
    const { results } = await invoked(
      "order",
      {
        model,
        tools: {
          look: toolOf(async () => (await recordsOf(cluster.urls[0], "order")).flatMap(({ step }) => step ?? [])),
        },
      },
      { runId: "order" },
    );
    assert.equal(results[0].content, '["model#1"]');
  });

  it("do not start if the log refuses the reply of the model", async () => {
    let calls = 0;
    const { status, error } = await invoked("refused", {
      model: inTurn([call("pay", {}, { toolCallId: "half \ud83d" })]),
      tools: { pay: toolOf(() => calls++) },
    });
    assert.deepEqual([status, error.code, calls], ["failed", "invalid_event", 0]);
  });

  it("that throw, and invalid calls, get failed results, which hide only the exception", async () => {
    const model = inTurn([call("broken"), call("unknown"), call("broken", '{"cut')], text("sorry"));
    const { status, calls, results } = await invoked("failed", {
      model,
      tools: { broken: toolOf(() => Promise.reject(new Error("no sensor"))) },
    });
    const ordered = calls.map((/** @type {any} */ { id }) =>
      results.find((/** @type {any} */ { toolCallId }) => toolCallId === id),
    );
    assert.deepEqual(
      [status, ordered.map((/** @type {any} */ { metadata }) => metadata), ordered[0].content],
      ["completed", Array(3).fill({ failed: true }), "The tool failed."],
    );
    assert.deepEqual(
      outputsIn(lastPrompt(model)),
      ["Error: no sensor", ordered[1].content, ordered[2].content].map((value) => ({ type: "error-text", value })),
    );
  });

  it("run with a repaired call, which the log has, and a new host does not repair again", async () => {
    let repairs = 0;
    const model = inTurn([call("buy", "{sum: 5,}")], text("paid"));
    const repairToolCall = async (/** @type {any} */ { toolCall }) => ({
      ...toolCall,
      toolName: "pay",
      input: `{"sum":${5 + repairs++}}`,
    });
    await hosted(
      "repair",
      (run, leave) => invoke(run, streamText, { model, repairToolCall, tools: { pay: toolOf(leave) } }),
      { runId: "repair" },
    );
    const { calls, results } = await invoked(
      "repair",
      { model, experimental_repairToolCall: repairToolCall, tools: { pay: toolOf((input) => input) } },
      { runId: "repair" },
    );
    assert.deepEqual(
      [calls.map((/** @type {any} */ call) => call.function), results[0].content, repairs],
      [[{ name: "pay", arguments: '{"sum":5}' }], '{"sum":5}', 1],
    );
  });

  it("get their own results if the provider uses one id for all calls", async () => {
    const same = (/** @type {number} */ n) => call("echo", { n }, { toolCallId: "call_0" });
    const model = inTurn([same(1), same(2)], [same(3)], text("one"), [same(4)], text("two"));
    const settings = { model, tools: { echo: toolOf(({ n }) => n) } };
    await invoked("ids", settings);
    await invoked("ids", settings);
    const parts = /** @type {any[]} */ (toUIMessages(await log.history("ids")).flatMap(({ parts }) => parts)).filter(
      ({ toolCallId }) => toolCallId,
    );
    assert.deepEqual(
      parts.map(({ input, output }) => [input.n, output]),
      [
        [1, 1],
        [2, 2],
        [3, 3],
        [4, 4],
      ],
    );
  });

  it("that toolSearch has found are there on a new host, and the search has one result", async () => {
    const model = inTurn([call("search", { query: "pay" })], [call("pay")], text("end"));
    const tools = (/** @type {() => unknown} */ pay) => ({
      search: toolSearch(),
      pay: toolOf(pay, { deferLoading: true }),
    });
    await hosted("search", (run, leave) => invoke(run, streamText, { model, stopWhen, tools: tools(leave) }), {
      runId: "search",
    });
    const { results } = await invoked("search", { model, tools: tools(() => "paid") }, { runId: "search" });
    assert.deepEqual(
      results.map((/** @type {any} */ { content }) => content),
      ['{"tools":[{"name":"pay"}]}', "paid"],
    );
  });

  it("can have steps inside, and callbacks can have steps beside them", async () => {
    /** @type {string[]} */
    const ran = [];
    const model = inTurn(
      [...text("plan"), call("work", { n: "a" }, { toolCallId: "a" }), call("work", { n: "b" }, { toolCallId: "b" })],
      text("end"),
    );
    const agent = (/** @type {Run} */ run) =>
      invoke(run, streamText, {
        model,
        stopWhen,
        tools: {
          work: toolOf(async function* ({ n }) {
            yield "preliminary";
            yield await run.step("inner", () => (ran.push(n), new Date(0)));
          }),
        },
        onChunk: ({ chunk }) =>
          chunk.type === "text-start" ? run.step("began", () => void ran.push("began")) : undefined,
        onStepFinish: () => run.step("save", () => void ran.push("save")),
      });
    await hosted("inner", (run, leave) => agent(run).then(leave), { runId: "inner" });
    const { result } = await hosted("inner", agent, { runId: "inner" });
    assert.deepEqual(ran.sort(), ["a", "b", "began", "began", "save", "save"]);
    assert.deepEqual(
      (await result.toolResults).map((/** @type {any} */ { output }) => output),
      Array(2).fill("1970-01-01T00:00:00.000Z"),
    );
    assert.deepEqual(
      (await recordsOf(cluster.urls[0], "inner")).flatMap(({ step }) => (step?.includes("/") ? step : [])).sort(),
      ["execute:a#1/inner#1", "execute:b#1/inner#1"],
    );
  });

  it("a new host gets fewer deltas, so it need not call the steps of an onChunk that has fallen behind the model", async () => {
    const has = async (/** @type {string} */ kind, /** @type {string} */ name) =>
      (await recordsOf(cluster.urls[0], "behind")).some((/** @type {any} */ record) => record[kind] === name);
    const model = inTurn(text("slow", () => until("the first callback", () => has("begin", "progress#1"))));
    const agent = (/** @type {Run} */ run) =>
      invoke(run, streamText, {
        model,
        onChunk: async ({ chunk }) =>
          void (
            chunk.type === "text-delta" &&
            (await run.step("progress", () => until("the answer", () => has("step", "model#1"))))
          ),
      });
    await hosted("behind", (run, leave) => agent(run).then(leave), { runId: "behind" });
    assert.ok(await has("step", "progress#2"));
    assert.equal((await hosted("behind", agent, { runId: "behind" })).status, "completed");
  });
});

describe("the next run", () => {
  const signed = (/** @type {string} */ signature) => ({ providerMetadata: { test: { signature } } });
  const rich = () => [
    { type: "response-metadata", id: "r", timestamp: new Date(0) },
    { type: "reasoning-start", id: "0" },
    { type: "reasoning-delta", id: "0", delta: unique("hm") },
    { type: "reasoning-delta", id: "0", delta: "", ...signed("thought") },
    { type: "reasoning-end", id: "0" },
    { type: "reasoning-start", id: "1", ...signed("redacted") },
    { type: "reasoning-end", id: "1" },
    call("search", {}, { toolCallId: "s", providerExecuted: true, dynamic: true }),
    { type: "tool-result", toolCallId: "s", toolName: "search", result: { hits: 1 }, dynamic: true, ...signed("hits") },
    { type: "source", sourceType: "url", id: "u", url: "https://example.com/" },
    ...text("found"),
    call("count", { n: 1 }, signed("call")),
    ...text("and"),
    call("digits"),
    call("broken"),
    call("shown"),
    { type: "file", mediaType: "image/png", data: { type: "data", data: new Uint8Array([1, 2, 255]) } },
    { type: "custom", kind: "test.item", ...signed("custom") },
  ];
  const tools = {
    count: toolOf(() => ({ n: 2 })),
    digits: toolOf(() => "12345678901234567890"),
    broken: toolOf(() => Promise.reject(new Error("no sensor"))),
    shown: toolOf(() => ({ secret: 1 }), { toModelOutput: () => ({ type: "text", value: "for the model" }) }),
  };

  it("gives the model what the SDK gave it in the first run: order, signatures, files and results", async () => {
    const model = inTurn(rich(), text("end"), text("next"));
    await invoked("rich", { model, tools });
    const within = lastPrompt(model);
    await invoked("rich", { model, tools });
    assert.deepEqual(lastPrompt(model).slice(0, within.length), within);
    assert.deepEqual(
      lastPrompt(model)
        .slice(within.length)
        .map((/** @type {any} */ { role }) => role),
      ["assistant", "user"],
    );
  });

  it("and a new host get the same parts from the records", async () => {
    const model = inTurn(rich(), text("end"));
    /** @type {any[]} */
    const seen = [];
    const agent = async (/** @type {Run} */ run) => {
      const steps = await (await invoke(run, streamText, { model, tools, stopWhen })).steps;
      seen.push([
        steps[0].response.timestamp.getTime(),
        plain(steps.map(({ response, sources, usage }) => [response.messages, sources, usage])),
      ]);
    };
    await hosted("again", (run, leave) => agent(run).then(leave), { runId: "again" });
    await hosted("again", agent, { runId: "again" });
    assert.deepEqual(seen[1], seen[0]);
  });

  it("and a new host get a generated image of 2 MB, which is stored once", async () => {
    const data = Buffer.alloc(2_000_000, unique("image"));
    const model = inTurn([{ type: "file", mediaType: "image/png", data: { type: "data", data } }]);
    await hosted("image", (run, leave) => invoke(run, streamText, { model }).then(leave), { runId: "image" });
    const { result } = await invoked("image", { model }, { runId: "image" });
    assert.ok(data.equals((await result.files)[0].uint8Array));
    assert.ok(JSON.stringify(await recordsOf(cluster.urls[0], "image")).length < 2000);
  });

  it("has a result for each call of a run that was lost or has failed", async () => {
    const model = inTurn([call("slow")], [call("page")], text("next"));
    await hosted("lost", (run, leave) => invoke(run, streamText, { model, tools: { slow: toolOf(leave) } }), {
      runId: "lost",
      takeoverMs: 0,
    });
    await until("the end", async () => (await log.run("lost"))?.status === "lost");
    await hosted("lost", (run) =>
      invoke(run, streamText, { model, tools: { page: tool({ inputSchema }) } }).then(() => assert.fail()),
    );
    await invoked("lost", { model });
    assert.deepEqual(
      outputsIn(lastPrompt(model)).map(({ value }) => value),
      [
        withWarning('{"status":"interrupted","reason":"host_lost"}'),
        "This call has no result. It may have had an effect.",
      ],
    );
  });

  it("reads the messages of an agent without the AI SDK", async () => {
    await hosted("plain", async (run) => {
      await run.step("model", (step) => (step.text("look"), step.toolCall("c", "find", { q: 1 })));
      await run.tool("c", () => [1]);
      await run.step("model", (step) => step.text("found"));
    });
    assert.deepEqual((await toModelMessages((await log.history("plain")).messages)).slice(1), [
      {
        role: "assistant",
        content: [
          { type: "text", text: "look" },
          { type: "tool-call", toolCallId: "c", toolName: "find", input: { q: 1 } },
        ],
      },
      {
        role: "tool",
        content: [{ type: "tool-result", toolCallId: "c", toolName: "find", output: { type: "json", value: [1] } }],
      },
      { role: "assistant", content: [{ type: "text", text: "found" }] },
    ]);
  });
});

describe("approvals", { concurrency: true }, () => {
  /** A schema that adds a default, as those of zod do. */
  const withDefault = jsonSchema(
    { type: "object" },
    { validate: (value) => ({ success: true, value: { unit: "EUR", .../** @type {object} */ (value) } }) },
  );
  const settings = (/** @type {ReturnType<typeof scripted>} */ model) => ({
    model,
    experimental_toolApprovalSecret: "secret",
    tools: { pay: toolOf((input) => input, { inputSchema: withDefault, needsApproval: true }) },
  });
  const answer = (/** @type {any} */ { interruptId }, /** @type {object} */ payload) => ({
    input: { resume: [{ interruptId, status: "resolved", payload }] },
  });

  it("end the run as waiting, also on a new host, and the next run calls the tool", async () => {
    const model = inTurn([call("pay", { sum: 5 })], text("paid"));
    await hosted("yes", (run, leave) => invoke(run, streamText, settings(model)).then(leave), { runId: "yes" });
    const asked = await invoked("yes", settings(model), { runId: "yes" });
    assert.deepEqual(
      [asked.status, asked.results, asked.interrupts.map((/** @type {any} */ { interrupt }) => interrupt.toolCallId)],
      ["waiting", [], [asked.calls[0].id]],
    );
    const { status, results } = await invoked("yes", settings(model), answer(asked.interrupts[0], { approved: true }));
    assert.deepEqual(
      [status, results.map((/** @type {any} */ { content }) => content)],
      ["completed", ['{"unit":"EUR","sum":5}']],
    );
  });

  it("that are denied give a result, and the model gets the reason in each later run", async () => {
    const model = inTurn([call("pay")], text("not paid"), text("next"));
    const { interrupts } = await invoked("no", settings(model));
    for (const options of [answer(interrupts[0], { approved: false, reason: "too much" }), {}]) {
      const { results } = await invoked("no", settings(model), options);
      assert.deepEqual(
        [results.map((/** @type {any} */ { metadata }) => metadata), outputsIn(lastPrompt(model))],
        [[{ denied: true }], [{ type: "execution-denied", reason: "too much" }]],
      );
    }
  });

  for (const [ending, reason] of [
    ["cancelled", "cancelled"],
    ["lost", "host_lost"],
  ]) {
    for (const next of ending === "lost" ? ["question"] : ["question", "approval"]) {
      // adapters.test.js has the approval after a loss
      it(`whose tool is ${ending} give the model an interrupted call after the next ${next}`, async () => {
        const threadId = `${ending}-${next}`;
        const runId = `${threadId}-pays`;
        const model = inTurn([call("pay")], text("unsure"), text("next"));
        let payments = 0;
        const pay = toolOf(
          async () => {
            payments++;
            if (ending === "cancelled") await log.cancel(runId);
            else
              await fetch(`${cluster.urls[0]}/v1/runs/${runId}/lease?takeoverMs=0`, {
                method: "DELETE",
                headers: { "Run-Epoch": "1" },
              });
            await new Promise(() => {});
          },
          { needsApproval: true },
        );
        const {
          interrupts: [asked],
        } = await invoked(threadId, { model, tools: { pay } });
        const { results } = await invoked(
          threadId,
          { model, tools: { pay } },
          { runId, leaseMs: ending === "lost" ? 2000 : undefined, ...answer(asked, { approved: true }) },
        );
        await until("the end", async () => (await log.run(runId))?.status === ending);
        const interrupted = JSON.stringify({ status: "interrupted", reason });
        if (ending === "cancelled")
          assert.deepEqual(
            results.map((/** @type {any} */ { content }) => content),
            [interrupted],
          );
        const passOver = {
          input: { ...question(), resume: [{ interruptId: asked.interruptId, status: "cancelled" }] },
        };
        for (const options of [next === "question" ? passOver : answer(asked, { approved: true }), {}]) {
          const { status, results } = await invoked(threadId, { model, tools: { pay } }, options);
          assert.deepEqual(
            [status, payments, results.length, outputsIn(lastPrompt(model))],
            ["completed", 1, 1, [{ type: "error-text", value: withWarning(interrupted) }]],
          );
        }
      });
    }
  }

  it("still hold if the run with the first decision was cancelled before it had a host", async () => {
    const model = inTurn([call("pay")], text("paid"));
    const {
      interrupts: [asked],
    } = await invoked("early", settings(model));
    const approval = answer(asked, { approved: true });
    const { runId } = await log.ask(approval.input, { threadId: "early" });
    await log.cancel(runId);
    await until("the end", async () => (await log.run(runId))?.ended);
    assert.deepEqual(
      (await invoked("early", settings(model), approval)).results.map((/** @type {any} */ { content }) => content),
      ['{"unit":"EUR"}'],
    );
  });

  it("that the SDK decides by itself do not stop the run", async () => {
    const model = inTurn([call("pay"), call("read")], text("end"), text("next"));
    const tools = { pay: toolOf(() => "paid"), read: toolOf(() => "read") };
    const { status } = await invoked("auto", {
      model,
      tools,
      toolApproval: { pay: { type: "denied", reason: "never" }, read: "approved" },
    });
    await invoked("auto", { model, tools });
    assert.deepEqual(
      [status, outputsIn(lastPrompt(model))],
      [
        "completed",
        [
          { type: "execution-denied", reason: "never" },
          { type: "text", value: "read" },
        ],
      ],
    );
  });
});

describe("invoke", () => {
  it("keeps prepareCall, prepareStep and the output of an agent that several runs use, and counts each model", async () => {
    const small = scripted(() => [call("look")], "small");
    const large = scripted(
      (prompt) => [
        { type: "text-start", id: "0" },
        { type: "text-delta", id: "0", delta: JSON.stringify({ for: prompt[0].content }) },
        { type: "text-end", id: "0" },
      ],
      "large",
    );
    const agent = new ToolLoopAgent({
      model: small,
      tools: { look: toolOf(() => unique("seen")) },
      output: Output.json(),
      callOptionsSchema: /** @type {import("ai").Schema<string>} */ (jsonSchema({ type: "string" })),
      prepareCall: ({ options, ...call }) => ({ ...call, instructions: options }),
      prepareStep: ({ stepNumber }) => (stepNumber > 0 ? { model: large } : undefined),
    });
    await Promise.all(
      ["ana", "bo"].map(async (name) => {
        const { result, end, results } = await hosted(name, (run) => invoke(run, agent, { options: name }));
        assert.deepEqual(
          [await result.output, results.length, end.usage.map((/** @type {any} */ { model }) => model)],
          [{ for: name }, 1, ["small", "large"]],
        );
      }),
    );
  });

  it("stops the model when the run is cancelled. The text stays, and there is no usage", async () => {
    const cancel = async () => {
      await until("live text", async () => (await log.history("stop")).messages.at(-1)?.content === "half");
      await log.cancel("stop");
      await new Promise(() => {});
    };
    const model = inTurn([call("look")], text("half", cancel));
    const { status, texts, end } = await invoked(
      "stop",
      { model, tools: { look: toolOf(() => 1) } },
      { runId: "stop" },
    );
    assert.deepEqual(
      [status, texts, end.usage, model.doStreamCalls[1].abortSignal?.aborted],
      ["cancelled", ["half"], undefined, true],
    );
  });

  it("rejects what the log could not show", async () => {
    const model = scripted(() => text("fine"));
    const loose = /** @type {(...args: any[]) => Promise<unknown>} */ (invoke);
    const { status, error } = await hosted("wrong", async (run) => {
      for (const [message, ...args] of /** @type {any[][]} */ ([
        [/experimental_transform/, run, streamText, { model, experimental_transform: smoothStream() }],
        [/experimental_steering/, run, new ToolLoopAgent({ model }), { experimental_steering: {} }],
        [
          /cannot call other tools/,
          run,
          streamText,
          {
            model,
            tools: { code: toolOf(() => 1), pay: toolOf(() => 1) },
            experimental_toolCallers: { pay: ["code"] },
          },
        ],
        [/no such tool/, run, streamText, { model, noRepeat: ["pay"] }],
        [/instead of generateText/, run, generateText, { model }],
        [/give streamText or/, run, { model }],
        [/context/, streamText, { model }],
      ]))
        await assert.rejects(loose(...args), { name: "TypeError", message });
      const first = invoke(run, streamText, { model });
      await assert.rejects(invoke(run, streamText, { model }), { name: "TypeError", message: /another invoke/ });
      await first;
    });
    assert.deepEqual([status, error, model.doStreamCalls.length], ["completed", undefined, 1]);
  });
});
