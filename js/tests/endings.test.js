// What timeouts, errors and releases mean in JavaScript. test/steps has the rules that hold in all languages.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { after, before, describe, it } from "node:test";
import { promisify } from "node:util";
import { setImmediate as later } from "node:timers/promises";
import { StepFailed, runlog } from "../index.js";
import { killHosts, recordsOf, startHost } from "./hosts.js";
import { refusal, startCluster, until } from "./stage.js";

/** @typedef {import("../index.js").RecordContext} Run */

const hourMs = 3_600_000;

/** @type {import("./stage.js").Cluster} */
let cluster;
/** @type {import("../index.js").Runlog} */
let log;
const alive = setInterval(() => {}, 1000);
before(async () => {
  cluster = await startCluster({ single: true });
  log = runlog(cluster.urls, { leaseMs: 600_000, takeoverMs: 600_000 });
});
after(async () => {
  clearInterval(alive);
  await Promise.all([killHosts(), log.close()]);
  await cluster.stop();
});

const never = () => /** @type {Promise<never>} */ (new Promise(() => {}));
const fail = (/** @type {unknown} */ error) => () => Promise.reject(error);
const caught = (/** @type {Promise<unknown>} */ step) =>
  step.then(
    () => assert.fail("the step has not failed"),
    (error) => error,
  );
const records = (/** @type {string} */ runId) => recordsOf(cluster.urls[0], runId);
const contents = async (/** @type {string} */ threadId) =>
  (await log.history(threadId)).messages.map(({ content }) => content);

/**
 * @param {(run: Run, leave: () => Promise<never>) => unknown} agent `leave` releases the run
 * @param {string} [runId]
 * @returns {Promise<any>}
 */
async function hosted(agent, runId = crypto.randomUUID()) {
  const release = new AbortController();
  const { done } = await log.record((run) => agent(run, () => (release.abort(), never())), {
    runId,
    signal: release.signal,
  });
  return { ...(await done), runId };
}

/**
 * Returns the last outcome of a run on a host of `serve`.
 * @param {import("node:test").TestContext} t
 * @param {(run: import("../index.js").ServeContext) => unknown} agent
 * @param {{ ask?: import("../index.js").AskOptions, serve?: import("../index.js").ServeOptions, urls?: string[] }}
 *   [options]
 * @returns {Promise<any>}
 */
async function served(t, agent, { ask, serve, urls = cluster.urls } = {}) {
  const threadId = crypto.randomUUID();
  const host = runlog(urls);
  const { runId } = await log.ask({}, { threadId, ...ask });
  t.after(() => host.close());
  return new Promise((resolve) =>
    host.serve(agent, {
      prefix: threadId,
      ...serve,
      onEnd: (end) => end.runId === runId && end.status !== "released" && resolve(end),
    }),
  );
}

describe("a timeout", { concurrency: true }, () => {
  it("aborts the signal, and drops all that the function does later", async () => {
    /** @type {Promise<unknown> | undefined} */
    let rest;
    const { status, result, runId } = await hosted(async (run) => {
      const error = await caught(
        run.step(
          "slow",
          (step) => {
            step.text("early");
            return (rest = once(step.signal, "abort")
              .then(later)
              .then(async () => {
                step.text("late");
                run.interrupt("late?");
                return [
                  step.signal.reason.name,
                  (await caught(step.step("late", () => assert.fail("a step has begun")))).code,
                ];
              }));
          },
          { timeoutMs: 20 },
        ),
      );
      return [error.code, run.signal.aborted, await rest];
    });
    assert.deepEqual(
      [status, result, await contents(runId)],
      ["completed", ["step_timeout", false, ["TimeoutError", "step_timeout"]], []],
    );
  });

  it("cuts off the steps inside, and the next attempt continues them", async () => {
    for (let timeoutMs = 200; ; timeoutMs *= 4) {
      let begun = 0;
      let unwound = false;
      let attempts = 0;
      const { result, runId } = await hosted((run) =>
        run.step(
          "outer",
          async (outer) => {
            const hang = (/** @type {import("../index.js").Step} */ step) => (
              step.text(`attempt ${outer.attempt}`),
              outer.attempt > 1 || (begun++, never())
            );
            const inner = [
              outer.step("again", hang),
              outer.step("once", hang, { repeat: false }).catch((error) => error.name),
            ];
            if (++attempts === 1) await outer.sleep("night", hourMs).finally(() => (unwound = true));
            return Promise.all(inner);
          },
          { timeoutMs, retry: { attempts: Infinity, delayMs: 0, when: ({ code }) => code === "step_timeout" } },
        ),
      );
      if (begun < 2 || attempts > 2) continue; // the machine is too slow for this timeout
      return assert.deepEqual(
        [result, unwound, await contents(runId)],
        [[true, "StepInterrupted"], true, ["attempt 2"]],
      );
    }
  });

  it("can be longer than a timer", async () => {
    const { result } = await hosted((run) =>
      run.step("patient", (step) => step.sleep("nap", 20).then(() => "done"), { timeoutMs: 400 * 24 * hourMs }),
    );
    assert.equal(result, "done");
  });

  it("of a run is its outcome, although a step hangs", async (t) => {
    const { status, error } = await served(t, (run) => run.step("hangs", never), { ask: { timeoutMs: 200 } });
    assert.deepEqual([status, error.code], ["failed", "run_timeout"]);
  });
});

