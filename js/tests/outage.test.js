// A host of `serve` outlasts an outage of any length. Each failed request moves the clocks of this process by an hour.
import assert from "node:assert/strict";
import { once } from "node:events";
import { it } from "node:test";
import { runlog } from "../index.js";
import { cluster, log } from "./shared-cluster.js";

/**
 * Serves a run whose payment returns while no node responds. It resolves hours later.
 * @param {import("node:test").TestContext} t
 */
async function payInOutage(t) {
  const agent = crypto.randomUUID();
  const outage = { lasts: false, hours: 0, effects: /** @type {string[]} */ ([]) };
  for (const clock of /** @type {Array<{ now(): number }>} */ ([Date, performance])) {
    const now = clock.now.bind(clock);
    t.mock.method(clock, "now", () => now() + outage.hours * 3600_000);
  }
  const time = new EventTarget();
  const later = once(time, "1");
  const muchLater = once(time, "8");
  const host = runlog(cluster.urls, {
    leaseMs: 600_000,
    async fetch(url, init) {
      if (!outage.lasts) return fetch(url, init);
      time.dispatchEvent(new Event(String(++outage.hours)));
      throw new TypeError("fetch failed");
    },
  });
  t.after(() => host.drain({ withinMs: 0 }));
  const { runId } = await log.ask({}, { agent });
  const ended = new Promise(
    (onEnd) =>
      void host.serve(
        (run) =>
          Promise.all([
            run.step(
              "pay",
              () => {
                outage.lasts = true;
                return outage.effects.push("pay");
              },
              { repeat: false },
            ),
            later.then(() => run.step("mail", () => outage.effects.push("mail"))),
          ]),
        { agent, onEnd },
      ),
  );
  await Promise.race([muchLater, ended]);
  assert.deepEqual(outage.effects, ["pay"]);
  return { outage, host, runId, ended };
}

it("keeps a result, and begins no step meanwhile", async (t) => {
  const { outage, runId, ended } = await payInOutage(t);
  outage.lasts = false;
  assert.equal((await ended).status, "completed");
  assert.equal((await log.run(runId))?.epoch, 1);
  assert.deepEqual(outage.effects, ["pay", "mail"]);
});

it("gives the result up at the end of a drain", async (t) => {
  const { host, ended } = await payInOutage(t);
  await host.drain({ withinMs: 0 });
  const { status, error } = await ended;
  assert.deepEqual([status, error], ["released", undefined]);
});
