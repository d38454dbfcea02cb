import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { setImmediate as later } from "node:timers/promises";
import { StepFailed, StepInterrupted, currentRun, runlog } from "../index.js";
import { eventsOf, recordsOf, startHost, steady, wholeRecordsOf } from "./hosts.js";
import { cluster, log } from "./shared-cluster.js";
import { failingFetch, random, until } from "./stage.js";

/** @typedef {import("../index.js").RecordContext} Run */

/**
 * @param {string} runId
 * @param {(run: Run, leave: () => Promise<never>) => unknown} agent `leave` releases the run on the first host
 * @param {import("../index.js").Runlog} [client]
 * @returns {Promise<any>}
 */
async function hosted(runId, agent, client = log) {
  const release = new AbortController();
  const leave = () => (release.abort(), /** @type {Promise<never>} */ (new Promise(() => {})));
  return (await client.record((run) => agent(run, leave), { runId, signal: release.signal })).done;
}

/**
 * Runs an agent on a host that leaves, and then on a second one. It returns the outcome of the second.
 * @param {string} runId
 * @param {(run: Run, leave: () => unknown) => unknown} agent
 * @param {import("../index.js").Runlog} [client]
 */
async function twice(runId, agent, client) {
  assert.equal((await hosted(runId, agent, client)).status, "released");
  return hosted(runId, (run) => agent(run, () => {}), client);
}

const records = (/** @type {string} */ runId) => recordsOf(cluster.urls[0], runId);
const contents = async (/** @type {string} */ threadId) =>
  (await log.history(threadId)).messages.map(({ content }) => content);
const caught = (/** @type {Promise<unknown>} */ step) =>
  step.then(
    () => assert.fail("the step has not failed"),
    (error) => error,
  );

