// What the package adds to steps that wait. test/steps has the rules that hold in all languages.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { StepFailed, runlog } from "../index.js";
import { failingFetch, random, startCluster, until } from "./stage.js";

/** @typedef {import("../index.js").ServeContext} Context */

const hourMs = 3_600_000;

/** @type {import("./stage.js").Cluster} */
let cluster;
/** @type {import("../index.js").Runlog} */
let log;
const alive = setInterval(() => {}, 1000);
before(async () => {
  cluster = await startCluster({ single: true });
  log = runlog(cluster.urls, { takeoverMs: 600_000 });
});
after(async () => {
  clearInterval(alive);
  await cluster.stop();
});

/** @param {string} content */
const question = (content) => ({ messages: [{ id: crypto.randomUUID(), role: "user", content }] });

/**
 * Starts a run, and a host for it and its children.
 * @param {import("node:test").TestContext} t
 * @param {(run: Context) => unknown} agent
 * @param {import("../index.js").Options} [options]
 */
async function serving(t, agent, options) {
  const threadId = crypto.randomUUID();
  const host = runlog(cluster.urls, { leaseMs: 600_000, ...options });
  const { runId } = await host.ask(question("Hello"), { threadId });
  /** @type {Array<import("../index.js").Outcome & { runId: string }>} */
  const outcomes = [];
  void host.serve(agent, { prefix: threadId, onEnd: (outcome) => outcomes.push(outcome) });
  t.after(() => host.close());
  return {
    host,
    runId,
    threadId,
    outcomes,
    say: (/** @type {string} */ content) => host.ask(question(content), { threadId, onBusy: "enqueue" }),
    end: () =>
      until("the end", () => outcomes.find((outcome) => outcome.runId === runId && outcome.status !== "released")),
    asleep: () => until("the release", async () => (await host.run(runId))?.wait?.until),
  };
}

/** @param {(run: import("../index.js").RecordContext) => unknown} agent */
const recorded = async (agent, client = log) => (await client.record(agent)).done;

