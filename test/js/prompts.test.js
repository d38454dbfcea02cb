// Each prompt of an adapter begins with the one before, and half a reply never gets into one.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { chat } from "@tanstack/ai";
import { APICallError, jsonSchema, stepCountIs, streamText, tool } from "ai";
import * as aiSdk from "@runlog/client/ai-sdk";
import * as tanstack from "@runlog/client/tanstack";
import { assertEachBeginsWithTheLast } from "./comparison.js";
import { call, finish, inTurn, text, unique } from "./scripted-model.js";
import { cluster, log } from "../../js/tests/shared-cluster.js";
import { toolOf } from "./tanstack-agent.js";
import { say } from "./tanstack-features.js";

const large = "S".repeat(1_200_000);

/**
 * Returns a function that runs one turn of a new thread.
 * @param {(run: any) => Promise<unknown>} agent
 */
function threadOf(agent) {
  const threadId = crypto.randomUUID();
  const turn = async (
    /** @type {unknown} */ content,
    /** @type {any} */ input = { messages: [{ id: unique("q"), role: "user", content }] },
  ) => {
    const run = await log.record((run) => agent(Object.assign(run, { input })), { threadId, input });
    return { runId: run.runId, ...(await run.done) };
  };
  return Object.assign(turn, { history: () => log.history(threadId) });
}

/**
 * Returns an agent that fails after its first result. The retry of its run reads all steps from their records.
 * @param {(run: any) => Promise<unknown>} agent
 */
const failsOnce = (agent) => async (/** @type {any} */ run) => {
  const result = await agent(run);
  return run.step("afterwards", () => (run.retryOf ? null : Promise.reject(new Error("once")))).then(() => result);
};

/**
 * @param {string} failed
 * @param {(run: any) => Promise<unknown>} agent
 */
async function retried(failed, agent) {
  const { runId } = await log.retry(failed);
  const { status, result, error } = await (await log.record(agent, { runId })).done;
  assert.deepEqual([status, error], ["completed", undefined]);
  return /** @type {any} */ (result);
}

const imageOf = (/** @type {string} */ value) => [
  { type: "image", source: { type: "data", value, mimeType: "image/png" } },
];

/**
 * Returns the images and the notes of each prompt.
 * @param {unknown[]} prompts
 */
const imagesIn = (prompts) =>
  prompts.map((prompt) =>
    JSON.stringify(prompt)
      .match(/GOOD|BAAD|left out/g)
      ?.join(),
  );

/** @param {(run: any) => Promise<unknown>} agent */
const apologizing =
  (agent, apology = "Sorry") =>
  (/** @type {any} */ run) =>
    agent(run).catch(() => run.step("apology", (/** @type {any} */ step) => void (apology && step.text(apology))));

