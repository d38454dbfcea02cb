import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { jsonSchema, readUIMessageStream, simulateReadableStream, stepCountIs, streamText, tool } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { runlog } from "@runlog/client";
import { agentEvents } from "@runlog/client/ai-sdk";
import { random, startCluster, until } from "../../js/tests/stage.js";

/** @type {Awaited<ReturnType<typeof startCluster>>} */
let cluster;
before(async () => {
  cluster = await startCluster();
});
after(() => cluster.stop());

const usage = { inputTokens: { total: 1 }, outputTokens: { total: 1 } };
/**
 * @param {any[]} parts
 * @param {string} reason
 */
const turn = (parts, reason) => ({
  stream: simulateReadableStream({
    chunks: [
      { type: "stream-start", warnings: [] },
      ...parts,
      { type: "finish", finishReason: { unified: reason, raw: reason }, usage },
    ],
  }),
});

const object = /** @type {import("ai").Schema<any>} */ (jsonSchema({ type: "object" }));

/** @param {any[]} turns */
function answerOf(...turns) {
  return streamText({
    model: new MockLanguageModelV4({ doStream: /** @type {any} */ (async () => turns.shift()) }),
    prompt: "What is the weather?",
    stopWhen: stepCountIs(5),
    tools: {
      weather: tool({ inputSchema: object, execute: async () => ({ degrees: 21 }) }),
      broken: tool({
        inputSchema: object,
        execute: /** @returns {Promise<string>} */ async () => {
          throw new Error("no sensor");
        },
      }),
    },
  });
}

describe("agentEvents", () => {
  it("records texts, reasoning and tool calls", async () => {
    const log = runlog(cluster.urls);
    const run = await log.record(({ runId }) =>
      agentEvents(
        answerOf(
          turn(
            [
              { type: "reasoning-start", id: "1" },
              { type: "reasoning-delta", id: "1", delta: "Hm." },
              { type: "reasoning-end", id: "1" },
              { type: "text-start", id: "1" },
              { type: "text-delta", id: "1", delta: "One " },
              { type: "text-delta", id: "1", delta: "moment." },
              { type: "text-end", id: "1" },
              { type: "tool-call", toolCallId: "w", toolName: "weather", input: '{"city":"Rome"}' },
              { type: "tool-call", toolCallId: "b", toolName: "broken", input: "{}" },
              { type: "tool-call", toolCallId: "u", toolName: "unknown", input: "{}" },
            ],
            "tool-calls",
          ),
          turn(
            [
              { type: "text-start", id: "1" },
              { type: "text-delta", id: "1", delta: "21 °C" },
              { type: "text-end", id: "1" },
            ],
            "stop",
          ),
        ).toUIMessageStream(),
        runId,
      ),
    );
    const { status, error } = await run.done;
    assert.deepEqual([status, error], ["completed", undefined]);
    const { messages } = await log.thread(run.threadId);
    assert.deepEqual(
      messages
        .filter(({ content, role }) => content && role !== "tool")
        .map(({ id, role, content }) => [id, role, content]),
      [
        [`${run.runId}:1`, "reasoning", "Hm."],
        [`${run.runId}:2`, "assistant", "One moment."],
        [`${run.runId}:3`, "assistant", "21 °C"],
      ],
    );
    const results = Object.fromEntries(
      messages.filter(({ role }) => role === "tool").map(({ toolCallId, content }) => [toolCallId, content]),
    );
    assert.deepEqual(JSON.parse(results.w), { degrees: 21 });
    assert.ok(results.b && results.u);
    const calls = messages.flatMap(({ toolCalls }) => toolCalls ?? []);
    assert.deepEqual(
      calls.map((call) => [call.id, call.function.name, call.function.arguments]),
      [
        ["w", "weather", '{"city":"Rome"}'],
        ["b", "broken", "{}"],
        ["u", "unknown", "{}"],
      ],
    );
  });

  /** @param {any[]} chunks */
  async function eventsOf(...chunks) {
    const events = [];
    for await (const event of agentEvents(simulateReadableStream({ chunks }), "r")) events.push(event);
    return events;
  }

  it("keeps data, and waits for an approval", async () => {
    assert.deepEqual(
      await eventsOf(
        { type: "start" },
        { type: "data-weather", data: { degrees: 21 } },
        { type: "data-progress", data: 1, transient: true },
        { type: "source-url", sourceId: "s", url: "https://example.com" },
        { type: "tool-input-available", toolCallId: "c", toolName: "pay", input: { sum: 1 } },
        { type: "tool-approval-request", approvalId: "a", toolCallId: "c" },
        { type: "finish" },
      ),
      [
        { type: "CUSTOM", name: "data-weather", value: { degrees: 21 } },
        { type: "CUSTOM", name: "source-url", value: { sourceId: "s", url: "https://example.com" } },
        { type: "TOOL_CALL_START", toolCallId: "c", toolCallName: "pay" },
        { type: "TOOL_CALL_ARGS", toolCallId: "c", delta: '{"sum":1}' },
        { type: "TOOL_CALL_END", toolCallId: "c" },
        {
          type: "RUN_FINISHED",
          outcome: { type: "interrupt", interrupts: [{ id: "a", reason: "tool_approval", toolCallId: "c" }] },
        },
      ],
    );
  });

  it("closes what an abort leaves open, and reports an error", async () => {
    const open = [
      { type: "text-start", id: "1" },
      { type: "text-delta", id: "1", delta: "a" },
      { type: "tool-input-start", toolCallId: "c", toolName: "pay" },
    ];
    const types = (/** @type {any[]} */ events) => events.slice(3).map(({ type }) => type);
    assert.deepEqual(types(await eventsOf(...open, { type: "abort" })), [
      "TEXT_MESSAGE_END",
      "TOOL_CALL_END",
      "RUN_FINISHED",
    ]);
    assert.deepEqual(types(await eventsOf(...open, { type: "error", errorText: "no" }, { type: "finish" })), [
      "RUN_ERROR",
    ]);
  });

  it("keeps the ids of data parts, the metadata of the message, and what an approval needs", async () => {
    assert.deepEqual(
      await eventsOf(
        { type: "start", messageMetadata: { by: { model: "m" } } },
        { type: "data-job", id: "j1", data: "queued" },
        { type: "data-job", id: "j1", data: "done" },
        {
          type: "tool-approval-request",
          approvalId: "a",
          toolCallId: "c",
          reason: "It costs money.",
          signature: "SIGNED",
        },
        { type: "finish", finishReason: "tool-calls", messageMetadata: { by: { region: "eu" } } },
      ),
      [
        { type: "CUSTOM", name: "data-job", value: "queued", metadata: { "ai-sdk": { id: "j1" } } },
        { type: "CUSTOM", name: "data-job", value: "done", metadata: { "ai-sdk": { id: "j1" } } },
        {
          type: "RUN_FINISHED",
          metadata: { finishReason: "tool-calls", "ai-sdk": { metadata: { by: { model: "m", region: "eu" } } } },
          outcome: {
            type: "interrupt",
            interrupts: [
              {
                id: "a",
                reason: "tool_approval",
                toolCallId: "c",
                message: "It costs money.",
                metadata: { "ai-sdk": { signature: "SIGNED" } },
              },
            ],
          },
        },
      ],
    );
  });

  it("needs the id of the run", async () => {
    await assert.rejects(
      agentEvents(simulateReadableStream({ chunks: [] }), /** @type {any} */ (undefined)).next(),
      TypeError,
    );
  });
});

