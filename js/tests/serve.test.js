import assert from "node:assert/strict";
import { it } from "node:test";
import { runlog } from "../index.js";
import { cluster, log } from "./shared-cluster.js";
import { until } from "./stage.js";

/**
 * @param {string} id
 * @param {string} content
 */
const question = (id, content) => ({ messages: [{ id, role: "user", content }] });

it("many runs and parallel steps can listen to one signal without a warning", async (t) => {
  const warned = t.mock.method(process, "emitWarning", () => {});
  const { signal } = new AbortController();
  const twelve = (/** @type {(i: number) => Promise<unknown>} */ work) =>
    Promise.all(Array.from({ length: 12 }, (_, i) => work(i)));
  /** @type {Array<() => void>} */
  const waiting = [];
  const allBegun = () =>
    new Promise((begun) => waiting.push(() => begun(null)) === 12 && waiting.forEach((wake) => wake()));
  const listening = (/** @type {import("../index.js").RecordContext} */ run) =>
    twelve((i) => run.step(`step-${i}`, (step) => step.signal.addEventListener("abort", () => {})));
  const outcomes = await twelve(
    async (i) =>
      (
        await (
          await log.record(
            async (run) => void (await allBegun(), await (i === 0 ? listening(run) : run.step("one", () => 1))),
            { signal },
          )
        ).done
      ).status,
  );
  assert.deepEqual(
    [new Set(outcomes), warned.mock.calls.map((call) => String(call.arguments[0]))],
    [new Set(["completed"]), []],
  );
});

/**
 * An agent that repeats the conversation.
 * @param {import("../index.js").ServeContext} context
 */
function* echo({ runId, messages }) {
  const messageId = `${runId}-answer`;
  yield { type: "TEXT_MESSAGE_START", messageId };
  yield { type: "TEXT_MESSAGE_CONTENT", messageId, delta: messages.map(({ content }) => content).join("|") };
  yield { type: "TEXT_MESSAGE_END", messageId };
}

/** @param {string} threadId */
const texts = async (threadId) => (await log.thread(threadId)).messages.map(({ content }) => content);

it("serve executes each run once, also those from before", async () => {
  await log.ask(question("q1", "one"), { threadId: "talk" });
  const hosts = [1, 2, 3].map(() => runlog(cluster.urls));
  let answers = 0;
  const serving = hosts.map((host) =>
    host.serve(echo, { onEnd: ({ status }) => void (status === "completed" && answers++) }),
  );
  await until("the first answer", async () => (await texts("talk")).length === 2);
  const { runId, threadId } = await log.ask(question("q2", "two"), { runId: "second", threadId: "talk" });
  assert.deepEqual([runId, threadId], ["second", "talk"]);
  const asked = await Promise.all(
    [1, 2].map(() => log.ask(question("q2", "two"), { key: "once", threadId: "acme:talk" })),
  );
  assert.equal(asked[0].runId, asked[1].runId);
  await until("the second answer", async () => (await texts("talk")).length === 4);
  assert.deepEqual(await texts("talk"), ["one", "one", "two", "one|one|two"]);
  await until("all ends", () => answers === 3);
  await Promise.all(hosts.map((host) => host.close()));
  await Promise.all(serving);
});

it("another process finishes the reply of one that stops", async () => {
  const first = runlog(cluster.urls);
  /** @type {boolean[]} */
  const takenOver = [];
  const serving = first.serve(
    async function* (context) {
      takenOver.push(context.takenOver);
      yield* [...echo(context)].slice(0, 2);
      await new Promise((done) => context.signal.addEventListener("abort", done));
    },
    { prefix: "moved" },
  );
  await log.ask(question("q", "go on"), { runId: "moved", threadId: "moved" });
  await until("the answer begins", async () => (await texts("moved")).length === 2);
  const stop = new AbortController();
  const second = runlog(cluster.urls).serve((context) => (takenOver.push(context.takenOver), echo(context)), {
    prefix: "moved",
    signal: stop.signal,
  });
  await first.close();
  await serving;
  await until("the end", async () => (await log.run("moved"))?.ended);
  stop.abort();
  await second;
  assert.deepEqual(
    [await texts("moved"), takenOver],
    [
      ["go on", "go on"],
      [false, true],
    ],
  );
});

it("a reply that cannot be continued ends with an error", async () => {
  const first = runlog(cluster.urls);
  const serving = first.serve(
    async function* ({ signal }) {
      yield { type: "TEXT_MESSAGE_START", messageId: crypto.randomUUID() };
      await new Promise((done) => signal.addEventListener("abort", done));
    },
    { prefix: "random" },
  );
  await log.ask(question("q", "?"), { runId: "random", threadId: "random" });
  await until("the answer begins", async () => (await log.run("random"))?.tail === 2);
  await first.close();
  await serving;
  const second = runlog(cluster.urls);
  const again = second.serve(echo, { prefix: "random" });
  await until("the end", async () => (await log.run("random"))?.ended);
  const run = /** @type {any} */ (await log.run("random"));
  assert.deepEqual([run.status, run.error.code], ["failed", "diverged"]);
  await second.close();
  await again;
});

it("leaves the runs of other hosts and threads alone", async () => {
  const host = runlog(cluster.urls, { leaseMs: 1000 });
  const run = await host.record(
    async function* ({ signal }) {
      yield { type: "CUSTOM", name: "n", value: 1 };
      await new Promise((done) => signal.addEventListener("abort", done));
    },
    { runId: "own", threadId: "mine" },
  );
  const { runId } = await log.ask(question("q", "?"), { threadId: "other" });
  const server = runlog(cluster.urls);
  const serving = server.serve(echo, { prefix: "mine" });
  await log.ask(question("q", "asked"), { threadId: "mine-2" });
  await until("an answer", async () => (await texts("mine-2")).length === 2);
  await host.close();
  await run.done;
  await log.ask(question("q", "asked"), { threadId: "mine-3" });
  await until("another answer", async () => (await texts("mine-3")).length === 2);
  assert.deepEqual([(await log.run("own"))?.epoch, (await log.run(runId))?.epoch], [1, 0]);
  await server.close();
  await serving;
});

it("leaves a run alone that a host writes without a lease", async () => {
  const append = (/** @type {object[]} */ ...events) =>
    fetch(`${cluster.urls[0]}/v1/runs/plain/events`, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify(events),
    });
  await append(
    { type: "RUN_STARTED", runId: "plain", threadId: "plain", input: question("q", "?") },
    { type: "CUSTOM", name: "n", value: 1 },
  );
  const server = runlog(cluster.urls);
  const serving = server.serve(echo, { prefix: "plain" });
  for (const threadId of ["plain-2", "plain-3"]) {
    await log.ask(question("q", "asked"), { threadId });
    await until("an answer", async () => (await texts(threadId)).length === 2);
  }
  assert.equal((await append({ type: "RUN_FINISHED", runId: "plain", threadId: "plain" })).status, 200);
  await server.close();
  await serving;
});
