// Where model calls and tools meet the other features of steps.
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { spawn } from "node:child_process";
import process from "node:process";
import { describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { cluster, mock, play, recordsOf, said } from "./stage.js";
import { durableTool, fetchFor, historyFor } from "@runlog/client/models";
import { boundTool } from "./bound-tool.js";
import { firstBlock } from "../../js/tests/manual.js";
import { apiKey, clients, libraries } from "./libraries.js";

const bodyOf = (system, content = "Go.") => ({
  model: "m",
  messages: [
    { role: "system", content: system },
    { role: "user", content },
  ],
});
const post = (body, init) => ({ method: "POST", body: JSON.stringify(body), ...init });
const ask = async (owner, { url }, system, fetch = fetchFor(owner)) =>
  (await (await fetch(`${url}/chat/completions`, post(bodyOf(system)))).json()).choices[0].message.content;
const echo = { turns: [{ text: "{system} ({n})" }] };
const calling = (...args) => ({
  turns: [{ calls: args.map((args) => ({ name: "charge", args })) }, { text: "{results}" }],
});

/** Runs one agent to its end, gives the run up, and lets another one take it over. */
async function deploy(before, after = before) {
  const { runId } = await play(async (run, stop) => (await before(run), stop()));
  return play(after, { runId });
}

async function until(isTrue) {
  while (!(await isTrue())) await sleep(25);
}

describe("a new host finds each reply", { concurrency: true }, () => {
  /** Asks in the given order, each one without waiting for the others. */
  const judges =
    (model, order, extra = "") =>
    async (run) =>
      Object.fromEntries(
        await Promise.all(order.map(async (name) => [name, (await ask(run, model, name + extra)).split(" ")[0]])),
      );

  it("of parallel calls in another order", async () => {
    const model = mock.script(echo);
    const run = await deploy(judges(model, ["j1", "j2", "j3"]), judges(model, ["j3", "j1", "j2"]));
    assert.deepEqual([run.result, model.requests.length], [{ j1: "j1", j2: "j2", j3: "j3" }, 3]);
  });

  it("also with a clock in their prompts", async () => {
    const model = mock.script(echo);
    const run = await deploy(judges(model, ["kind", "harsh"], " 10:00"), judges(model, ["harsh", "kind"], " 10:05"));
    assert.deepEqual([run.result, model.requests.length], [{ kind: "kind", harsh: "harsh" }, 2]);
  });

  it("and gives it to no sibling that the earlier host has not reached", async () => {
    for (const times of [
      ["", ""],
      [" 10:00", " 10:05"],
    ]) {
      const model = mock.script(echo);
      const run = await deploy(judges(model, ["kind"], times[0]), judges(model, ["harsh", "kind"], times[1]));
      assert.deepEqual([run.result, model.requests.length], [{ kind: "kind", harsh: "harsh" }, 2]);
    }
  });

  const inRow =
    (model, ...prompts) =>
    async (run) => [await ask(run, model, prompts[0]), ...(prompts[1] ? [await ask(run, model, prompts[1])] : [])];

  it("of calls in a row after a deploy has changed one, or with ids in all", async () => {
    const [digits, letters] = ["00000000-0000-4000-8000-000000000000", "00000000-abcd-4000-abcd-000000000000"];
    for (const prompts of [
      [`sort ${digits}`, `answer ${digits}`],
      [`classify ${digits}`, `reply ${digits}`],
      [`classify ${letters}`, `answer ${letters}`],
    ]) {
      const model = mock.script(echo);
      const run = await deploy(inRow(model, `classify ${digits}`, `answer ${digits}`), inRow(model, ...prompts));
      assert.deepEqual(run.result, [`classify ${digits} (1)`, `answer ${digits} (2)`]);
    }
  });

  it("and does not trust the order of two changed calls, which timers can reverse", async () => {
    for (const before of [["kind", "harsh"], ["kind"]]) {
      const model = mock.script(echo);
      const run = await deploy(inRow(model, ...before), inRow(model, "very harsh", "very kind"));
      assert.deepEqual(
        [run.status, run.error.code, model.requests.length],
        ["failed", "steps_diverged", before.length],
      );
    }
  });

  it("of calls that differ only in numbers, with a clock and in any order", async () => {
    const model = mock.script(echo);
    const run = await deploy(
      judges(model, ["1", "2", "3"], " 2030-01-01T23:59:59.1Z"),
      judges(model, ["3", "1", "2"], " 2030-01-02T00:00:07.5Z"),
    );
    assert.deepEqual([run.result, model.requests.length], [{ 1: "1", 2: "2", 3: "3" }, 3]);
    const other = mock.script(echo);
    const reversed = await deploy(inRow(other, "1 at 9:59", "2 at 9:59"), judges(other, ["2", "1"], " at 10:05"));
    assert.deepEqual([reversed.result, other.requests.length], [{ 1: "1", 2: "2" }, 2]);
  });

  it("and does not trust the order of calls whose numbers have changed", async () => {
    for (const [before, after] of [
      [["1 on day 7"], ["2 on day 8", "1 on day 8"]],
      [["1 at 9:59"], ["2 at 10:05", "1 at 10:05"]],
      [
        ["1", "2"],
        ["page 2", "page 1"],
      ],
    ]) {
      const model = mock.script(echo);
      const run = await deploy(inRow(model, ...before), inRow(model, ...after));
      assert.deepEqual(
        [run.status, run.error.code, model.requests.length],
        ["failed", "steps_diverged", before.length],
      );
    }
  });

  it("of a loop with a clock by their order, and says so", async (t) => {
    const warn = t.mock.method(console, "warn", () => {});
    const model = mock.script(echo);
    const run = await deploy(inRow(model, "10:00", "10:01"), inRow(model, "11:00", "11:01"));
    assert.deepEqual(run.result, ["10:00 (1)", "10:01 (2)"]);
    assert.match(warn.mock.calls.map((call) => call.arguments).join(), /differ only in their times/);
  });

  it("with a signature that fits into an append only once", async () => {
    const signature = "S".repeat(1_200_000);
    const answer = {
      type: "message",
      content: [
        { type: "thinking", thinking: "Hm.", signature },
        { type: "text", text: "Done." },
      ],
    };
    const fetchIn = (run) => fetchFor(run, { fetch: async () => Response.json(answer) });
    const isWhole = [];
    await deploy(async (run) =>
      isWhole.push(
        (await (await fetchIn(run)(`${mock.url}/messages`, post(bodyOf("")))).json()).content?.[0].signature ===
          signature,
      ),
    );
    assert.deepEqual(isWhole, [true, true]);
  });

  it("and sends Claude its thinking only with the same system prompt", async () => {
    for (const [system, signatures] of [
      ["It is 10:00.", 1],
      ["It is 10:05.", 0],
    ]) {
      const model = mock.script({ turns: [{ reasoning: "Hm.", text: "Done." }] });
      const client = await clients.anthropic(model);
      const say = (run, system, ...messages) =>
        client
          .withOptions({ fetch: fetchFor(run) })
          .messages.stream({
            model: "m",
            max_tokens: 9,
            system,
            messages: [{ role: "user", content: "Go." }, ...messages],
          })
          .finalMessage();
      await deploy(
        (run) => say(run, "It is 10:00."),
        async (run) =>
          say(
            run,
            system,
            { role: "assistant", content: (await say(run, system)).content },
            { role: "user", content: "More." },
          ),
      );
      assert.deepEqual(
        model.requests.map(({ body }) => JSON.stringify(body).split('"signature"').length - 1),
        [0, signatures],
      );
    }
  });

  it("in the next attempt of a step around it", async () => {
    const model = mock.script(calling({ euros: 5 }));
    const keys = [];
    const charge = boundTool("charge", (_, { key }) => keys.push(key));
    const run = await play((run) =>
      run.step(
        "order",
        async (step) => {
          await ask(step, model, `Attempt ${step.attempt}`);
          await charge.in(step)({ euros: 5 });
          if (step.attempt === 1) throw new Error("once more");
        },
        { retry: { attempts: 2, delayMs: 0 } },
      ),
    );
    assert.deepEqual([run.status, model.requests.length, keys.length], ["completed", 1, 1]);
  });

  it("or says that it cannot tell", async () => {
    const model = mock.script(echo);
    const run = await deploy(judges(model, ["kind", "harsh"]), judges(model, ["harsh", "kind"], " and brief"));
    assert.deepEqual([run.status, run.error.code], ["failed", "steps_diverged"]);
    assert.match(run.error.message, /Put each call or branch into a step/);
  });
});

describe("a failure", { concurrency: true }, () => {
  it("waits as long as the provider says", async () => {
    const hour = new Date(Date.now() + 3_600_000).toUTCString();
    const details = [{ "@type": "type.googleapis.com/google.rpc.RetryInfo", retryDelay: "3600s" }];
    const faults = [
      { headers: { "retry-after": "3600" } },
      { headers: { "retry-after-ms": "3600000", "retry-after": "1" } },
      { headers: { "retry-after": hour } },
      { body: [{ error: { details } }] },
    ];
    for (const fault of faults) {
      const model = mock.script({ faults: [{ status: 429, ...fault }] });
      const controller = new AbortController();
      const run = await play(async (run) => {
        const asked = fetchFor(run)(`${model.url}/chat/completions`, post(bodyOf(""), { signal: controller.signal }));
        await until(async () => (await recordsOf(run.runId)).some(({ retry }) => retry));
        controller.abort(new Error("enough"));
        await assert.rejects(asked, /enough/); // the abort ends the delay
      });
      assert.deepEqual(
        [
          run.status,
          model.requests.length,
          Math.round((run.records.find(({ retry }) => retry).until - Date.now()) / 600_000),
        ],
        ["completed", 1, 6],
      );
    }
  });

  it("is tried again only if that can help", async () => {
    const cases = [
      [408, 2],
      [409, 2],
      [500, 2],
      [529, 2],
      [401, 1],
      [404, 1],
      [422, 1],
      [429, 1, { body: { error: { code: "insufficient_quota" } } }],
      [503, 1, { headers: { "x-should-retry": "false" } }],
      [400, 2, { headers: { "x-should-retry": "true" } }],
      [200, 2, { body: { error: { code: 502, message: "upstream" } } }],
      [200, 1, { body: { error: { type: "invalid_request_error" } } }],
      [200, 1, { body: { error: { code: "400" } } }],
      [200, 1, { body: { error: { code: "image_parse_error" } } }],
    ];
    const fetchIn = (run) => fetchFor(run, { retry: { attempts: 2, delayMs: 0 } });
    const models = cases.map(([status, , more]) => mock.script({ faults: [{ status, ...more }] }));
    await play((run) =>
      Promise.all(models.map(({ url }) => fetchIn(run)(`${url}/chat/completions`, post(bodyOf(""))))),
    );
    assert.deepEqual(
      models.map(({ requests }) => requests.length),
      cases.map(([, attempts]) => attempts),
    );
  });

  it("is not replayed by a retry of the run", async (t) => {
    t.mock.method(console, "error", () => {});
    const model = mock.script({ ...calling({ euros: 5 }), faults: [null, { status: 503 }] });
    const { log } = cluster;
    let charged = 0;
    const charge = boundTool("charge", () => `paid ${++charged}`);
    void log.serve(
      async (run) => {
        const fetch = fetchFor(run, { retry: { attempts: 1 } });
        const answer = await libraries.openai({ url: model.url, stream: true, fetch, charge: charge.in(run) });
        return answer(`It is ${Date.now()}.`, (await historyFor(run, "openai")).messages[0].content);
      },
      { agent: "outage", result: true },
    );
    const { runId } = await log.ask({ messages: [{ id: "q", role: "user", content: "Go." }] }, { agent: "outage" });
    await assert.rejects(log.result(runId));
    assert.deepEqual([await log.result((await log.retry(runId)).runId), model.requests.length], ["paid 1", 3]);
  });

  it("stores no key", async () => {
    const model = mock.script({ faults: [{ status: 401, body: `${apiKey} and AIza/secret+key are wrong` }] });
    const fetchIn = (run) => fetchFor(run, { retry: { attempts: 2, delayMs: 0 } });
    const init = post({ contents: [] }, { headers: { authorization: `Bearer ${apiKey}` } });
    const address = `${model.url}/models/m:generateContent?key=${encodeURIComponent("AIza/secret+key")}`;
    const run = await play(async (run) => [
      await (await fetchIn(run)(address, init)).text(),
      (await fetchIn(run)(address.replace("//", "//me:secret@"), init)).status,
    ]);
    assert.deepEqual(run.result, ["[redacted] and [redacted] are wrong", 502]);
    assert.doesNotMatch(JSON.stringify([run.events, run.records]), /secret/);
  });

  it("stores no key of an MCP server", async () => {
    const model = mock.script({ faults: [{ status: 424, body: "secret-one, secret-two and secret-three are wrong" }] });
    const servers = {
      tools: [{ type: "mcp", authorization: "secret-one", headers: { "X-Api-Key": "secret-two" } }],
      mcp_servers: [{ authorization_token: "secret-three" }],
    };
    const run = await play(
      async (run) => (await fetchFor(run)(`${model.url}/responses`, post({ model: "m", ...servers }))).status,
    );
    assert.doesNotMatch(JSON.stringify([run.events, run.records]), /secret/);
  });

  it("follows from timeoutMs", async () => {
    const signals = [];
    const hang = (_, { signal }) =>
      new Promise((_, reject) => (signals.push(signal), signal.addEventListener("abort", () => reject(signal.reason))));
    const fetchIn = (run) => fetchFor(run, { fetch: hang, timeoutMs: 5, retry: { attempts: 2, delayMs: 0 } });
    const run = await play(
      async (run) => (await fetchIn(run)(`${mock.url}/chat/completions`, post(bodyOf("")))).status,
    );
    assert.deepEqual([run.result, signals.length], [504, 2]);
  });
});

describe("a stream that has not ended", { concurrency: true }, () => {
  const hanging = { turns: [{ text: "Half of an answer" }], faults: [{ hang: 2 }] };
  async function untilLive(runId) {
    await until(async () =>
      (await (await fetch(`${cluster.url}/v1/runs/${runId}/transcript`)).text()).includes('"Half"'),
    );
  }

  it("has live text, and an abort withdraws it on each host", async () => {
    const model = mock.script(hanging);
    const run = await deploy(async (run) => {
      const { runId, takenOver, step } = run;
      const client = await clients.openai({ url: model.url, fetch: fetchFor(run) });
      const controller = new AbortController();
      const stream = await client.chat.completions.create(
        { ...bodyOf(""), stream: true },
        { signal: controller.signal },
      ); // the head comes at once
      if (!takenOver) await untilLive(runId);
      controller.abort();
      for await (const _ of stream) assert.fail("a chunk");
      const result = await step("after", () => "went on");
      // The library does not wait for the step of its request. A host that stops in this tick would leave it unfinished.
      await until(async () =>
        (await (await fetch(`${cluster.url}/v1/runs/${runId}/records`)).text()).includes("model_aborted"),
      );
      return result;
    });
    assert.deepEqual([run.result, said(run), model.requests.length], ["went on", [], 1]);
  });

  it("ends with a cancel of the run, and nothing follows", async () => {
    const model = mock.script(hanging);
    const ended = Promise.withResolvers();
    const run = await play(async (run) => {
      const response = await fetchFor(run)(`${model.url}/chat/completions`, post({ ...bodyOf(""), stream: true }));
      void untilLive(run.runId).then(() => cluster.log.cancel(run.runId));
      const statusOfBound = async () => (await fetchFor(run)(`${model.url}/chat/completions`, post(bodyOf("")))).status;
      const codeOf = (promise) => promise.catch(({ code }) => code);
      ended.resolve([
        await codeOf(response.text()),
        await codeOf(boundTool("charge", () => "ran")({})),
        await statusOfBound(),
      ]);
    });
    assert.deepEqual(
      [run.status, await ended.promise, model.requests.length],
      ["cancelled", ["cancelled", "cancelled", 400], 1],
    );
  });
});

describe("a request", () => {
  it("is known at the addresses of Azure, Vertex AI and OpenRouter, in each form", async () => {
    const model = mock.script();
    const contents = [{ role: "user", parts: [{ text: "Go." }] }];
    const { messages } = bodyOf("");
    const requests = () => [
      [`${model.url}/openai/deployments/d/chat/completions?api-version=2024-10-21`, post({ messages })],
      [
        new URL(`${model.url}/openai/v1/responses?api-version=preview`),
        post({ model: "m", input: "Go." }, { method: "post" }),
      ],
      [new Request(`${model.url}/api/v1/chat/completions`, post(bodyOf("")))],
      [
        `${model.url}/v1/projects/p/locations/l/publishers/anthropic/models/c:streamRawPredict`,
        post({ anthropic_version: "v", stream: true, messages: messages.slice(1) }),
      ],
      [
        `${model.url}/v1/projects/p/locations/l/publishers/google/models/g:streamGenerateContent`,
        { method: "POST", body: new Blob([JSON.stringify({ contents })]).stream(), duplex: "half" },
      ],
    ];
    const run = await deploy(async (run) => {
      const texts = [];
      for (const request of requests()) texts.push(await (await fetchFor(run)(...request)).text());
      return texts;
    });
    assert.deepEqual([said(run), model.requests.length], [[1, 2, 3, 4, 5].map((n) => `assistant: Answer ${n}`), 5]);
    assert.equal(JSON.parse(run.result[4])[0].candidates[0].content.parts[0].text, "Answer 5");
  });

  it("to Bedrock is a step, or is refused outside steps", async () => {
    const model = mock.script();
    const claude = { anthropic_version: "bedrock-2023-05-31", messages: [{ role: "user", content: "Go." }] };
    const statusOf = async (owner, action, body = claude) =>
      (await fetchFor(owner)(`${model.url}/model/anthropic.claude-v1%3A0/${action}`, post(body))).status;
    const run = await deploy(async (run) => [
      await statusOf(run, "invoke"),
      await statusOf(run, "invoke-with-response-stream"),
      await statusOf(run, "converse"),
      await statusOf(run, "invoke", { prompt: "Go." }),
      await run.step("own", (step) => statusOf(step, "converse")),
    ]);
    assert.deepEqual(
      [run.result, said(run), model.requests.length],
      [[200, 400, 400, 400, 200], ["assistant: Answer 1"], 2],
    );
  });

  it("passes through if it is for no model, or outside steps", async () => {
    const model = mock.script();
    assert.equal(await durableTool("ask", (_, step) => ask(step, model, ""))({}), "Answer 1");
    assert.match(await durableTool("charge", (_, { key }) => key)({}), /^[0-9a-f-]{36}$/);
    const other = await play(
      async (run) =>
        (await (await fetchFor(run)(`${model.url}/v1/embeddings`, post({ model: "m", input: "x" }))).json()).n,
    );
    assert.deepEqual([other.result, other.records.filter(({ step }) => step)], [2, []]);
    const events = await play((run) => {
      const { runId, threadId } = run;
      const late = sleep(0).then(() => ask(run, model, ""));
      return (async function* () {
        yield* [
          { type: "RUN_STARTED", runId, threadId },
          { type: "RUN_FINISHED", runId, threadId, result: await late },
        ];
      })();
    });
    assert.deepEqual([events.events.at(-1).result, events.records], ["Answer 3", []]);
  });

  it("is one step if the durable fetch is the global one", async (t) => {
    const model = mock.script();
    const run = await play((run) => {
      const durable = fetchFor(run);
      const global = t.mock.method(globalThis, "fetch", async (input, init) => durable(input, { ...init }));
      return ask(null, model, "", fetch).finally(() => global.mock.restore());
    });
    assert.deepEqual([said(run), run.records.filter(({ step }) => step).length], [["assistant: Answer 1"], 1]);
  });

  it("in a tool, or with silent, only counts its tokens", async () => {
    const model = mock.script(calling({}));
    const inner = mock.script(calling({ euros: 1 }));
    const run = await deploy(async (run) => {
      await ask(run, mock.script(), "Write a title.", fetchFor(run, { silent: true }));
      await ask(run, model, "");
      await boundTool(
        "charge",
        async (_, step) => (await ask(step, inner, ""), boundTool("charge", () => "inner").in(step)({ euros: 1 })),
      )({});
    });
    assert.deepEqual([said(run), run.events.at(-1).usage[0].inputTokens], [["call: charge{}", "tool: inner"], 300]);
  });
});

const resultsOf = ({ messages }) =>
  Object.fromEntries(
    messages.filter(({ role }) => role === "tool").map(({ toolCallId, content }) => [toolCallId, content]),
  );

it("the tools of parallel agents get their own calls among equal ones", async (t) => {
  const now = performance.now.bind(performance);
  const began = now();
  // So the first tool is not late on a slow machine.
  t.mock.method(performance, "now", () => began + (now() - began) / 100);
  const model = mock.script(calling({ euros: 5 }));
  const charge = boundTool("charge", (_, step, { agent }) => agent);
  const run = await deploy((run) =>
    Promise.all(
      ["a", "b"].map(async (agent) => {
        const { choices } = await (await fetchFor(run)(`${model.url}/chat/completions`, post(bodyOf(agent)))).json();
        await until(
          async () => (await recordsOf(run.runId)).filter(({ step }) => step?.startsWith("model:")).length === 2,
        );
        return [choices[0].message.tool_calls[0].id, await charge({ euros: 5 }, { agent })];
      }),
    ),
  );
  assert.deepEqual(
    [run.result.map(([, agent]) => agent), resultsOf(run)],
    [["a", "b"], Object.fromEntries(run.result)],
  );
});

describe("a tool", { concurrency: true }, () => {
  it("finds its call although a schema has changed the arguments", async () => {
    const model = mock.script(calling({ euros: 5, day: "1" }, { euros: 7, day: "2" }, { euros: 7, day: "2" }));
    const charge = boundTool("charge", ({ note }) => note);
    const run = await deploy(async (run) => {
      await ask(run, model, "");
      await Promise.all([
        charge({ euros: 7, day: 2, note: "b" }),
        charge({ euros: 7, day: 2, note: "c" }),
        charge({ euros: 5, day: 1, note: "a" }),
        charge({ note: "no call" }),
      ]);
    });
    assert.deepEqual(resultsOf(run), { call_1_0: "a", call_1_1: "b", call_1_2: "c" });
  });

  it("gives no call its result if it cannot tell the calls of two replies apart", async () => {
    let charged = 0;
    const models = ["a", "b"].map((note) => mock.script(calling({ euros: 5, note })));
    const charge = boundTool("charge", () => ++charged);
    const run = await deploy(async (run) => {
      for (const model of models) await ask(run, model, model.url);
      return `${await charge({ euros: 5 })} ${await charge({ euros: 5 })}`;
    });
    assert.deepEqual([run.result, resultsOf(run), charged], ["1 2", {}, 2]);
  });

  it("gets its own call if a provider gives parallel replies one id", async () => {
    const answerTo = (euros) => ({
      choices: [
        { message: { tool_calls: [{ id: "0", function: { name: "charge", arguments: `{"euros":${euros}}` } }] } },
      ],
    });
    const fetchIn = (run) =>
      fetchFor(run, { fetch: async (_, { body }) => Response.json(answerTo(JSON.parse(body).messages[0].content)) });
    const run = await deploy(async (run) => {
      for (const euros of ["5", "7"]) await ask(run, mock, euros, fetchIn(run));
      for (const euros of [5, 7]) await boundTool("charge", () => `paid ${euros}`)({ euros }, { toolCallId: "0" });
    });
    assert.deepEqual(said(run), ['call: charge{"euros":5}', "tool: paid 5", 'call: charge{"euros":7}', "tool: paid 7"]);
  });

  it("gives a call from another step its result if it gets the id", async () => {
    const model = mock.script(calling({}));
    const run = await deploy(async (run) => {
      await run.step("ask", (step) => ask(step, model, ""));
      await boundTool("charge", (_, step, { toolCallId }) => toolCallId)({}, { toolCallId: "call_1_0" });
    });
    assert.deepEqual([run.status, resultsOf(run)], ["completed", { call_1_0: "call_1_0" }]);
  });

  it("gives the model the same error on each host", async () => {
    const model = mock.script(calling({ euros: 5 }));
    const charge = boundTool("charge", () => assert.fail("no money"));
    const run = await deploy(async (run) => {
      const where = { url: model.url, fetch: fetchFor(run), charge: charge.in(run) };
      return (await libraries["@anthropic-ai/sdk"](where))("", "Go.");
    });
    assert.match(run.result, /no money/);
    assert.equal(model.requests.length, 2);
  });

  it("with repeat: false does not run again", async () => {
    const model = mock.script(calling({}));
    const agent = async (run, stop) => (
      await ask(run, model, ""),
      boundTool("charge", () => (run.takenOver ? "again" : stop()), { repeat: false })({})
    );
    assert.equal(
      (await play(agent, { runId: (await play(agent)).runId })).result,
      '{"status":"interrupted","reason":"host_lost"}',
    );
  });

  it("does not run after its agent has failed", async () => {
    const over = Promise.withResolvers();
    let late;
    await play(async (run) => {
      late = over.promise.then(() => boundTool("charge", () => "ran").in(run)({}));
      throw new Error("early");
    });
    over.resolve();
    await assert.rejects(late, TypeError);
  });
});

describe("the history has a note for an attachment that the provider has rejected", { concurrency: true }, () => {
  const image = (value) => ({ type: "image", source: { type: "data", mimeType: "image/png", value } });
  const sdks = {
    openai: async (where, history) => (await clients.openai(where)).chat.completions.create({ model: "m", ...history }),
    responses: async (where, history) => (await clients.openai(where)).responses.create({ model: "m", ...history }),
    anthropic: async (where, history) =>
      (await clients.anthropic(where)).messages.create({ model: "m", max_tokens: 9, ...history }),
    gemini: async (where, history) => (await clients.google(where)).models.generateContent({ model: "m", ...history }),
  };
  for (const [api, send] of Object.entries(sdks)) {
    it(`in the form ${api}, and keeps it after an outage`, async (t) => {
      t.mock.method(console, "error", () => {});
      const { url, requests } = mock.script({ faults: [null, { status: 503 }, { status: 400 }] });
      const fetchIn = (run) => fetchFor(run, { retry: { attempts: 1 } });
      for (const [n, content] of [
        [image("GOOD")],
        [image("BAD-BAD")],
        "Try again.",
        "Then without it.",
        "Thanks.",
      ].entries()) {
        await play(async (run) => void (await send({ url, fetch: fetchIn(run) }, await historyFor(run, api))), {
          threadId: `rejected-${api}`,
          input: { messages: [{ id: `q${n}`, role: "user", content }] },
        });
      }
      const found = requests.map(({ body }) =>
        JSON.stringify(body)
          .match(/GOOD|BAD(?=.BA)|left out/g)
          .join(),
      );
      assert.deepEqual(found, ["GOOD", "GOOD,BAD", "GOOD,BAD", "GOOD,left out", "GOOD,left out"]);
    });

    it(`in the form ${api}, for a text file`, async () => {
      const file = (text) => ({
        type: "document",
        source: { type: "data", mimeType: "text/csv", value: Buffer.from(text).toString("base64url") },
      });
      const { url, requests } = mock.script({
        faults: [null, { status: 400, body: { error: { message: "prompt is too long" } } }],
      });
      for (const [n, content] of [
        [file("GOOD")],
        [file("\ufeffBAD ü???\n"), { type: "text", text: "Read" }],
        "Then without it.",
      ].entries()) {
        await play(async (run) => void (await send({ url, fetch: fetchFor(run) }, await historyFor(run, api))), {
          threadId: `text-${api}`,
          input: { messages: [{ id: `q${n}`, role: "user", content }] },
        });
      }
      assert.deepEqual(
        requests.map(({ body }) =>
          JSON.stringify(body)
            .match(/GOOD|BAD|left out|Read/g)
            .join(),
        ),
        ["GOOD", "GOOD,BAD,Read", "GOOD,left out,Read"],
      );
    });
  }

  it("but not if only a request without it fails", async () => {
    const model = mock.script();
    const titles = mock.script({ faults: Array(3).fill({ status: 404 }) });
    const agent = async (run) => {
      await sdks.openai({ url: model.url, fetch: fetchFor(run) }, await historyFor(run, "openai"));
      return ask(run, titles, "Write a title.").catch(() => "No title.");
    };
    for (const [n, content] of [[image("GOOD")], "Two", "Three"].entries())
      await play(agent, { threadId: "titles", input: { messages: [{ id: `q${n}`, role: "user", content }] } });
    assert.match(JSON.stringify(model.requests[2].body), /GOOD/);
  });

  const reactions = {
    "says nothing": () => {},
    apologizes: (run) => run.step("sorry", ({ text }) => text("Sorry.")),
    "lets the model apologize": (run, model) => ask(run, model, "Apologize."),
  };
  for (const [reaction, react] of Object.entries(reactions)) {
    it(`if the agent catches the error and ${reaction}`, async () => {
      const model = mock.script({ faults: [{ status: 400 }] });
      const other = mock.script();
      const agent = async (run) =>
        void (await sdks
          .openai({ url: model.url, fetch: fetchFor(run) }, await historyFor(run, "openai"))
          .catch(() => react(run, other)));
      for (const [n, content] of [[image("BAD-BAD")], "Then without it.", "Thanks."].entries()) {
        assert.equal(
          (
            await play(agent, {
              threadId: reaction.replaceAll(" ", "-"),
              input: { messages: [{ id: `q${n}`, role: "user", content }] },
            })
          ).status,
          n === 0 && reaction === "says nothing" ? "failed" : "completed",
        );
      }
      assert.deepEqual(
        model.requests.map(({ body }) => JSON.stringify(body).match(/BAD|left out/)[0]),
        ["BAD", "left out", "left out"],
      );
    });
  }
});

it("names mistakes", async () => {
  assert.throws(() => durableTool(() => {}), /give a name and a function/);
  assert.throws(() => durableTool("charge", () => {}, { retries: 3 }), /Use retry/);
  assert.match((await play(async (run) => fetchFor(run, { maxRetries: 3 }))).error.message, /Use retry/);
  await assert.rejects(historyFor({}, "openai"), /the context/);
  assert.match((await play((run) => historyFor(run, "claude"))).error.message, /"anthropic"/);
});

it("the example of the manual runs two turns", async (t) => {
  const model = mock.script(calling({ euros: 5 }));
  const { log } = cluster;
  const env = { ...process.env, RUNLOG_SERVER: cluster.url, OPENAI_BASE_URL: model.url, OPENAI_API_KEY: apiKey };
  const host = spawn(process.execPath, ["--input-type=module", "-e", firstBlock("docs/howto/models.md", "js", [])], {
    env,
    cwd: import.meta.dirname,
    stdio: "inherit",
  });
  t.after(() => host.kill("SIGKILL"));
  for (const id of ["q1", "q2"])
    await log.result(
      (await log.ask({ messages: [{ id, role: "user", content: "A pizza!" }] }, { threadId: "manual" })).runId,
    );
  const turn = 'user: A pizza!\ncall: charge{"euros":5}\ntool: (Paid 5 euros, receipt \\w{32})\nassistant: ';
  assert.match(said(await log.history("manual")).join("\n"), new RegExp(`^${turn}\\1\n${turn}\\2$`));
  assert.deepEqual(
    model.requests.map(({ body }) => body.messages.length),
    [1, 3, 5, 7],
  );
});