/**
 * @param {string} id
 * @param {string} delta
 */
const text = (id, delta) => [
  { type: "text-start", id },
  { type: "text-delta", id, delta },
  { type: "text-end", id },
];

/**
 * @param {string} id
 * @param {string} toolName
 * @param {string} delta
 */
const input = (id, toolName, delta) => [
  { type: "tool-input-start", id, toolName },
  { type: "tool-input-delta", id, delta },
];

/** @param {any[]} chunks */
const streamOf = (chunks) => simulateReadableStream({ chunks, initialDelayInMs: null, chunkDelayInMs: null });

/**
 * Records a stream or a result, and returns what the log has.
 * @param {any} source
 */
async function recorded(source) {
  const log = runlog(cluster.urls);
  const run = await log.record(({ runId }) => agentEvents(source, runId));
  const { status, error } = await run.done;
  assert.equal(error, undefined);
  /** @type {any} */
  let end;
  for await (const { event } of log.tail(run.runId)) end = event;
  const { messages } = await log.thread(run.threadId);
  const calls = messages.flatMap(({ toolCalls }) => toolCalls ?? []);
  return { status, end, messages, calls, results: messages.filter(({ role }) => role === "tool") };
}

describe("agentEvents and the ways in which a model fails", () => {
  it("keeps why the reply has ended", async () => {
    for (const [finishReason, wanted] of [
      ["stop", "completed"],
      ["length", "completed"],
      ["content-filter", "completed"],
      ["error", "failed"],
    ]) {
      const { status, end } = await recorded(answerOf(turn(text("1", "Half"), finishReason)).toUIMessageStream());
      assert.deepEqual([status, end.metadata.finishReason], [wanted, finishReason]);
    }
  });

  it("completes a run whose parts stay open, without the half call", async () => {
    const open = [
      { type: "text-start", id: "1" },
      { type: "text-delta", id: "1", delta: "I write" },
      ...input("c", "weather", '{"ci'),
    ];
    const { status, messages, calls } = await recorded(answerOf(turn(open, "length")).toUIMessageStream());
    assert.deepEqual([status, messages.map(({ content }) => content), calls], ["completed", ["I write"], []]);
  });

  it("stores a repaired call as the tool got it", async () => {
    for (const [streamedName, args] of [
      ["weather", "{city: 'Rome',}"],
      ["Weather", '{"city":"Rome"}'],
    ]) {
      const parts = [
        ...input("c", streamedName, args),
        { type: "tool-input-end", id: "c" },
        { type: "tool-call", toolCallId: "c", toolName: streamedName, input: args },
      ];
      const { calls, results } = await recorded(
        streamText({
          model: new MockLanguageModelV4({ doStream: /** @type {any} */ (async () => turn(parts, "tool-calls")) }),
          prompt: "Weather?",
          tools: { weather: tool({ inputSchema: object, execute: async ({ city }) => `sunny in ${city}` }) },
          repairToolCall: async ({ toolCall }) => ({ ...toolCall, toolName: "weather", input: '{"city":"Rome"}' }),
        }).toUIMessageStream(),
      );
      assert.deepEqual(
        calls.map((call) => call.function),
        [{ name: "weather", arguments: '{"city":"Rome"}' }],
      );
      assert.deepEqual(
        results.map(({ content }) => content),
        ["sunny in Rome"],
      );
    }
  });

  it("keeps the bytes of arguments that nobody has changed", async () => {
    const args = '{ "id": 12345678901234567890 }';
    const { calls } = await recorded(
      answerOf(
        turn(
          [...input("c", "weather", args), { type: "tool-call", toolCallId: "c", toolName: "weather", input: args }],
          "tool-calls",
        ),
        turn([], "stop"),
      ),
    );
    assert.deepEqual(
      calls.map((call) => call.function.arguments),
      [args],
    );
  });

  it("keeps the signatures of reasoning, texts and calls", async () => {
    const signed = (/** @type {string} */ signature) => ({ providerMetadata: { provider: { signature } } });
    const { messages, calls } = await recorded(
      answerOf(
        turn(
          [
            { type: "reasoning-start", id: "r" },
            { type: "reasoning-delta", id: "r", delta: "", ...signed("thought") },
            { type: "reasoning-end", id: "r" },
            { type: "text-start", id: "t", ...signed("text") },
            { type: "text-delta", id: "t", delta: "Hm." },
            { type: "text-end", id: "t" },
            { type: "tool-call", toolCallId: "whole", toolName: "weather", input: "{}", ...signed("whole") },
            ...input("streamed", "weather", "{}"),
            { type: "tool-call", toolCallId: "streamed", toolName: "weather", input: "{}", ...signed("streamed") },
          ],
          "tool-calls",
        ),
        turn([], "stop"),
      ).toUIMessageStream(),
    );
    assert.deepEqual(
      [...messages.slice(0, 2), ...calls].map(({ metadata }) => metadata["ai-sdk"]),
      ["thought", "text", "whole", "streamed"].map(signed),
    );
  });

  it("marks failed and denied calls", async () => {
    const calls = ["weather", "broken", "unknown"].map((toolName) => ({
      type: "tool-call",
      toolCallId: toolName,
      toolName,
      input: "{}",
    }));
    const { results } = await recorded(answerOf(turn(calls, "tool-calls"), turn([], "stop")).toUIMessageStream());
    assert.deepEqual(Object.fromEntries(results.map(({ toolCallId, metadata }) => [toolCallId, metadata?.failed])), {
      weather: undefined,
      broken: true,
      unknown: true,
    });
    const denied = await recorded([
      { type: "tool-input-available", toolCallId: "c", toolName: "pay", input: {} },
      { type: "tool-output-denied", toolCallId: "c" },
    ]);
    assert.deepEqual(
      denied.results.map(({ metadata }) => metadata),
      [{ denied: true }],
    );
  });

  it("has the usage of a result, and of a stream that carries it", async () => {
    const twoCalls = () =>
      answerOf(
        turn([{ type: "tool-call", toolCallId: "w", toolName: "weather", input: "{}" }], "tool-calls"),
        turn(text("1", "Sunny."), "stop"),
      );
    const tokens = { inputTokens: 2, outputTokens: 2, totalTokens: 4 };
    assert.deepEqual((await recorded(twoCalls())).end.usage, [
      { provider: "mock-provider", model: "mock-model-id", ...tokens },
    ]);
    const stream = twoCalls().toUIMessageStream({
      messageMetadata: ({ part }) => (part.type === "finish" ? { totalUsage: part.totalUsage } : undefined),
    });
    assert.deepEqual((await recorded(stream)).end.usage, [tokens]);
  });

  it("gives the conversation that the SDK itself reads, also if steps are reset", async () => {
    for (let seed = 1; seed <= 40; seed++) {
      const chunks = [...randomStream(random(seed))];
      /** @type {any[]} */
      let parts = [];
      for await (const message of readUIMessageStream({ stream: streamOf(chunks), terminateOnError: true }))
        parts = message.parts;
      const own = parts.flatMap(({ type, text, state, input, output }) =>
        type === "step-start" || state === "input-streaming"
          ? []
          : text !== undefined
            ? [text]
            : [JSON.stringify(input), ...(output ? [output] : [])],
      );
      const { messages } = await recorded(chunks);
      assert.deepEqual(
        messages.flatMap(
          ({ content, toolCalls }) => toolCalls?.map((/** @type {any} */ call) => call.function.arguments) ?? [content],
        ),
        own,
        `seed ${seed}`,
      );
    }
  });
});

