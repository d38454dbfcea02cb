// Programs with a tenant, on a cluster that serves everybody and on one with access control.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { RunlogError, runlog } from "../index.js";
import { runlogPersistence } from "../tanstack.js";
import { startCluster, until } from "./stage.js";

/** @type {Awaited<ReturnType<typeof startCluster>>} */
let open;
/** @type {Awaited<ReturnType<typeof startCluster>>} */
let secure;
/** @type {string} */
let key;
const alive = setInterval(() => {}, 1000);
before(async () => {
  [open, secure] = await Promise.all([startCluster(), startCluster({ secure: true })]);
  key = secure.key("--tenant", "acme", "--may", "read,write,create");
});
after(async () => {
  clearInterval(alive);
  await Promise.all([open?.stop(), secure?.stop()]);
});

/** @param {import("../index.js").Options} options */
const trusting = (options) => runlog(secure.urls, { fetch: secure.fetch, ...options });

/**
 * @param {string} messageId
 * @param {string} delta
 */
const text = (messageId, delta) => [
  { type: "TEXT_MESSAGE_START", messageId },
  { type: "TEXT_MESSAGE_CONTENT", messageId, delta },
  { type: "TEXT_MESSAGE_END", messageId },
];

/** @param {string} content */
const question = (content) => ({ messages: [{ id: `q-${content}`, role: "user", content }] });

/** @typedef {import("../index.js").Runlog} Runlog */

/** @type {[string, () => { log: Runlog, all: Runlog, page: (thread: string) => Promise<Runlog> }][]} */
const clusters = [
  [
    "on a cluster that serves everybody",
    () => {
      const log = runlog(open.urls, { tenant: "acme" });
      return { log, all: runlog(open.urls), page: async () => runlog(open.urls, { tenant: "acme" }) };
    },
  ],
  [
    "on a cluster with access control",
    () => {
      const log = trusting({ tenant: "acme", access: key });
      const page = async (/** @type {string} */ thread) =>
        trusting({ tenant: "acme", access: await log.ticket([{ may: ["read", "create"], thread }]) });
      return { log, all: trusting({ access: secure.root }), page };
    },
  ],
];