describe("the AI SDK", { concurrency: 4 }, () => {
  const inputSchema = jsonSchema({ type: "object" });
  /** @type {any} */
  const tools = {
    search: {
      type: "provider",
      id: "test.search",
      args: {},
      isProviderExecuted: true,
      supportsDeferredResults: true,
      inputSchema,
    },
    look: tool({ inputSchema, execute: () => "seen" }),
    pay: tool({ inputSchema, needsApproval: true, execute: () => "paid" }),
  };
  const agentOf =
    (/** @type {any} */ model, more = {}) =>
    (/** @type {any} */ run) =>
      aiSdk.invoke(run, streamText, { model, tools, stopWhen: stepCountIs(9), ...more });
  const search = (/** @type {string} */ toolCallId) => call("search", {}, { toolCallId, providerExecuted: true });
  const found = (/** @type {string} */ toolCallId) => ({
    type: "tool-result",
    toolCallId,
    toolName: "search",
    result: { toolCallId },
  });
  const promptsOf = (/** @type {any} */ model) =>
    JSON.parse(JSON.stringify(model.doStreamCalls.map((/** @type {any} */ { prompt }) => ({ prompt }))));

  it("takes turns after failed replies, with the hook of the manual", async () => {
    const hook = /^const silence[^`]+/m.exec(
      readFileSync(new URL("../../docs/reference/adapters.md", import.meta.url), "utf8"),
    );
    const model = inTurn(new Error("down"), [call("look")], new Error("down again"), text("up"));
    const turn = threadOf(agentOf(model, { prepareStep: new Function(`${hook}; return prepareStep`)() }));
    for (const question of ["One", "Two", "Three"]) await turn(question);
    assert.equal(
      model.doStreamCalls[3].prompt.map(({ role }) => role).join(),
      "user,assistant,user,assistant,tool,assistant,user",
    );
  });

  /** @type {Record<string, any[][]>} */
  const scripts = {
    "two searches at once": [
      [search("a"), search("b"), found("b"), ...text("half"), found("a"), call("look")],
      text("done"),
    ],
    "a result in the next answer": [
      [search("a"), call("look"), ...text("wait")],
      [found("a"), ...text("done")],
    ],
    "a result two answers later": [
      [search("a"), call("look")],
      [call("look")],
      [...text("here"), found("a"), ...text("done")],
    ],
    "an answer that is only a result": [[search("a"), call("look")], [found("a")]],
  };
  for (const [name, script] of Object.entries(scripts)) {
    it(`keeps the results of the provider in their positions: ${name}`, async () => {
      const answers = [...script, text("two"), text("three")];
      const [alone, model] = [inTurn(...answers), inTurn(...answers)];
      const turn = threadOf(agentOf(model));
      const messages = /** @type {any[]} */ ([]);
      for (const content of ["One", "Two", "Three"]) {
        messages.push({ role: "user", content });
        messages.push(
          ...(await streamText({ model: alone, tools, stopWhen: stepCountIs(9), messages }).responseMessages),
        );
        assert.equal((await turn(content)).status, "completed");
      }
      assertEachBeginsWithTheLast(promptsOf(model));
      assert.deepEqual(promptsOf(model), promptsOf(alone));
    });
  }

  it("keeps the order that approvals have given to results", async () => {
    const model = inTurn([call("pay", { n: 1 }), call("pay", { n: 2 }), call("look")], text("done"), text("two"));
    const turn = threadOf(agentOf(model));
    await turn("One");
    const resume = (await turn.history()).interrupts.map(({ interruptId }, i) => ({
      interruptId,
      status: "resolved",
      payload: { approved: i > 0 },
    }));
    await turn(undefined, { messages: [], resume });
    await turn("Two");
    assert.equal(model.doStreamCalls.length, 3);
    assertEachBeginsWithTheLast(promptsOf(model));
  });

  /** @type {Record<string, object>} */
  const ends = {
    interrupted: finish("interrupted"),
    "without a reason": {
      ...finish("other"),
      finishReason: { unified: "other" },
      usage: { inputTokens: {}, outputTokens: {} },
    },
  };
  for (const [name, end] of Object.entries(ends)) {
    it(`withdraws a reply that ends ${name}`, async () => {
      const agent = agentOf(
        inTurn([...text("half"), end], [...text("half"), end], [...text("half"), end], text("whole")),
        { streamRetries: 1 },
      );
      const turn = threadOf(agent);
      const { runId, status } = await turn("One");
      assert.equal(status, "failed");
      await retried(runId, agent);
      assert.match((await turn.history()).messages.map(({ content }) => content).join("|"), /^One\|whole \w+$/);
    });
  }

  const providerMetadata = { test: { signature: large } };
  /** @type {Record<string, any[]>} */
  const signed = {
    file: [
      { type: "file", mediaType: "image/png", data: { type: "data", data: "A".repeat(1_000_000) }, providerMetadata },
    ],
    text: [
      { type: "text-start", id: "0" },
      { type: "text-delta", id: "0", delta: "Look", providerMetadata },
      { type: "text-end", id: "0", providerMetadata },
    ],
    call: [call("look", {}, { providerMetadata })],
  };
  for (const [name, answer] of Object.entries(signed)) {
    it(`stores a ${name} with a large signature`, async () => {
      const agent = failsOnce(agentOf(inTurn(answer, text("done"))));
      const turn = threadOf(agent);
      const { runId, error } = await turn("One");
      assert.match(String(error), /once/);
      const [{ content }] = await (await retried(runId, agent)).steps;
      assert.ok(content[0].providerMetadata.test.signature === large);
      assert.ok(JSON.stringify(await aiSdk.toModelMessages(await turn.history())).includes(large));
    });
  }

  it("stores a whole value if it fits, and otherwise one with references", async () => {
    for (const [length, members] of /** @type {const} */ ([
      [1_040_000, ["parts", "calls", "textOnly"]],
      [1_050_000, ["runlog.shared"]],
    ])) {
      const { runId } = await threadOf(
        agentOf(
          inTurn(
            [call("look", {}, { providerMetadata: { test: { signature: large.slice(0, length) } } })],
            text("done"),
          ),
        ),
      )("One");
      const read = async (/** @type {string} */ what) =>
        (await (await fetch(`${cluster.urls[0]}/v1/runs/${runId}/${what}?consistency=linearizable`)).json())[what];
      assert.deepEqual(
        Object.keys(
          (await read("records")).find((/** @type {any} */ { event }) => event.event.step === "model#1").event.event
            .value,
        ),
        members,
      );
      assert.equal((await read("steps"))[0].answer.calls[0].name, "look");
    }
  });

  it("fails only the run that has an unreadable attachment", async () => {
    const model = inTurn(text("done"));
    const turn = threadOf(agentOf(model));
    assert.equal(
      (await turn([{ type: "image", source: { type: "url", value: "no url", mimeType: "image/png" } }])).status,
      "failed",
    );
    assert.equal((await turn("Then without it")).status, "completed");
    assert.match(JSON.stringify(promptsOf(model)), /left out/);
  });

  it("fails only the run whose attachment the provider rejects", async () => {
    const error = new APICallError({ message: "not an image", url: "", requestBodyValues: {}, statusCode: 400 });
    const model = inTurn([{ type: "error", error }], text("done"));
    const turn = threadOf(agentOf(model));
    assert.equal(
      (await turn([{ type: "image", source: { type: "data", value: "AAAA", mimeType: "image/png" } }])).status,
      "failed",
    );
    assert.equal((await turn("Then without it")).status, "completed");
    assert.deepEqual(JSON.stringify(promptsOf(model)).match(/AAAA|left out/g), ["AAAA", "left out"]);
  });

  const refusal = (/** @type {number} */ statusCode) => [
    {
      type: "error",
      error: new APICallError({ message: "no", url: "", requestBodyValues: {}, statusCode, isRetryable: false }),
    },
  ];
  for (const apology of ["", "Sorry"]) {
    it(`leaves out a rejected attachment if the agent catches the error and says "${apology}"`, async () => {
      const model = inTurn(text("one"), refusal(401), refusal(400), text("two"), text("three"));
      const turn = threadOf(apologizing(agentOf(model), apology));
      for (const content of [imageOf("GOOD"), imageOf("BAAD"), "Again", "Then without it", "Thanks"])
        assert.equal((await turn(content)).status, "completed");
      assert.deepEqual(imagesIn(promptsOf(model)), [
        "GOOD",
        "GOOD,BAAD",
        "GOOD,BAAD",
        "GOOD,left out",
        "GOOD,left out",
      ]);
    });
  }

  it("leaves out a rejected attachment if a model apologizes", async () => {
    const model = inTurn(refusal(400), text("sorry"), text("two"));
    const turn = threadOf((run) => agentOf(model)(run).catch(() => agentOf(model, { prompt: "Apologize" })(run)));
    for (const content of [imageOf("BAAD"), "Then without it"]) await turn(content);
    assert.deepEqual(imagesIn(promptsOf(model)), ["BAAD", undefined, "left out"]);
  });

  it("keeps an attachment if only a request without it fails", async () => {
    const model = inTurn(text("one"), text("two"), text("three"));
    const turn = threadOf((run) =>
      agentOf(model)(run)
        .then(() => agentOf(inTurn(refusal(404)), { prompt: "A title" })(run))
        .catch(() => {}),
    );
    for (const content of [imageOf("GOOD"), "Two", "Three"]) await turn(content);
    assert.deepEqual(imagesIn(promptsOf(model)), ["GOOD", "GOOD", "GOOD"]);
  });

  it("keeps an attachment that a model has replied to, before a rejection or in a retry", async () => {
    const model = inTurn([call("look")], refusal(400), text("one"), refusal(404), text("two"), text("three"));
    const agent = agentOf(model);
    const turn = threadOf(agent);
    for (const content of [imageOf("GOOD"), "Again"]) await turn(content);
    await retried((await turn(imageOf("GOOD"))).runId, agent);
    await turn("Thanks");
    assert.equal(imagesIn(promptsOf(model)).at(-1), "GOOD,GOOD");
  });

  it("keeps the ids of calls if the provider uses one again", async () => {
    const look = [call("look", {}, { toolCallId: "0" })];
    const model = inTurn(look, look, text("one"), look, text("two"), text("three"));
    const turn = threadOf(agentOf(model));
    for (const content of ["One", "Two", "Three"]) assert.equal((await turn(content)).status, "completed");
    assertEachBeginsWithTheLast(promptsOf(model));
    assert.deepEqual(JSON.stringify(promptsOf(model).at(-1)).match(/(?<="toolCallId":")[^"]+/g), [
      "0",
      "0",
      "0--2",
      "0--2",
      "0--3",
      "0--3",
    ]);
  });
});

describe("TanStack AI", { concurrency: 4 }, () => {
  const tools = [toolOf("look", () => "seen"), toolOf("pay", () => "paid", { needsApproval: true })];
  const end = (finishReason = "stop") => ({ type: "RUN_FINISHED", finishReason });
  const calls = (/** @type {string} */ toolCallName, /** @type {string} */ toolCallId = crypto.randomUUID()) => [
    { type: "TOOL_CALL_START", toolCallId, toolCallName },
    { type: "TOOL_CALL_ARGS", toolCallId, delta: "{}" },
    { type: "TOOL_CALL_END", toolCallId },
  ];

  /** @param {any[][]} answers */
  function agentOf(...answers) {
    /** @type {any[]} */
    const prompts = [];
    const whole = /** @type {any[][]} */ ([]);
    const adapter = {
      kind: "text",
      name: "scripted",
      model: "script",
      "~types": {},
      /** @param {any} request */
      async *chatStream({ messages, runId, threadId }) {
        whole.push(messages);
        prompts.push({
          messages: messages.map((/** @type {any} */ { role, content, toolCallId, toolCalls, thinking }) => ({
            role,
            content: content || null,
            toolCallId,
            calls: toolCalls?.map((/** @type {any} */ { id }) => id),
            thinking,
          })),
        });
        for (const chunk of [{ type: "RUN_STARTED" }, ...(answers.shift() ?? [])])
          yield chunk.type.startsWith("RUN_") ? { ...chunk, runId, threadId } : chunk;
      },
    };
    return Object.assign(
      (/** @type {any} */ run, more = {}) =>
        tanstack.invoke(run, chat, /** @type {any} */ ({ adapter, tools, debug: false, ...more })),
      { prompts, whole },
    );
  }

  it("withdraws a reply without an end", async () => {
    const agent = agentOf(say("half"), [...say("whole"), end()]);
    const turn = threadOf(agent);
    const { runId, status } = await turn("One");
    assert.equal(status, "failed");
    assert.equal(await retried(runId, agent), "whole");
    assert.deepEqual(
      (await turn.history()).messages.map(({ content }) => content),
      ["One", "whole"],
    );
  });

  /** How the adapters of TanStack report a rejection. */
  const refusals = {
    OpenAI: { message: "400 not an image", code: "invalid_image" },
    Anthropic: { message: "not an image", code: "400" },
    Gemini: { message: '{"error":{"code":400,"message":"not an image"}}' },
    "the adapter": { message: "Unsupported content part type: video" },
  };
  for (const [name, refusal] of Object.entries(refusals)) {
    it(`leaves out an attachment that ${name} has rejected`, async () => {
      const agent = agentOf([...say("one"), end()], [{ type: "RUN_ERROR", ...refusal }], [...say("two"), end()]);
      const turn = threadOf(name === "OpenAI" ? apologizing(agent) : agent);
      for (const content of [imageOf("GOOD"), imageOf("BAAD"), "Then without it"]) await turn(content);
      assert.deepEqual(imagesIn(agent.prompts), ["GOOD", "GOOD,BAAD", "GOOD,left out"]);
    });
  }

  it("leaves out a rejected attachment if a model apologizes", async () => {
    const agent = agentOf(
      [{ type: "RUN_ERROR", ...refusals.OpenAI }],
      [...say("sorry"), end()],
      [...say("two"), end()],
    );
    const turn = threadOf((run) =>
      agent(run).catch(() => agent(run, { messages: [{ role: "user", content: "Apologize" }] })),
    );
    for (const content of [imageOf("BAAD"), "Then without it"]) await turn(content);
    assert.deepEqual(imagesIn(agent.prompts), ["BAAD", undefined, "left out"]);
  });

  it("keeps an attachment if only a request without it fails", async () => {
    const agent = agentOf(
      ...["one", "two", "three"].flatMap((answer) => [
        [...say(answer), end()],
        [{ type: "RUN_ERROR", code: "404", message: "no such model" }],
      ]),
    );
    const turn = threadOf((run) =>
      agent(run)
        .then(() => agent(run, { messages: [{ role: "user", content: "A title" }] }))
        .catch(() => {}),
    );
    for (const content of [imageOf("GOOD"), "Two", "Three"]) await turn(content);
    assert.equal(imagesIn(agent.prompts)[4], "GOOD");
  });

  it("gives ids to calls without one", async () => {
    const agent = agentOf(
      [...calls("look", ""), ...calls("look", ""), end("tool_calls")],
      [...say("done"), end()],
      [...say("two"), end()],
    );
    const turn = threadOf(agent);
    for (const content of ["One", "Two"]) assert.equal((await turn(content)).status, "completed");
    assert.deepEqual(
      (await turn.history()).messages.filter(({ role }) => role === "tool").map(({ content }) => content),
      ["seen", "seen"],
    );
    assertEachBeginsWithTheLast(agent.prompts);
  });

  it("keeps the order that approvals have given to results", async () => {
    const agent = agentOf(
      [...calls("pay"), ...calls("look"), end("tool_calls")],
      [...say("done"), end()],
      [...say("two"), end()],
    );
    const turn = threadOf(agent);
    await turn("One");
    await turn(undefined, {
      messages: [],
      resume: (await turn.history()).interrupts.map(({ interruptId }) => ({
        interruptId,
        status: "resolved",
        payload: { approved: true },
      })),
    });
    await turn("Two");
    assert.equal(agent.prompts.length, 3);
    assertEachBeginsWithTheLast(agent.prompts);
  });

  it("keeps the ids of calls if the provider uses one again", async () => {
    const look = [...calls("look", "0"), end("tool_calls")];
    const agent = agentOf(look, [...say("one"), end()], look, [...say("two"), end()], [...say("three"), end()]);
    const turn = threadOf(agent);
    for (const content of ["One", "Two", "Three"]) assert.equal((await turn(content)).status, "completed");
    assertEachBeginsWithTheLast(agent.prompts);
  });

  const think = (/** @type {string} */ messageId, encryptedValue = messageId) => [
    { type: "REASONING_MESSAGE_START", messageId, role: "reasoning" },
    { type: "REASONING_MESSAGE_CONTENT", messageId, delta: "hm" },
    { type: "REASONING_MESSAGE_END", messageId },
    { type: "REASONING_ENCRYPTED_VALUE", subtype: "message", entityId: messageId, encryptedValue },
  ];
  const withMetadata = (/** @type {object[]} */ [start, ...rest], /** @type {object} */ metadata) => [
    { ...start, metadata },
    ...rest,
  ];
  const layouts = {
    "a text and a call": [...say("a"), ...calls("look", "0")],
    "reasoning between texts and calls": [
      ...think("r"),
      ...say("a"),
      ...think("s"),
      ...calls("look", "0"),
      ...say("b"),
      ...calls("look", "1"),
    ],
    "reasoning after a call of the provider": [
      ...think("r"),
      ...withMetadata(calls("search", "search"), { providerExecuted: true }),
      ...think("s"),
      ...calls("look", "1"),
    ],
    "a large signature that comes twice": [...think("r", large), ...calls("look", "0"), think("r", large)[3]],
    "a call with a large signature": withMetadata(calls("look", "0"), { thoughtSignature: large }),
  };
  for (const [name, chunks] of Object.entries(layouts)) {
    it(`keeps the order and the phases of ${name}`, async () => {
      const answer = [
        ...chunks,
        { ...end("tool_calls"), metadata: { tanstack: { responseItems: [{ id: "msg", phase: "commentary" }] } } },
      ];
      const last = [...say("done"), end()];
      const again = answer.map((/** @type {any} */ chunk) =>
        chunk.toolCallId === "search" ? { ...chunk, toolCallId: "other" } : chunk,
      );
      const agent = agentOf(answer, last, again, last, last);
      const turn = threadOf(agent);
      for (const content of ["One", "Two", "Three"]) assert.equal((await turn(content)).status, "completed");
      assertEachBeginsWithTheLast(agent.prompts);
      const details = (/** @type {any} */ message) => [
        message.metadata?.tanstack?.responseItems,
        message.toolCalls?.[0].metadata?.thoughtSignature?.length,
        message.blockOrder?.length > 2 && message.blockOrder,
      ];
      assertEachBeginsWithTheLast(agent.whole.map((messages) => ({ messages: messages.map(details) })));
    });
  }

  it("stores reasoning with a large signature", async () => {
    const model = agentOf([...think("r", large), ...calls("look"), end("tool_calls")], say("half"), [
      ...say("done"),
      end(),
    ]);
    await retried((await threadOf(model)("One")).runId, model);
    assert.deepEqual(
      model.prompts.map((prompt) => JSON.stringify(prompt).includes(large)),
      [false, true, true],
    );
  });
});

describe("storeInstructions", () => {
  /** @type {Record<string, (run: any) => Promise<unknown>>} */
  const agents = {
    "the AI SDK": (run) =>
      aiSdk.invoke(run, streamText, {
        model: inTurn([call("look")], text("done")),
        tools: { look: tool({ inputSchema: jsonSchema({ type: "object" }), execute: () => "seen" }) },
        stopWhen: stepCountIs(9),
        instructions: "Be brief.",
        temperature: 0.5,
        providerOptions: { test: { apiKey: "a secret" } },
        headers: { authorization: "a secret" },
        storeInstructions: true,
      }),
    "TanStack AI"(run) {
      const ofCall = [
        { type: "TOOL_CALL_START", toolCallName: "look" },
        { type: "TOOL_CALL_ARGS", delta: "{}" },
        { type: "TOOL_CALL_END" },
      ].map((chunk) => ({ ...chunk, toolCallId: "c" }));
      const answers = [
        [...ofCall, { type: "RUN_FINISHED", finishReason: "tool_calls" }],
        [...say("do", "ne"), { type: "RUN_FINISHED", finishReason: "stop" }],
      ];
      const adapter = {
        kind: "text",
        name: "scripted",
        model: "script",
        "~types": {},
        async *chatStream() {
          yield* answers.shift() ?? [];
        },
      };
      const told = {
        systemPrompts: ["Be brief."],
        modelOptions: { temperature: 0.5, apiKey: "a secret" },
        storeInstructions: true,
      };
      return tanstack.invoke(
        run,
        chat,
        /** @type {any} */ ({ adapter, tools: [toolOf("look", () => "seen")], debug: false, ...told }),
      );
    },
  };
  for (const [name, agent] of Object.entries(agents)) {
    it(`shows both sides of a model step of ${name}`, async () => {
      const { runId, status } = await threadOf(agent)("One");
      const { steps, told } = await (
        await fetch(`${cluster.urls[0]}/v1/runs/${runId}/steps?consistency=linearizable`)
      ).json();
      const [first, second] = steps.filter((/** @type {any} */ { label }) => label === "model");
      const { instructions, tools, settings } = told[first.told];
      assert.deepEqual(
        [status, Object.keys(told), instructions, tools, first.answer.calls[0].name],
        ["completed", [second.told], "Be brief.", ["look"], "look"],
      );
      assert.match(second.answer.text, /^done/);
      assert.match(JSON.stringify(settings), /"temperature":0.5/);
      assert.doesNotMatch(JSON.stringify(told), /a secret/);
    });
  }
});
