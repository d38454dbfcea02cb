// @ts-check
// Timeouts, deferred children, forced retries and kept failures, in the web UI.
import assert from "node:assert/strict";
import { after, afterEach, test } from "node:test";
import { runlog } from "../../js/index.js";
import { elapse, pollMs, useFalseClock } from "./clock.js";
import { accessible, api, applied, closePages, cluster, darkAndNarrow, open, post, stop, until } from "./stage.js";

after(stop);
afterEach(closePages);
await useFalseClock();

/**
 * Returns the next run of an agent.
 * @param {string} agent
 */
const claim = async (agent) =>
  (
    await post(
      "/v1/claims",
      { holder: "host-a", agent, leaseMs: 600_000, waitMs: 30_000 },
      { "Idempotency-Key": agent },
    )
  ).runs[0];

/**
 * @param {string} id
 * @param {string} route
 * @param {unknown} body
 */
const asHost = (id, route, body) => post(`/v1/runs/${encodeURIComponent(id)}/${route}`, body, { "Run-Epoch": "1" });

test("a run shows its timeout and its deferred children, and a retry after their start needs a confirmation", async () => {
  await post("/v1/runs", { runId: "order", agent: "shop", timeoutMs: 7_200_000, takeoverMs: 600_000 });
  await applied();
  const { page, url, errors } = await open("/ui/runs/order");
  await page.getByText("Timeout 2 h, from its first host").waitFor();
  await claim("shop");
  const {
    calls: [cleanup, refund],
  } = await asHost("order", "calls", {
    calls: [
      { key: "cleanup", agent: "cleanup", defer: {} },
      { key: "refund", agent: "refunds", defer: { on: ["cancelled", "lost"] } },
    ],
  });
  await applied();
  await elapse(pollMs.run);
  await page.getByText(/^Timeout 2 h, .* left$/).waitFor();
  await page.locator(`[data-child-run-id="${refund.runId}"]`, { hasText: /waits for its caller\s*deferred/ }).waitFor();
  await accessible(page);

  await page.goto(`${url}/ui/runs?wait=caller`);
  await page.locator("tr[data-run-id]", { hasText: "runs if cancelled or lost" }).getByRole("link").first().click();
  await page.getByText("Waits until its caller has ended.").waitFor();
  await asHost("order", "events", { type: "RUN_ERROR", message: "The shop is closed." });
  await page.getByText("Was not needed, because its caller has ended as failed.").waitFor();
  await page.getByText("Deferred until its caller ends as cancelled or lost.").waitFor();

  assert.equal((await claim("cleanup")).runId, cleanup.runId);
  await darkAndNarrow(page);
  await page.getByRole("link", { name: "called by order" }).click();
  await page.getByRole("button", { name: "Retry", exact: true }).click();
  await page.getByRole("alert").getByText("A deferred child has started.").waitFor();
  await accessible(page);
  const force = page.getByRole("button", { name: "Retry with force…" });
  page.once("dialog", (dialog) => void dialog.dismiss());
  await force.click();
  assert.deepEqual((await api("/v1/runs?parentRunId=order&consistency=linearizable")).runs, []);
  page.once(
    "dialog",
    (dialog) => void (dialog.message().includes("things that are gone") ? dialog.accept() : dialog.dismiss()),
  );
  await force.click();
  await page.getByRole("link", { name: "retry of order" }).waitFor();
  assert.deepEqual(errors, []);
});

test("a run that has timed out says so, and so does a child whose interrupt has expired", async () => {
  await post("/v1/runs", { runId: "slow", holder: "host-a", leaseMs: 600_000, timeoutMs: 1 });
  await until("the timeout", async () => (await api("/v1/runs/slow?consistency=linearizable")).stoppedBy);
  await api("/v1/runs/slow/lease?takeoverMs=0", { method: "DELETE", headers: { "Run-Epoch": "1" } });
  await post("/v1/runs", { runId: "patient", holder: "host-a", leaseMs: 600_000 });
  const {
    calls: [child],
  } = await asHost("patient", "calls", { calls: [{ key: "approval", agent: "asker" }] });
  await claim("asker");
  const interrupts = [{ id: "ok", reason: "approval", expiresAt: "2020-01-01T00:00:00Z" }];
  await asHost(child.runId, "events", { type: "RUN_FINISHED", outcome: { type: "interrupt", interrupts } });
  await applied();

  const { page, url, errors } = await open("/ui/runs/slow");
  await page.getByText("The run has timed out. (run_timeout)").waitFor();
  await page.locator(".bar .pill", { hasText: "timed out" }).waitFor();
  await page.goto(`${url}/ui/runs/${encodeURIComponent(child.runId)}`);
  await page.getByText("Its interrupt has expired, so its call has failed.").waitFor();
  assert.deepEqual(errors, []);
});

test("a retry that fails with an old error names its kept failures, and tries them again", async (t) => {
  const log = runlog(cluster.urls);
  t.after(() => log.close());
  const items = ["a", "b", "<i>c"];
  const provider = { isDown: true, waiting: 0, sent: /** @type {string[]} */ ([]) };
  /** @param {string} item */
  async function send(item) {
    if (!provider.isDown) return void provider.sent.push(item);
    provider.waiting++;
    await until("all requests", () => provider.waiting === items.length);
    throw new Error(`503 for ${item}`);
  }
  void log.serve(
    async (run) => {
      const paced = items.map(async (item, n) => {
        await run.sleep(`pace ${item}`, 1 + 300 * n);
        await run.step(`send ${item}`, () => send(item));
      });
      await Promise.allSettled(paced);
      await Promise.all(paced.toReversed());
    },
    { agent: "paced", onEnd() {} },
  );
  const { runId } = await log.ask({}, { agent: "paced" });
  await assert.rejects(log.result(runId));
  provider.isDown = false;

  const { page, errors } = await open(`/ui/runs/${runId}`);
  await page.getByRole("button", { name: "Retry", exact: true }).click();
  const kept = page.getByRole("region", { name: "Kept failures" });
  await kept.getByText("This retry has kept 2 failures of an earlier run").waitFor();
  assert.deepEqual((await kept.getByRole("listitem").allTextContents()).sort(), ["send a#1", "send b#1"]);
  assert.deepEqual(provider.sent, ["<i>c"]);
  await accessible(page);
  await darkAndNarrow(page);

  const again = kept.getByRole("button", { name: "Try them again…" });
  page.once("dialog", (dialog) => void dialog.dismiss());
  await again.click();
  page.once("dialog", (dialog) => void (dialog.message().includes("lost a race") ? dialog.accept() : dialog.dismiss()));
  await again.click();
  await page.locator("section[data-status=completed]").waitFor();
  assert.deepEqual(provider.sent.toSorted(), items.toSorted());
  assert.deepEqual(errors, []);
});
