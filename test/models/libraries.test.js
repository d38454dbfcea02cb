// Real libraries survive each crash, and get from the log what they would get from the provider.
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { mock, play, said } from "./stage.js";
import { bindToRun, durableTool, fetchFor, historyFor } from "@runlog/client/models";
import { crashTest } from "@runlog/client/testing";
import { apiKey, clients, historyForms, libraries } from "./libraries.js";

const calls = [
  { name: "charge", args: { euros: 5 } },
  { name: "charge", args: { euros: 7 } },
];
const turns = [{ reasoning: "Two items.", text: "I pay 🍕🍕🍕.", calls }, { text: "Paid: {results}" }];
const system = "You sell pizza.";
const question = "Two, please.";
const boundTo = (run, pay) => ({ fetch: fetchFor(run), charge: bindToRun(durableTool("charge", pay), run) });

/** A field with data in what a library passes to a tool after its arguments. */
const contextFields = {
  openai: "messages",
  "OpenAI Agents": "context",
  "LangChain.js": "configurable",
  Mastra: "requestContext",
};

it("lets a tool pass its step on, whatever else its library's context has", async () => {
  const inner = durableTool("inner", () => "inner");
  const outer = durableTool("outer", async (args, step) => {
    const { method } = new Request("http://localhost/", step);
    return `${method} ${step.toolUse} ${await bindToRun(inner, step)(args, step)}`;
  });
  const context = {
    toolCallId: "c1",
    toolUse: {},
    headers: {},
    get store() {
      throw new Error("nobody has asked");
    },
  };
  const run = await play((run) => bindToRun(outer, run)({}, context));
  assert.equal(run.result, "GET undefined inner", run.error);
  assert.equal(await durableTool("outside", (_, { toolCall }) => typeof toolCall)({}, { toolCall: {} }), "undefined");
});

for (const [name, create] of Object.entries(libraries)) {
  describe(name, () => {
    const field = contextFields[name];
    if (field) {
      it("gives a tool its context after the step, and fails the run if the tool mixes them up", async () => {
        const playWith = (pay) => {
          const { url } = mock.script({ turns });
          return play(async (run) => (await create({ url, stream: true, ...boundTo(run, pay) }))(system, question));
        };
        const right = await playWith((_, step, context) => `${field in { ...step }} ${field in context}`);
        assert.equal(right.result, "Paid: false true, false true", right.error);

        const tenants = [];
        const wrong = await playWith((_, context) => tenants.push(context[field]?.tenant));
        assert.deepEqual([wrong.status, wrong.error.code, tenants], ["failed", "wrong_argument", []]);
      });
    }

    for (const stream of [true, false]) {
      it(`writes the conversation and the tokens, ${stream ? "with" : "without"} a stream`, async () => {
        const { url, requests } = mock.script({ turns });
        const run = await play(async (run) =>
          (await create({ url, stream, ...boundTo(run, ({ euros }) => `${euros} euros`) }))(system, question),
        );
        assert.equal(run.result, "Paid: 5 euros, 7 euros", run.error);
        assert.deepEqual(said(run), [
          "reasoning: Two items.",
          "assistant: I pay 🍕🍕🍕.",
          'call: charge{"euros":5}',
          'call: charge{"euros":7}',
          "tool: 5 euros",
          "tool: 7 euros",
          "assistant: Paid: 5 euros, 7 euros",
        ]);
        assert.equal(requests.length, 2);
        for (const secret of [apiKey, system, question, "Charges a card", "secret=1"])
          assert.ok(!JSON.stringify([run.events, run.records]).includes(secret), secret);
        if (name === "openai" && stream) return; // it has not asked for the usage
        const [{ inputTokens, outputTokens, totalTokens, cachedInputTokens }] = run.events.at(-1).usage;
        assert.deepEqual([inputTokens, outputTokens, totalTokens, cachedInputTokens], [200, 40, 240, 120]);
      });
    }

    it("takes the history", async () => {
      const before =
        name === "OpenAI Agents"
          ? [{ type: "web_search_call", id: "ws_{n}", status: "completed", action: { type: "search", query: "pizza" } }]
          : [];
      const { url, requests } = mock.script({
        turns: [
          { before, reasoning: "Thought-{n}", calls: calls.slice(0, 1) },
          { reasoning: "Thought-{n}", text: "Answer-{n}" },
        ],
      });
      const answer = async (run, history) =>
        (await create({ url, stream: true, ...boundTo(run, () => "Paid-5") }))(system, history);
      const files = [
        ["image", "iVBORw0KGgoAPNG1", "image/png"],
        ["document", "JVBERi0xLjQKPDF1", "application/pdf"],
      ].map(([type, value, mimeType]) => ({ type, source: { type: "data", value, mimeType } }));
      if (/anthropic|google|Agents/.test(name))
        files[1].source = { type: "url", value: "https://files.example/PDF1", mimeType: "application/pdf" };
      for (const [n, model] of ["m", "m", undefined].entries()) {
        const agent = async (run, stop) => (
          await answer(run, Object.values(await historyFor(run, historyForms[name], { model }))[0]),
          run.takenOver || stop()
        );
        const messages = [
          { id: `q${n}`, role: "user", content: [{ type: "text", text: `Question-${n}` }, ...(n === 0 ? files : [])] },
        ];
        const first = await play(agent, { threadId: `history of ${name}`, input: { messages } });
        assert.notEqual(first.status, "failed", first.error);
        assert.equal((await play(agent, { runId: first.runId })).error, undefined);
      }
      const prompts = requests.map(({ body }) => JSON.stringify(body));
      assert.equal(prompts.length, 6);
      assert.equal(
        prompts[4].match(/(Question|Paid|Answer)-\d|PNG1|PDF1/g).join(" "),
        "Question-0 PNG1 PDF1 Paid-5 Answer-2 Question-1 Paid-5 Answer-4 Question-2",
      );
      if (/anthropic|google|Agents/.test(name))
        assert.deepEqual(prompts[2].match(/Thought-\d/g), ["Thought-1", "Thought-2"]); // the others drop it
      if (before.length > 0) assert.deepEqual(requests[2].body.input.slice(0, 5), requests[1].body.input);
    });

    it("survives each crash", async () => {
      const { url } = mock.script({ turns });
      const { points } = await crashTest(
        (effect) => async (run) => {
          const charge = durableTool(
            "charge",
            ({ euros }, { key }) => (effect(`charge ${euros}`, key), `${euros} euros`),
          );
          return (await create({ url, fetch: fetchFor(run), stream: true, charge: bindToRun(charge, run) }))(
            `${system} It is ${new Date().toISOString()}.`,
            question,
          );
        },
        { timeoutMs: 150_000 },
      );
      assert.ok(points >= 14, `${points} points`);
    });
  });
}