describe("the outcome after a cancel", { concurrency: true }, () => {
  for (const [code, httpStatus, expected] of /** @type {const} */ ([
    ["forbidden", 403, "released"],
    ["run_deleted", 410, "cancelled"],
  ]))
    it(`is ${expected} if the last requests get ${code}`, async (t) => {
      /** @type {AbortSignal | undefined} */
      let stopped;
      const host = runlog(cluster.urls, {
        leaseMs: 600_000,
        fetch: async (...request) => (stopped?.aborted ? refusal(httpStatus, code) : fetch(...request)),
      });
      t.after(() => host.close());
      const run = await host.record(({ step }) => step("hangs", never));
      stopped = run.signal;
      await log.cancel(run.runId, { withinMs: 600_000 });
      assert.equal((await run.done).status, expected);
    });
});

describe("an error", { concurrency: true }, () => {
  class Declined extends Error {
    name = "Declined";
    code = "card_declined";
    status = 402;
    brand = "visa";
    response = { secret: true };
  }

  it("is the same on each host, whatever was thrown", async () => {
    const hostile = Object.defineProperty({}, "name", { get: () => assert.fail("a getter throws") });
    const thrown = [new Declined("no"), new TypeError("wrong"), "text", undefined, { status: 500 }, hostile];
    /** @type {any[][]} */
    const seen = [];
    const agent = async (/** @type {Run} */ run) => {
      const errors = await Promise.all(
        thrown.map((error) => caught(run.step("outer", (step) => step.step("inner", fail(error))))),
      );
      seen.push(errors.map(({ cause }) => [cause.constructor, cause.name, cause.message, { ...cause }]));
    };
    const { runId } = await hosted((run, leave) => agent(run).then(leave));
    await hosted(agent, runId);
    assert.deepEqual(seen[1], seen[0]);
    assert.deepEqual(seen[0], [
      [Error, "Declined", "no", { brand: "visa", code: "card_declined", status: 402 }],
      [TypeError, "TypeError", "wrong", {}],
      [Error, "Error", "text", {}],
      [Error, "Error", "undefined", {}],
      [Error, "Error", '{"status":500}', { status: 500 }],
      [Error, "Error", "unknown error", {}],
    ]);
  });

  it("reaches retry.when as it was thrown, and a when that throws ends the step", async (t) => {
    t.mock.method(console, "error", () => {});
    const attemptsWith = async (/** @type {(error: unknown) => boolean} */ when) => {
      let attempts = 0;
      const { error } = await hosted((run) =>
        run.step("pay", () => Promise.reject(++attempts < 2 ? new Error("busy") : new Declined("no")), {
          retry: { attempts: 5, delayMs: 0, when },
        }),
      );
      return [attempts, error.cause.message];
    };
    assert.deepEqual(await attemptsWith((error) => !(error instanceof Declined)), [2, "no"]);
    assert.deepEqual(await attemptsWith(() => assert.fail("a fault")), [1, "busy"]);
  });

  it("names its steps through wrappers and groups", async () => {
    const { runId } = await hosted(async (run) => {
      await caught(run.step("handled", fail(new Error("no"))));
      const other = await caught(run.step("other", fail(new Error("no"))));
      const group = await caught(
        Promise.any([
          run.step("a", (step) => step.step("inner", fail(new Declined("no")))),
          Promise.reject(other.cause),
        ]),
      );
      throw new Error("no order", { cause: group });
    });
    const all = await records(runId);
    const { failure, by } = all.at(-1);
    assert.deepEqual(
      [by, failure.message, failure.cause.code, all.at(-2).by],
      [["a#1", "other#1"], "no order", "card_declined", ["a#1/inner#1"]],
    );
  });

  it("makes the steps of other branches late, but not those of finally", async () => {
    const { runId } = await hosted(async (run) => {
      let thrown = false;
      try {
        await Promise.all([
          run.step("fails", fail(new Error("no"))),
          run.step("slow", () => until("the throw", () => thrown)).then(() => run.step("next", () => 1)),
        ]);
      } finally {
        void run.step("refund", () => (thrown = true));
      }
    });
    assert.deepEqual(
      (await records(runId)).flatMap(({ begin, late }) => (late ? begin : [])),
      ["next#1"],
    );
  });

  it("of a child has its cause and its run", async (t) => {
    const { result } = await served(t, async (run) => {
      if (run.callerRunId) return run.step("pay", fail(new Declined("no")));
      const error = await caught(run.call("child"));
      return [error instanceof StepFailed, error.cause.code, error.cause.brand, (await log.run(error.runId))?.status];
    });
    assert.deepEqual(result, [true, "card_declined", "visa", "failed"]);
  });
});

