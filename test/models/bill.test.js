// A provider keeps its own bill. For random chats on each path, runlog's cost equals that bill, or says that it is
// incomplete. Without a Stop or a fault that may have been billed, it is complete if the provider is known.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { after, describe, it } from "node:test";
import { runlog } from "@runlog/client";
import { random, startCluster } from "../../js/tests/stage.js";
import { chargeFor, priceFile, reports } from "./billing/bill.js";
import { innerPrompt, paths } from "./billing/paths.js";
import { foreignHosts, originalFetch as fetch } from "./loopback-only.js";
import { startMock } from "./mock.js";

const seeds = Number(process.env.SEEDS ?? 1);
const troubles = ["none", "none", "HTTP error", "broken reply", "Stop", "release", "crash"];

const folder = mkdtempSync(join(tmpdir(), "runlog-bill-"));
writeFileSync(join(folder, "prices.json"), JSON.stringify(priceFile));
const cluster = await startCluster({ single: true, flags: ["--prices", join(folder, "prices.json")] });
const mock = await startMock();
const log = runlog(cluster.urls, { fetch });
after(async () => {
  mock.stop();
  await log.close();
  await cluster.stop();
  rmSync(folder, { recursive: true });
  assert.deepEqual(foreignHosts, []);
});

/** Returns a random call that the API can report. */
function callOf(below, { api, tier, lifetime }, hidden) {
  const isLong = !tier && below(5) === 0;
  const isDowngraded = !hidden.includes("downgrade") && below(3) === 0;
  return {
    model: !hidden.includes("model") && below(4) === 0 ? "fallback" : "m",
    tier: isDowngraded || hidden.includes("tier") ? undefined : tier,
    fresh: 1 + below(50_000) + (isLong ? 200_000 : 0),
    reads: below(2) * below(80_000),
    writes: api === "anthropic" && !hidden.includes("writes") ? below(2) * below(50_000) : 0,
    lifetime,
    text: 1 + below(2000),
    reasoning: below(2) * below(2000),
    searches: api === "anthropic" || api === "responses" ? below(2) * below(3) : 0,
  };
}

/** With this response to all requests, a host stores nothing more, and does not try again. */
const fenced = () =>
  Response.json(
    { status: 409, code: "fenced", title: "Fenced", detail: "the host has crashed" },
    { status: 409, headers: { "content-type": "application/problem+json" } },
  );

/** Begins the run on a host. `crash` cuts the host off from the cluster, and `release` lets it give the run up. */
async function startHost(agent, options) {
  const [releasing, crashing] = [new AbortController(), new AbortController()];
  const host = runlog(cluster.urls, {
    leaseMs: options.leaseMs,
    fetch: (input, init) => (crashing.signal.aborted ? Promise.resolve(fenced()) : fetch(input, init)),
  });
  const controls = { release: () => releasing.abort(), crash: () => (crashing.abort(), releasing.abort()) };
  const { runId, done } = await host.record((run) => agent(run, controls), {
    runId: options.runId,
    signal: releasing.signal,
    waitMs: 30_000,
    onTakeover: "continue",
  });
  const { status } = await done;
  await host.close();
  return { runId, status };
}

/** Plays one chat. It returns the provider's bill, runlog's cost, and whether the trouble has happened. */
async function play(path, api, trouble, seed) {
  const next = random(seed);
  const below = (limit) => Math.floor(next() * limit);
  const pick = (list) => list[below(list.length)];
  const setup = {
    api,
    tier: api === "anthropic" ? undefined : pick([undefined, "priority", "flex"]),
    lifetime: pick(["5m", "1h"]),
    stream: below(2) === 0,
  };
  const [rounds, asksInTool] = [1 + below(2), below(3) > 0];
  // The trouble comes with one of the first two requests, or in the first tool.
  const at = pick([1, 2, "tool"].slice(0, /error|reply/.test(trouble) ? 2 : 3));
  const fault = {
    "HTTP error": { status: pick([400, 429, 500]), headers: { "retry-after-ms": "1" } },
    "broken reply": { [pick(["cut", "reset", "error"])]: 1 + below(3) },
  }[trouble];
  let [bill, requests, interrupt] = [0, 0, undefined];
  const reach = (point) => point === at && interrupt?.();

  const { url } = mock.script({
    faults: at === 2 ? [null, fault] : [fault],
    turns({ items }) {
      const isInner = items.some(({ user }) => user === innerPrompt);
      const call = callOf(below, setup, [
        ...(path.hides?.[api] ?? []),
        ...((isInner && path.hidesInTool?.[api]) || []),
      ]);
      bill += chargeFor(call);
      reach(++requests);
      const reply = { text: "Some words.", ...reports[api](call, requests) };
      // TanStack's adapter for Gemini does not end a text that precedes a tool call.
      const withCall = {
        ...reply,
        text: api === "gemini" ? undefined : reply.text,
        calls: [{ name: "charge", args: { euros: 1 } }],
      };
      return [...Array(isInner || path.hasOwnLoop ? 0 : rounds).fill(withCall), reply];
    },
  });
  const inTool = async (ask) => {
    if (asksInTool) await ask?.();
    await reach("tool");
    return "done";
  };
  const agent = (run) => path.agent(run, { ...setup, url, inTool });
  const firstAgent = (run, controls) => {
    const act = { ...controls, Stop: () => log.cancel(run.runId).catch(() => {}) }[trouble];
    interrupt = () => ((interrupt = undefined), act?.());
    return agent(run);
  };

  const { runId } = await startHost(firstAgent, { leaseMs: trouble === "crash" ? 1000 : undefined });
  if (!(await log.run(runId)).ended) await startHost(agent, { runId });
  const { status, error } = await log.run(runId);
  const { cost } = await (await fetch(`${cluster.urls[0]}/v1/runs/${runId}/usage?consistency=linearizable`)).json();
  return { runId, status, error, bill, cost: cost?.own ?? { usd: 0, complete: true } };
}

/** Providers count cached tokens differently. So these tokens, and only these, have no price without a provider. */
function assertComplete({ complete, gaps }, path, api, facts) {
  if (complete || !path.omitsProvider?.includes(api)) return assert.equal(complete, true, facts);
  assert.deepEqual(new Set(gaps.map(({ detail }) => detail)), new Set(["cachedTokensOfUnknownProvider"]), facts);
}

for (const [pathIndex, [name, path]] of Object.entries(paths).entries()) {
  describe(name, { concurrency: true }, () => {
    for (const [apiIndex, api] of Object.keys(reports).entries()) {
      it(`${api}: the cost equals the bill, or says that it is incomplete`, async () => {
        for (let round = 0; round < seeds * troubles.length; round++) {
          const trouble = troubles[round % troubles.length];
          const seed = 1_000_000 * pathIndex + 100_000 * apiIndex + round;
          const { runId, status, error, bill, cost } = await play(path, api, trouble, seed);
          const { records } = await (await fetch(`${cluster.urls[0]}/v1/runs/${runId}/records`)).json();
          const calls = records.map(({ event }) => event.event).filter(({ modelCall }) => modelCall);
          const facts = JSON.stringify({ seed, trouble, status, error, bill, cost, calls });
          if (trouble === "none") assert.equal(status, "completed", facts);
          if (trouble === "none" || trouble === "HTTP error") assertComplete(cost, path, api, facts);
          if (cost.complete) assert.ok(Math.abs(cost.usd - bill) < 1e-5, facts);
          else assert.ok(cost.gaps.length > 0, facts);
        }
      });
    }
  });
}
