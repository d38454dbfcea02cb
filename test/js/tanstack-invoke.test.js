// TanStack's `chat` with steps: hosts are killed, and the model never says the same twice.
import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { after, before, describe, it } from "node:test";
import { StreamProcessor, chat, toolDefinition } from "@tanstack/ai";
import { runlog } from "@runlog/client";
import { invoke, runlogPersistence, tailChunks } from "@runlog/client/tanstack";
import { install } from "../../js/tests/installed.js";
import { kill, startCluster, until } from "../../js/tests/stage.js";
import { withWarning } from "./frameworks.js";
import { scripted, toolOf } from "./tanstack-agent.js";

const { runlogConnection } = await install(import.meta.dirname).load("tanstack-page");

/** @type {import("../../js/tests/stage.js").Cluster} */
let cluster;
/** @type {import("@runlog/client").Runlog} */
let log;
before(async () => {
  cluster = await startCluster();
  log = runlog(cluster.urls);
});
after(() => cluster.stop());

const question = (/** @type {string} */ content) => ({ messages: [{ id: randomUUID(), role: "user", content }] });

/** @param {string} runId */
async function eventsOf(runId, live = true) {
  const events = [];
  for await (const { event } of log.tail(runId, { live })) events.push(event);
  return events;
}

/**
 * Returns the conversation without its random parts, and without the order of parallel results.
 * @param {string} threadId
 */
async function outline(threadId) {
  const { messages } = await log.history(threadId);
  return messages.map(({ role, content, toolCalls = [] }) =>
    [
      role,
      ...(role === "tool" ? [] : [content?.replace(/ [0-9a-f-]{36}/, "")]),
      ...toolCalls.map((/** @type {any} */ call) => call.function.name),
    ].join(" | "),
  );
}

