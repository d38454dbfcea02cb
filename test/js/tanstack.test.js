import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { resumeServerSentEventsResponse, toServerSentEventsResponse } from "@tanstack/ai";
import { runlog } from "@runlog/client";
import { runlogPersistence } from "@runlog/client/tanstack";
import { startCluster, until } from "../../js/tests/stage.js";
import { answer, ask } from "./model.js";

/** @type {Awaited<ReturnType<typeof startCluster>>} */
let cluster;
/** @type {import("@runlog/client/tanstack").RunlogPersistence} */
let store;
const alive = setInterval(() => {}, 1000);
before(async () => {
  cluster = await startCluster();
  store = persistence();
});
after(async () => {
  clearInterval(alive);
  await cluster.stop();
});

/** For the cluster, this is a separate process. */
const persistence = (/** @type {import("@runlog/client").Options} */ options = {}) =>
  runlogPersistence(cluster.urls, options);

/**
 * drive writes a chat like a host that takes over a run.
 * @param {ReturnType<typeof persistence>} host
 * @param {string} runId
 */
const driver = (host, runId) => ({
  request: new Request(`http://app/chat?runId=${runId}`),
  runs: /** @type {any} */ (host.stores.runs),
  locks: host.locks,
  /** @type {any} */
  claim: (/** @type {any} */ { locks }, /** @type {any} */ work) =>
    locks.withLock(`run-driver:${runId}`, async (/** @type {AbortSignal} */ signal) => {
      if ((await host.stores.runs.get(runId)).status !== "running") throw new Error("there is nothing to drive");
      return work({ signal });
    }),
  drive: (/** @type {any} */ { threadId, signal }) => ask(host, { runId, threadId, signal }),
  async pipe(/** @type {AsyncIterable<any>} */ chunks) {
    const log = host.durability(runId, { attach: true });
    assert.deepEqual(await log.snapshot(), []);
    for await (const chunk of chunks) await log.append([chunk]);
    await log.close();
  },
});

