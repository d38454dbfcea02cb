// Parallel steps with one name and no fixed order fail only a host that must replay them.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { runlog } from "../index.js";
import { wholeRecordsOf } from "./hosts.js";
import { startCluster, until } from "./stage.js";

/**
 * @typedef {import("../index.js").RecordContext} Run
 * @typedef {(run: Run, item: string) => Promise<unknown>} Work
 * @typedef {(run: Run) => Promise<unknown>} Agent
 */

/** @type {import("./stage.js").Cluster} */
let cluster;
/** @type {import("../index.js").Runlog} */
let log;
before(async () => {
  cluster = await startCluster({ single: true });
  log = runlog(cluster.urls, { leaseMs: 600_000, takeoverMs: 600_000 });
  void log.serve((run) => run.input.item, { agent: "echo" });
});
after(async () => {
  await log.close();
  await cluster.stop();
});

/** Stands for a request outside steps. Its length is a number of turns of the event loop, which no append can match. */
async function lookup(turns = 1) {
  for (let i = 0; i < turns; i++) await setImmediate();
}

/** @type {Work} */
const invoice = (run, item) => run.step("invoice", () => item);

/** @type {(items: string[], work?: Work) => Agent} */
const afterLookups =
  (items, work = invoice) =>
  (run) =>
    Promise.all(
      ["ann", "bob"].map(async (item) => {
        await lookup(1 + items.indexOf(item));
        return work(run, item);
      }),
    );

/** @type {Agent} */
const atOnce = (run) => Promise.all(["ann", "bob"].map((item) => invoice(run, item)));

/**
 * Lets one host execute an agent up to its end, and another one replay it.
 * @param {Agent} first
 * @param {Agent} second
 */
async function replay(first, second) {
  const stop = new AbortController();
  const { runId, done } = await log.record((run) => first(run).then(() => stop.abort()), { signal: stop.signal });
  assert.equal((await done).status, "released");
  return (await log.record(second, { runId, waitMs: 30_000 })).done;
}

/** @param {{ status: string, error?: any }} ended */
function assertUnordered({ status, error }, name = "invoice") {
  assert.deepEqual([status, error?.code], ["failed", "steps_unordered"]);
  assert.match(error.message, new RegExp(`share the name ${name} .* Give each step its own name`));
}