const tool = { name: "charge", parameters: { type: "object" } };
async function partsOf(stream) {
  const parts = [];
  let last;
  for await (last of stream) {
    for (const part of last.candidates[0].content.parts) {
      const before = parts.at(-1);
      if (before?.text && part.text && before.thought === part.thought) before.text += part.text;
      else parts.push(part);
    }
  }
  return { parts, finishReason: last.candidates[0].finishReason, usage: last.usageMetadata, id: last.responseId };
}

/** Each returns the final result of an SDK for a conversation. */
const apis = {
  async openai(where, stream, history = { messages: [{ role: "user", content: question }] }) {
    const { completions } = (await clients.openai(where)).chat;
    const request = { model: "m", ...history };
    if (!stream) return completions.create(request);
    const result = await completions
      .stream({ ...request, stream_options: { include_usage: true } })
      .finalChatCompletion();
    delete result.choices[0].message.reasoning_content; // the SDK keeps only the last piece
    return result;
  },
  async responses(where, stream, history = { input: question }) {
    const { responses } = await clients.openai(where);
    const request = { model: "m", instructions: system, tools: [{ type: "function", ...tool }], ...history };
    return stream ? responses.stream(request).finalResponse() : responses.create(request);
  },
  async anthropic(where, stream, history = { messages: [{ role: "user", content: question }] }) {
    const { messages } = await clients.anthropic(where);
    const request = { model: "m", max_tokens: 1000, ...history };
    return stream ? messages.stream(request).finalMessage() : messages.create(request);
  },
  async gemini(where, stream, { contents, ...config } = { contents: question }) {
    const { models } = await clients.google(where);
    const request = { model: "m", contents, config };
    return partsOf(stream ? await models.generateContentStream(request) : [await models.generateContent(request)]);
  },
};