describe("a step", () => {
  it("stores the form that the other languages read, with one append if it is quick", async () => {
    /** @type {any[][]} */
    const appends = [];
    const counting = runlog(cluster.urls, {
      leaseMs: 600_000,
      fetch: (url, init) => (
        String(url).endsWith("/events") && appends.push(JSON.parse(String(init?.body))),
        fetch(url, init)
      ),
    });
    const { result } = await hosted(
      "form",
      async (run) => [
        await run.step(
          "a/b#%",
          (step) => (step.toolCall("c/1", "find", { q: 1 }), { at: new Date(0), gone: undefined }),
        ),
        await run.tool("c/1", () => run.step("inner", () => {})),
        await run.tool("c2", () => "42"),
      ],
      counting,
    );
    assert.deepEqual(result, [{ at: "1970-01-01T00:00:00.000Z" }, null, "42"]);
    assert.deepEqual(
      appends.map((events) => events.map(({ type, event }) => (event ? steady(event) : type))),
      [
        ["RUN_STARTED"],
        [
          { begin: "a%2Fb%23%25#1" },
          "TOOL_CALL_START",
          "TOOL_CALL_ARGS",
          "TOOL_CALL_END",
          { step: "a%2Fb%23%25#1", value: result[0] },
        ],
        [{ begin: "tool:c%2F1#1" }, { begin: "tool:c%2F1#1/inner#1" }, { step: "tool:c%2F1#1/inner#1", value: null }],
        ["TOOL_CALL_RESULT", { step: "tool:c%2F1#1", result: "json" }],
        [{ begin: "tool:c2#1" }],
        ["TOOL_CALL_RESULT", { step: "tool:c2#1", result: "text" }], // this run has not made the call
        ["RUN_FINISHED"],
      ],
    );
    assert.deepEqual(appends[5][0], {
      type: "TOOL_CALL_RESULT",
      messageId: "c2-result",
      toolCallId: "c2",
      role: "tool",
      content: "42",
    });
  });

  it("runs before its start record is stored, unless it must not repeat, follows an interrupt, or has an old lease", async (t) => {
    /** @type {string[]} */
    const stored = [];
    const watched = runlog(cluster.urls, {
      leaseMs: 600_000,
      fetch: async (url, init) => {
        const response = await fetch(url, init);
        if (String(url).endsWith("/events"))
          stored.push(...JSON.parse(String(init?.body)).flatMap((/** @type {any} */ { event }) => event?.begin ?? []));
        return response;
      },
    });
    const seen = () => stored.splice(0).join();
    const { result } = await hosted(
      "begins",
      async (run) => {
        const early = await run.step("outer", async () => [seen(), await run.step("once", seen, { repeat: false })]);
        const slow = await run.step("slow", () => until("the start record comes by itself", seen));
        const now = performance.now.bind(performance);
        const clock = t.mock.method(performance, "now", () => now() + 200_000);
        const late = await run.step("late", seen);
        clock.mock.restore();
        run.interrupt("ok?");
        return [...early, slow, late];
      },
      watched,
    );
    assert.deepEqual(result, ["", "outer#1,outer#1/once#1", "slow#1", "late#1"]);
    const input = { resume: [{ interruptId: "ok?", status: "resolved", payload: true }] };
    assert.equal(
      (await (await watched.record((run) => run.step("act", seen), { threadId: "begins", input })).done).result,
      "act#1",
    );
  });

  it("has its start record if its host leaves at once, or the log refuses its result", async () => {
    await hosted("hasty", async (run, leave) => {
      await caught(run.step("invalid", (step) => step.emit({ type: "TEXT_MESSAGE_END", messageId: "nothing" })));
      await run.step("left", leave);
    });
    assert.deepEqual(
      (await records("hasty")).map((record) => Object.entries(record)[0].join()),
      ["begin,invalid#1", "step,invalid#1", "begin,left#1", "released,true"],
    );
  });

  it("has its start record if a proxy refuses its text", async () => {
    const limited = runlog(cluster.urls, {
      leaseMs: 600_000,
      fetch: async (url, init) =>
        String(init?.body).length > 100_000 ? new Response("", { status: 413 }) : fetch(url, init),
    });
    await hosted("proxied", (run) => caught(run.step("big", (step) => step.text("y".repeat(200_000)))), limited);
    assert.deepEqual(
      (await records("proxied")).map((record) => Object.entries(record)[0].join()),
      ["begin,big#1", "step,big#1"],
    );
  });

  it("of a failed resume does not run again after a new message", async () => {
    let effects = 0;
    const pay = (/** @type {Run} */ run) => run.tool("c", () => `paid ${++effects}`, { repeat: false });
    /**
     * @param {Record<string, unknown>} input
     * @param {(run: Run) => unknown} agent
     * @returns {Promise<any>}
     */
    const turn = async (input, agent) => (await log.record(agent, { threadId: "paid", input })).done;
    await turn(
      {},
      async (run) => (
        await run.step("model", (step) => step.toolCall("c", "pay", {})),
        run.interrupt("ok?", { toolCallId: "c" })
      ),
    );
    await turn(
      { resume: [{ interruptId: "ok?", status: "resolved", payload: true }] },
      async (run) => (await pay(run), Promise.reject(new Error("down"))),
    );
    const { result } = await turn({ messages: [{ id: "u", role: "user", content: "And now?" }] }, pay);
    assert.deepEqual([result, effects], ["paid 1", 1]);
  });

  it("fails with the same text on each host, and its text is withdrawn", async () => {
    /** @type {any[]} */
    const errors = [];
    const { result } = await twice("throws", async (run, leave) => {
      errors.push(
        await caught(
          run.step("try", (step) => {
            step.text("half");
            step.emit({ type: "CUSTOM", name: "never", value: 1 });
            throw new RangeError(crypto.randomUUID());
          }),
        ),
      );
      errors.push(await caught(run.tool("c1", () => Promise.reject({ status: 500 }))));
      await leave();
      return run.step("try", (step) => (step.text("whole"), step.attempt));
    });
    assert.ok(errors.every((error) => error instanceof StepFailed));
    assert.deepEqual(
      errors.map(({ message }) => message),
      [String(errors[0].cause), '{"status":500}', errors[0].message, '{"status":500}'],
    );
    assert.deepEqual([result, await contents("throws")], [1, ["The tool failed.", "whole"]]);
    const events = await eventsOf(log, "throws");
    assert.deepEqual(
      [events.find(({ type }) => type === "TOOL_CALL_RESULT").metadata, events.some(({ type }) => type === "CUSTOM")],
      [{ failed: true }, false],
    );
  });

  it("with repeat: false throws StepInterrupted after a takeover", async () => {
    let calls = 0;
    const { result } = await twice("cut", (run, leave) =>
      caught(run.step("send", () => (calls++, leave()), { repeat: false })),
    );
    assert.ok(result instanceof StepInterrupted && result instanceof StepFailed);
    assert.deepEqual(
      [calls, await records("cut")],
      [1, [{ begin: "send#1", once: true }, { released: true }, { step: "send#1", interrupted: true }]],
    );
  });

  it("fails if the log refuses its events, and the run goes on", async () => {
    const { status, result } = await hosted("refused", async (run) => {
      await run.tool("c1", () => "first");
      return (
        await Promise.all(
          [
            run.step(
              "invalid",
              (step) => (step.text("half"), step.emit({ type: "TEXT_MESSAGE_END", messageId: "nothing" })),
            ),
            run.tool("c1", () => "second"),
            run.step("many", (step) =>
              step.emit(...Array.from({ length: 1000 }, () => ({ type: "CUSTOM", name: "n", value: 1 }))),
            ),
            run.tool("c2", () => "x".repeat(17 << 20)),
            run.step("cycle", () => ((list) => (list.push(list), list))(/** @type {unknown[]} */ ([]))),
            run.step("text", (step) => step.text(/** @type {any} */ (5))),
          ].map(caught),
        )
      ).map(({ message }) => message.split(":")[0]);
    });
    assert.deepEqual(
      [status, result],
      ["completed", ["invalid_event", "invalid_event", "too_large", "too_large", "TypeError", "TypeError"]],
    );
    assert.deepEqual(
      (await contents("refused")).map((text) => text.split(":")[0]),
      ["first", "too_large"],
    );
  });

  it("fails alone if the log refuses its live text", async () => {
    const { status, result } = await hosted("live", async (run) => {
      // The id of the next step.
      await run.step("block", (step) => step.emit({ type: "TEXT_MESSAGE_START", messageId: "live-1-2" }));
      const outcomes = await Promise.allSettled(
        ["refused", "stored"].map((text) => run.step(text, (step) => step.text(text))),
      );
      await run.step("end", (step) => step.emit({ type: "TEXT_MESSAGE_END", messageId: "live-1-2" }));
      return outcomes.map(({ status }) => status);
    });
    assert.deepEqual(
      [status, result, await contents("live")],
      ["completed", ["rejected", "fulfilled"], ["", "stored"]],
    );
  });

  it("stores a tool result of 16 MiB once, in one append with its record", async () => {
    const text = crypto.randomUUID().padEnd(16 << 20, "x");
    let calls = 0;
    /** The large requests. A retry after a timeout counts once. */
    const large = new Set();
    const note = (/** @type {string} */ body) =>
      body.length > 2 ** 20 && large.add(`${body.length >> 20} MiB, record: ${body.includes('"step":"tool:c1#1"')}`);
    const counting = runlog(cluster.urls, { fetch: (url, init) => (note(String(init?.body ?? "")), fetch(url, init)) });
    const { result } = await twice(
      "large",
      async (run, leave) => {
        const read = await run.tool("c1", () => (calls++, text));
        await leave();
        return read === text;
      },
      counting,
    );
    assert.deepEqual([result, calls, ...large], [true, 1, "16 MiB, record: true"]);
  });

  it("is stored once if requests and responses get lost", async () => {
    const next = random(7);
    const lossy = runlog(cluster.urls, {
      fetch: failingFetch(() => /** @type {const} */ (["before", "after"])[Math.floor(next() * 8)]),
    });
    const words = Array.from({ length: 20 }, (_, i) => `word ${i}`);
    await hosted(
      "lossy",
      async (run) => {
        for (const word of words) await run.step("say", (step) => step.text(word));
      },
      lossy,
    );
    assert.deepEqual([await contents("lossy"), (await records("lossy")).length], [words, 40]);
  });
});

