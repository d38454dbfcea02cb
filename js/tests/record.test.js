import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { PublicError, RunlogError, runlog } from "../index.js";
import { turns } from "./agent.js";
import { checkedClient } from "./level-checked.js";
import { refusal, startCluster, until } from "./stage.js";

/** @type {Awaited<ReturnType<typeof startCluster>>} */
let cluster;
/** @type {import("../index.js").Runlog} */
let log;
// The agents of these tests wait for nothing that would keep the process alive.
const alive = setInterval(() => {}, 1000);
before(async () => {
  cluster = await startCluster();
  log = runlog(cluster.urls);
});
after(async () => {
  clearInterval(alive);
  await cluster.stop();
});

/**
 * @param {string} runId
 * @param {{ after?: number, live?: boolean }} [options]
 */
async function eventsOf(runId, options) {
  const events = [];
  for await (const { offset, event } of log.tail(runId, options)) {
    assert.equal(offset, (options?.after ?? -1) + 1 + events.length);
    events.push(event);
  }
  return events;
}

/** An agent that waits until its signal aborts, or for ever if it does not listen. */
async function* silent(/** @type {AbortSignal | undefined} */ signal) {
  yield { type: "TEXT_MESSAGE_START", messageId: "m" };
  await new Promise((done) => signal?.addEventListener("abort", done));
}