for (const [where, clients] of clusters) {
  describe(where, () => {
    it("a search and the statistics have only the runs of the tenant, with the ids of the program", async () => {
      const { log, all, page } = clients();
      const usage = [{ model: "m", inputTokens: 3, outputTokens: 4 }];
      const since = new Date(Date.now() - 1000);
      /** @type {[Runlog, string][]} */
      const runs = [
        [log, "find-1"],
        [log, "find-2"],
        [all, "globex:find-3"],
      ];
      for (const [client, runId] of runs) {
        const events = [...text("m", `Größe & a+b=c #${runId}`), { type: "RUN_FINISHED", usage }];
        await (
          await client.record(events, { runId, threadId: runId })
        ).done;
      }
      const first = await log.search('"GRÖSSE & a+b"', { limit: 1, since, status: "completed" });
      assert.deepEqual(first.hits, [
        {
          runId: "find-2",
          threadId: "find-2",
          messageId: "m",
          role: "assistant",
          offset: 1,
          snippet: "Größe & a+b=c #find-2",
        },
      ]);
      const second = await log.search('"GRÖSSE & a+b"', { cursor: first.cursor });
      assert.deepEqual([second.hits.map(({ runId }) => runId), second.cursor], [["find-1"], undefined]);
      assert.equal((await all.search("a+b=c")).hits.length, 3);
      assert.equal((await (await page("find-1")).search("a+b=c", { threadId: "find-1" })).hits.length, 1);
      const stats = await log.stats({ prefix: "find-" });
      assert.deepEqual(
        [stats.runs.completed, stats.usage],
        [2, [{ provider: "", model: "m", inputTokens: 6, outputTokens: 8 }]],
      );
      await assert.rejects(log.search(" "), { status: 400 });
    });

    it("a program uses its own ids, and the cluster has them with the tenant", async () => {
      const { log, all } = clients();
      const run = await log.record(
        ({ runId, threadId }) => [{ type: "RUN_STARTED", parentRunId: "p" }, ...text(`${runId} ${threadId}`, "Hi")],
        { runId: "r", threadId: "t", parentRunId: "p" },
      );
      assert.deepEqual([run.runId, run.threadId, (await run.done).status], ["r", "t", "completed"]);
      for (const id of ["r", "acme:r"]) {
        const info = /** @type {any} */ (await log.run(id));
        assert.deepEqual([info.runId, info.threadId, info.parentRunId], ["r", "t", "p"]);
      }
      const seen = [];
      for await (const { event } of log.tail("r")) seen.push(event);
      assert.deepEqual(
        [seen[0].runId, seen[0].threadId, seen[0].parentRunId, seen[1].messageId],
        ["r", "t", "p", "r t"],
      );
      const thread = /** @type {any} */ (await log.thread("t"));
      assert.deepEqual([thread.threadId, thread.runs[0].runId, thread.messages[0].content], ["t", "r", "Hi"]);

      const stored = /** @type {any} */ (await all.run("acme:r"));
      assert.deepEqual([stored.runId, stored.threadId, stored.parentRunId], ["acme:r", "acme:t", "acme:p"]);
      for await (const { event } of all.tail("acme:r", { live: false }))
        if (event.runId) assert.deepEqual([event.runId, event.threadId], ["acme:r", "acme:t"]);
      assert.equal(await all.run("r"), null);
    });

    it("every id comes back as it was given", async () => {
      const { log, all } = clients();
      for (const id of ["globex:r", "acme:acme:r", "a/b", ":", "acme"]) {
        const run = await log.record([], { runId: id, threadId: id });
        assert.deepEqual([run.runId, run.threadId, (await log.run(run.runId))?.runId], [id, id, id]);
        assert.ok(await all.run(id.startsWith("acme:") ? id : `acme:${id}`));
        await run.done;
      }
      const run = await log.record([]);
      assert.equal((await all.run(`acme:${run.runId}`))?.threadId, `acme:${run.threadId}`);
      await run.done;
    });

    it("a frontend sends and reads with a ticket for its conversation only", async () => {
      const { log, page } = clients();
      const serving = log.serve(function* ({ runId, threadId, messages }) {
        yield* text(`${runId}-answer`, `${threadId}: ${messages.at(-1)?.content}`);
      });
      const browser = await page("chat");
      const [first, second] = await Promise.all(
        [1, 2].map(() => browser.ask(question("one"), { threadId: "chat", key: "once" })),
      );
      assert.deepEqual(first, second);
      assert.equal(first.threadId, "chat");
      const types = [];
      for await (const { event } of browser.tail(first.runId)) types.push(event.type);
      assert.equal(types.at(-1), "RUN_FINISHED");
      const { messages } = await browser.thread("chat");
      assert.deepEqual(
        messages.map(({ content }) => content),
        ["one", "chat: one"],
      );
      const joined = await (await browser.connect({ threadId: "chat" })).text();
      assert.match(joined, /MESSAGES_SNAPSHOT.*chat: one/);
      await log.close();
      await serving;
    });

    it("TanStack AI uses ids without a tenant", async () => {
      const { log, all } = clients();
      const { stores, locks, durability } = runlogPersistence(log);
      const runId = "run-1766400000000-x1y2z3";
      const threadId = "talk";
      const record = await stores.runs.createOrResume({ runId, threadId, startedAt: 1 });
      assert.deepEqual(record, { runId, threadId, startedAt: 1, status: "running" });
      await stores.messages.saveThread(threadId, [{ role: "user", content: "Hi" }]);
      await stores.metadata.set("n", "k", 1);
      await stores.interrupts.create({ interruptId: "i", runId, threadId, requestedAt: 1, payload: {} });
      assert.equal(await locks.withLock("l", async () => 7), 7);
      await locks.withLock(`run-driver:${runId}`, async () => {
        const adapter = durability(new Request("http://app/chat", { headers: { "X-Run-Id": runId } }));
        await adapter.append([
          { type: "RUN_STARTED", runId, threadId },
          ...text("m", "Hello"),
          { type: "RUN_FINISHED", runId, threadId },
        ]);
        await adapter.close();
      });
      const chunks = [];
      for await (const { chunk } of durability(runId).read("-1")) chunks.push(chunk);
      assert.deepEqual([chunks[0].runId, chunks[0].threadId, chunks.at(-1).runId], [runId, threadId, runId]);
      assert.deepEqual(
        (await stores.runs.listByThread(threadId)).map((run) => [run.runId, run.status]),
        [[runId, "completed"]],
      );
      assert.deepEqual(
        [await stores.messages.loadThread(threadId), await stores.metadata.get("n", "k")],
        [[{ role: "user", content: "Hi" }], 1],
      );
      assert.equal((await stores.interrupts.listPendingByRun(runId)).length, 1);
      assert.equal((await all.run(`acme:${runId}`))?.threadId, "acme:talk");
    });
  });
}