describe("an agent", { concurrency: true }, () => {
  it("that catches all errors comes to rest after a release, and nested finally blocks run", async () => {
    let errors = 0;
    let unwound = 0;
    await hosted(async (run, leave) => {
      /** @type {(depth: number) => Promise<unknown>} */
      const nested = (depth) =>
        depth === 0
          ? run.sleep("night", hourMs)
          : nested(depth - 1).finally(() =>
              run.step("clean", () => assert.fail("it has begun")).finally(() => unwound++),
            );
      const branches = Array.from({ length: 50 }, () => nested(5));
      const calls = [
        () => run.step("check", () => 1),
        () => run.history(),
        () => run.changed("code"),
        async () => (run.interrupt("ok?"), run.sleep("nap", hourMs)),
      ];
      await run.step("leave", leave).catch(() => {});
      await Promise.all([
        ...branches,
        ...calls.map(async (call) => {
          for (;;) await call().catch(() => errors++);
        }),
      ]).catch(never);
    });
    const turns = async () => {
      for (let n = 0; n < 100; n++) await later();
      return errors;
    };
    assert.deepEqual([await turns(), unwound], [await turns(), 250]);
  });

  it("that catches all errors fails if it cannot follow the earlier host", async () => {
    const { runId } = await hosted((run, leave) => run.step("old", () => 1).then(leave));
    const { status, error } = await hosted(async (run) => {
      for (;;) await run.step("new", () => 1).catch(() => {});
    }, runId);
    assert.deepEqual([status, error.code], ["failed", "steps_diverged"]);
  });

  it("that leaves a step behind gets a warning with its name", async (t) => {
    const warn = t.mock.method(console, "warn", () => {});
    const warning = () =>
      // Other tests can warn, too.
      warn.mock.calls.map((call) => String(call.arguments[0])).find((text) => text.includes("forgotten#1"));
    const { status } = await hosted((run) => void run.step("forgotten", () => until("the warning", warning)));
    assert.equal(status, "completed");
    assert.match(warning() ?? "", /timeoutMs/);
  });

  it("can return before its first step", async (t) => {
    for (const value of [undefined, "nothing", { sent: 0 }, [1]]) {
      const { status, result } = await served(t, () => value);
      assert.deepEqual([status, result], ["completed", value]);
    }
  });

  it("gets a large result from a child whose host shows results", async (t) => {
    const { result } = await served(
      t,
      async (run) => (run.callerRunId ? "x".repeat(1_500_000) : (await run.call("child")).length),
      { serve: { result: true } },
    );
    assert.equal(result, 1_500_000);
  });

  it("learns of a child although the node of its open request is silent", async (t) => {
    const { hostname, port } = new URL(cluster.urls[0]);
    let polls = false;
    let silent = false;
    const proxy = createServer((from) => {
      const to = connect(Number(port), hostname)
        .on("data", (data) => silent || from.write(data))
        .on("error", () => {});
      from
        .on("data", (data) => silent || ((polls ||= data.includes("/wait ")), to.write(data)))
        .on("error", () => {})
        .on("close", () => to.destroy());
      t.after(() => from.destroy());
    }).listen(0, "127.0.0.1");
    t.after(() => proxy.close());
    await once(proxy, "listening");
    const agent = crypto.randomUUID();
    const urls = [`http://127.0.0.1:${/** @type {any} */ (proxy.address()).port}`, ...cluster.urls];
    const host = runlog(urls, { leaseMs: 4000 });
    const { done } = await host.record((run) =>
      Promise.race([run.call("child", {}, { agent }), run.sleep("deadline", 60_000)]),
    );
    silent = await until("the open request", () => polls);
    void log.serve(() => "report", { agent });
    assert.equal((await done).result, "report");
  });

  for (const how of ["throw", "reject"]) {
    it(`cannot end its process, and other code that does ${how} can`, async () => {
      const prefix = crypto.randomUUID();
      const host = startHost(new URL("careless-host.js", import.meta.url), { urls: cluster.urls, record: {}, prefix });
      const expected = {
        "calls a step after its end": ["completed", null],
        "awaits waits late": ["released", null],
        "awaits failures late": ["completed", ["rejected", "rejected"]],
        "crashes in a step": ["completed", "callback_failed"],
        "crashes outside steps": ["failed", "A callback has thrown an exception. The console of the host shows it."],
      };
      for (const [n, [name, outcome]] of Object.entries(expected).entries()) {
        await log.ask({ name }, { threadId: `${prefix}${n}` });
        assert.deepEqual(await host.reached(`${prefix}${n}`), outcome, name);
      }
      host.child.send(how);
      assert.deepEqual(await once(host.child, "exit"), [1, null]);
    });
  }

  it("hides only runlog's own errors from the listener of the program", async () => {
    const prefix = crypto.randomUUID();
    const host = startHost(new URL("careless-host.js", import.meta.url), { urls: cluster.urls, record: {}, prefix });
    host.child.send("listen");
    await host.reached("listens");
    await log.ask({ name: "rejects after its release" }, { threadId: prefix });
    assert.deepEqual(
      [await host.reached("heard"), await host.reached(prefix)],
      ["Error: from a cleanup", ["released", null]],
    );
    assert.deepEqual(host.points(), ["listens", "heard", prefix]);
  });

  it("ends its process without the global hooks", async () => {
    const prefix = crypto.randomUUID();
    const host = startHost(new URL("careless-host.js", import.meta.url), {
      urls: cluster.urls,
      record: {},
      prefix,
      client: { globalHooks: false },
    });
    const exit = once(host.child, "exit");
    const { runId } = await log.ask({ name: "crashes in a step" }, { threadId: prefix });
    assert.deepEqual([await exit, host.points(), (await log.run(runId))?.epoch], [[1, null], [], 1]);
  });
});