describe("record", () => {
  it("makes one run of all turns", async () => {
    const input = { messages: [{ id: "u1", role: "user", content: "What is it?" }] };
    const run = await log.record(({ runId }) => turns({ runId }), { threadId: "chat-1", input });
    assert.deepEqual([run.threadId, run.epoch, run.takenOver], ["chat-1", 1, false]);
    const { status, tail, error } = await run.done;
    assert.deepEqual([status, error], ["completed", undefined]);

    const events = await eventsOf(run.runId);
    assert.equal(events.length, tail);
    const ids = { threadId: "chat-1", runId: run.runId };
    assert.deepEqual(events[0], { type: "RUN_STARTED", input, ...ids });
    assert.deepEqual(events[tail - 1], { type: "RUN_FINISHED", result: { ok: true }, ...ids });
    assert.equal(events.filter(({ type }) => /^RUN_/.test(type)).length, 2);
    const { messages } = await log.thread("chat-1");
    assert.deepEqual(
      messages.map(({ role }) => role),
      ["user", "reasoning", "assistant", "tool", "assistant"],
    );
  });

  it("takes every kind of source", async () => {
    const event = { type: "CUSTOM", name: "n", value: 1 };
    /** @type {any[]} */
    const sources = [
      [event],
      new Set([event]),
      Promise.resolve([event]),
      async () => [event],
      (async function* () {
        yield event;
      })(),
      new ReadableStream({
        start(c) {
          c.enqueue(event);
          c.close();
        },
      }),
      {
        getReader: () =>
          new ReadableStream({
            start(c) {
              c.enqueue(event);
              c.close();
            },
          }).getReader(),
      },
    ];
    for (const source of sources) {
      const run = await log.record(source);
      assert.deepEqual(await run.done, { status: "completed", tail: 3 });
      assert.deepEqual((await eventsOf(run.runId))[1], event);
    }
  });

  it("keeps events as they were when the source sent them", async () => {
    const event = { type: "CUSTOM", name: "counter", value: 0 };
    const run = await log.record(
      (function* () {
        for (; event.value < 2500; event.value++) yield event;
      })(),
    );
    await run.done;
    assert.deepEqual(
      (await eventsOf(run.runId)).slice(1, -1).map(({ value }) => value),
      Array.from({ length: 2500 }, (_, i) => i),
    );
  });

  it("writes large events, and halves of surrogate pairs", async () => {
    const large = "ü".repeat(3_000_000);
    const run = await log.record([
      { type: "TEXT_MESSAGE_START", messageId: "m" },
      ...["\ud83d", "\ude80", large].map((delta) => ({ type: "TEXT_MESSAGE_CONTENT", messageId: "m", delta })),
      { type: "TEXT_MESSAGE_END", messageId: "m" },
    ]);
    assert.equal((await run.done).status, "completed");
    const { messages } = await log.thread(run.threadId);
    assert.ok(messages[0].content === "🚀" + large);
  });

  it("reads a source not too far ahead", async () => {
    let sent = 0;
    /** @type {(value: unknown) => void} */
    let open = () => {};
    const closed = new Promise((done) => (open = done));
    const slow = runlog(cluster.urls, {
      fetch: async (url, init) => {
        if (String(url).endsWith("/events")) await closed;
        return fetch(url, init);
      },
    });
    const run = await slow.record(async function* () {
      for (; sent < 10_000; sent++) yield { type: "CUSTOM", name: "n", value: sent };
    });
    await until("the source stops", async () => {
      const before = sent;
      await sleep(50);
      return sent > 0 && sent === before;
    });
    assert.ok(sent <= 2000, `${sent} events were read ahead`);
    open(undefined);
    assert.deepEqual(await run.done, { status: "completed", tail: 10_002 });
  });

  it("gives readers only a public error if the agent throws outside steps", async () => {
    const secret = Object.assign(new Error("password=hunter2"), { code: "overloaded" });
    for (const [failure, code, message] of /** @type {[Error, string, string][]} */ ([
      [secret, "agent_failed", "The agent failed."],
      [new PublicError("too_long", "Start a new chat."), "too_long", "Start a new chat."],
      [new RunlogError("unreachable", "no node responds"), "unreachable", "no node responds"],
    ])) {
      const fail = () => Promise.reject(failure);
      const failingEvents = async function* () {
        yield await fail();
      };
      const failingLater = async function* () {
        yield { type: "TEXT_MESSAGE_START", messageId: "m" };
        await fail();
      };
      for (const agent of [fail, failingEvents, failingLater]) {
        const run = await log.record(agent);
        const { status, error } = await run.done;
        assert.equal(status, "failed");
        assert.equal(error, failure);
        const events = await eventsOf(run.runId);
        assert.deepEqual(events.at(-1), { type: "RUN_ERROR", message, code });
        assert.doesNotMatch(JSON.stringify([events, await log.run(run.runId)]), /hunter2/);
        const records = await fetch(`${cluster.urls[0]}/v1/runs/${run.runId}/records?consistency=linearizable`);
        assert.ok((await records.text()).includes(failure.message), "a step record has the exception");
      }
    }
  });

  it("ends a run whose source sends what no run may hold", async () => {
    const start = { type: "TEXT_MESSAGE_START", messageId: "m" };
    for (const [wrong, code] of /** @type {[any, string | undefined][]} */ ([
      [{ type: "TEXT_MESSAGE_CONTENT", messageId: "another", delta: "?" }, "invalid_event"],
      [{ type: "CUSTOM", name: "n", value: "x".repeat(17_000_000) }, "invalid_event"],
      ["text", undefined],
      [null, undefined],
      [{ type: "CUSTOM", name: "n", value: 1n }, undefined],
    ])) {
      const run = await log.record([start, wrong, start]);
      const { status, error } = await run.done;
      assert.equal(status, "failed");
      assert.equal(/** @type {any} */ (error).code, code);
      assert.deepEqual(
        (await eventsOf(run.runId)).map(({ type }) => type).filter((type) => type !== "RAW"), // a record of the exception
        ["RUN_STARTED", "TEXT_MESSAGE_START", "RUN_ERROR"],
      );
    }
  });

  it("tells how the run ended", async () => {
    const interrupt = { type: "interrupt", interrupts: [{ id: crypto.randomUUID(), reason: "approval" }] };
    for (const [end, status] of /** @type {[any, string][]} */ ([
      [{ type: "RUN_FINISHED", outcome: interrupt }, "waiting"],
      [{ type: "RUN_FINISHED", outcome: { type: "cancelled" } }, "cancelled"],
      [{ type: "RUN_ERROR", message: "no" }, "failed"],
    ])) {
      const run = await log.record([end]);
      assert.equal((await run.done).status, status);
      assert.equal((await log.run(run.runId))?.status, status);
    }
  });

  it("is completed also if a renewal learns of the end before the last append has its response", async () => {
    let renewals = 0;
    const slow = runlog(cluster.urls, {
      leaseMs: 1000,
      fetch: async (url, init) => {
        const response = await fetch(url, init);
        if (init?.method === "PUT") renewals++;
        const before = renewals;
        if (String(init?.body).includes("RUN_FINISHED"))
          await until("three renewals", () => renewals >= before + 3 || init?.signal?.aborted);
        init?.signal?.throwIfAborted();
        return response;
      },
    });
    assert.equal((await (await slow.record([])).done).status, "completed");
  });

  it("stops when somebody cancels the run, also if the agent does not listen", async () => {
    for (const listens of [true, false]) {
      const run = await log.record(({ signal }) => silent(listens ? signal : undefined));
      await until("the message begins", async () => ((await log.run(run.runId))?.tail ?? 0) > 1);
      await log.cancel(run.runId, { reason: "enough" });
      const { status, tail } = await run.done;
      assert.equal(status, "cancelled");
      assert.equal(/** @type {RunlogError} */ (run.signal.reason).code, "cancelled");
      const events = await eventsOf(run.runId);
      assert.equal(events.length, tail);
      assert.deepEqual(
        events.slice(-2).map(({ type }) => type),
        ["TEXT_MESSAGE_END", "RUN_FINISHED"],
      );
      await log.cancel(run.runId); // changes nothing
    }
  });

  it("gives a run up, and another host continues after its last event", async () => {
    const stop = new AbortController();
    const run = await log.record(({ signal }) => silent(signal), { signal: stop.signal });
    await until("the message begins", async () => ((await log.run(run.runId))?.tail ?? 0) > 1);
    stop.abort();
    assert.deepEqual(await run.done, { status: "released", tail: 2 });

    const next = await runlog(cluster.urls).record(
      ({ tail, takenOver, epoch }) => {
        assert.deepEqual([tail, takenOver, epoch], [2, true, 2]);
        return [{ type: "TEXT_MESSAGE_END", messageId: "m" }];
      },
      { runId: run.runId, onTakeover: "continue" },
    );
    assert.deepEqual(await next.done, { status: "completed", tail: 4 });
  });

  it("close ends a run at once that nobody may take over", async () => {
    const other = runlog(cluster.urls, { takeoverMs: 0 });
    const run = await other.record(({ signal }) => silent(signal));
    await until("the message begins", async () => ((await log.run(run.runId))?.tail ?? 0) > 1);
    await other.close();
    assert.equal((await run.done).status, "released");
    assert.equal((await eventsOf(run.runId)).at(-1)?.code, "host_lost");
  });

  it("stops writing when another host has taken the run", async () => {
    const run = await log.record(() => silent(undefined), { leaseMs: 1000 });
    const { epoch } = run;
    await until("the message begins", async () => ((await log.run(run.runId))?.tail ?? 0) > 1);
    const taken = await fetch(`${cluster.urls[1]}/v1/runs/${run.runId}/lease`, {
      method: "POST",
      body: JSON.stringify({ holder: "thief", steal: true, ifEpoch: epoch }),
    });
    assert.equal(taken.status, 200);
    const { status, error } = await run.done;
    assert.deepEqual([status, /** @type {any} */ (error).code], ["fenced", "fenced"]);
    assert.equal((await log.run(run.runId))?.tail, 2);
  });

  it("rejects if it cannot have the run", async () => {
    const code = (/** @type {string} */ code) => (/** @type {unknown} */ e) =>
      e instanceof RunlogError && e.code === code && e.status === 409;
    const stop = new AbortController();
    const run = await log.record(({ signal }) => silent(signal), { threadId: "busy", signal: stop.signal });
    const { runId } = run;
    await assert.rejects(runlog(cluster.urls).record([], { runId }), code("lease_held"));
    await assert.rejects(log.record([], { runId }), code("lease_held"));
    await assert.rejects(log.record([], { runId, threadId: "another" }), code("lease_held"));
    await assert.rejects(runlog(cluster.urls).record([], { runId, threadId: "another" }), code("run_exists"));
    await assert.rejects(log.record([], { threadId: "busy", onBusy: "reject" }), code("thread_busy"));

    const next = runlog(cluster.urls).record([], { runId, waitMs: 30_000, onTakeover: "continue" });
    await until("the message is open", async () => (await log.run(runId))?.tail === 2);
    await sleep(50); // so that it probably waits
    stop.abort();
    assert.equal((await (await next).done).status, "completed");
    assert.deepEqual(
      (await eventsOf(runId)).slice(-2).map(({ type }) => type),
      ["TEXT_MESSAGE_END", "RUN_FINISHED"],
    );
    await assert.rejects(log.record([], { runId }), code("run_ended"));
    await assert.rejects(
      runlog("http://127.0.0.1:1", {
        fetch: async () => {
          throw new TypeError("refused");
        },
      }).record([], { signal: AbortSignal.timeout(300) }),
      { name: "TimeoutError" },
    );
  });
});

