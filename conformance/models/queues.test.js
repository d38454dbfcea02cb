// Queues that runs share.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { createRequire } from "node:module";
import process from "node:process";
import { it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { cluster, mock, play, recordsOf, said } from "./stage.js";
import { ChatOpenAI } from "@langchain/openai";
import { bindToRun, durableFetch, durableTool, fetchFor } from "@runlog/client/models";
import { crashTest } from "@runlog/client/testing";
import { until } from "../../js/tests/stage.js";
import { apiKey, clients } from "./libraries.js";

const echo = { turns: [{ text: "For {question}" }] };
const users = ["Ann", "Bob", "Cem"];
const say = async ({ url }, content, fetch = durableFetch) =>
  (
    await (
      await clients.openai({ url, fetch })
    ).chat.completions.create({ model: "m", messages: [{ role: "user", content }] })
  ).choices[0].message.content;
const chatWith = ({ url }, maxConcurrency) =>
  new ChatOpenAI({ model: "m", apiKey, maxConcurrency, configuration: { baseURL: url, fetch: durableFetch } });

/** Begins each job in the context of the first one. */
function newQueue() {
  const jobs = [];
  const work = async () => {
    for (; jobs.length > 0; jobs.shift()) await jobs[0]();
  };
  return (job) => new Promise((resolve, reject) => jobs.push(() => job().then(resolve, reject)) === 1 && work());
}

function barrier(count) {
  const { promise, resolve } = Promise.withResolvers();
  return () => (--count === 0 && resolve(), promise);
}

/** Serves some users at the same time, and returns the result and the conversation of each. */
function together(names, answer) {
  const { log } = cluster;
  const agent = crypto.randomUUID();
  const begun = barrier(names.length);
  const ended = barrier(names.length);
  void log.serve(
    async (run) => (
      await begun(),
      answer(run.messages[0].content, run)
        .catch(({ message }) => message)
        .finally(ended)
    ),
    { agent, concurrency: names.length, result: true },
  );
  return Promise.all(
    names.map(async (content) => {
      const { runId } = await log.ask(
        { messages: [{ id: "q", role: "user", content }] },
        { agent, threadId: agent + content },
      );
      return [await log.result(runId), ...said(await log.history(agent + content)).slice(1)];
    }),
  );
}

const ownAnswers = users.map((user) => [`For dear ${user}`, `assistant: For dear ${user}`]);

for (const maxConcurrency of [undefined, 1, 2]) {
  it(`a model of LangChain with maxConcurrency ${maxConcurrency} replies in the run that has called it`, async () => {
    const chat = chatWith(mock.script(echo), maxConcurrency);
    assert.deepEqual(await together(users, async (user) => (await chat.invoke(`dear ${user}`)).text), ownAnswers);
  });
}

it("LangChain's queue keeps the step of a request, and keeps others out of the run", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const chat = chatWith(mock.script(echo), 1);
  const begun = Promise.withResolvers();
  const outside = begun.promise.then(() => chat.invoke("nobody"));
  const run = await play((run) =>
    Promise.all([
      outside,
      ...["a", "b"].map((name) => run.step(name, async () => (begun.resolve(), (await chat.invoke(name)).text))),
    ]),
  );
  assert.deepEqual(said(run).sort(), ["assistant: For a", "assistant: For b"]);
  assert.deepEqual(run.records.flatMap(({ step }) => step?.match(/^.*model/) ?? []).sort(), ["a#1/model", "b#1/model"]);
  assert.match(warn.mock.calls.map((call) => call.arguments).join(), /outside all runs.*bindToRun/);
});

it("a run that fails during the delay of a request frees its slot in the queue", { timeout: 30_000 }, async () => {
  const chat = chatWith(mock.script({ ...echo, faults: [{ status: 429, headers: { "retry-after": "3600" } }] }), 1);
  await play(async ({ runId }) => {
    chat.invoke("Ann").catch(() => {});
    while (!(await recordsOf(runId)).some(({ retry }) => retry)) await sleep(25);
    throw new Error("another branch has failed");
  });
  assert.deepEqual(said(await play(() => chat.invoke("Bob"))), ["assistant: For Bob"]);
});

it("a cancelled run with many jobs frees its slot in the queue", { timeout: 30_000 }, async () => {
  const model = mock.script({ ...echo, faults: [{ hang: 2 }] });
  const chat = chatWith(model, 1);
  const { status } = await play(async ({ runId }) => {
    const answers = Promise.allSettled(Array.from({ length: 30 }, (_, n) => chat.invoke(`page ${n}`)));
    while (model.requests.length === 0) await sleep(25);
    await cluster.log.cancel(runId);
    await answers;
  });
  assert.deepEqual(
    [status, said(await play(() => chat.invoke("Bob"))), model.requests.length],
    ["cancelled", ["assistant: For Bob"], 2],
  );
});

it("a bound job, fetch or tool stays in its run", async () => {
  const model = mock.script(echo);
  const add = newQueue();
  assert.deepEqual(await together(users, (user) => add(bindToRun(() => say(model, `dear ${user}`)))), ownAnswers);
  const caller = mock.script({ turns: [{ calls: [{ name: "greet", args: {} }] }] });
  const results = await together(users, (user) => {
    const [fetch, greet] = [durableFetch, durableTool("greet", () => user)].map(bindToRun);
    return add(async () => (await say(caller, "Go.", fetch), greet({})));
  });
  assert.deepEqual(
    results,
    users.map((user) => [user, "call: greet{}", `tool: ${user}`]),
  );
  assert.throws(() => bindToRun(durableFetch), /inside the agent/);
  assert.throws(() => bindToRun(Promise.resolve()), /a function/);
});

