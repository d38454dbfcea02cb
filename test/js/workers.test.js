// The package in workerd, the runtime of Cloudflare Workers. There, timers and requests end with the request that has
// made them.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { runlog } from "@runlog/client";
import { build } from "esbuild";
import { freePorts, kill, startCluster, until } from "../../js/tests/stage.js";
import { allowLoopback, subscribe } from "../../js/tests/webhooks.js";

/** @type {import("../../js/tests/stage.js").Cluster} */
let cluster;
/** @type {import("@runlog/client").Runlog} */
let log;
/** @type {import("node:child_process").ChildProcess} */
let workerd;
let address = "";

before(async () => {
  cluster = await startCluster({ single: true, flags: [allowLoopback] });
  log = runlog(cluster.urls);
  address = `127.0.0.1:${await freePorts()}`;
  const { dir } = cluster;
  const contents = readFileSync(join(import.meta.dirname, "worker.js"), "utf8").replace(
    "http://node.test",
    cluster.urls[0],
  );
  // Cloudflare's wrangler bundles a Worker in this way.
  await build({
    stdin: { contents, resolveDir: import.meta.dirname },
    outfile: join(dir, "worker.js"),
    bundle: true,
    format: "esm",
    platform: "neutral",
    conditions: ["workerd", "worker", "browser"],
    external: ["node:*"],
  });
  writeFileSync(
    join(dir, "config.capnp"),
    `using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (
      sockets = [(name = "http", address = "${address}", http = (), service = "worker")],
      services = [
        (name = "worker", worker = (modules = [(name = "worker.js", esModule = embed "worker.js")], compatibilityDate = "2026-01-01", compatibilityFlags = ["nodejs_compat"], globalOutbound = "node")),
        (name = "node", external = (address = "${new URL(cluster.urls[0]).host}", http = ())),
      ],
    );`,
  );
  workerd = spawn(createRequire(import.meta.url)("workerd").default, ["serve", join(dir, "config.capnp")], {
    stdio: ["ignore", "ignore", "inherit"],
  });
  await until(
    "the worker",
    () => (
      assert.equal(workerd.exitCode, null),
      fetch(`http://${address}/ready`).then(
        () => true,
        () => false,
      )
    ),
  );
});
after(() => Promise.all([workerd && kill(workerd), cluster?.stop()]));

/** @type {(runId: string, query: string) => Promise<void>} */
const record = async (runId, query) => assert.equal((await fetch(`http://${address}/${runId}?${query}`)).status, 200);
const endOf = (/** @type {string} */ runId) =>
  until(`the end of ${runId}`, async () => [await log.run(runId)].find((run) => run?.ended));

// The package tries to turn AsyncLocalStorage off until an agent has used steps. So this test comes first.
it("records an agent that returns events", async () => {
  const response = await fetch(`http://${address}/events`);
  assert.equal(response.status, 200);
  const { messages } = await log.transcript("events");
  assert.deepEqual([(await response.json()).status, messages.map(({ content }) => content)], ["completed", ["Hello"]]);
});

describe("a client at module level", { concurrency: true }, () => {
  it("renews the leases of later requests, and hears their cancels", async () => {
    await record("first", "ms=0");
    await endOf("first");
    await Promise.all([record("short", "ms=10"), record("long", "ms=25000")]);
    const left = async () => (await log.run("long"))?.lease?.expiresInMs ?? 0;
    for (let renewals = 0, last = await left(); renewals < 3;) {
      await until("a renewal", async () => last < (last = await left()) - 200);
      renewals++;
    }
    await log.cancel("long", { withinMs: 600_000 });
    assert.deepEqual([(await endOf("short")).status, (await endOf("long")).status], ["completed", "cancelled"]);
  });

  it("takes over a run whose request the platform has ended", async () => {
    await record("forgotten", "ms=600000&forget");
    await record("forgotten", "ms=0");
    const { status, epoch } = await endOf("forgotten");
    assert.deepEqual({ status, epoch }, { status: "completed", epoch: 2 });
  });

  it("has a handler that continues a run in the next request", async () => {
    await subscribe(cluster, "worker", `http://${address}/wake`);
    const { status, epoch = 0 } = await endOf((await log.ask({}, { agent: "worker" })).runId);
    assert.deepEqual([status, epoch > 1], ["completed", true]);
  });
});