describe("record with a decision", () => {
  const notice = { type: "CUSTOM", name: "n", value: 1 };

  /**
   * Interrupts a dry run, and returns the options of a run that resumes it.
   * @param {{ timeoutMs?: number }} [options] of the interrupted run
   */
  async function resuming(options) {
    const threadId = crypto.randomUUID();
    const { runId } = await log.ask({}, { threadId, metadata: { dryRun: true, by: "asker" }, ...options });
    const asking = await log.record((run) => run.interrupt("i", { expects: "approval" }), { runId });
    assert.equal((await asking.done).status, "waiting");
    const metadata = { "runlog.askedBy": runId };
    const resume = [{ interruptId: "i", status: "resolved", payload: { approved: true }, metadata }];
    return { threadId, parentRunId: runId, input: { resume } };
  }

  it("gives the inherited metadata to an agent with steps", async () => {
    const options = { ...(await resuming()), metadata: { by: "approver" } };
    const run = await log.record(({ step, metadata, takenOver }) => step("s", () => [metadata, takenOver]), options);
    assert.deepEqual((await run.done).result, [{ dryRun: true, by: "approver" }, false]);
  });

  for (const onTakeover of /** @type {const} */ (["replay", "continue"])) {
    it(`gives it to an agent that returns events, also after a takeover with "${onTakeover}"`, async () => {
      const { threadId, parentRunId, input } = await resuming();
      const stop = new AbortController();
      /** @type {unknown[]} */
      const seen = [];
      const agent = async function* (/** @type {import("../index.js").RecordContext} */ run) {
        seen.push([run.metadata.dryRun, run.takenOver, run.tail]);
        const events = [{ type: "RUN_STARTED", parentRunId }, notice];
        yield* events.slice(onTakeover === "continue" ? run.tail : 0);
        if (!run.takenOver) await new Promise((done) => run.signal.addEventListener("abort", done));
      };
      const { runId, done } = await log.record(agent, { threadId, input, onTakeover, signal: stop.signal });
      await until("the notice is stored", async () => (await log.run(runId))?.tail === 2);
      stop.abort();
      assert.deepEqual(await done, { status: "released", tail: 2 });

      const next = await runlog(cluster.urls).record(agent, { runId, onTakeover });
      assert.deepEqual(await next.done, { status: "completed", tail: 3 });
      assert.deepEqual(seen, [
        [true, false, 0],
        [true, true, 2],
      ]);
      assert.deepEqual((await eventsOf(runId)).slice(0, 2), [{ type: "RUN_STARTED", threadId, runId, input }, notice]);
    });
  }

  it("stops at the inherited timeout, also before the first step or event", async () => {
    const signal = AbortSignal.timeout(20_000); // releases a run that has no timeout
    const run = await log.record(() => new Promise(() => {}), { ...(await resuming({ timeoutMs: 2000 })), signal });
    const { status, error } = await run.done;
    assert.deepEqual([status, /** @type {any} */ (error)?.code], ["failed", "run_timeout"]);
  });

  it("does not call the agent if the cluster rejects the decision", async (t) => {
    const options = await resuming();
    assert.equal((await (await log.record(() => {}, options)).done).status, "completed");
    const agent = t.mock.fn();
    const { status, error } = await (await log.record(agent, options)).done;
    assert.deepEqual([status, /** @type {any} */ (error).code], ["failed", "interrupt_not_pending"]);
    assert.equal(agent.mock.callCount(), 0);
  });

  it("fails the run if it approves a call of another branch", async (t) => {
    const threadId = crypto.randomUUID();
    const first = await log.record([], { threadId });
    await first.done;
    const asking = await log.record(
      async (run) => {
        await run.step("model", (step) => step.toolCall("c", "pay", {}));
        run.interrupt("i", { expects: "approval", toolCallId: "c" });
      },
      { threadId },
    );
    assert.equal((await asking.done).status, "waiting");
    await (
      await log.record([], { threadId, parentRunId: first.runId })
    ).done;

    const agent = t.mock.fn();
    const resume = [{ interruptId: "i", status: "resolved", payload: { approved: true } }];
    const { status, error } = await (await log.record(agent, { threadId, input: { resume } })).done;
    assert.deepEqual([status, /** @type {any} */ (error).code], ["failed", "interrupt_outdated"]);
    assert.equal(agent.mock.callCount(), 0);
  });
});

