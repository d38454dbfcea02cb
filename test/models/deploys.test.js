// Jobs that meet an ordinary edit of their code. DEPLOY_SEEDS=500 draws more of them. Python has the same test.
import assert from "node:assert/strict";
import process from "node:process";
import { it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { cluster, mock } from "./stage.js";
import { runlog } from "@runlog/client";
import { fetchFor } from "@runlog/client/models";
import { random } from "../../js/tests/stage.js";

const edits = {
  "no edit": () => ({}),
  "more concurrency": ({ limit }) => ({ limit: limit + 2 }),
  "less concurrency": ({ limit }) => ({ limit: Math.max(1, limit - 1) }),
  "a parallel loop": () => ({ limit: 9 }),
  "a reworded prompt": () => ({ wording: "Describe" }),
  "reordered items": ({ items }) => ({ items: items.toReversed() }),
};

/** The functions of steps. Each returns a text that ends with the item for which it has worked. */
const kinds = {
  search: ({ item }) => item,
  ask: ({ item, ask }) => ask(item),
  refine: async ({ item, ask }) => ask(await ask(item)),
  compare: async ({ item, ask }) => (await Promise.all([ask(`for ${item}`), ask(`against ${item}`)])).join(" "),
  read: async ({ item, ask, step }) => ask(await step.step("load", () => item)),
  publish: ({ item, ask, step }) => ask(item).then((text) => step.step("send", () => text)),
};

function draw(seed) {
  const next = random(seed);
  const pick = (list) => list[Math.floor(next() * list.length)];
  const edit = Object.keys(edits)[seed % Object.keys(edits).length];
  const job = {
    items: [..."abcd"].slice(0, pick([3, 4])),
    stages: [...new Set([pick(Object.keys(kinds)), pick(Object.keys(kinds))])],
    isRecursive: pick([false, true]),
    limit: edit === "a parallel loop" ? 1 : pick([2, 3]),
    wording: "Explain",
    sharesNames: pick([false, true]),
  };
  const steps = job.items.length * job.stages.length * (job.isRecursive ? 3 : 1);
  return { edit, job, next, stopAt: 1 + Math.floor(next() * 2 * steps) };
}

/** Returns the code of a job. It awaits `point` at the start and the end of each step, and in each request. */
function agentOf({ items, stages, isRecursive, limit, wording, sharesNames }, point) {
  const provider = async (_, { body }) => {
    await point();
    const content = `${crypto.randomUUID()} ${JSON.parse(body).messages[0].content}`;
    return Response.json({ choices: [{ finish_reason: "stop", message: { role: "assistant", content } }] });
  };
  const work = async (kind, item, step) => {
    const ask = async (subject) => {
      const body = JSON.stringify({ model: "m", messages: [{ role: "user", content: `${wording} ${subject}` }] });
      const response = await fetchFor(step, { fetch: provider })(`${mock.url}/chat/completions`, {
        method: "POST",
        body,
      });
      return (await response.json()).choices[0].message.content;
    };
    await point();
    const text = await kinds[kind]({ item, ask, step });
    await point();
    return text.split(" ").at(-1);
  };
  return async (run) => {
    const results = [];
    const explore = (queue) =>
      Promise.all(
        Array.from({ length: limit }, async () => {
          for (const item of queue) {
            for (const kind of stages)
              results.push({
                item,
                got: await run.step(sharesNames ? kind : `${kind} ${item}`, (step) => work(kind, item, step)),
              });
            if (isRecursive && item.length === 1) await explore([`${item}x`, `${item}y`].values());
          }
        }),
      );
    await explore(items.values());
    return results;
  };
}

/** Stops a job, checks the edited code, and lets that code continue. */
async function deploy(log, { edit, job, next, stopAt }) {
  const controller = new AbortController();
  let points = 0;
  const jitter = async () => {
    while (next() < 0.7) await setImmediate();
  };
  const before = agentOf(job, () => (++points === stopAt ? controller.abort() : jitter()));
  const { runId, done } = await log.record(before, { signal: controller.signal });
  assert.equal((await done).status, "released");
  const after = agentOf({ ...job, ...edits[edit](job) }, jitter);
  const { checked, diverged, reordered = [] } = await log.check(after, { prefix: runId });
  assert.equal(checked, 1);
  return { diverged, reordered, ...(await (await log.record(after, { runId, waitMs: 30_000 })).done) };
}

/** Checks the laws, and returns what has happened. */
function judge({ edit, job }, { diverged, reordered, result, error }) {
  const keepsOrder = edit === "no edit" || edit === "a reworded prompt";
  if (keepsOrder || !job.sharesNames) assert.deepEqual(reordered, []);
  if (keepsOrder || (!job.sharesNames && (edit === "more concurrency" || edit === "a parallel loop")))
    assert.deepEqual(diverged, []);
  const isUnseen = job.sharesNames && edit === "reordered items"; // the manual says so
  if (error) {
    assert.equal(error.code, "steps_diverged", error);
    if (diverged.length > 0) return "check has found the divergence";
    assert.match(error.message, /step publish.*The prompt has changed/);
    assert.ok(edit === "a reworded prompt" || isUnseen || reordered.length > 0);
    return "a step has diverged";
  }
  assert.deepEqual(diverged, []);
  assert.equal(result.length, job.items.length * job.stages.length * (job.isRecursive ? 3 : 1));
  if (result.every(({ item, got }) => item === got)) return "each item has its result";
  assert.ok(reordered.length > 0 || isUnseen, JSON.stringify(result));
  return isUnseen ? "a swap is unseen" : "check has found the swap";
}

it("each item gets its own result, or check has said why not", { concurrency: 60 }, async (t) => {
  t.mock.method(console, "warn", () => {});
  const log = runlog(cluster.url, { leaseMs: 60_000, takeoverMs: 600_000 });
  const seen = new Set();
  t.after(() => log.close());
  await Promise.all(
    Array.from({ length: Number(process.env.DEPLOY_SEEDS ?? 60) }, (_, seed) => {
      const drawn = draw(seed);
      return t.test(
        `seed ${seed}, ${drawn.edit}: ${JSON.stringify(drawn.job)}`,
        async () => void seen.add(judge(drawn, await deploy(log, drawn))),
      );
    }),
  );
  for (const outcome of ["each item has its result", "check has found the divergence"])
    assert.ok(seen.has(outcome), outcome);
});

// Few drawn jobs swap results. Here, the old code searches a, ax and ay, and the new code begins with a, b and c.
it("check finds the swap in a recursive loop that has become parallel", async (t) => {
  t.mock.method(console, "warn", () => {});
  const log = runlog(cluster.url, { leaseMs: 60_000, takeoverMs: 600_000 });
  t.after(() => log.close());
  const job = { items: [..."abc"], stages: ["search"], isRecursive: true, limit: 1, sharesNames: true };
  const plan = { edit: "a parallel loop", job, next: random(0), stopAt: 7 };
  assert.equal(judge(plan, await deploy(log, plan)), "check has found the swap");
});
