// `run.recall` gives a run what the earlier runs of its branch have saved.
import assert from "node:assert/strict";
import { it } from "node:test";
import { runlog } from "../index.js";
import { wholeRecordsOf } from "./hosts.js";
import { cluster, log } from "./shared-cluster.js";
import { random, until } from "./stage.js";

/** @typedef {import("../index.js").RecordContext} Run */
/** @typedef {(run: Run, leave: () => Promise<never>) => unknown} Agent `leave` releases the run */

const never = () => /** @type {Promise<never>} */ (new Promise(() => {}));

/** Returns a function that executes an agent as the next turn of one thread. */
function chat(threadId = crypto.randomUUID()) {
  /** @type {(agent: Agent, options?: { runId?: string, parentRunId?: string, input?: any, client?: typeof log }) => Promise<any>} */
  const turn = async (agent, { runId = crypto.randomUUID(), client = log, ...options } = {}) => {
    const release = new AbortController();
    const leave = () => (release.abort(), never());
    const recording = { runId, threadId, signal: release.signal, ...options };
    const { done } = await client.record((run) => agent(run, leave), recording);
    return { ...(await done), runId };
  };
  const next = async (client = log) => (await turn(saving(Array.from), { client })).result.items;
  return { turn, next, threadId };
}

/**
 * Returns an agent that changes the list, and returns the one with which it has begun.
 * @type {(change: (items: any[]) => any, options?: { partial: boolean }) => Agent}
 */
const saving = (change, options) => async (run) => {
  const { items, save } = await run.recall("chat", options);
  save(change([...items]));
  return { items };
};

/** @type {(item: unknown, options?: { partial: boolean }) => Agent} */
const adding = (item, options) => saving((items) => [...items, item], options);

/** @type {(runId: string) => Promise<unknown>} */
const deleteRun = (runId) => fetch(`${cluster.urls[0]}/v1/runs/${runId}`, { method: "DELETE" });

for (const seed of [1, 2, 3]) {
  it(`each branch has its own last save, with seed ${seed}`, async () => {
    const next = random(seed);
    const below = (/** @type {number} */ limit) => Math.floor(next() * limit);
    const values = [null, 1, true, "\ud83d", "a\nb", { b: 1, a: [2] }];
    const { turn } = chat();
    /** @type {Map<string, any[]>} */
    const lists = new Map();

    /** @type {Agent} */
    async function agent(run) {
      const { items, save } = await run.recall("chat");
      let list = items;
      for (let saves = below(4); saves > 0; saves--) {
        const choices = [...values, ...list];
        const added = Array.from({ length: below(4) }, () => choices[below(choices.length)]);
        list = list.toSpliced(below(list.length + 1), below(3), ...added);
        if (below(2)) await run.step("save", () => save(list));
        else save(list);
      }
      lists.set(run.runId, list);
      return { items };
    }

    await turn(agent);
    for (let turns = 0; turns < 20; turns++) {
      const parentRunId = [...lists.keys()].at(-1 - below(Math.min(lists.size, 3))) ?? "";
      assert.deepEqual((await turn(agent, { parentRunId })).result.items, lists.get(parentRunId));
    }
  });
}

it("stores and reads as much in a late turn as in an early one", async () => {
  /** @type {number[]} */
  const read = [];
  /** @type {typeof fetch} */
  const measuring = async (url, init) => {
    const response = await fetch(url, init);
    if (String(url).includes("/private-list")) read.push((await response.clone().text()).length);
    return response;
  };
  const { turn, next } = chat();
  const client = runlog(cluster.urls, { fetch: measuring });
  const stored = [];
  for (let number = 0; number < 40; number++) {
    const { runId } = await turn(adding(String(number).padStart(1000)), { client });
    stored.push(JSON.stringify(await wholeRecordsOf(cluster.urls[0], runId)).length);
  }
  assert.deepEqual([stored[39], read[39]], [stored[12], read[12]]);
  assert.equal((await next(runlog(cluster.urls, { fetch: measuring }))).length, 40);
  assert.ok(40_000 < read[40] && read[40] < 41_000);
});

it("keeps a save in a step only with the step's result", async () => {
  const { turn, next } = chat();
  const outcome = await turn(async (run) => {
    const { save } = await run.recall("chat");
    await run.step("good", () => save(["good"]));
    await run.step("bad", () => (save(["bad"]), assert.fail()));
  });
  assert.deepEqual([outcome.status, await next()], ["failed", ["good"]]);
});

/** @type {(work: (run: Run, leave: () => Promise<never>) => unknown) => Agent} */
const savingAtLast = (work) => async (run, leave) => {
  const { items, save } = await run.recall("chat");
  try {
    await run.step("work", () => work(run, leave));
  } finally {
    await fetch(`${cluster.urls[0]}/v1/cluster`); // a framework takes a moment to unwind
    save([...items, "last"]);
  }
};

it("saves after a Stop and after a failure", async () => {
  const { turn, next } = chat();
  const stopped = await turn(savingAtLast((run) => log.cancel(run.runId).then(never)));
  const failed = await turn(savingAtLast(() => assert.fail()));
  assert.deepEqual([stopped.status, failed.status, await next()], ["cancelled", "failed", ["last", "last"]]);
});