/**
 * Yields steps with failed attempts. Their texts and calls end or stay open, and ids are used again.
 * @param {() => number} next
 */
function* randomStream(next) {
  let count = 0;
  for (let step = 0; step < 3; step++) {
    yield { type: "start-step" };
    for (let attempts = 1 + Math.floor(3 * next()); attempts > 0; attempts--) {
      for (let parts = Math.floor(4 * next()); parts > 0; parts--) {
        const kind = ["text", "reasoning", "tool"][Math.floor(3 * next())];
        const n = ++count;
        if (kind !== "tool") {
          yield* [
            { type: `${kind}-start`, id: "0" },
            { type: `${kind}-delta`, id: "0", delta: `${kind} ${n}` },
          ];
          if (next() < 0.7) yield { type: `${kind}-end`, id: "0" };
          continue;
        }
        const call = { toolCallId: `c${n}`, toolName: "find", providerExecuted: next() < 0.4 };
        if (next() < 0.7)
          yield* [
            { type: "tool-input-start", ...call },
            { type: "tool-input-delta", ...call, inputTextDelta: next() < 0.5 ? `{"n":${n}}` : '{"n":' },
          ];
        if (next() < 0.3) continue;
        yield { type: "tool-input-available", ...call, input: { n } };
        if (call.providerExecuted || attempts === 1)
          yield { type: "tool-output-available", ...call, output: `result ${n}` };
      }
      if (attempts > 1) yield { type: "reset-step" };
    }
    yield { type: "finish-step" };
  }
}