describe("tail", () => {
  it("starts after an offset, and ends where it should", async () => {
    const run = await log.record(({ runId }) => turns({ runId }));
    const { tail } = await run.done;
    const all = await eventsOf(run.runId);
    for (const after of [-1, 0, 5, tail - 2, tail - 1]) {
      for (const live of [true, false])
        assert.deepEqual(await eventsOf(run.runId, { after, live }), all.slice(after + 1));
    }
    await assert.rejects(eventsOf("no-such-run"), { code: "run_not_found", status: 404 });
    assert.equal(await log.run("no-such-run"), null);
  });

  it("throws the reason of its signal", async () => {
    const stop = new AbortController();
    const run = await log.record(({ signal }) => silent(signal), { leaseMs: 1000 }); // a renewal notices the cancel
    const reading = (async () => {
      for await (const { offset } of log.tail(run.runId, { signal: stop.signal }))
        if (offset === 1) stop.abort(new Error("enough"));
    })();
    await assert.rejects(reading, /enough/);
    await log.cancel(run.runId, { withinMs: 0 });
    assert.equal((await run.done).status, "cancelled");
  });

  it("continues after broken connections, through any node", async () => {
    const run = await log.record(({ runId }) => turns({ runId, cut: 1, words: 200 }));
    await run.done;
    let streams = 0;
    /** @type {string[]} */
    const retried = [];
    const broken = runlog(cluster.urls, {
      onRetry: ({ code }) => retried.push(code),
      fetch: async (...request) => {
        if (++streams % 3 === 0) throw new TypeError("refused");
        const response = await fetch(...request);
        let bytes = 3000; // of each response
        const cut = new TransformStream({
          transform(chunk, controller) {
            controller.enqueue(chunk.subarray(0, bytes));
            if ((bytes -= chunk.length) < 0) controller.error(new Error("broken"));
          },
        });
        return new Response(response.body?.pipeThrough(cut), response);
      },
    });
    const read = [];
    for await (const { event } of broken.tail(run.runId)) read.push(event);
    assert.deepEqual(read, await eventsOf(run.runId));
    assert.ok(streams > 3 && retried.includes("unreachable"));
  });
});