describe("steps inside steps", () => {
  it("get their own records, also in parallel", async () => {
    /** @type {string[]} */
    const ran = [];
    /** @type {(value?: unknown) => void} */
    let finished = () => {};
    const first = new Promise((resolve) => (finished = resolve));
    const { result } = await twice("nested", async (run, leave) => {
      const fetched = async (/** @type {string} */ label) => (
        await later(),
        run.step("fetch", () => (ran.push(label), label))
      );
      const both = await Promise.all([
        run.step("a", async () => [await fetched("a1"), await fetched("a2")]).finally(finished),
        run.step("b", async () => [await fetched("b1"), await first.then(leave), await fetched("b2")]),
        fetched("top1"),
      ]);
      return [both.flat(), await fetched("top2")];
    });
    assert.deepEqual(result, [["a1", "a2", "b1", null, "b2", "top1"], "top2"]);
    assert.deepEqual(ran.sort(), ["a1", "a2", "b1", "b2", "top1", "top2"]);
  });

  it("use `step.step` in a runtime without async context, and get an error instead of a wrong record", async () => {
    const { result } = await startHost(new URL("bare-host.js", import.meta.url), {
      urls: cluster.urls,
      record: { runId: "bare" },
    }).outcome();
    assert.match(result, /cannot tell whether the step hidden is inside another step/);
    assert.deepEqual(
      (await records("bare")).flatMap(({ step }) => step ?? []),
      ["outer#1/inner#1", "outer#1/inner#2", "hidden#1", "outer#1", "inner#1"],
    );
  });

  it("keep an interrupt for the next host", async () => {
    const { status } = await twice("asks", async (run, leave) => {
      await run.step("outer", () => run.tool("c1", () => run.interrupt("ok?", { message: "May I?" })));
      await leave();
    });
    assert.deepEqual(
      [status, (await log.history("asks")).interrupts.map(({ interrupt }) => interrupt)],
      ["waiting", [{ id: "ok?", reason: "input_required", message: "May I?" }]],
    );
  });
});

