// Hosts survive a restore that loses their work. They write nothing more, and the next host counts one takeover.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { it } from "node:test";
import { startCluster, until } from "../../js/tests/stage.js";
import { allLanguages, buildHosts } from "./hosts.js";
import { problemOf, Thread } from "./play.js";
import { Processes } from "./processes.js";
import { model } from "./program.js";

/**
 * @import { Host } from "./hosts.js"
 * @import { Run } from "./play.js"
 */

const languages = allLanguages.filter((language) => process.env.STEPS_LANGUAGES?.includes(language) ?? true);
const hosts = languages.flatMap((language) => /** @type {Host[]} */ ([language, `old ${language}`]));
const program = [model("quote"), model("think"), model("pay")];

/** The gates at which hosts have died before the backup. */
const pasts = { "no host": [], "no finished step": ["quote"], "finished steps": ["quote", "think"] };

/**
 * Starts a host that allows only one takeover. Hosts with different fates have different processes.
 * @param {Run} run
 * @param {Host} host
 * @param {import("./processes.js").Fate} fate
 */
async function reachPayment(run, host, fate) {
  const job = run.start(host, fate, program, { maxTakeovers: 1 }).openAll("pay");
  await job.message("gate", "pay");
  return job;
}

it("a restore fences present and old hosts", async (t) => {
  const cluster = await startCluster({ single: true });
  const stage = { urls: cluster.urls, processes: new Processes(buildHosts(cluster.dir, languages), cluster.urls) };
  t.after(() => stage.processes.stop().then(cluster.stop));
  const restore = async () => {
    await cluster.restore("backup");
    await until("a ready node", () =>
      fetch(`${cluster.urls[0]}/readyz`).then(
        ({ ok }) => ok,
        () => false,
      ),
    );
  };

  const cases = [];
  for (const host of hosts) {
    for (const [past, gates] of Object.entries(pasts)) {
      const run = await new Thread(stage).ask();
      cases.push({ name: `${host}, ${past}`, host, run, gates });
    }
  }
  await Promise.all(
    cases.map(async ({ host, run, gates }) => {
      for (const gate of gates) await run.killAt(host, program, gate);
    }),
  );
  const plain = await new Thread(stage).ask();
  const acquire = () => plain.thread.send("POST", `${plain.path}/lease`, { holder: "plain", leaseMs: 600_000 });
  const append = (/** @type {{ epoch: number }} */ { epoch }) =>
    plain.thread.send("POST", `${plain.path}/events`, [{ type: "CUSTOM", name: "n", value: 1 }], {
      "Run-Epoch": String(epoch),
    });

  execFileSync(cluster.binary, ["backup", "-o", join(cluster.dir, "backup"), "--server", cluster.urls[0]], {
    stdio: "pipe",
  });
  const survivors = await Promise.all(cases.map(({ run, host }) => reachPayment(run, host, "lives")));
  const lostLeases = [await acquire()];
  await restore();

  for (const [n, { name, host, run }] of cases.entries()) {
    await t.test(name, async () => {
      const next = await reachPayment(run, host, "dies");
      assert.equal((await survivors[n].openAll().message("done")).status, "fenced");
      await run.done(next.openAll());
      const said = (await run.messages()).filter(({ role }) => role === "assistant").map(({ content }) => content);
      assert.deepEqual(
        said,
        next.all("got").map(({ value }) => `${value}.`),
      );
    });
  }

  await t.test("plain HTTP, with the same backup twice", async () => {
    lostLeases.push(await acquire());
    await restore();
    await append(await acquire());
    for (const lease of lostLeases) assert.equal((await problemOf(append(lease))).code, "fenced");
  });
});