describe("runlog", () => {
  it("names a wrong address", () => {
    for (const wrong of ["", "127.0.0.1:4437", "localhost:4437", "ftp://host", "http://user:secret@host", []]) {
      assert.throws(() => runlog(wrong), TypeError);
    }
    assert.throws(() => runlog(/** @type {any} */ (undefined)), /give the address/);
  });

  it("explains a response that is not from runlog", async () => {
    const proxy = runlog("http://proxy.test/base/", {
      headers: async () => ({ Authorization: "Bearer t" }),
      fetch: async (url, init) => {
        assert.equal(String(url), "http://proxy.test/base/v1/access");
        assert.equal(/** @type {any} */ (init).headers.Authorization, "Bearer t");
        return new Response("<h1>Not here</h1>", { status: 404 });
      },
    });
    await assert.rejects(proxy.run("r"), {
      code: "unreachable",
      status: 404,
      message: /not from a runlog node.*Not here/,
    });
  });
});

describe("access", () => {
  it("sends the credential, and asks for a new one when it has expired", async () => {
    /** @type {(string | null)[]} */
    const sent = [];
    /** @type {typeof fetch} */
    const node = async (_, init) => {
      const credential = new Headers(init?.headers).get("Authorization");
      sent.push(credential);
      if (credential === "Bearer 2") return Response.json({ runId: "r" });
      return refusal(401, "unauthenticated", "expired");
    };
    let asked = 0;
    const renewing = checkedClient("http://node", { fetch: node, access: async () => String(++asked) });
    assert.deepEqual(await Promise.all([renewing.run("r"), renewing.run("r")]), [{ runId: "r" }, { runId: "r" }]);
    assert.deepEqual([sent, asked], [["Bearer 1", "Bearer 1", "Bearer 2", "Bearer 2"], 2]);
    await assert.rejects(runlog("http://node", { fetch: node, access: "key" }).run("r"), { code: "unauthenticated" });
    await assert.rejects(runlog("http://node", { fetch: node, access: () => "old" }).run("r"), {
      code: "unauthenticated",
    });
  });
});