const quickly = { retry: { attempts: 3, delayMs: 1 } };
const failureOf = (error) => ({
  failed: error.constructor.name,
  status: error.status,
  message: error.message.replace(/\/s\d+\//, "/"),
});
const plain = (value) => JSON.parse(JSON.stringify(value));

for (const [api, ask] of Object.entries(apis)) {
  for (const stream of [true, false]) {
    describe(`${api} ${stream ? "with" : "without"} a stream`, { concurrency: true }, () => {
      /**
       * Returns what the SDK gives on the first host. It checks that the next host gives the same without a request.
       */
      async function twice(script, options = quickly) {
        const { url, requests } = mock.script(script);
        const seen = [];
        const agent = async (run, stop) => {
          seen.push(await ask({ url, fetch: fetchFor(run, options) }, stream).then(plain, failureOf));
          if (seen.length === 1) await stop();
          return seen[1];
        };
        const { runId } = await play(agent);
        const sent = requests.length;
        const run = await play(agent, { runId });
        assert.deepEqual([run.status, seen[1], requests.length], ["completed", seen[0], sent]);
        return { run, result: seen[0], sent };
      }

      it("gives the SDK the provider's result", async () => {
        for (const turn of turns)
          assert.deepEqual(
            (await twice({ turns: [turn] })).result,
            plain(await ask(mock.script({ turns: [turn] }), stream)),
          );
      });

      it("reads the forms of gateways", async () => {
        const faults = ["gzip", "crlf", "comments", "nulls"].map((form) => ({ form }));
        const { url } = mock.script({ faults, turns: [{ text: "Answer {n}", calls: [{ name: "look", args: {} }] }] });
        const run = await play(async (run) => {
          for (const n of [1, 2, 3, 4])
            assert.match(
              JSON.stringify(await ask({ url, fetch: fetchFor(run, quickly) }, stream)),
              new RegExp(`Answer ${n}`),
            );
        });
        assert.deepEqual(
          [run.error, said(run).filter((line) => line.startsWith("assistant"))],
          [undefined, [1, 2, 3, 4].map((n) => `assistant: Answer ${n}`)],
        );
      });

      it("stores little more than the content", async () => {
        const many = Array.from({ length: 30 }, (_, euros) => ({
          name: "charge",
          args: { euros, item: "a pizza with olives and onions" },
        }));
        for (const turn of [
          { text: "Yes." },
          { reasoning: "Hm. ".repeat(500), text: "A word. ".repeat(500) },
          { calls: many },
        ]) {
          const { records } = await play((run) =>
            ask(
              {
                url: mock.script({ turns: [turn], faults: turn.reasoning && [{ form: "nulls" }] }).url,
                fetch: fetchFor(run),
              },
              stream,
            ),
          );
          const size = JSON.stringify(records.find(({ step }) => step).value).length;
          assert.ok(size <= 3 * JSON.stringify(turn).length + 2000, `${size} bytes`);
        }
      });

      it("withdraws a reply that breaks off, and requests it again", async () => {
        const faults = [{ cut: -3 }, { reset: 7 }, { error: 7 }, { status: 503 }, { status: 200, body: "<html>" }];
        const { run, sent } = await twice(
          { turns: [{ text: "This is the answer to request {n}." }], faults },
          { retry: { attempts: 6, delayMs: 0 } },
        );
        assert.deepEqual([said(run), sent], [["assistant: This is the answer to request 6."], 6]);
      });

      it("gives up after its attempts, and the SDK adds none", async () => {
        for (const fault of [{ status: 503 }, { cut: 3 }, { error: 3 }]) {
          const { run, result, sent } = await twice({ faults: Array(9).fill(fault), turns });
          assert.deepEqual([Boolean(result.failed), said(run), sent], [true, [], 3], JSON.stringify(result));
          assert.match(result.message, fault.status ? /fault 503/ : /no whole reply|had an error|overloaded/i);
        }
      });

      it("gives the SDK a 400 as it came", async () => {
        const faults = [{ status: 400 }];
        const { result, sent } = await twice({ faults });
        const direct = await ask(mock.script({ faults }), stream).catch(failureOf);
        assert.deepEqual([result, result.status, sent], [direct, 400, 1]);
      });
    });
  }
}

describe("the history", () => {
  const picture = { type: "image", source: { type: "data", value: "AAAA", mimeType: "image/png" } };
  const first = [
    { id: "s", role: "system", content: "Be brief." },
    { id: "q1", role: "user", content: [{ type: "text", text: "This one." }, picture] },
  ];
  const url = "data:image/png;base64,AAAA";
  const id = "toolu_1_0";
  const text = (text) => ({ type: "text", text });
  const wanted = {
    openai: {
      messages: [
        { role: "system", content: "Be brief." },
        { role: "user", content: [text("This one."), { type: "image_url", image_url: { url } }] },
        {
          role: "assistant",
          content: "I pay.",
          tool_calls: [{ id, type: "function", function: { name: "charge", arguments: '{"euros":5}' } }],
        },
        { role: "tool", tool_call_id: id, content: "paid" },
        { role: "assistant", content: "Done." },
        { role: "user", content: "Again." },
      ],
    },
    responses: {
      input: [
        { role: "system", content: "Be brief." },
        {
          role: "user",
          content: [
            { type: "input_text", text: "This one." },
            { type: "input_image", image_url: url, detail: "auto" },
          ],
        },
        { type: "message", role: "assistant", content: "I pay." },
        { type: "function_call", call_id: id, name: "charge", arguments: '{"euros":5}' },
        { type: "function_call_output", call_id: id, output: "paid" },
        { type: "message", role: "assistant", content: "Done." },
        { role: "user", content: "Again." },
      ],
    },
    anthropic: {
      system: "Be brief.",
      messages: [
        {
          role: "user",
          content: [
            text("This one."),
            { type: "image", source: { type: "base64", media_type: "image/png", data: "AAAA" } },
          ],
        },
        {
          role: "assistant",
          content: [
            { type: "thinking", thinking: "One item.", signature: "signed-1" },
            text("I pay."),
            { type: "tool_use", id, name: "charge", input: { euros: 5 } },
          ],
        },
        { role: "user", content: [{ type: "tool_result", tool_use_id: id, content: "paid" }] },
        { role: "assistant", content: [text("Done.")] },
        { role: "user", content: [text("Again.")] },
      ],
    },
    gemini: {
      systemInstruction: "Be brief.",
      contents: [
        { role: "user", parts: [{ text: "This one." }, { inlineData: { mimeType: "image/png", data: "AAAA" } }] },
        { role: "model", parts: [{ text: "I pay." }, { functionCall: { name: "charge", args: { euros: 5 } } }] },
        { role: "user", parts: [{ functionResponse: { name: "charge", response: { output: "paid" } } }] },
        { role: "model", parts: [{ text: "Done." }] },
        { role: "user", parts: [{ text: "Again." }] },
      ],
    },
  };

  for (const [api, ask] of Object.entries(apis)) {
    it(`for ${api} ends with the interrupt on each host`, async () => {
      const script = mock.script({
        turns: [{ reasoning: "One item.", text: "I pay.", calls: calls.slice(0, 1) }, { text: "Done." }],
      });
      const answerIn = (run) =>
        libraries["@anthropic-ai/sdk"]({ url: script.url, stream: api !== "openai", ...boundTo(run, () => "paid") });
      await play(
        async (run) => (await answerIn(run))(system, (await historyFor(run, "anthropic")).messages[0].content),
        { threadId: api, input: { messages: first } },
      );

      const next = mock.script({ turns: [{ text: "You said: {question}" }] });
      const seen = [];
      const agent = async (run, stop) => {
        seen.push(await historyFor(run, api));
        await ask({ url: next.url, fetch: fetchFor(run) }, true, structuredClone(seen.at(-1)));
        if (seen.length === 1) await stop();
        assert.doesNotMatch(JSON.stringify(await historyFor(run, api, { thinking: false })), /One item/);
      };
      const { runId } = await play(agent, {
        threadId: api,
        input: { messages: [{ id: "q2", role: "user", content: "Again." }] },
      });
      const run = await play(agent, { runId });
      assert.deepEqual(
        [run.error, seen, said(run).at(-1), next.requests.length],
        [undefined, [wanted[api], wanted[api]], "assistant: You said: Again.", 1],
      );
    });
  }

  /** Each adds a reply and the results of its calls to a history, and returns the number of calls. */
  const loops = {
    async openai({ messages }, { choices: [{ message }] }, charge) {
      messages.push(message);
      for (const call of message.tool_calls ?? [])
        messages.push({
          role: "tool",
          tool_call_id: call.id,
          content: await charge(JSON.parse(call.function.arguments)),
        });
      return message.tool_calls?.length;
    },
    async responses({ input }, { output }, charge) {
      const made = output.filter(({ call_id }) => call_id);
      input.push(...output);
      for (const call of made)
        input.push({
          type: "function_call_output",
          call_id: call.call_id,
          output: await charge(JSON.parse(call.arguments)),
        });
      return made.length;
    },
    async anthropic({ messages }, { content }, charge) {
      const results = [];
      for (const { id, input } of content.filter(({ id }) => id))
        results.push({ type: "tool_result", tool_use_id: id, content: await charge(input) });
      messages.push({ role: "assistant", content }, { role: "user", content: results });
      return results.length;
    },
  };

  for (const [api, add] of Object.entries(loops)) {
    it(`for ${api} keeps the ids of earlier prompts if a provider repeats one`, async () => {
      const same = calls.map((call) => ({ ...call, id: "call_0" }));
      const charge = durableTool("charge", ({ euros }) => `paid ${euros}`);
      const { url, requests } = mock.script({ turns: [{ calls: same }, { calls: same.slice(1) }, { text: "Done." }] });
      for (const [n, stream] of [true, false, true].entries()) {
        const agent = async (run, stop) => {
          const history = await historyFor(run, api);
          while (
            await add(history, await apis[api]({ url, fetch: fetchFor(run) }, stream, history), bindToRun(charge, run))
          )
            if (!run.takenOver) await stop();
        };
        const { runId } = await play(agent, {
          threadId: `ids-${api}`,
          input: { messages: [{ id: `q${n}`, role: "user", content: question }] },
        });
        assert.equal((await play(agent, { runId })).error, undefined);
      }
      const prompts = requests.map(({ body }) => JSON.stringify(body).match(/(?<=:")(call_\w+|paid \d)/g) ?? []);
      assert.deepEqual(
        prompts,
        [0, 6, 9, 9, 15, 18, 18, 24, 27].map((length) => prompts.at(-1).slice(0, length)),
      );
    });
  }

  it("is sent with its thinking only as long as the system prompt and the tools stay", async () => {
    const changes = {
      cached: { system: [{ type: "text", text: system, cache_control: { type: "ephemeral" } }] },
      prompt: { system: "You sell pasta." },
      tools: { tools: [] },
    };
    for (const [threadId, change] of Object.entries(changes)) {
      const { url, requests } = mock.script({ turns: [{ reasoning: "Hm.", text: "Done." }] });
      for (const [n, setup] of [{}, change, change].entries()) {
        const agent = async (run) =>
          apis.anthropic({ url, fetch: fetchFor(run) }, true, {
            system,
            tools: [tool],
            ...setup,
            ...(await historyFor(run, "anthropic")),
          });
        assert.equal(
          (await play(agent, { threadId, input: { messages: [{ id: `q${n}`, role: "user", content: question }] } }))
            .status,
          "completed",
        );
      }
      const sent = requests.map(
        ({ body }) => body.messages.flatMap(({ content }) => content).filter(({ signature }) => signature).length,
      );
      assert.deepEqual([sent, requests[1].body.messages.length], [threadId === "cached" ? [0, 1, 2] : [0, 0, 0], 3]);
      assert.match(JSON.stringify(requests[1].headers), new RegExp(apiKey));
    }
  });

  it("has thinking only after the messages that it was signed with", async () => {
    // With only the id of its call, a tool publishes its own result.
    const reworded =
      (charge) =>
      async (args, { toolUse }) =>
        `${await charge(args, { toolCallId: toolUse.id })}!`;
    for (const [threadId, pay, wrap, signatures] of [
      ["same", () => "paid", (charge) => charge, ["signed-1", "signed-2"]],
      ["failed", () => assert.fail("the SDK rewords this"), (charge) => charge, ["signed-1", "signed-2"]],
      ["other", () => "paid", reworded, []],
    ]) {
      const { url } = mock.script({
        turns: [
          { reasoning: "One item.", text: "I pay.", calls: calls.slice(0, 1) },
          { reasoning: "Over.", text: "Done." },
        ],
      });
      const answerIn = (run) => {
        const { fetch, charge } = boundTo(run, pay);
        return libraries["@anthropic-ai/sdk"]({ url, stream: true, fetch, charge: wrap(charge) });
      };
      await play(async (run) => (await answerIn(run))(system, question), {
        threadId,
        input: { messages: [{ id: "q1", role: "user", content: question }] },
      });
      const { result } = await play((run) => historyFor(run, "anthropic"), {
        threadId,
        input: { messages: [{ id: "q2", role: "user", content: "Again." }] },
      });
      assert.deepEqual(
        result.messages.flatMap(({ content }) => content.flatMap(({ signature }) => signature ?? [])),
        signatures,
      );
    }
  });
});