describe("an agent with steps", () => {
  it("ends after the steps that it does not await", async () => {
    const { status, result } = await hosted("early", (run) => {
      void run.tool("c1", () => Promise.reject(new Error("nobody awaits this")));
      void run.step("one", (step) => step.text("one")).then(() => run.step("two", (step) => step.text("two")));
      return [1, 2];
    });
    assert.deepEqual(
      [status, result, (await contents("early")).sort()],
      ["completed", [1, 2], ["The tool failed.", "one", "two"]],
    );
  });

  it("fails without showing its exception to readers", async () => {
    const { status, error } = await hosted("secret", (run) =>
      run.step("call", () => Promise.reject(new Error("the key sk-123 is wrong"))),
    );
    const events = await eventsOf(log, "secret");
    assert.deepEqual(
      [status, error.message, events.at(-1).code],
      ["failed", "Error: the key sk-123 is wrong", "agent_failed"],
    );
    assert.doesNotMatch(JSON.stringify(events), /sk-123/);
  });

  it("stores its exception with the causes, and the tokens of all attempts and hosts", async () => {
    const tokens = (/** @type {number} */ inputTokens) => ({ provider: "p", model: "m", inputTokens });
    const { status } = await twice("costs", async (run, leave) => {
      await run.step(
        "outer",
        async (step) => (step.usage(tokens(1)), step.step("inner", (inner) => inner.usage(tokens(10)))),
      );
      await run.step("stopped", (step) => (step.usage(tokens(1000)), leave()));
      await run.step(
        "model",
        (step) => {
          step.usage(tokens(100));
          throw new RangeError("é".repeat(40_000), { cause: new TypeError("the first cause") });
        },
        { retry: { attempts: 2, delayMs: 0 } },
      );
    });
    const all = await wholeRecordsOf(cluster.urls[0], "costs");
    const ends = all.filter(({ step, retry }) => step ?? retry);
    assert.deepEqual(
      all.filter(({ begin }) => begin).map(({ host }) => host),
      [log.holder, undefined, undefined, log.holder, undefined, undefined],
    );
    assert.deepEqual(
      ends.map(({ usage, tookMs }) => [usage, Number.isInteger(tookMs)]),
      Array(5).fill([undefined, true]),
    );
    assert.deepEqual(
      all.filter(({ modelCall }) => modelCall),
      Object.entries({
        "1-1": ["outer#1", 1],
        "1-2": ["outer#1/inner#1", 10],
        "1-3": ["stopped#1", 1000],
        "2-1": ["stopped#1", 1000],
        "2-2": ["model#1", 100],
        "2-3": ["model#1", 100],
      }).map(([modelCall, [step, n]]) => ({ modelCall, in: step, usage: [tokens(Number(n))] })),
    );
    const { failure } = all.at(-1);
    assert.deepEqual(
      [status, failure.name, failure.message],
      ["failed", "StepFailed", `RangeError: ${"é".repeat(16_378)}`],
    );
    assert.match(ends[3].stack, /^RangeError: é/);
    for (const text of [failure.stack, ends[3].stack, ends[4].stack]) {
      assert.ok(Buffer.byteLength(text) <= 32 << 10 && !text.includes("\uFFFD"));
      assert.match(text, /Caused by: TypeError: the first cause\n.*steps\.test\.js/);
    }
    assert.deepEqual((await eventsOf(log, "costs")).at(-1), {
      type: "RUN_ERROR",
      message: "The agent failed.",
      code: "agent_failed",
      usage: [tokens(2211)],
    });
  });

  it("cannot also return events", async () => {
    const event = { type: "CUSTOM", name: "n", value: 1 };
    const outcomes = await Promise.all([
      hosted("mixed-1", async (run) => (await run.step("s", () => 1), [event])),
      hosted("mixed-2", async (run) => (await run.step("s", () => 1), [event].values())),
      hosted("mixed-3", async function* (run) {
        yield await run.step("s", () => event);
      }),
    ]);
    for (const { status, error } of outcomes) assert.deepEqual([status, error.name], ["failed", "TypeError"]);
  });

  it("can be released any number of times", async () => {
    const agent = (/** @type {Run} */ run) =>
      run.step(
        "wait",
        ({ attempt, signal }) => attempt > 3 || new Promise((_, failed) => signal.addEventListener("abort", failed)),
      );
    for (let attempt = 1; attempt <= 3; attempt++) {
      const host = runlog(cluster.urls, { maxTakeovers: 0 });
      const run = await host.record(agent, { runId: "deploys" });
      await until(
        "the attempt",
        async () => (await records("deploys")).filter(({ begin }) => begin).length === attempt,
      );
      await host.close();
      assert.equal((await run.done).status, "released");
    }
    assert.equal((await hosted("deploys", agent, runlog(cluster.urls, { maxTakeovers: 0 }))).result, true);
  });

  it("takes over 1,000 finished steps with a few requests", async (t) => {
    let [calls, requests, acquired] = [0, 0, 0];
    const counting = runlog(cluster.urls, {
      leaseMs: 600_000,
      fetch: async (url, init) => {
        requests++;
        const response = await fetch(url, init);
        if (String(url).endsWith("/v1/runs")) acquired = performance.now();
        return response;
      },
    });
    const { result } = await twice(
      "long",
      async (run, leave) => {
        let sum = 0;
        for (let i = 0; i < 1000; i++)
          sum += Number(await (i % 2 ? run.step("n", () => (calls++, i)) : run.tool(`c${i}`, () => (calls++, i))));
        if (run.epoch === 1) run.signal.addEventListener("abort", () => (requests = 0));
        await leave();
        t.diagnostic(`the agent continues ${Math.round(performance.now() - acquired)} ms after it has the lease`);
        return sum;
      },
      counting,
    );
    assert.deepEqual([result, calls], [499_500, 1000]);
    assert.ok(requests < 15, `${requests} requests`);
  });

  it("gets the history of its branch, before and after its first step", async () => {
    const asked = (/** @type {string} */ id) => ({ messages: [{ id, role: "user", content: id }] });
    const answer = async (/** @type {string} */ id, /** @type {object} */ options) =>
      /** @type {any} */ (
        await (
          await log.record(
            async (run) => {
              const before = await run.history();
              await run.step("say", (step) => step.text(`to ${id}`));
              run.interrupt(id);
              assert.deepEqual(await run.history(), before);
              return [before.messages.map(({ content }) => content), before.interrupts.map(({ status }) => status)];
            },
            { runId: id, threadId: "tree", input: asked(id), ...options },
          )
        ).done
      ).result;
    await answer("q1", {});
    await answer("q2", {});
    const input = { ...asked("q3"), resume: [{ interruptId: "q1", status: "resolved", payload: 1 }] };
    assert.deepEqual(await answer("q3", { parentRunId: "q1", input }), [["q1", "to q1", "q3"], ["resolved"]]);
    assert.deepEqual(await contents("tree"), ["q1", "to q1", "q3", "to q3"]);
    assert.deepEqual(await log.history("unknown"), { messages: [], interrupts: [] });

    const host = runlog(cluster.urls);
    const serving = host.serve((run) => run.step("say", (step) => step.text(run.messages.map(({ id }) => id).join())), {
      prefix: "tree",
    });
    const { runId } = await log.ask(asked("q4"), { threadId: "tree", newBranch: true });
    await until("the answer", async () => (await log.run(runId))?.ended);
    await host.close();
    await serving;
    assert.deepEqual(await contents("tree"), ["q4", "q4"]);
  });
});