describe('agentEvents with onTakeover "continue"', () => {
  /**
   * Records some chunks, and gives the run up when the log has `tail` events.
   * @param {string} runId
   * @param {any[]} chunks
   * @param {number} tail
   */
  async function leave(runId, chunks, tail) {
    const log = runlog(cluster.urls);
    const endless = async function* () {
      yield* chunks;
      await new Promise(() => {});
    };
    await log.record(() => agentEvents(endless(), runId), { runId, threadId: runId, onTakeover: "continue" });
    await until("the events", async () => (await log.run(runId))?.tail === tail);
    await log.close();
  }

  /**
   * @param {string} runId
   * @param {any[]} chunks
   */
  async function finish(runId, chunks) {
    const log = runlog(cluster.urls);
    const run = await log.record(
      async function* () {
        // A program may change the events.
        for await (const event of agentEvents(streamOf(chunks), runId)) yield { ...event };
      },
      { runId, onTakeover: "continue" },
    );
    const { status, error } = await run.done;
    assert.deepEqual([status, error], ["completed", undefined]);
    return (await log.thread(runId)).messages;
  }

  it("never uses an id of an earlier host, and ends what that host has left open", async () => {
    await leave("thrice", [...text("1", "First."), ...text("2", "Half").slice(0, 2)], 6);
    await leave(
      "thrice",
      [...text("1", "Second."), { type: "tool-input-start", toolCallId: "c", toolName: "pay" }],
      11,
    );
    const messages = await finish("thrice", [...text("1", "Third."), ...text("2", "Fourth."), ...text("3", "Fifth.")]);
    assert.deepEqual(
      messages.map(({ content }) => content),
      ["First.", "Half", "Second.", "Third.", "Fourth.", "Fifth."],
    );
  });

  it("completes a run in which the new host says nothing", async () => {
    await leave("silent", text("1", "Half").slice(0, 2), 3);
    assert.deepEqual(
      (await finish("silent", [])).map(({ content }) => content),
      ["Half"],
    );
  });
});
