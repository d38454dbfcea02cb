import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { StepFailed, defineAgent, runlog } from "../index.js";
import { checkOptions } from "../src/options/option-checks.js";
import { optionNames } from "../src/options/option-names.js";
import { startCluster } from "./stage.js";

/** @type {import("./stage.js").Cluster} */
let cluster;
/** @type {import("../index.js").Runlog} */
let log;
before(async () => {
  cluster = await startCluster({ single: true });
  log = runlog(cluster.urls);
});
after(async () => {
  await log.close();
  await cluster.stop();
});

/** @type {(agent: (run: any) => unknown) => Promise<import("../index.js").Outcome>} */
const outcomeOf = async (agent) => (await log.record(agent)).done;

it("each option is refused in another style, with the right name", () => {
  for (const [taker, names] of Object.entries(optionNames)) {
    for (const name of names) {
      for (const typed of [
        name.toUpperCase(),
        `${name.replace(/[A-Z]/g, "_$&").toLowerCase()}_`,
        ...(name.length > 5 ? [name[0] + name.slice(2)] : []),
      ]) {
        assert.throws(
          () => checkOptions(/** @type {any} */ (taker), { [typed]: 1 }),
          { message: new RegExp(`Use ${name}\\b`) },
          `${typed} of ${taker}`,
        );
      }
    }
  }
});

it("each method of the client refuses a wrong option before its first request", async () => {
  /** @type {any} */
  const silent = runlog(cluster.urls, { fetch: () => assert.fail("a request") });
  const agent = () => {};
  /** @type {Record<string, unknown[]>} */
  const leading = {
    record: [agent],
    serve: [agent],
    check: [agent],
    ask: [{}],
    submit: [{}],
    connect: [{}],
    ticket: [[]],
    schedule: ["id", {}],
    stats: [],
    threads: [],
    runs: [],
    interrupts: [],
    changes: [],
    sync: [],
    schedules: [],
  };
  for (const method of Object.keys(optionNames).filter(
    (name) => name in silent && name !== "drain" && name !== "handler",
  )) {
    const called = silent[method](...(leading[method] ?? ["id"]), { abortSignal: 1 });
    await assert.rejects(called.next?.() ?? called, {
      name: "TypeError",
      message: `runlog: ${method} has no option "abortSignal". Use signal`,
    });
  }
  await assert.rejects(silent.drain({ timeout: 1 }), /Use withinMs/);
  await assert.rejects(silent.ask({}, { idempotencyKey: "k" }), /Use key/);
  await assert.rejects(silent.ask({}, { delayMs: 5 }), /Use startAt/);
  await assert.rejects(silent.ask({}, { startAt: 1_800_000_000 }), /startAt must be a time in milliseconds/);
  await assert.rejects(silent.serve(agent, { name: "support" }), /Use agent/);
  assert.throws(() => silent.handler(agent, { maxDuration: 60 }), /Use workMs/);
  assert.throws(() => silent.handler(agent, {}), /workMs must be/);
  assert.throws(() => silent.handler(agent, { workMs: 3_590_000 }), /less than an hour/);
  assert.throws(() => runlog(cluster.urls, /** @type {any} */ ({ apiKey: "k" })), /Use access/);
});

it("a list, a search, a deletion or a ticket sends nothing if it would ignore a restriction", async () => {
  /** @type {any} */
  const silent = runlog(cluster.urls, { fetch: () => assert.fail("a request") });
  /** @type {Record<string, (options: unknown) => any>} */
  const calls = {
    search: (options) => silent.search("word", options),
    stats: (options) => silent.stats(options),
    deleteThread: (options) => silent.deleteThread("chat", options),
    unschedule: (options) => silent.unschedule("daily", options),
    ticket: (options) => silent.ticket([], options),
    "a grant": (options) => silent.ticket([options]),
  };
  for (const list of ["threads", "runs", "interrupts", "schedules", "changes", "sync"])
    calls[list] = (options) => silent[list](options).next();
  for (const [owner, call] of Object.entries(calls)) {
    await assert.rejects(call({ customer: "ana" }), /TypeError.* has no option "customer"/, owner);
    await assert.rejects(call({ customer: undefined }), /TypeError.* has no option "customer"/, owner);
    await assert.rejects(call("ana:"), /TypeError.* must be an object/, owner);
    for (const name of ["prefix", "threadPrefix", "threadId", "thread", "run", "stream"])
      for (const value of [undefined, null])
        await assert.rejects(
          call({ [name]: value }),
          new RegExp(`TypeError.* option "?${name}`),
          `${name} of ${owner}`,
        );
  }
});