describe("a host is killed", { concurrency: 3 }, () => {
  const whole = [
    "user | #charge #email",
    "reasoning | thought",
    "assistant | plan ends. | charge | email",
    "tool",
    "tool",
    "reasoning | thought",
    "assistant | answer ends.",
  ];

  /**
   * Kills a host at a point, and lets a second one finish. It returns the points that both have reached.
   * @param {import("node:test").TestContext} t
   * @param {string} hangsAt
   * @param {(events: any[]) => boolean} stored whether the log has all that the first host writes
   * @param {object} [options]
   */
  async function survive(t, hangsAt, stored, options) {
    const threadId = randomUUID();
    /** @type {string[]} */
    const points = [];
    const start = (/** @type {object} */ more) => {
      const host = fork(new URL("tanstack-agent.js", import.meta.url), [
        JSON.stringify({ urls: cluster.urls, threadId, ...options, ...more }),
      ]);
      t.after(() => kill(host));
      return host.on("message", (point) => points.push(String(point)));
    };
    const first = start({ hangsAt });
    const { runId } = await log.ask(question("#charge #email"), { threadId, takeoverMs: 180_000 });
    await until(
      hangsAt,
      async () => points.some((point) => point.startsWith(hangsAt)) && stored(await eventsOf(runId, false)),
    );
    await kill(first);
    // A short lease could also expire while the first host is alive, on a busy machine.
    await fetch(`${cluster.urls[0]}/v1/runs/${runId}/lease`, { method: "DELETE", headers: { "Run-Epoch": "1" } });
    start({});
    const events = await eventsOf(runId);
    assert.deepEqual(await outline(threadId), whole);
    assert.deepEqual(events.at(-1)?.usage, [
      { provider: "scripted", model: "script", inputTokens: 20, outputTokens: 6, totalTokens: 26 },
    ]);
    assert.equal(events.at(-1)?.metadata.finishReason, "stop");
    const { messages } = await log.history(threadId);
    const page = new StreamProcessor();
    for await (const chunk of tailChunks(log, runId)) page.processChunk(/** @type {any} */ (chunk));
    const shown = page
      .getMessages()
      .filter(({ role }) => role === "assistant")
      .flatMap(({ parts }) => parts)
      .flatMap((part) => (part.type === "text" || part.type === "thinking" ? [part.content] : []));
    assert.deepEqual(
      shown,
      messages.filter(({ role }) => role === "assistant" || role === "reasoning").map(({ content }) => content),
      "what the client of TanStack shows",
    );
    const count = (/** @type {string} */ name) => points.filter((point) => point.startsWith(name)).length;
    const shownCalls = [page.getMessages(), (await runlogConnection(log).hydrate(threadId)).messages].map(
      statesOfCalls,
    );
    return { points, events, messages, shownCalls, counts: ["plan", "charge", "email", "answer"].map(count) };
  }

  const statesOfCalls = (/** @type {any[]} */ messages) =>
    messages
      .flatMap(({ parts }) => parts)
      .flatMap(({ type, name, state }) => (type === "tool-call" ? `${name} ${state}` : []));
  const said = (/** @type {string} */ turn) => (/** @type {any[]} */ events) =>
    events.some(({ delta }) => delta?.startsWith(turn));
  const charged = (/** @type {any[]} */ events) => events.some(({ type }) => type === "TOOL_CALL_RESULT");

  it("in the first reply: only this call is made again", async (t) => {
    assert.deepEqual((await survive(t, "plan", said("plan"))).counts, [2, 1, 1, 1]);
  });

  it("in a tool: it runs again with the same key, and the finished tool beside it does not", async (t) => {
    const isProgress = (/** @type {any} */ { name, value }) => name === "progress" && value.name === "charge";
    const { counts, points, events } = await survive(
      t,
      "email",
      (stored) => charged(stored) && stored.some(isProgress),
    );
    assert.deepEqual(counts, [1, 1, 2, 1]);
    assert.equal(new Set(points.filter((point) => point.startsWith("email"))).size, 1);
    assert.equal(events.filter(isProgress).length, 1);
  });

  it("in a tool of noRepeat: the call is interrupted", async (t) => {
    const { counts, messages, shownCalls } = await survive(t, "email", charged, { noRepeat: ["email"] });
    assert.deepEqual(shownCalls, Array(2).fill(["charge complete", "email error"]), "live, and after a reload");
    assert.deepEqual(counts, [1, 1, 1, 1]);
    assert.equal(messages[4].content, '{"status":"interrupted","reason":"host_lost"}');
  });

  for (const filtered of [false, true]) {
    it(`in the last reply${filtered ? ", with middleware for results" : ""}: no tool runs again`, async (t) => {
      assert.deepEqual((await survive(t, "answer", said("answer"), { filtered })).counts, [1, 1, 1, 2]);
    });
  }

  it("after the last step: nothing runs again", async (t) => {
    assert.deepEqual((await survive(t, "end", () => true)).counts, [1, 1, 1, 1]);
  });
});

