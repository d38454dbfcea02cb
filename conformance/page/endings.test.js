// @ts-check
// Timeouts, deferred children and forced retries, in the web UI.
import assert from "node:assert/strict";
import { after, afterEach, test } from "node:test";
import { accessible, api, applied, closePages, darkAndNarrow, open, post, stop, until } from "./stage.js";

after(stop);
afterEach(closePages);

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