it("a list accepts other options without a value, and ask sends no unknown option", async (t) => {
  t.mock.method(console, "warn", () => {});
  const fetch = t.mock.fn(globalThis.fetch);
  /** @type {any} */
  const watched = runlog(cluster.urls, { fetch });
  const { runId } = await watched.ask({}, { agent: "nobody", threadId: "spread", address: "Kiel" });
  assert.doesNotMatch(String(fetch.mock.calls.map((call) => call.arguments[1]?.body)), /Kiel/);
  const listed = watched.runs({ threadId: "spread", status: undefined, since: undefined, signal: undefined });
  assert.equal((await listed.next()).value?.runId, runId);
});

it("a step with a wrong option does not run", async () => {
  const effect = () => assert.fail("the effect");
  /** @type {Array<[(run: any) => unknown, RegExp]>} */
  const mistakes = [
    [(run) => run.step("a", effect, { noRepeat: true }), /Use repeat: false/],
    [(run) => run.tool("a", effect, { timeout: 5 }), /Use timeoutMs/],
    [(run) => run.step("a", effect, { retry: { maxAttempts: 2 } }), /Use attempts/],
    [(run) => run.call("a", {}, { name: "b" }), /Use agent/],
    [(run) => run.interrupt("a", { expiresIn: 5 }), /Use expiresAt/],
    [(run) => run.interrupt("a", { expiresAt: "01.02.2030" }), /ISO 8601/],
  ];
  for (const [agent, advice] of mistakes)
    assert.match(String((await outcomeOf(async (run) => agent(run))).error), advice);
});

it("other unknown options get one warning", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  for (let i = 0; i < 2; i++) {
    await log.ask({}, /** @type {any} */ ({ agent: "nobody", name: "Ana", unset: undefined }));
    await outcomeOf((run) => run.step("read", () => 1, { colour: "red" }));
  }
  assert.deepEqual(
    warn.mock.calls.map(({ arguments: [text] }) => text),
    [
      'runlog: ask has no option "name". Use agent',
      'runlog: step has no option "colour". It takes only repeat, retry and timeoutMs',
    ],
  );
});

it("a value is not taken for another one", async () => {
  /** @type {any} */
  const loose = log;
  const ask = async (/** @type {object} */ options) => (await loose.ask({}, { agent: "nobody", ...options })).runId;
  assert.notEqual(await ask({ key: null }), await ask({ key: null }));
  await assert.rejects(ask({ key: { order: 1 } }), /key must be a string/);
  const longAgo = new Date(86_400_000);
  const threadId = "long-ago";
  const early = await ask({ threadId, startAt: longAgo });
  assert.equal((await log.runs({ threadId, since: longAgo }).next()).value?.runId, early);
  const run = await log.record((run) => run.sleep("a", 1));
  await run.done;
  const firstAfter = async (/** @type {unknown} */ after) =>
    (await loose.tail(run.runId, { after }).next()).value.offset;
  assert.deepEqual([await firstAfter("1"), await firstAfter(null)], [2, 0]);
});

