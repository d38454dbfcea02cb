import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { after, before, describe, it } from "node:test";
import { runlog } from "../index.js";
import { turns } from "./agent.js";
import { failingFetch, random, startCluster, until } from "./stage.js";

/** @type {Awaited<ReturnType<typeof startCluster>>} */
let cluster;
/** @type {import("../index.js").Runlog} */
let log;
before(async () => {
  cluster = await startCluster();
  log = runlog(cluster.urls);
});
after(() => cluster.stop());

/** @param {string} runId */
async function eventsOf(runId) {
  const events = [];
  for await (const { event } of log.tail(runId)) events.push(event);
  return events;
}

/**
 * The run as one undisturbed host writes it: deltas in one piece, because hosts may divide them differently.
 * @param {any[]} events
 */
function joined(events) {
  /** @type {any[]} */
  const result = [];
  for (const { delta, ...event } of events) {
    const last = result.at(-1);
    if (last && delta !== undefined && last.type === event.type) last.delta += delta;
    else result.push(delta === undefined ? event : { ...event, delta });
  }
  return result;
}

/** @param {string} runId */
function expected(runId) {
  const ids = { threadId: runId, runId };
  const all = [...turns({ runId })];
  return joined([
    { type: "RUN_STARTED", ...ids },
    ...all.filter(({ type }) => !/^RUN_/.test(type)),
    { ...all.at(-1), ...ids },
  ]);
}

/** @param {Record<string, unknown>} options */
async function host(options) {
  const child = spawn(
    process.execPath,
    [new URL("host.js", import.meta.url).pathname, JSON.stringify({ urls: cluster.urls, ...options })],
    { stdio: ["ignore", "pipe", "inherit"] },
  );
  await once(child.stdout, "data");
  return child;
}

describe("faults", () => {
  it("each event is in the log once, whatever requests and responses get lost", async () => {
    await Promise.all(
      Array.from({ length: 12 }, (_, i) => i + 1).map(async (seed) => {
        const next = random(seed);
        const faulty = runlog(cluster.urls, {
          fetch: failingFetch(() => (next() < 0.5 ? undefined : next() < 0.5 ? "before" : "after")),
        });
        const runId = `lost-${seed}`;
        const run = await faulty.record(
          async function* () {
            for (const event of turns({ runId, cut: 1 + (seed % 9) })) {
              if (next() < 0.1) await new Promise(setImmediate); // so that there are many appends
              yield event;
            }
          },
          { runId },
        );
        assert.equal((await run.done).status, "completed", `seed ${seed}`);
        assert.deepEqual(joined(await eventsOf(runId)), expected(runId), `seed ${seed}`);
      }),
    );
  });

  it("a run that is taken over at any point is the undisturbed run", async () => {
    const length = [...turns({ runId: "" })].length;
    await Promise.all(
      Array.from({ length }, async (_, place) => {
        const runId = `place-${place}`;
        const first = runlog(cluster.urls);
        const run = await first.record(
          async function* () {
            yield* [...turns({ runId })].slice(0, place);
            await new Promise((done) => run.signal.addEventListener("abort", done));
          },
          { runId },
        );
        if (place > 0) await until("the log has the events", async () => ((await log.run(runId))?.tail ?? 0) > 0);
        await first.close();
        const second = await runlog(cluster.urls).record(turns({ runId, cut: 1 + (place % 11) }), {
          runId,
          waitMs: 30_000, // on a busy machine, `close` can give up its release
          onTakeover: "replay",
        });
        assert.equal((await second.done).status, "completed", `place ${place}`);
        assert.deepEqual(joined(await eventsOf(runId)), expected(runId), `place ${place}`);
      }),
    );
  });

  it("readers see one run while its host is killed and another one takes over", async () => {
    const runId = "killed-host";
    const reading = until("the run exists", () => log.run(runId)).then(() => eventsOf(runId));
    const client = { leaseMs: 1000 };
    const child = await host({ runId, client, stopAfter: 20 });
    await until("the host has written", async () => ((await log.run(runId))?.tail ?? 0) > 10);
    child.kill("SIGKILL");
    const run = await runlog(cluster.urls).record(turns({ runId, cut: 3 }), {
      runId,
      waitMs: 30_000,
      onTakeover: "replay",
    });
    assert.deepEqual([run.takenOver, run.epoch], [true, 2]);
    assert.equal((await run.done).status, "completed");
    assert.deepEqual(joined(await reading), expected(runId));
  });

  it("a paused host writes nothing when it wakes after a takeover", async () => {
    const runId = "paused-host";
    const child = await host({ runId, client: { leaseMs: 1000 }, stopAfter: 20 });
    await until("the host has written", async () => ((await log.run(runId))?.tail ?? 0) > 10);
    child.kill("SIGSTOP");
    const run = await runlog(cluster.urls).record(turns({ runId }), { runId, waitMs: 30_000, onTakeover: "replay" });
    assert.equal((await run.done).status, "completed");
    const outcome = once(child.stdout, "data");
    child.kill("SIGCONT");
    assert.match(String(await outcome), /"status":"(fenced|ended)"/);
    assert.deepEqual(joined(await eventsOf(runId)), expected(runId));
  });

  it("recording and reading go on while nodes are killed", async () => {
    const runId = "killed-nodes";
    const words = 400;
    let sent = 0;
    const run = await log.record(
      async function* () {
        for (const event of turns({ runId, words, cut: 5 })) {
          if (++sent % 5 === 0) await new Promise((done) => setTimeout(done, 10));
          yield event;
        }
      },
      { runId },
    );
    const reading = eventsOf(runId);
    for (const node of [1, 2, 3]) {
      const pid = await until("the node runs", () => cluster.pidOf(node));
      process.kill(pid, "SIGKILL");
      await until("the node is back", async () => {
        if (!cluster.pidOf(node) || cluster.pidOf(node) === pid) return false;
        return fetch(cluster.urls[node - 1] + "/readyz").then(
          ({ ok }) => ok,
          () => false,
        );
      });
    }
    const { status, tail } = await run.done;
    assert.equal(status, "completed");
    const events = await reading;
    assert.equal(events.length, tail);
    const sentText = joined([...turns({ runId, words })])
      .map(({ delta }) => delta)
      .filter(Boolean);
    assert.deepEqual(
      joined(events)
        .map(({ delta }) => delta)
        .filter(Boolean),
      sentText,
    );
  });

  it("refuses a replay that differs from the log, and leaves the run open", async () => {
    const runId = "different";
    const first = runlog(cluster.urls);
    const run = await first.record(
      async function* () {
        yield* [...turns({ runId })].slice(0, 10);
        await new Promise((done) => run.signal.addEventListener("abort", done));
      },
      { runId },
    );
    await until("the log has the events", async () => ((await log.run(runId))?.tail ?? 0) >= 10);
    await first.close();
    const { status, error, tail } = await (
      await log.record(turns({ runId: "another" }), { runId, onTakeover: "replay" })
    ).done;
    assert.deepEqual([status, /** @type {any} */ (error).code, tail], ["released", "diverged", 10]);
    assert.equal((await log.run(runId))?.status, "running");
  });
});