it("a host that has finished 1,000 runs with every kind of ending holds none of them", async () => {
  const { stdout } = await promisify(execFile)(process.execPath, [
    `${import.meta.dirname}/forgetful-host.js`,
    crypto.randomUUID(),
    ...cluster.urls,
  ]);
  assert.deepEqual(JSON.parse(stdout), { runs: 1000, unexpected: [], held: [] });
});

it("a timeout cuts off the steps that a failed attempt has left behind", async () => {
  const attempt = (/** @type {Run} */ run) =>
    Promise.all([run.step("fails", fail(new Error("503"))), run.step("hangs", never)]);
  const { result } = await hosted((run) =>
    run.step("outer", async (step) => (step.attempt > 1 ? "done" : await attempt(run)), {
      timeoutMs: 2000,
      retry: { attempts: 5, delayMs: 1 },
    }),
  );
  assert.equal(result, "done");
});

it("a retry from a step replaces its result", async (t) => {
  const answers = ['{"n":', '{"n":1}'];
  const agent = crypto.randomUUID();
  const stop = new AbortController();
  const serving = log.serve(async (run) => JSON.parse(await run.step("model", () => String(answers.shift()))), {
    agent,
    result: true,
    onEnd() {},
    signal: stop.signal,
  });
  t.after(() => (stop.abort(), serving));
  const { runId } = await log.ask({}, { agent });
  await assert.rejects(log.result(runId));
  assert.deepEqual(await log.result((await log.retry(runId, { from: "model#1" })).runId), { n: 1 });
});

it("options in the wrong position are rejected", async () => {
  await assert.rejects(log.retry("run", /** @type {any} */ (true)), /force: true/);
  await assert.rejects(
    log.ticket([{ may: ["create"], thread: "t", runs: { metadata: { plan: undefined } } }]),
    /runs\.metadata\.plan is undefined/,
  );
  const { error } = await hosted((run) => run.defer("refund", { agent: "refunds", on: ["cancelled"] }));
  assert.match(error.message, /third argument/);
});