describe("invoke", { concurrency: 4 }, () => {
  /**
   * @param {Record<string, unknown>} input
   * @param {Partial<import("@runlog/client/tanstack").InvokeOptions>} options
   * @param {string} [threadId]
   */
  async function answer(input, options, threadId = randomUUID()) {
    const run = await log.record(
      (context) => invoke(context, chat, { adapter: scripted(), debug: false, resume: input.resume, ...options }),
      { threadId, input },
    );
    const outcome = await run.done;
    const { messages, interrupts } = await log.history(threadId);
    return {
      ...outcome,
      threadId,
      messages,
      interrupts,
      events: await eventsOf(run.runId),
      results: messages.filter(({ role }) => role === "tool"),
    };
  }

  it("gives the model of the next run the signatures, results and errors that the first one had", async () => {
    /** @type {any[][]} */
    const prompts = [];
    const options = {
      adapter: scripted(undefined, prompts),
      toolExecution: "sequential",
      tools: [
        toolOf("text", () => "42"),
        toolOf("broken", () => {
          throw new Error("no sensor");
        }),
      ],
    };
    const { threadId, results } = await answer(question("#text #broken #unknown"), options);
    assert.deepEqual(
      results.map(({ content, metadata }) => [content, metadata.failed]),
      [
        ["42", undefined],
        ["The tool failed.", true],
        ['{"error":"Unknown tool: unknown"}', true],
      ],
    );
    await answer(question("And now?"), options, threadId);
    const essence = (/** @type {any[]} */ messages) =>
      messages.slice(0, 5).map(({ role, content, error, thinking, toolCalls }) => ({
        role,
        content,
        error,
        thinking,
        calls: toolCalls?.map((/** @type {any} */ call) => [call.function, call.metadata.thoughtSignature]),
      }));
    assert.match(JSON.stringify(essence(prompts[1])), /signed thought.*signed call/);
    assert.deepEqual(essence(prompts[2]), essence(prompts[1]));
  });

  for (const approved of [true, false]) {
    it(`waits for an approval, which is ${approved ? "given" : "denied"}`, async () => {
      let paid = 0;
      const tools = [toolOf("pay", () => ({ paid: ++paid }), { needsApproval: true })];
      const {
        status,
        threadId,
        interrupts: [{ interruptId }],
      } = await answer(question("#pay"), { tools });
      assert.deepEqual([status, paid], ["waiting", 0]);
      const next = await answer(
        { resume: [{ interruptId, status: "resolved", payload: { approved } }] },
        { tools },
        threadId,
      );
      assert.deepEqual([next.status, next.error, paid], ["completed", undefined, Number(approved)]);
      assert.deepEqual(await outline(threadId), [
        "user | #pay",
        "reasoning | thought",
        "assistant | plan ends. | pay",
        "tool",
        "reasoning | thought",
        "assistant | answer ends.",
      ]);
      assert.equal(next.results[0].metadata?.denied, approved ? undefined : true);
    });
  }

  for (const [ending, middleware] of /** @type {Array<[string, object[]]>} */ ([
    ["cancelled", []],
    ["cancelled", [{ onAfterToolCall() {} }]],
    ["lost", []],
  ])) {
    // Otherwise a second approval continues: see adapters.test.js.
    const getsResults = ending === "cancelled";
    for (const next of ["question", "denial", ...(getsResults ? ["approval"] : [])]) {
      it(`does not run the tools of an approval again: ${ending}, ${middleware.length} middleware, then a new ${next}`, async () => {
        const runId = randomUUID();
        /** @type {any[][]} */
        const prompts = [];
        let effects = 0;
        const effect = async (/** @type {unknown} */ _, /** @type {any} */ { step }) => {
          if (++effects > 2) return "again";
          if (effects === 2 && ending === "cancelled") await log.cancel(runId);
          else if (effects === 2)
            await fetch(`${cluster.urls[0]}/v1/runs/${runId}/lease?takeoverMs=0`, {
              method: "DELETE",
              headers: { "Run-Epoch": "1" },
            });
          return step.signal.aborted || once(step.signal, "abort"); // chat keeps a timer while a tool runs
        };
        const options = {
          adapter: scripted(undefined, prompts),
          middleware,
          tools: [toolOf("pay", effect, { needsApproval: true }), toolOf("email", effect)],
        };
        const {
          threadId,
          interrupts: [{ interruptId }],
        } = await answer(question("#pay #email"), options);
        const decision = (/** @type {boolean} */ approved) => ({
          resume: [{ interruptId, status: "resolved", payload: { approved } }],
        });
        await (
          await log.record((run) => invoke(run, chat, { ...options, ...decision(true) }), {
            runId,
            threadId,
            input: decision(true),
            leaseMs: ending === "lost" ? 3000 : undefined,
          })
        ).done;
        await until("the end", async () => (await log.run(runId))?.status === ending);

        const interrupted = JSON.stringify({
          status: "interrupted",
          reason: ending === "cancelled" ? "cancelled" : "host_lost",
        });
        const passOver = { ...question("Well?"), resume: [{ interruptId, status: "cancelled" }] };
        for (const input of [next === "question" ? passOver : decision(next === "approval"), question("And now?")]) {
          const { status, error, results } = await answer(input, options, threadId);
          assert.deepEqual([status, error, effects, results.length], ["completed", undefined, 2, 2]);
          assert.deepEqual(
            prompts
              .at(-1)
              ?.slice(2, 4)
              .map(({ role, content }) => [role, content]),
            [
              ["tool", withWarning(interrupted)],
              ["tool", withWarning(interrupted)],
            ],
          );
        }
      });
    }
  }

  it("waits for a tool of the frontend", async () => {
    const tools = [toolDefinition({ name: "locate", description: "Finds the user." })];
    const {
      threadId,
      interrupts: [{ interruptId }],
    } = await answer(question("#locate"), { tools });
    const { status, results } = await answer(
      { resume: [{ interruptId, status: "resolved", payload: { city: "Rome" } }] },
      { tools },
      threadId,
    );
    assert.deepEqual([status, results.map(({ content }) => content)], ["completed", ['{"city":"Rome"}']]);
  });

  it("does not wait for a tool of the frontend if a message is queued", async () => {
    const threadId = randomUUID();
    const tools = [toolDefinition({ name: "locate", description: "Finds the user." })];
    let runId = "";
    const enqueue = async () => ({ runId } = await log.ask(question("Never mind"), { threadId, onBusy: "enqueue" }));
    await answer(question("#locate"), { tools, adapter: scripted(enqueue) }, threadId);
    /** @type {any[][]} */
    const prompts = [];
    const { status, error } = await (
      await log.record((run) => invoke(run, chat, { adapter: scripted(undefined, prompts), tools }), { runId })
    ).done;
    assert.deepEqual(
      [status, error, prompts[0]?.map(({ role }) => role)],
      ["completed", undefined, ["user", "assistant", "tool", "user"]],
    );
  });

  it("denies a call if a message comes instead of its approval", async () => {
    /** @type {any[][]} */
    const prompts = [];
    const options = {
      adapter: scripted(undefined, prompts),
      tools: [toolOf("pay", () => "paid", { needsApproval: true })],
    };
    const {
      threadId,
      interrupts: [{ interruptId }],
    } = await answer(question("#pay"), options);
    const { status, results } = await answer(
      { ...question("Never mind"), resume: [{ interruptId, status: "cancelled" }] },
      options,
      threadId,
    );
    assert.deepEqual(
      [status, results.map(({ metadata }) => metadata.denied), prompts[1].map(({ role }) => role)],
      ["completed", [true], ["user", "assistant", "tool", "user"]],
    );
  });

  it("shows readers only what the middleware lets through", async () => {
    const middleware = [
      {
        onChunk: (/** @type {unknown} */ _, /** @type {any} */ chunk) =>
          chunk.type === "TEXT_MESSAGE_CONTENT" ? { ...chunk, delta: chunk.delta.replace("plan", "****") } : chunk,
        onAfterToolCall: () => ({ type: "replaceResult", result: "hidden" }),
      },
    ];
    const { events, results } = await answer(question("#card"), {
      middleware,
      tools: [toolOf("card", () => "secret")],
    });
    assert.deepEqual(
      results.map(({ content }) => content),
      ["hidden"],
    );
    assert.doesNotMatch(JSON.stringify(events), /plan|secret/);
  });

  it("applies the schema of an output once, and makes steps of the tools that middleware adds or wraps", async () => {
    const jsonSchema = { input: () => ({ type: "number" }), output: () => ({ type: "number" }) };
    const outputSchema = {
      "~standard": {
        version: 1,
        vendor: "test",
        jsonSchema,
        validate: (/** @type {number} */ n) => ({ value: n + 1 }),
      },
    };
    const added = toolOf("added", (_, { step }) => step.attempt);
    const wrapped = (/** @type {any} */ tool) => ({
      ...tool,
      execute: (/** @type {any[]} */ ...args) => tool.execute(...args),
    });
    const onConfig = (/** @type {any} */ { phase }, /** @type {any} */ { tools }) =>
      phase === "init" ? { tools: [...tools.map(wrapped), added] } : undefined;
    for (const [middleware, wanted] of [
      [[], ["11", '{"error":"Unknown tool: added"}']],
      [[{ onConfig }], ["11", "1"]],
    ]) {
      const { results } = await answer(question("#count #added"), {
        middleware,
        toolExecution: "sequential",
        tools: [toolOf("count", () => 10, { outputSchema })],
      });
      assert.deepEqual(
        results.map(({ content }) => content),
        wanted,
      );
    }
  });

  it("lets chat try again after a rate limit, and withdraws a reply that breaks off", async () => {
    const model = scripted();
    let calls = 0;
    const limited = {
      ...model,
      chatStream: (/** @type {any} */ options) =>
        calls++ > 0 ? model.chatStream(options) : [{ type: "RUN_ERROR", message: "slow down", retryAfterMs: 1 }],
    };
    const retried = await answer(question("Hello"), { adapter: limited, retry: { maxRetries: 1 } });
    assert.deepEqual(await outline(retried.threadId), [
      "user | Hello",
      "reasoning | thought",
      "assistant | plan ends.",
    ]);
    assert.equal(retried.result, retried.messages[2].content);

    const broken = await answer(question("Hello"), {
      adapter: scripted(() => {
        throw new Error("the connection broke");
      }),
    });
    assert.deepEqual(
      [broken.status, String(broken.error), await outline(broken.threadId)],
      ["failed", "Error: the connection broke", ["user | Hello"]],
    );
  });

  it("stops the model when the run is cancelled, and keeps the half reply", async () => {
    const model = scripted(() => new Promise(() => {}));
    /** @type {AbortSignal | undefined} */
    let signal;
    const adapter = {
      ...model,
      chatStream: (/** @type {any} */ options) => ((signal = options.request.signal), model.chatStream(options)),
    };
    const run = await log.record((context) => invoke(context, chat, { adapter }), { input: question("Hello") });
    await until("the text", async () => (await outline(run.threadId)).includes("assistant | plan"));
    await log.cancel(run.runId);
    assert.deepEqual(
      [(await run.done).status, signal?.aborted, (await outline(run.threadId)).at(-1)],
      ["cancelled", true, "assistant | plan"],
    );
  });

  it("names what it cannot do", async () => {
    for (const [options, message] of /** @type {[any, RegExp][]} */ ([
      [{ outputSchema: {} }, /outputSchema/],
      [{ subagents: {} }, /subagents/],
      [{ noRepeat: ["pya"] }, /pya/],
      [{ noRepeat: ["pya"], middleware: [{}] }, /pya/],
    ])) {
      const { status, error } = await answer(question("Hello"), options);
      assert.equal(status, "failed");
      assert.match(String(error), message);
    }
  });
});

