// @ts-check
// Runs that wait, on the web page.
import assert from "node:assert/strict";
import { after, afterEach, test } from "node:test";
import { accessible, applied, closePages, darkAndNarrow, open, post, stop } from "./stage.js";

after(stop);
afterEach(closePages);

const markup = "<img src=x onerror=alert(1)>";

/** @param {string} runId @param {string} content @param {object} options */
const ask = (runId, content, options) => post("/v1/runs", {
  runId, takeoverMs: 600_000, input: { messages: [{ id: runId, role: "user", content }] }, ...options,
}, { "Idempotency-Key": runId });

/** @param {string} agent */
const claim = (agent) => post("/v1/claims", { holder: "host-a", agent, leaseMs: 600_000 }, { "Idempotency-Key": agent });

test("the list and the page of a run say why it waits", async () => {
  const limit = { key: "printer", max: 1 };
  await ask("printing", "Print the report", { agent: "office", limit });
  await claim("office");
  await ask("limited", "Print the invoices", { agent: "office", limit });
  await ask("timed", "Send the daily summary", { startAt: Date.now() + 3.5 * 3_600_000 });
  await ask("ready", "Where is my order?", { agent: "a&b", threadId: "order" });
  await ask("queued", "It was due on Monday", { agent: "a&b", threadId: "order", onBusy: "enqueue" });
  await applied();
  const { page, url, errors } = await open("/ui/");
  /** Waits until the list has exactly these runs. @param {string[]} ids */
  const listed = (...ids) => page.waitForFunction((want) =>
    [...document.querySelectorAll("tr[data-run-id]")].map((row) => row.getAttribute("data-run-id")).join() === want, ids.join());
  await page.locator('tr[data-run-id="limited"]', { hasText: /waits for a limit\s*printer, at most 1/ }).waitFor();
  await page.locator('tr[data-run-id="timed"]', { hasText: /waits for a time\s*starts in 3 h/ }).waitFor();
  await accessible(page);
  await page.getByRole("link", { name: "agent a&b" }).first().click();
  await listed("queued", "ready");
  await page.getByLabel("Waits for").selectOption("thread");
  await listed("queued");
  await page.reload();
  await listed("queued");
  assert.equal(await page.getByLabel("Waits for").inputValue(), "thread");
  await darkAndNarrow(page);
  await accessible(page);

  for (const [id, sentence] of Object.entries({
    limited: "Waits for a place in the limit printer, which allows 1 run at once.", timed: "Starts in 3 h",
    queued: "Waits until the older runs of its thread have ended.", ready: "Is ready, and waits for a host of the agent a&b.",
  })) {
    await page.goto(`${url}/ui/runs/${id}`);
    await page.getByText(sentence).waitFor();
  }
  await claim("a&b");
  await page.locator(".bar .pill[data-status=running]").waitFor();
  assert.deepEqual(errors, []);
});

test("a thread shows its queue, and follows it", async () => {
  const options = { threadId: "chat", agent: "chat", onBusy: "enqueue" };
  await ask("first", "Book a table", options);
  await claim("chat");
  await applied();
  const { page, errors } = await open("/ui/threads/chat");
  await page.getByText("live", { exact: true }).waitFor();
  await ask("second", markup, options);
  await ask("third", "For four people", options);
  const queue = page.getByRole("region", { name: "Queue" });
  await queue.getByText("2 queued runs").waitFor();
  assert.deepEqual(await queue.locator(".plain").allTextContents(), [markup, "For four people"]);
  await accessible(page);
  await post("/v1/runs/second/cancel", {});
  await page.locator('tr[data-run-id="second"]', { hasText: "skipped" }).waitFor();
  await post("/v1/runs/first/events", [{ type: "RUN_FINISHED" }], { "Run-Epoch": "1" });
  await queue.waitFor({ state: "detached" });
  await page.locator('[data-message-id="third"]').waitFor();
  assert.equal(await page.locator('[data-message-id="second"]').count(), 0);
  assert.deepEqual(errors, []);
});