describe("steps that wait", { concurrency: true }, () => {
  it("name the argument that is wrong", async () => {
    /** @type {[(run: any) => unknown, RegExp][]} */
    const cases = [
      [(run) => run.sleep(1000), /sleep: give a name/],
      [(run) => run.sleep("s"), /milliseconds or a Date/],
      [(run) => run.sleep("s", "5s"), /not "5s"/],
      [(run) => run.sleep("s", NaN), /not NaN/],
      [(run) => run.sleep("s", Infinity), /finite/],
      [(run) => run.sleep("s", Date.now()), /no time since 1970/],
      [(run) => run.sleep("s", new Date("never")), /Invalid Date/],
      [(run) => run.inbox("i", 500), /must be an object/],
      [(run) => run.inbox("i", { waitMs: "5" }), /waitMs must/],
      [(run) => run.call("c", "text"), /input of call must be an object/],
      [(run) => run.call("c", []), /input of call/],
      [(run) => run.call("c", { n: 1n }), /BigInt/],
      [(run) => run.call("c", [1]), /not \[1\]/],
      [(run) => run.call("c", Promise.resolve({})), /it has the type Promise/],
      [(run) => run.call("c", { file: Buffer.from("a") }), /"file" has the type Buffer/],
      [(run) => run.call("c", { ids: [new Set([1])] }), /type Set/],
      [(run) => run.inbox("i", { wait: 500 }), /Use waitMs/],
      [(run) => run.inbox("i", new Date()), /an object with options/],
      [(run) => run.call("c", {}, { timeout: 5 }), /Use timeoutMs/],
      [(run) => run.step("s", () => {}, { retry: { attempts: 2, delay: 5 } }), /Use delayMs/],
      [(run) => run.call("c", {}, { agent: "" }), /agent must/],
      [(run) => run.call("c", {}, { limit: { key: "k" } }), /limit.max must/],
      [(run) => run.step("s", () => {}, { retry: 3 }), /retry must be an object/],
      [(run) => run.step("s", () => {}, { retry: { attempts: 0 } }), /retry.attempts must/],
      [(run) => run.tool("s", () => {}, { retry: { attempts: 2, delayMs: -1 } }), /retry.delayMs must/],
      [(run) => run.step("s", () => {}, { retry: { attempts: 2, when: true } }), /retry.when must be a function/],
      ...[0, -1, NaN, Infinity, "5", 400 * 24 * hourMs + 1].flatMap(
        (timeoutMs) =>
          /** @type {typeof cases} */ ([
            [(run) => run.step("s", () => {}, { timeoutMs }), /timeoutMs must/],
            [(run) => run.call("c", {}, { timeoutMs }), /timeoutMs must/],
          ]),
      ),
      ...[[], ["canceled"], "failed"].map(
        (on) =>
          /** @type {typeof cases[0]} */ ([
            (run) => run.defer("d", {}, { on }),
            /on must be a list with one or more of completed/,
          ]),
      ),
      [(run) => run.defer("d", "text"), /input of defer must be an object/],
    ];
    const { status, error } = await recorded((run) => {
      for (const [call, message] of cases) assert.throws(() => call(run), message);
    });
    assert.deepEqual([status, error], ["completed", undefined]);
  });

  it("end the agent as close does, and report no error", async (t) => {
    /** @type {any[]} */
    const thrown = [];
    const { outcomes, asleep } = await serving(t, (run) =>
      run.sleep("night", hourMs).catch((error) => {
        thrown.push([error.code, run.signal.aborted]);
        return run.step("after", () => thrown.push("a step has run"));
      }),
    );
    await asleep();
    const { status, error } = await until("the outcome", () => outcomes[0]);
    assert.deepEqual([status, error, thrown], ["released", undefined, [["released", true]]]);
  });

  it("keep a run of record, which no claim would bring back", async () => {
    const threadId = crypto.randomUUID();
    const { done, runId } = await log.record(
      async (run) => (await run.inbox("first", { waitMs: Infinity }))[0].messages[0].content,
      { threadId },
    );
    await until("the begin", async () => Number((await log.run(runId))?.tail) > 1);
    await log.ask(question("later"), { threadId, onBusy: "enqueue" });
    assert.equal((await done).result, "later");
  });

  it("keep the run while it reads its history", async (t) => {
    const { asleep, host, runId } = await serving(
      t,
      (run) => Promise.all([run.sleep("night", hourMs), run.history().then(() => run.step("work", () => 1))]),
      {
        async fetch(url, init) {
          if (String(url).includes("/transcript"))
            await until("the begin", async () => Number((await log.run(runId))?.tail) > 1);
          return fetch(url, init);
        },
      },
    );
    await asleep();
    assert.equal((await host.run(runId))?.tail, 5);
  });

  it("name the time on the clock of the cluster", async (t) => {
    const { asleep } = await serving(t, (run) => run.sleep("night", hourMs), {
      async fetch(url, init) {
        const answer = await fetch(url, init);
        return String(url).includes("/claims")
          ? Response.json({ ...(await answer.json()), now: Date.now() + 5 * hourMs })
          : answer;
      },
    });
    assert.equal(Math.round(((await asleep()) - Date.now()) / hourMs), 6);
  });

  it("do each thing once although requests and responses get lost", async (t) => {
    const next = random(38);
    let children = 0;
    const { say, end } = await serving(
      t,
      async (run) => {
        if (run.callerRunId) return run.step("count", () => ++children);
        const first = await run.inbox("first", { waitMs: hourMs });
        const numbers = await Promise.all([run.call("child"), run.step("outer", (step) => step.call("child"))]);
        return [first.length, numbers.sort(), await run.inbox("second")];
      },
      { fetch: failingFetch(() => /** @type {const} */ (["before", "after"])[Math.floor(next() * 8)]) },
    );
    await say("once");
    assert.deepEqual([(await end()).result, children], [[1, [1, 2], []], 2]);
  });

  it("read the inbox again if a message is cancelled before it is taken", async (t) => {
    /** @type {{ runId: string }[]} */
    const queued = [];
    const { say, end } = await serving(
      t,
      async (run) => {
        await run.step("wait", () => until("two messages", () => queued.length === 2));
        return (await run.inbox("inbox")).map(({ messages }) => messages[0].content);
      },
      {
        async fetch(url, init) {
          const answer = await fetch(url, init);
          if (String(url).endsWith("/inbox")) await log.cancel(queued[0].runId);
          return answer;
        },
      },
    );
    queued.push(await say("regretted"), await say("meant"));
    assert.deepEqual((await end()).result, ["meant"]);
  });

  it("take no message for an agent that has returned", async (t) => {
    let found = false;
    let returned = false;
    const { say, end, outcomes } = await serving(
      t,
      async (run) => {
        if (run.messages.length > 1) return run.step("turn", () => "its own turn");
        await Promise.race([
          run.inbox("loser", { signal: run.signal }),
          run.step("work", () => until("a message in the inbox", () => found)),
        ]);
        returned = true;
      },
      {
        async fetch(url, init) {
          const answer = await fetch(url, init);
          if (String(url).endsWith("/inbox") && (await answer.clone().json()).inputs.length > 0) {
            found = true;
            await until("the end of the agent", () => returned);
          }
          return answer;
        },
      },
    );
    const { runId } = await say("late");
    await end();
    assert.equal(
      (await until("the next turn", () => outcomes.find((outcome) => outcome.runId === runId))).result,
      "its own turn",
    );
  });

  it("pass large values, and fail a child whose value is no JSON", async (t) => {
    const text = "\u{1F600}".repeat(100_000);
    const { end } = await serving(t, async (run) => {
      if (run.callerRunId) return run.input.text ? run.input.text.repeat(4) : 1n;
      const texts = await Promise.all([1, 2, 3, 4].map(() => run.call("large", { text })));
      return [
        texts.every((each) => each === text.repeat(4)),
        await run.call("wrong").catch((error) => error instanceof StepFailed),
      ];
    });
    assert.deepEqual((await end()).result, [true, true]);
  });

  it("take several large messages", async (t) => {
    let queued = false;
    const { say, end } = await serving(t, async (run) => {
      await run.step("wait", () => until("the messages", () => queued));
      return (await run.inbox("inbox")).map(({ messages }) => messages[0].content.length);
    });
    for (const length of [600_000, 1_200_000]) await say("x".repeat(length));
    queued = true;
    assert.deepEqual((await end()).result, [600_000, 1_200_000]);
  });

  it("continue on a host for which the deadline has passed", async (t) => {
    const { say, end, asleep } = await serving(t, async (run) => {
      const left = run.epoch === 1 ? hourMs : -1;
      const inputs = await Promise.race([
        run.inbox("answer", { waitMs: left, signal: run.signal }),
        run.sleep("deadline", left).then(() => []),
      ]);
      await run.sleep("late", -1);
      return [inputs[0].messages[0].content, await run.inbox("empty", { waitMs: -1 })];
    });
    await asleep();
    await say("yes");
    assert.deepEqual((await end()).result, ["yes", []]);
  });

  it("fail a child whose value would lose its content", async (t) => {
    const { end, outcomes } = await serving(t, (run) =>
      run.callerRunId ? { image: new Uint8Array(2) } : run.call("draw").catch((error) => error.name),
    );
    assert.equal((await end()).result, "StepFailed");
    const { error } = await until("the end of the child", () => outcomes.find(({ status }) => status === "failed"));
    assert.match(String(error), /the result of a child must be JSON, but its field "image" has the type Uint8Array/);
  });

  for (const result of [false, true]) {
    it(`throw only when a getter of a child's value is read, with result: ${result}`, async (t) => {
      class Report {
        pages = 3;
        get text() {
          return "lost";
        }
      }
      const host = runlog(cluster.urls, { tenant: crypto.randomUUID() });
      t.after(() => host.close());
      const agent = async (/** @type {Context} */ run) => {
        if (run.callerRunId) return { report: new Report() };
        assert.throws(() => run.call("check", { report: new Report() }), /"report" of the input of call would lose/);
        const { report } = /** @type {{ report: Report }} */ (await run.call("write"));
        assert.deepEqual(report, { pages: 3 });
        assert.throws(() => report.text, /has not stored text/);
        return report;
      };
      void host.serve(agent, { result });
      const outcome = host.result((await host.ask({})).runId);
      if (!result) return assert.rejects(outcome, { code: "result_dropped" });
      const report = /** @type {Report} */ (await outcome);
      assert.deepEqual(report, { pages: 3 });
      assert.throws(() => report.text, /has not stored text/);
    });
  }

  it("work with null for the options of their host", async () => {
    /** @type {any} */
    const host = runlog(cluster.urls, { tenant: crypto.randomUUID() });
    const { runId } = await host.ask(question("Hello"), null);
    const agent = (/** @type {Context} */ run) => run.sleep("night", hourMs);
    const served = [host.serve(agent, null), host.serve(agent, { concurrency: null, idleMs: null })];
    await until("the release", async () => (await host.run(runId)).wait?.until).finally(() => host.drain(null));
    await Promise.all(served);
  });

  it("fail a call that the cluster refuses, and no other", async (t) => {
    const { end } = await serving(t, async (run) => {
      if (run.callerRunId) return "fine";
      const calls = [
        run.call("good"),
        run.call("long name", {}, { agent: "a".repeat(5000) }),
        run.call("bad input", { messages: 7 }),
        run.call("bad key", {}, { limit: { key: "\n", max: 1 } }),
      ];
      return Promise.all(calls.map((call) => call.catch((error) => error.name)));
    });
    assert.deepEqual((await end()).result, ["fine", "StepFailed", "StepFailed", "StepFailed"]);
  });

  it("give a tenant its own ids", async (t) => {
    const { end, runId } = await serving(t, (run) => run.callerRunId ?? run.call("child"), { tenant: "acme" });
    assert.equal((await end()).result, runId);
  });
});