it("a generator function and a repeat that is no boolean are TypeErrors", async () => {
  const wrong = /** @type {any[][]} */ ([[async function* () {}], [() => 1, { repeat: "false" }], [() => 1, false]]);
  const { status } = await hosted("misused", (run) => {
    for (const [fn, options] of wrong)
      for (const perform of [run.step, run.tool]) assert.throws(() => perform("name", fn, options), TypeError);
  });
  assert.deepEqual([status, await records("misused")], ["completed", []]);
});

describe("the logs of an agent", () => {
  it("have the run's id, and leave a replay out, with the function of the reference", async () => {
    const reference = readFileSync(new URL("../../docs/reference/packages.md", import.meta.url), "utf8");
    const [, code] = /## Logs of an agent.*?```js\n(.*?)```/s.exec(reference) ?? [];
    /** @type {unknown[]} */
    const lines = [];
    const output = { log: (/** @type {string} */ line) => lines.push(JSON.parse(line)) };
    const info = new Function("currentRun", "console", `${code} return info;`)(currentRun, output);
    await twice("logs", async (run, leave) => {
      info("start");
      await run.step("first", () => later().then(() => info("first")));
      info("between");
      await run.step("outer", async () => {
        info("outer begins");
        await run.step("inner", () => info("inner"));
        info("outer goes on");
        await leave();
      });
      info("end");
    });
    info("outside");
    const texts = ["start", "first", "between", "outer begins", "inner", "outer goes on", "outer goes on", "end"];
    assert.deepEqual(lines, [...texts.map((text) => ({ runId: "logs", text })), { text: "outside" }]);
  });

  it("of a retry are a replay up to the failed step", async () => {
    const agent = async (/** @type {Run} */ run) => {
      const before = run.isReplaying();
      await run.step("pay", () => {});
      return [before, await run.step("send", () => (run.retryOf ? run.isReplaying() : assert.fail("down")))];
    };
    assert.equal((await hosted("logs-retry", agent)).status, "failed");
    const { runId } = await log.retry("logs-retry");
    assert.deepEqual((await hosted(runId, agent)).result, [true, false]);
  });
});