it("a call that would ignore or misread an argument has no effect", async () => {
  /** @type {any} */
  const loose = log;
  const threadId = "misread";
  class Order {
    get total() {
      return 30;
    }
  }
  const ask = (/** @type {object} */ options, input = {}) => loose.ask(input, { threadId, ...options });
  /** @type {Array<[() => unknown, RegExp]>} */
  const mistakes = [
    [() => ask({ key: "" }), /the key of ask is empty/],
    [() => ask({ newBranch: "false" }), /for ask, the option newBranch must be true or false/],
    [() => ask({ takeoverMs: Infinity }), /for ask, the option takeoverMs must be a finite number/],
    [() => ask({ metadata: new Map([["user", "ana"]]) }), /for ask, the option metadata must be a plain object/],
    [() => ask({}, { tags: new Set(["a"]) }), /input of ask must be JSON, but its field "tags" has the type Set/],
    [() => ask({}, { order: new Order() }), /"order" of the input of ask would lose these fields.*: total/],
    [() => loose.schedule("s", { tags: new Set(["a"]) }, { cron: "@daily" }), /"tags" has the type Set/],
    [() => loose.cancel("r", "a reason"), /the options of cancel must be an object/],
    [() => loose.serve(() => "private", { result: "false" }), /for serve, the option result must be true or false/],
    [
      () => runlog(cluster.urls, /** @type {any} */ ({ headers: new Headers({ a: "b" }) })),
      /for runlog, the option headers must/,
    ],
    [() => loose.close({ withinMs: 5 }), /close has no options/],
  ];
  for (const [call, message] of mistakes) await assert.rejects(async () => call(), { name: "TypeError", message });
  assert.equal((await log.runs({ threadId }).next()).value, undefined);
  assert.match(String((await outcomeOf((run) => run.sleep("a", 1, { unit: "s" }))).error), /sleep has no options/);
  assert.equal(await loose.run("unknown", false), null);
});

it("a result fails its run if JSON would empty a part of it", async () => {
  void log.serve(async () => ({ error: new Error("sold out") }), { agent: "emptied", result: true });
  const { runId } = await log.ask({}, { agent: "emptied" });
  await assert.rejects(log.result(runId), { code: "not_completed" });
  assert.equal((await log.run(runId))?.status, "failed");
});

it("a step whose result cannot be stored does not run again in the next attempt of the step around it", async () => {
  let effects = 0;
  const send = () => {
    const receipt = { number: ++effects, self: {} };
    return Object.assign(receipt, { self: receipt });
  };
  const retry = { attempts: 3, delayMs: 1 };
  const { error } = await outcomeOf((run) =>
    run.step("outer", () => run.step("send", send, { retry }).catch(() => Promise.reject(new Error("wrapped"))), {
      retry,
    }),
  );
  assert.match(String(error), /wrapped/);
  assert.equal(effects, 1);
  const plain = await outcomeOf((run) => run.step("send", send));
  assert.equal(plain.error instanceof StepFailed && plain.error.code, "result_not_stored");
});

it("a declared agent stands for its name, and its result reaches the client", async () => {
  /** @type {import("../index.js").Agent<{ n: number }, unknown[]>} */
  const double = defineAgent("double");
  void log.serve(async (run) => [2 * run.input.n, run.agent, run.metadata], { agent: double });
  const { runId } = await log.ask({ n: 2 }, { agent: double, metadata: { user: "ana" } });
  assert.deepEqual(await log.result(runId), [4, "double", { user: "ana" }]);
  assert.equal((await log.runs({ agent: double }).next()).value?.runId, runId);
  await assert.rejects(log.result(runId, { agent: defineAgent("other") }), /belongs to the agent double, not to other/);
  assert.deepEqual((await outcomeOf((run) => run.call("child", { n: 3 }, { agent: double }))).result, [
    6,
    "double",
    {},
  ]);
});

it("result throws if the host has dropped a returned value, also that of a child", async () => {
  void log.serve((run) => run.input.value, { agent: "echo" });
  void log.serve((run) => run.call("child", run.input, { agent: "echo" }).then(() => {}), { agent: "parent" });
  const resultFor = async (/** @type {unknown} */ value) =>
    log.result((await log.ask({ value }, { agent: "echo" })).runId);
  for (const value of ["private", 0, false]) await assert.rejects(resultFor(value), { code: "result_dropped" });
  assert.deepEqual([await resultFor(undefined), await resultFor(null)], [undefined, undefined]);

  const { runId } = await log.ask({ value: "private" }, { agent: "parent" });
  assert.equal(await log.result(runId), undefined);
  const { value: child } = await log.runs({ agent: "echo" }).next();
  assert.equal(child?.callerRunId, runId);
  await assert.rejects(log.result(child.runId), { code: "result_dropped" });
  for await (const { event } of log.tail(child.runId))
    if (event.type === "RUN_FINISHED") assert.doesNotMatch(JSON.stringify(event), /private/);
});