it("stops an agent that never ends, keeps what it has saved, and reports a later save", async (t) => {
  const { turn, next } = chat();
  let saveLate = () => {};
  const { status } = await turn(async (run) => {
    const { save } = await run.recall("chat");
    saveLate = () => save(["late"]);
    run.signal.addEventListener("abort", () => save(["stopped"]));
    await log.cancel(run.runId).then(never);
  });
  const warn = t.mock.method(console, "warn", () => {});
  saveLate();
  assert.match(warn.mock.calls[0].arguments[0], /A save after a Stop is lost/);
  assert.deepEqual([status, await next()], ["cancelled", ["stopped"]]);
});

it("saves nothing more on a host that has given the run up", async () => {
  const { turn, next } = chat();
  const { runId } = await turn(savingAtLast((_, leave) => leave()));
  await log.cancel(runId);
  await until("its end", async () => (await log.run(runId))?.ended);
  assert.deepEqual(await next(), []);
});

it("gives a new host the same list, and undoes no save", async () => {
  const { turn, next } = chat();
  /** @type {Agent} */
  async function agent(run, leave) {
    const { items, save } = await run.recall("chat");
    save([...items, "outside"]);
    await run.step("inside", () => save([...items, "inside"]));
    if (!run.takenOver) await leave();
    return { items };
  }
  await turn(adding("first"));
  const { runId } = await turn(agent);
  assert.deepEqual((await turn(agent, { runId })).result.items, ["first"]);
  assert.deepEqual(await next(), ["first", "inside"]);
});

for (const savesAtLast of [false, true]) {
  it(`undoes no save of a kept step after the same decision, ${savesAtLast ? "with" : "without"} a last save`, async () => {
    const { turn, next } = chat();
    const input = { resume: [{ interruptId: "ok", status: "resolved", payload: { approved: true } }] };
    /** @type {(mail: () => void) => Agent} */
    const paying = (mail) => async (run) => {
      const { save } = await run.recall("chat");
      let state = "failed";
      save(["paying"]);
      try {
        await run.step("order", () => run.step("pay", () => save(["paid"])));
        await run.step("mail", mail);
        state = "done";
      } finally {
        if (savesAtLast) save([state]);
      }
    };
    await turn((run) => run.step("ask", () => run.interrupt("ok", { expects: "approval" })));
    assert.equal(
      (
        await turn(
          paying(() => assert.fail()),
          { input },
        )
      ).status,
      "failed",
    );
    assert.equal((await turn(paying(Date.now), { input })).status, "completed");
    assert.deepEqual(await next(), [savesAtLast ? "done" : "paid"]);
  });
}

it("throws after a deletion, unless a partial list is accepted", async () => {
  const { turn, next } = chat();
  await turn(adding(1));
  const { runId } = await turn(adding("deleted"));
  await turn(adding(3));
  await deleteRun(runId);
  assert.equal((await turn(adding(4))).error.code, "run_deleted");
  assert.deepEqual((await turn(adding(4, { partial: true }))).result.items, [3]);
  assert.deepEqual(await next(), [3, 4]);
});

it("stores a list that is larger than an append", async () => {
  const items = [...Array.from({ length: 70 }, (_, number) => number + "x".repeat(300_000)), "y".repeat(3_000_000)];
  const { turn, next } = chat();
  await turn(async (run) => {
    const { save } = await run.recall("chat");
    await run.step("save", () => save(items));
  });
  assert.deepEqual(await next(runlog(cluster.urls)), items);
});

it("fails the run and leaves the list if a proxy refuses an item", async () => {
  /** @type {typeof fetch} */
  const proxy = async (url, init) =>
    String(init?.body).length > 1e6 ? new Response("too large", { status: 413 }) : fetch(url, init);
  const client = runlog(cluster.urls, { fetch: proxy });
  const { turn, next } = chat();
  await turn(adding(1));
  /** @param {Run} run */
  async function savesInStep(run) {
    const { save } = await run.recall("chat");
    await run.step("save", () => save(["x".repeat(2e6)]));
  }
  for (const agent of [adding("x".repeat(2e6)), savesInStep])
    assert.deepEqual([(await turn(agent, { client })).status, await next()], ["failed", [1]]);
});

it("throws for what a later run would not get back, and leaves the list", async () => {
  const nested = (/** @type {number} */ depth) => JSON.parse("[".repeat(depth) + "]".repeat(depth));
  const { turn, next } = chat();
  await turn(adding(nested(253)));
  for (const [items, error] of [
    ["text", /takes an array/],
    [[undefined], /items\[0\] is not JSON/],
    [[{ at: new Date() }], /items\[0\]\.at is not JSON/],
    [[1, { bytes: [new Uint8Array(1)] }], /items\[1\]\.bytes\.0 is not JSON/],
    [[NaN], /not JSON/],
    [["x".repeat(17 << 20)], /16 MiB/],
    [[nested(254)], /256 levels/],
  ])
    assert.match((await turn(saving(() => items))).error.message, /** @type {RegExp} */ (error));
  assert.deepEqual(await next(), [nested(253)]);
});