/** @param {Response} response */
async function chunksOf(response) {
  const text = await response.text();
  return [...text.matchAll(/^data: (\{.*)$/gm)].map(([, json]) => JSON.parse(json));
}

/** @param {any[]} chunks */
const textOf = (chunks) =>
  chunks
    .filter(({ type }) => type === "TEXT_MESSAGE_CONTENT")
    .map(({ delta }) => delta)
    .join("");
const whole = "Let me see." + answer.join("");

describe("chats", () => {
  it("a chat is one run, and a second frontend reads all of it", async () => {
    const runId = "chat";
    const threadId = "thread-chat";
    const request = new Request("http://app/chat", { headers: { "X-Run-Id": runId } });
    const first = chunksOf(
      toServerSentEventsResponse(ask(store, { runId, threadId }), {
        durability: { adapter: store.durability(request) },
      }),
    );
    const second = chunksOf(
      await resumeServerSentEventsResponse({
        adapter: persistence().durability(new Request(`http://app/chat?runId=${runId}&offset=-1`)),
      }),
    );
    assert.equal(textOf(await first), whole);
    assert.equal(textOf(await second), whole);
    assert.deepEqual(
      (await second).map(({ type }) => type).filter((type) => /^RUN_/.test(type)),
      ["RUN_STARTED", "RUN_FINISHED"],
    );
    assert.equal((await store.log.run(runId))?.status, "completed");
    const record = await store.stores.runs.get(runId);
    assert.deepEqual(
      [record.status, record.threadId, await store.stores.runs.findActiveRun(threadId)],
      ["completed", threadId, null],
    );
  });

  it("a run has the usage of all calls of the model", async () => {
    const written = store.durability("usage-written");
    for await (const chunk of ask(store, { runId: "usage-written", threadId: "usage" })) await written.append([chunk]);
    await written.close();
    await (
      await store.log.record(({ runId, threadId }) => ask(store, { runId, threadId }), { runId: "usage-recorded" })
    ).done;
    for (const runId of ["usage-written", "usage-recorded"]) {
      let usage;
      for await (const { event } of store.log.tail(runId)) ({ usage } = event);
      assert.deepEqual(
        usage,
        [{ provider: "scripted", model: "script", inputTokens: 20, outputTokens: 6, totalTokens: 26 }],
        runId,
      );
    }
  });

  it("after a takeover at any point, the saved transcript is the undisturbed one", async () => {
    const comparable = (/** @type {any[]} */ messages, /** @type {string} */ runId) =>
      JSON.parse(
        JSON.stringify(messages.map((message) => ({ ...message, createdAt: undefined }))).replaceAll(runId, "run"),
      );
    const wanted = comparable(await store.stores.messages.loadThread("thread-chat"), "chat");
    assert.equal(wanted.length, 4);
    await Promise.all(
      Array.from({ length: 18 }, async (_, place) => {
        const runId = `place-${place}`;
        const threadId = `thread-${runId}`;
        const dying = persistence({ leaseMs: 600_000, takeoverMs: 600_000 });
        let steps = 0;
        const died = new Promise((done) => {
          const step = () => (steps++ < place ? undefined : new Promise(() => done(undefined)));
          const response = toServerSentEventsResponse(ask(dying, { runId, threadId, step }), {
            durability: { adapter: dying.durability(runId), batch: 1 },
          });
          chunksOf(response).then(done, done);
        });
        await died;
        await until("the record exists", () => store.stores.runs.get(runId));
        // The transport lags behind the model. If it began to write after `close`, it would acquire the run again.
        await until("the transport writes", async () => place === 0 || (await store.log.run(runId))?.tail);
        await dying.close();

        const next = persistence();
        const adapter = next.durability(new Request(`http://app/chat?runId=${runId}&offset=-1`));
        const response = await resumeServerSentEventsResponse({ adapter, driver: driver(next, runId) });
        assert.equal(textOf(await chunksOf(response)), whole, `place ${place}`);
        assert.deepEqual(comparable(await store.stores.messages.loadThread(threadId), runId), wanted, `place ${place}`);
        await until("the run is completed", async () => (await store.stores.runs.get(runId)).status === "completed");
      }),
    );
  });

  it("a frontend that reconnects starts no second host while the first one is alive", async () => {
    const runId = "alive";
    const threadId = "thread-alive";
    /** @type {(value: unknown) => void} */
    let proceed = () => {};
    const gate = new Promise((done) => (proceed = done));
    let steps = 0;
    const first = chunksOf(
      toServerSentEventsResponse(ask(store, { runId, threadId, step: () => (++steps > 5 ? gate : undefined) }), {
        durability: { adapter: store.durability(runId), batch: 1 },
      }),
    );
    await until("the chat begins", async () => ((await store.log.run(runId))?.tail ?? 0) > 2);
    let driven = 0;
    const pages = await Promise.all(
      [store, persistence()].map((host) => {
        const drive = driver(host, runId);
        return resumeServerSentEventsResponse({
          adapter: host.durability(runId, { offset: "-1" }),
          driver: { ...drive, drive: (/** @type {any} */ run) => (driven++, drive.drive(run)) },
        });
      }),
    );
    setTimeout(proceed, 500);
    for (const page of [first, ...pages.map(chunksOf)]) assert.equal(textOf(await page), whole);
    assert.equal(driven, 0);
  });

  it("a stopped chat is cancelled, and a failed one has its error", async () => {
    const log = store.durability("stopped");
    await log.append([
      { type: "RUN_STARTED", runId: "stopped", threadId: "t" },
      { type: "TEXT_MESSAGE_START", messageId: "m" },
    ]);
    await log.close();
    await until("the run has ended", async () => (await store.log.run("stopped"))?.status === "cancelled");

    const failing = ask(store, {
      runId: "failing",
      threadId: "thread-failing",
      step: () => {
        throw new Error("the model is gone");
      },
    });
    await chunksOf(toServerSentEventsResponse(failing, { durability: { adapter: store.durability("failing") } }));
    assert.equal((await store.log.run("failing"))?.status, "failed");
  });

  it("each chunk has an offset of its own, from which reading continues", async () => {
    const log = store.durability("offsets");
    const text = (/** @type {string} */ delta) => ({ type: "TEXT_MESSAGE_CONTENT", messageId: "m", delta });
    const notice = { type: "CUSTOM", name: "accepted", value: {} };
    const chunks = [
      notice,
      { type: "RUN_STARTED", threadId: "t" },
      { type: "TEXT_MESSAGE_START", messageId: "m" },
      text("a"),
      text("b"),
      { type: "TEXT_MESSAGE_END", messageId: "m" },
      { type: "RUN_FINISHED" },
      { type: "CUSTOM", name: "between", value: 1 },
      { type: "RUN_STARTED" },
      { type: "RUN_FINISHED" },
    ];
    const offsets = [
      ...(await log.append(chunks.slice(0, 1))),
      ...(await log.append(chunks.slice(1, 5))),
      ...(await log.append(chunks.slice(5))),
    ];
    await log.close();
    assert.equal(new Set(offsets).size, chunks.length);
    for (const [i, offset] of offsets.entries()) {
      const rest = [];
      for await (const { chunk } of log.read(offset)) rest.push(chunk);
      const wanted = i === 0 ? 8 : [0, 6, 5, 4, 3, 2, 2, 1, 1, 1][i];
      if (i > 1) assert.equal(rest.length, wanted, `after chunk ${i}`);
    }
    assert.equal((await log.snapshot()).length, 8);
  });
});

describe("stores", () => {
  it("keep any JSON, up to 16 MB, on every node", async () => {
    const other = persistence();
    const thread = 'thread "1"/ä:%';
    assert.deepEqual(await store.stores.messages.loadThread(thread), []);
    const messages = [
      { role: "user", content: "\ud83d half" },
      { role: "assistant", content: null, extra: { deep: [1.5, null, { "": "" }] } },
    ];
    await store.stores.messages.saveThread(thread, messages);
    assert.deepEqual(await other.stores.messages.loadThread(thread), messages);
    const large = [
      ...messages,
      ...Array.from({ length: 15 }, (_, i) => ({ role: "user", content: String(i % 10).repeat(1_060_000) })),
    ];
    await store.stores.messages.saveThread(thread, large);
    assert.deepEqual(await other.stores.messages.loadThread(thread), large);
    await other.stores.messages.saveThread(thread, large.slice(0, 3));
    await other.stores.messages.saveThread(thread, []);
    assert.deepEqual(await store.stores.messages.loadThread(thread), []);

    for (const value of [0, "", false, [], { a: [null] }, "x".repeat(100_000)]) {
      await store.stores.metadata.set("a:b", "c", value);
      assert.deepEqual(await other.stores.metadata.get("a:b", "c"), value);
    }
    assert.equal(await store.stores.metadata.get("a", "b:c"), null);
    await other.stores.metadata.delete("a:b", "c");
    await other.stores.metadata.delete("a:b", "c");
    assert.equal(await store.stores.metadata.get("a:b", "c"), null);
  });

  it("saves of several hosts replace each other as a whole", async () => {
    const saves = Array.from({ length: 8 }, (_, host) =>
      Array.from({ length: 1 + host }, (_, i) => ({ role: "user", content: i < 2 ? "same" : `${host}.${i}` })),
    );
    await Promise.all(saves.map((messages) => persistence().stores.messages.saveThread("contested", messages)));
    const saved = await store.stores.messages.loadThread("contested");
    assert.ok(saves.some((messages) => JSON.stringify(messages) === JSON.stringify(saved)));
  });

  it("interrupts are created once and settled", async () => {
    const { interrupts } = store.stores;
    const record = (/** @type {number} */ n, runId = "asking") => ({
      interruptId: `question-${n}`,
      runId,
      threadId: "asks",
      requestedAt: 10 - n,
      payload: { n },
    });
    for (const n of [1, 2, 3]) await interrupts.create(record(n, n === 3 ? "another" : undefined));
    await interrupts.resolve("question-1", { ok: true });
    await interrupts.create(record(1));
    await interrupts.cancel("question-2");
    await interrupts.resolve("unknown");
    const ids = (/** @type {any[]} */ list) => list.map(({ interruptId }) => interruptId);
    assert.deepEqual(ids(await interrupts.list("asks")), ["question-3", "question-2", "question-1"]);
    assert.deepEqual(ids(await interrupts.listPending("asks")), ["question-3"]);
    assert.deepEqual(ids(await interrupts.listByRun("asking")), ["question-2", "question-1"]);
    assert.deepEqual(await interrupts.listPendingByRun("asking"), []);
    const { resolvedAt, ...first } = await interrupts.get("question-1");
    assert.deepEqual(
      [typeof resolvedAt, first],
      ["number", { ...record(1), status: "resolved", response: { ok: true } }],
    );
    assert.equal(await interrupts.get("unknown"), null);
  });

  it("a record of a run has each field as it was written", async () => {
    const { runs } = store.stores;
    const created = await runs.createOrResume({ runId: "record", threadId: "records", startedAt: 5 });
    assert.deepEqual(created, { runId: "record", threadId: "records", startedAt: 5, status: "running" });
    assert.deepEqual(
      await persistence().stores.runs.createOrResume({
        runId: "record",
        threadId: "x",
        startedAt: 9,
        status: "failed",
      }),
      created,
    );
    const fields = {
      sandboxKey: "s",
      detachedSince: 100,
      driverEpoch: 2,
      cancelRequested: false,
      usage: { totalTokens: 3, details: { a: null } },
    };
    await runs.update("record", fields);
    assert.deepEqual(await runs.get("record"), { ...created, ...fields });
    assert.deepEqual(
      (await runs.listReclaimable({ now: 200, ttlMs: 100 })).map(({ runId }) => runId),
      ["record"],
    );
    assert.deepEqual(await runs.listReclaimable({ now: 199, ttlMs: 100 }), []);
    await runs.update("record", { usage: { totalTokens: 4 }, detachedSince: undefined, sandboxKey: undefined });
    assert.deepEqual(await runs.get("record"), {
      ...created,
      driverEpoch: 2,
      cancelRequested: false,
      usage: { totalTokens: 4 },
    });

    await runs.createOrResume({ runId: "later", threadId: "records", startedAt: 7, parentRunId: "record" });
    assert.equal((await runs.findActiveRun("records")).runId, "later");
    assert.deepEqual(
      (await runs.listByParentRun("record")).map(({ runId }) => runId),
      ["later"],
    );
    await runs.update("later", { status: "completed", finishedAt: 8 });
    assert.equal((await runs.findActiveRun("records")).runId, "record");
    await runs.update("later", { status: "failed", error: { message: "boom", code: "c" } });
    assert.deepEqual((await runs.get("later")).error, { message: "boom", code: "c" });
    await runs.update("absent", { status: "failed" });
    assert.equal(await runs.get("absent"), null);
    assert.equal((await store.log.run("later"))?.ended, true);
  });

  it("the log says how a run ended, and a host without the lease ends nothing", async () => {
    const other = persistence();
    await store.stores.runs.createOrResume({ runId: "mine", threadId: "ends", startedAt: 1 });
    await other.stores.runs.update("mine", { status: "failed", driverEpoch: 7 });
    const { status, driverEpoch } = await store.stores.runs.get("mine");
    assert.deepEqual([status, driverEpoch], ["running", 7]);
    await other.stores.runs.update("mine", { cancelRequested: true });
    assert.equal((await store.log.run("mine"))?.cancelRequested, true);

    const run = await store.log.record([], { runId: "ended" });
    await run.done;
    await store.stores.runs.createOrResume({ runId: "ended", threadId: "ended", startedAt: 1 });
    await store.stores.runs.update("ended", { status: "failed" });
    assert.equal((await store.stores.runs.get("ended")).status, "completed");
  });

  it("a thread has what a lost host has said", async () => {
    await store.stores.messages.saveThread("cut", [{ role: "user", content: "Go on." }]);
    const host = persistence({ takeoverMs: 0 });
    const log = host.durability("cut-run");
    await log.append([
      { type: "RUN_STARTED", threadId: "cut" },
      { type: "TEXT_MESSAGE_START", messageId: "m" },
      { type: "TEXT_MESSAGE_CONTENT", messageId: "m", delta: "I was say" },
    ]);
    await host.close();
    await until("the run is lost", async () => (await store.log.run("cut-run"))?.status === "lost");
    assert.deepEqual(await store.stores.messages.loadThread("cut"), [
      { role: "user", content: "Go on." },
      { id: "m", role: "assistant", content: "I was say" },
    ]);
  });

  it("a thread has the calls of a stopped reply once, with JSON as their arguments, also if the model uses its ids again", async () => {
    const callOf = (/** @type {string} */ name, /** @type {string} */ args) => ({
      id: "call_0",
      type: "function",
      function: { name, arguments: args },
    });
    const turn = (/** @type {string} */ name) => [
      { role: "assistant", content: null, toolCalls: [callOf(name, "{}")] },
      { id: "call_0-result", role: "tool", toolCallId: "call_0", content: "ok" },
    ];
    const events = (/** @type {string} */ toolCallName, /** @type {string} */ delta) => [
      { type: "TOOL_CALL_START", toolCallId: "call_0", toolCallName },
      { type: "TOOL_CALL_ARGS", toolCallId: "call_0", delta },
      { type: "TOOL_CALL_END", toolCallId: "call_0" },
      { type: "TOOL_CALL_RESULT", messageId: "call_0-result", toolCallId: "call_0", content: "ok" },
    ];
    const before = [{ role: "user", content: "Mail." }, ...turn("mail"), { role: "user", content: "Again." }];
    for (const saved of [[], turn("mail").slice(0, 1), turn("mail")]) {
      const threadId = `again-${saved.length}`;
      const log = store.durability(threadId);
      await store.stores.messages.saveThread(threadId, [...before, ...saved]);
      await log.append([
        { type: "RUN_STARTED", threadId },
        ...events("mail", "{}"),
        ...events("mail", "{}"),
        ...events("write", '{"text":"Dear').slice(0, 2),
      ]);
      await log.close();
      await until("the end", async () => (await store.log.run(threadId))?.ended);
      const added = (await store.stores.messages.loadThread(threadId)).slice(before.length);
      assert.deepEqual(
        added.map(({ toolCalls, content }) => toolCalls?.[0].function.arguments ?? content),
        [
          "{}",
          "ok",
          "{}",
          "ok",
          JSON.stringify({ incomplete: '{"text":"Dear' }),
          '{"status":"interrupted","reason":"cancelled"}',
        ],
      );
      for (const at of [0, 2, 4]) assert.equal(added[at + 1].toolCallId, added[at].toolCalls[0].id);
    }
  });

  it("a key without the permission to delete removes a value of the metadata", async (t) => {
    const secure = await startCluster({ secure: true, single: true });
    t.after(() => secure.stop());
    const { metadata } = runlogPersistence(secure.urls, {
      fetch: secure.fetch,
      tenant: "acme",
      access: secure.key("--tenant", "acme", "--may", "read,write,create"),
    }).stores;
    await metadata.delete("drafts", "chat");
    await metadata.set("drafts", "chat", "Dear");
    await metadata.delete("drafts", "chat");
    assert.equal(await metadata.get("drafts", "chat"), null);
  });

  it("a stopped reply does not come back after the user has removed it", async () => {
    const { messages } = store.stores;
    const question = { role: "user", content: "Go on." };
    const next = { role: "user", content: "Something else." };
    const half = { id: "m", role: "assistant", content: "I was say" };
    /** @param {string} threadId */
    const begin = async (threadId) => {
      await messages.saveThread(threadId, [question]);
      const log = store.durability(`${threadId}-run`);
      await log.append([
        { type: "RUN_STARTED", threadId },
        { type: "TEXT_MESSAGE_START", messageId: "m" },
        { type: "TEXT_MESSAGE_CONTENT", messageId: "m", delta: half.content },
      ]);
      return async () => {
        await log.close();
        await until("the end", async () => (await store.log.run(`${threadId}-run`))?.ended);
      };
    };
    for (const [i, saved] of [[], [question], [question, next], [question, half, next]].entries()) {
      await (
        await begin(`stopped-${i}`)
      )();
      assert.deepEqual(await messages.loadThread(`stopped-${i}`), [question, half]);
      await messages.saveThread(`stopped-${i}`, saved);
      assert.deepEqual(await persistence().stores.messages.loadThread(`stopped-${i}`), saved);
    }

    const stop = await begin("cleared early");
    await messages.saveThread("cleared early", []);
    await persistence().stores.messages.saveThread("cleared early", [next]);
    await stop();
    assert.deepEqual(await messages.loadThread("cleared early"), [next]);
  });

  it("leave nothing in the lists of runs and threads", async () => {
    const { runs } = await (await fetch(`${cluster.urls[0]}/v1/runs?limit=1000`)).json();
    const { threads } = await (await fetch(`${cluster.urls[0]}/v1/threads?limit=1000`)).json();
    for (const { runId, threadId } of [...runs, ...threads])
      assert.doesNotMatch(`${runId} ${threadId}`, /tanstack|question|a:b/);
  });
});

describe("locks", () => {
  it("have one holder in the cluster", async () => {
    let inside = 0;
    let most = 0;
    let sum = 0;
    await Promise.all(
      Array.from({ length: 6 }, (_, i) =>
        (i % 2 ? store : persistence()).locks.withLock("a/lock", async (signal) => {
          most = Math.max(most, ++inside);
          await new Promise((done) => setTimeout(done, 20));
          assert.equal(signal.aborted, false);
          inside--;
          sum += i;
        }),
      ),
    );
    assert.deepEqual([most, sum], [1, 15]);
    await assert.rejects(
      store.locks.withLock("a/lock", async () => {
        throw new Error("of the work");
      }),
      /of the work/,
    );
  });

  it("do not wait for stores of the same process", async () => {
    const stores = persistence();
    const locks = persistence();
    const logs = persistence();
    await stores.stores.runs.createOrResume({ runId: "apart", threadId: "apart", startedAt: 1 });
    const result = await locks.locks.withLock("run-driver:apart", async () => {
      const log = logs.durability("apart");
      await log.append([{ type: "RUN_STARTED" }, { type: "RUN_FINISHED" }]);
      await log.close();
      return "driven";
    });
    assert.equal(result, "driven");
    assert.equal((await runlog(cluster.urls).run("apart"))?.status, "completed");
  });
});