it("serve also executes runs whose id has no tenant", async () => {
  const log = runlog(open.urls, { tenant: "acme" });
  const serving = log.serve(({ runId }) => text(runId, "Hi"));
  const all = runlog(open.urls);
  // An open node generates ids without a tenant.
  const { runId } = await all.ask(question("?"), { threadId: "acme:plain" });
  await until("the answer", async () => (await all.run(runId))?.status === "completed");
  await log.close();
  await serving;
});

it("a tenant is a name, and belongs to the client", () => {
  assert.throws(() => runlog(open.urls, { tenant: "acme:user" }), /contains ":"/);
  assert.throws(() => runlogPersistence(runlog(open.urls), { tenant: "acme" }), /give the tenant to the client/);
  assert.equal(/** @type {any} */ (runlog(open.urls, { tenant: "acme:" }))._tenant.prefix, "acme:");
});

it("serve says why a credential cannot execute runs", async () => {
  const other = secure.key("--tenant", "globex", "--may", "read,write,create");
  const reader = secure.key("--tenant", "acme", "--may", "read,create");
  const expired = secure.key("--tenant", "acme", "--may", "read,write,create", "--expires", "1ms");
  /** @type {[string | undefined, string, RegExp][]} */
  const cases = [
    [undefined, "unauthenticated", /send a key or a ticket/],
    [key.slice(0, -1), "unauthenticated", /not valid|wrong form/],
    [expired, "unauthenticated", /expired/],
    [
      other,
      "forbidden",
      /does not allow write for ids that begin with acme:. It allows: read, write, create for globex:/,
    ],
    [reader, "forbidden", /does not allow write for/],
  ];
  for (const [access, code, message] of cases) {
    await assert.rejects(
      trusting({ tenant: "acme", access }).serve(() => []),
      (error) => {
        assert.ok(error instanceof RunlogError);
        assert.equal(error.code, code);
        assert.match(error.message, message);
        return true;
      },
    );
  }
});

it("a frontend continues with a new ticket, and gets each event once", async () => {
  const log = trusting({ tenant: "acme", access: key });
  let tickets = 0;
  const lifetimes = [500, 4000]; // a request fails if the ticket that replaces an expired one has expired, too
  const page = trusting({
    tenant: "acme",
    access: () => log.ticket([{ may: ["read"], thread: "long" }], { expiresInMs: lifetimes[tickets++] ?? 600_000 }),
  });
  const words = ["0", "1", "2"];
  const run = await log.record(
    async function* () {
      yield { type: "TEXT_MESSAGE_START", messageId: "m" };
      for (const [i, delta] of words.entries()) {
        await until("a new ticket", () => tickets > i);
        yield { type: "TEXT_MESSAGE_CONTENT", messageId: "m", delta };
      }
      yield { type: "TEXT_MESSAGE_END", messageId: "m" };
    },
    { runId: "long", threadId: "long" },
  );
  const read = async (/** @type {AsyncIterable<{ event: any }>} */ events) => {
    let said = "";
    for await (const { event } of events) {
      said += event.delta ?? "";
      if (event.type === "RUN_FINISHED") break;
    }
    return said;
  };
  assert.deepEqual(await Promise.all([read(page.tail("long")), read(page.follow("long"))]), [
    words.join(""),
    words.join(""),
  ]);
  await run.done;
});