describe("unordered steps", { concurrency: true }, () => {
  it("work on their first host, which marks the later one", async () => {
    const { runId, done } = await log.record(afterLookups(["bob", "ann"]));
    assert.deepEqual((await done).result, ["ann", "bob"]);
    const marked = (await wholeRecordsOf(cluster.urls[0], runId)).filter(({ unordered }) => unordered);
    assert.deepEqual(
      marked.map(({ begin }) => begin),
      ["invoice#2"],
    );
  });

  /** @type {Record<string, Work>} */
  const kinds = {
    steps: invoice,
    sleeps: (run) => run.sleep("invoice", 1),
    children: (run, item) => run.call("invoice", { item }, { agent: "echo" }),
  };
  for (const [kind, work] of Object.entries(kinds)) {
    it(`fail a new host before it has a result of such ${kind}, even if the agent catches that`, async () => {
      /** @type {unknown[]} */
      const got = [];
      /** @type {Work} */
      const collect = (run, item) => work(run, item).then((result) => got.push(result), String);
      assertUnordered(await replay(afterLookups(["ann", "bob"], work), afterLookups(["bob", "ann"], collect)));
      assert.deepEqual(got, []);
    });
  }

  it("fail a new host that calls them at once", async () =>
    assertUnordered(await replay(afterLookups(["bob", "ann"]), atOnce)));

  it("fail a new host that is the first to see them, because its cache is cold", async () =>
    assertUnordered(await replay(atOnce, afterLookups(["bob", "ann"]))));

  it("fail the next attempt of the step around them", async () => {
    const job = afterLookups(["ann", "bob"]);
    const { done } = await log.record((run) =>
      run.step("job", () => job(run).then(() => Promise.reject(new Error("busy"))), {
        retry: { attempts: 2, delayMs: 1 },
      }),
    );
    assertUnordered(await done, "job#1/invoice");
  });

  it("fail a retry of the run", async (t) => {
    const stop = new AbortController();
    t.after(() => stop.abort());
    /** @type {Agent} */
    const agent = async (run) => {
      await (run.runId === "retried" ? afterLookups(["bob", "ann"]) : atOnce)(run);
      await run.step("mail", () => assert.notEqual(run.runId, "retried"));
    };
    void log.serve(agent, { agent: "retry", signal: stop.signal, onEnd() {} }).catch(() => {});
    await log.ask({}, { agent: "retry", runId: "retried" });
    await endOf("retried");
    assertUnordered(await endOf((await log.retry("retried")).runId));
  });

  it("fail a run that resumes the same interrupt after a failure", async () => {
    const threadId = "approval";
    await (
      await log.record(async (run) => run.interrupt("ok"), { threadId })
    ).done;
    const input = { resume: [{ interruptId: "ok", status: "resolved", payload: true }] };
    const failing = (/** @type {Run} */ run) => afterLookups(["bob", "ann"])(run).then(() => assert.fail("down"));
    assert.equal((await (await log.record(failing, { threadId, input })).done).status, "failed");
    assertUnordered(await (await log.record(atOnce, { threadId, input })).done);
  });

  it("begin during a drain, so that the next host learns of them", async () => {
    const draining = runlog(cluster.urls, { takeoverMs: 600_000 });
    /** @type {Promise<void> | undefined} */
    let drained;
    const { runId, done } = await draining.record(async (run) => {
      const bob = until("the drain", () => drained !== undefined).then(() => invoice(run, "bob"));
      await run.step("invoice", async () => {
        drained = draining.drain();
        await bob;
      });
      await run.step("mail", () => {});
    });
    assert.equal((await done).status, "released");
    await drained;
    assertUnordered(await (await log.record(atOnce, { runId, waitMs: 30_000 })).done);
  });

  it("are reported by check", async () => {
    const stop = new AbortController();
    const job = afterLookups(["ann", "bob"]);
    const { runId, done } = await log.record((run) => job(run).then(() => stop.abort()), { signal: stop.signal });
    await done;
    const { diverged } = await log.check(job, { prefix: runId });
    assert.match(diverged[0].message, /share the name invoice/);
  });
});

/** @param {string} runId */
const endOf = (runId) => until(`the end of ${runId}`, async () => [await log.run(runId)].find((run) => run?.ended));

describe("a new host replays", { concurrency: true }, () => {
  /** @type {Record<string, (items: string[]) => Agent>} */
  const agents = {
    "an ordered Promise.all": () => atOnce,
    "steps with their own names": (items) => afterLookups(items, (run, item) => run.step(item, () => item)),
    "a finished step around unordered ones": (items) => (run) => run.step("job", () => afterLookups(items)(run)),
    "steps that follow from results": (items) =>
      afterLookups(items, (run, item) => run.step(item, () => {}).then(() => invoice(run, item))),
    "a loop that starts its steps with pauses": () => async (run) => {
      const invoices = [];
      for (const item of ["ann", "bob"]) {
        invoices.push(invoice(run, item));
        await lookup();
        void run.step("progress", () => {});
        await lookup();
      }
      return Promise.all(invoices);
    },
    "a loop whose rounds leave the loser of a race open": () => async (run) => {
      const round = async (/** @type {string} */ item) => {
        await lookup();
        return Promise.race([invoice(run, item), run.sleep("deadline", 600_000)]);
      };
      return [await round("ann"), await round("bob")];
    },
  };
  for (const [name, agentOf] of Object.entries(agents)) {
    it(name, async () => {
      const { result, error } = await replay(agentOf(["ann", "bob"]), agentOf(["bob", "ann"]));
      assert.deepEqual([result, error], [["ann", "bob"], undefined]);
    });
  }

  it("the steps of old code after run.changed", async () => {
    /** @type {(changes: boolean) => Agent} */
    const agentOf = (changes) => (run) => {
      const loaded = run.step("load ann", () => {});
      const ann = loaded.then(() => run.step("invoice", () => bob.then(() => "ann")));
      const bob = run
        .step("load bob", () => loaded)
        .then(() => changes && run.changed("tax"))
        .then(() => invoice(run, "bob"));
      return Promise.all([ann, bob]);
    };
    assert.deepEqual((await replay(agentOf(false), agentOf(true))).result, ["ann", "bob"]);
  });
});
