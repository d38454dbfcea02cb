// Queues that runs share.
import assert from "node:assert/strict";
import { it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { cluster, mock, play, recordsOf, said } from "./stage.js";
import { bindToRun, durableTool, fetchFor } from "@runlog/client/models";
import { crashTest } from "@runlog/client/testing";
import { until } from "../../js/tests/stage.js";
import { clients } from "./libraries.js";

const echo = { turns: [{ text: "For {question}" }] };
const users = ["Ann", "Bob", "Cem"];
const say = async ({ url }, content, fetch) =>
  (
    await (
      await clients.openai({ url, fetch })
    ).chat.completions.create({ model: "m", messages: [{ role: "user", content }] })
  ).choices[0].message.content;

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

it("a request stays in its run", async () => {
  const model = mock.script(echo);
  const add = newQueue();
  assert.deepEqual(
    await together(users, (user, run) => add(() => say(model, `dear ${user}`, fetchFor(run)))),
    ownAnswers,
  );
});

it("a run that fails during the delay of a request frees its slot in the queue", { timeout: 30_000 }, async () => {
  const model = mock.script({ ...echo, faults: [{ status: 429, headers: { "retry-after": "3600" } }] });
  const add = newQueue();
  await play(async (run) => {
    add(() => say(model, "Ann", fetchFor(run))).catch(() => {});
    while (!(await recordsOf(run.runId)).some(({ retry }) => retry)) await sleep(25);
    throw new Error("another branch has failed");
  });
  assert.deepEqual(said(await play((run) => add(() => say(model, "Bob", fetchFor(run))))), ["assistant: For Bob"]);
});

it("a cancelled run with many jobs frees its slot in the queue", { timeout: 30_000 }, async () => {
  const model = mock.script({ ...echo, faults: [{ hang: 2 }] });
  const add = newQueue();
  const ask = (run, content) => add(() => say(model, content, fetchFor(run)));
  const { status } = await play(async (run) => {
    const answers = Promise.allSettled(Array.from({ length: 30 }, (_, n) => ask(run, `page ${n}`)));
    while (model.requests.length === 0) await sleep(25);
    await cluster.log.cancel(run.runId);
    await answers;
  });
  assert.deepEqual(
    [status, said(await play((run) => ask(run, "Bob"))), model.requests.length],
    ["cancelled", ["assistant: For Bob"], 2],
  );
});

it("a bound job keeps its steps and tools in its run", async () => {
  const caller = mock.script({ turns: [{ calls: [{ name: "greet", args: {} }] }] });
  const add = newQueue();
  const results = await together(users, (user, run) => {
    const greet = durableTool("greet", () => user);
    return add(bindToRun(async () => (await say(caller, "Go.", fetchFor(run)), greet({})), run));
  });
  assert.deepEqual(
    results,
    users.map((user) => [user, "call: greet{}", `tool: ${user}`]),
  );
  assert.throws(() => bindToRun(Promise.resolve()), /a function/);
});

it("an unbound tool fails the run before it begins, also if a library catches its error", async (t) => {
  t.mock.method(console, "error", () => {});
  const pay = durableTool("pay", assert.fail);
  const tryToPay = () => pay({}).catch(String);
  const ways = {
    agent: tryToPay,
    queue: () => newQueue()(tryToPay),
    step: (run) => run.step("step", tryToPay),
    tool: (run) => bindToRun(durableTool("outer", tryToPay), run)({}),
  };
  for (const [way, agent] of Object.entries(ways)) {
    const { status, error, records } = await play(agent);
    assert.deepEqual([way, status, error.code], [way, "failed", "tool_not_bound"]);
    assert.match(error.message, /bindToRun\(pay, run\).*bindToRun\(pay, step\)/);
    assert.ok(!records.some(({ begin }) => begin?.includes("pay")));
  }
});

it("a retry runs the bound tool, although a step has caught the error of the unbound one", async (t) => {
  t.mock.method(console, "error", () => {});
  const pay = durableTool("pay", () => "paid");
  const agent = crypto.randomUUID();
  const serving = new AbortController();
  t.after(() => serving.abort());
  const { log } = cluster;
  const tryToPay = (run, step) => (run.retryOf ? bindToRun(pay, step) : pay)({}).catch(() => "swallowed");
  void log.serve((run) => run.step("outer", () => run.step("inner", (step) => tryToPay(run, step))), {
    agent,
    result: true,
    signal: serving.signal,
  });
  const { runId } = await log.ask({}, { agent });
  await assert.rejects(log.result(runId));
  assert.equal((await log.run(runId)).error.code, "tool_not_bound");
  assert.equal(await log.result((await log.retry(runId)).runId), "paid");
});

it("an unbound tool does not run in the context of a run that has ended", async () => {
  const over = Promise.withResolvers();
  let late;
  await play(async () => void (late = over.promise.then(() => durableTool("pay", assert.fail)({}))));
  over.resolve();
  await assert.rejects(late, { code: "tool_not_bound" });
});

it("a prompt may have the user message of another run", async () => {
  const model = mock.script(echo);
  const [[result]] = await together(["Ann", "Continue"], async (user, run) =>
    user === "Ann" ? say(model, user, fetchFor(run)).then(() => say(model, "Continue", fetchFor(run))) : "idle",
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
  const ann = await play((outer) =>
    play(() => outer.step("own", (step) => say(model, "Ann", fetchFor(step)))).then(said),
  );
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

it("each request with the fetch of an ended run is refused, with the reason", { timeout: 30_000 }, async () => {
  const model = mock.script(echo);
  const over = Promise.withResolvers();
  let worker;
  await play(async (run) => {
    const fetch = fetchFor(run);
    await say(model, "Ann", fetch);
    worker = over.promise.then(async () => {
      for (let n = 0; n < 25; n++) await assert.rejects(say(model, "Bob", fetch), /400 runlog: .*has ended.*bindToRun/);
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
  await play(async (run) => {
    job = newQueue()(() => bindToRun(flaky, run)({})).catch(({ code }) => code);
    while (!(await recordsOf(run.runId)).some(({ retry }) => retry)) await sleep(25);
    throw new Error("another branch has failed");
  });
  assert.equal(await job, "run_ended");
});