it("a message that a tool takes shows once in TanStack's client, and a stopped run keeps its reply in the store", async (t) => {
  const threadId = randomUUID();
  const host = runlog(cluster.urls);
  t.after(() => host.close());
  const { runId } = await log.ask(question("One"), { threadId });
  await log.ask(question("Two"), { threadId, onBusy: "enqueue" });
  // Such a message has no text events.
  const image = { type: "image", source: { type: "data", value: "AQL/", mimeType: "image/png" } };
  await log.ask(
    { messages: [{ id: "three", role: "user", content: [{ type: "text", text: "Three" }, image] }] },
    { threadId, onBusy: "enqueue" },
  );
  void host.serve(
    async (run) => {
      await run.step("model", (step) => (step.text("a"), step.toolCall("c", "listen", {})));
      await run.tool("c", async (step) => (await step.inbox("reply")).length);
      await run.step("model", (step) => step.text("b"));
      await run.inbox("more", { waitMs: Infinity });
    },
    { prefix: threadId },
  );
  await until("the answer", async () => (await log.run(runId))?.wait?.for === "message");
  await log.cancel(runId);
  const page = new StreamProcessor();
  for await (const chunk of tailChunks(log, runId)) page.processChunk(/** @type {any} */ (chunk));
  const shown = page
    .getMessages()
    .map(({ role, parts }) => [role, ...parts.map((part) => (part.type === "text" ? part.content : part.type))].join());
  assert.deepEqual(shown, [
    "user,One",
    "assistant,a,tool-call,tool-result",
    "user,Two",
    "user,Three,image",
    "assistant,b",
  ]);
  assert.deepEqual(
    (await log.history(threadId)).messages.map(({ role }) => role),
    ["user", "assistant", "tool", "user", "user", "assistant"],
  );
  assert.deepEqual(
    (await runlogPersistence(cluster.urls).stores.messages.loadThread(threadId)).map(({ content }) => content),
    ["a", "2", "b"],
  );
});