describe("retry", { concurrency: true }, () => {
  const retry = { attempts: 3, delayMs: 1 };

  it("does not repeat a function whose value cannot be stored", async () => {
    let calls = 0;
    const { status } = await recorded((run) =>
      run.step("pay", () => ({ number: ++calls, toJSON: () => assert.fail("no JSON") }), { retry }),
    );
    assert.deepEqual([status, calls], ["failed", 1]);
  });

  it("waits for the inner steps of the failed attempt, and starts none of its later ones", async () => {
    /** @type {string[]} */
    const ran = [];
    const { result } = await recorded((run) =>
      run.step(
        "outer",
        ({ step, sleep, attempt }) => {
          const failing = step("failing", () => (attempt === 1 ? Promise.reject(new Error("busy")) : "fine"));
          const slow = step("slow", () => failing.catch(() => {}).then(() => ran.push(`slow ${attempt}`)));
          if (attempt === 1) void sleep("timeout", hourMs);
          return Promise.all([failing, slow.then(() => step("later", () => ran.push(`later ${attempt}`)))]);
        },
        { retry },
      ),
    );
    assert.deepEqual(
      [result, ran],
      [
        ["fine", 2],
        ["slow 1", "later 2"],
      ],
    );
  });

  it("finishes a step that the agent does not await", async () => {
    let calls = 0;
    const { status } = await recorded((run) => void run.step("notify", () => assert.equal(++calls, 3), { retry }));
    assert.deepEqual([status, calls], ["completed", 3]);
  });
});