it("a prompt may have the user message of another run", async () => {
  const model = mock.script(echo);
  const [[result]] = await together(["Ann", "Continue"], async (user) =>
    user === "Ann" ? say(model, user).then(() => say(model, "Continue")) : "idle",
  );
  assert.equal(result, "For Continue");
});

it("fetchFor and bindToRun name their run also inside the job of another run", async () => {
  const caller = mock.script({ turns: [{ calls: [{ name: "greet", args: {} }] }] });
  const add = newQueue();
  const results = await together(users, (user, run) =>
    add(
      async () => (
        await say(caller, "Go.", fetchFor(run)),
        bindToRun(
          durableTool("greet", () => user),
          run,
        )({})
      ),
    ),
  );
  assert.deepEqual(
    results,
    users.map((user) => [user, "call: greet{}", `tool: ${user}`]),
  );
  for (const owner of [undefined, null, {}, "run-1"]) {
    for (const bind of [() => fetchFor(owner), () => bindToRun(say, owner)])
      assert.throws(bind, /must be the run that the agent gets, or the step/);
  }
});

it("a step names its run, also if the async context has come through another run", async () => {
  const model = mock.script(echo);
  const ann = await play((outer) => play(() => outer.step("own", () => say(model, "Ann"))).then(said));
  assert.deepEqual([said(ann), ann.result], [["assistant: For Ann"], []]);
});

it("the step of a tool outside runs gives a fetch that passes through", async () => {
  const model = mock.script(echo);
  assert.equal(await durableTool("ask", (_, step) => say(model, "nobody", fetchFor(step)))({}), "For nobody");
});

it("crashTest finds a step that uses the fetch of its run", async () => {
  const model = mock.script(echo);
  await crashTest(() => (run) => run.step("inner", (step) => say(model, "Ann", fetchFor(step))));
  await assert.rejects(
    crashTest(() => (run) => run.step("inner", () => say(model, "Ann", fetchFor(run)))),
    /fetchFor\(step\)/,
  );
});

it("a request or a tool is rejected after its run has left the memory", async () => {
  const model = mock.script(echo);
  const pay = durableTool("pay", assert.fail);
  const {
    result: { fetch, tool, held },
  } = await play((run) => ({ fetch: fetchFor(run), tool: bindToRun(pay, run), held: new WeakRef(run.signal) }));
  setFlagsFromString("--expose-gc");
  await until("the run is collected", () => (runInNewContext("gc")(), !held.deref()));
  await assert.rejects(say(model, "Bob", fetch), /400 runlog: .*has ended/);
  await assert.rejects(tool({}), { code: "run_ended" });
  assert.equal(model.requests.length, 0);
});

it("each request in the context of an ended run is refused, with the reason", { timeout: 30_000 }, async () => {
  const model = mock.script(echo);
  const over = Promise.withResolvers();
  let worker;
  await play(async () => {
    await say(model, "Ann");
    worker = over.promise.then(async () => {
      for (let n = 0; n < 25; n++) await assert.rejects(say(model, "Bob"), /400 runlog: .*has ended.*bindToRun/);
    });
  });
  over.resolve();
  await worker;
  assert.equal(model.requests.length, 1);
});

it("a run that fails during the delay of a bound tool frees its slot in the queue", { timeout: 30_000 }, async () => {
  const flaky = durableTool("flaky", () => Promise.reject(new Error("down")), {
    retry: { attempts: 2, delayMs: 3_600_000 },
  });
  let job;
  await play(async ({ runId }) => {
    job = newQueue()(bindToRun(() => flaky({}))).catch(({ code }) => code);
    while (!(await recordsOf(runId)).some(({ retry }) => retry)) await sleep(25);
    throw new Error("another branch has failed");
  });
  assert.equal(await job, "run_ended");
});

it("a queue that an agent imports causes a warning, and is followed after the first request", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const model = mock.script(echo);
  const require = createRequire(import.meta.resolve("@langchain/core/messages"));
  delete require.cache[require.resolve("p-queue")];
  const asked = barrier(users.length);
  let queue;
  const results = await together(users, async (user) => {
    queue ??= new (require("p-queue").default)({ concurrency: 1 });
    await say(model, user).then(asked);
    return queue.add(() => say(model, `dear ${user}`));
  });
  assert.deepEqual(
    results.map((lines) => lines.toSpliced(1, 1)),
    ownAnswers,
  );
  assert.match(warn.mock.calls.map((call) => call.arguments).join(), /p-queue was imported/);
});

it("LangChain's queue keeps its first jobs in their runs if an agent imports LangChain", async () => {
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [
    `${import.meta.dirname}/late-import.js`,
    cluster.url,
    mock.script(echo).url,
    ...users,
  ]);
  assert.deepEqual(
    JSON.parse(stdout),
    users.map((user) => [`For dear ${user}`]),
  );
  assert.match(stderr, /^runlog: several runs are open.*\n$/);
});
