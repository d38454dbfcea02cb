// @ts-check
// Runs that wait, in the web UI.
import assert from "node:assert/strict";
import { after, afterEach, test } from "node:test";
import { elapse, pollMs, useFalseClock } from "./clock.js";
import {
  accessible,
  api,
  applied,
  closePages,
  darkAndNarrow,
  message,
  open,
  post,
  stop,
  until,
  Writer,
} from "./stage.js";

after(stop);
afterEach(closePages);
await useFalseClock();

const markup = "<img src=x onerror=alert(1)>";

/**
 * @param {string} runId
 * @param {string} content
 * @param {object} options
 */
const ask = (runId, content, options) =>
  post(
    "/v1/runs",
    {
      runId,
      takeoverMs: 600_000,
      input: { messages: [{ id: runId, role: "user", content }] },
      ...options,
    },
    { "Idempotency-Key": runId },
  );

/** @param {string} agent */
const claim = (agent) =>
  post("/v1/claims", { holder: "host-a", agent, leaseMs: 600_000 }, { "Idempotency-Key": agent });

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
  /**
   * Waits until the list has exactly these runs.
   * @param {string[]} ids
   */
  const listed = (...ids) =>
    page.waitForFunction(
      (want) =>
        [...document.querySelectorAll("tr[data-run-id]")].map((row) => row.getAttribute("data-run-id")).join() === want,
      ids.join(),
    );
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
    limited: "Waits for a slot in the limit printer, which allows 1 run at once.",
    timed: "Starts in 3 h",
    queued: "Waits until the older runs of its thread have ended.",
    ready: "Is ready, and waits for a host of the agent a&b.",
  })) {
    await page.goto(`${url}/ui/runs/${id}`);
    await page.getByText(sentence).waitFor();
  }
  await claim("a&b");
  await applied();
  await elapse(pollMs.run);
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

/**
 * Sends a request of a host. Its response can be empty.
 * @param {string} runId
 * @param {number} epoch
 * @param {string} what
 * @param {unknown} body
 */
const asHost = (runId, epoch, what, body) =>
  post(`/v1/runs/${encodeURIComponent(runId)}/${what}`, body, {
    "Run-Epoch": String(epoch),
    ...(what === "events" ? { "Producer-Id": "test", "Producer-Epoch": String(epoch), "Producer-Seq": "0" } : {}),
  });

test("a run waits for a message, for its children and for a time, and no wake is a takeover", async () => {
  const options = { threadId: "study", agent: "study", onBusy: "enqueue" };
  let claims = 0;
  /** Claims the run with a new host, and returns its epoch. */
  const next = () =>
    until("the run", async () => {
      const holder = `host-${++claims}`;
      return (
        await post(
          "/v1/claims",
          { holder, agent: "study", leaseMs: 600_000, waitMs: 1000 },
          { "Idempotency-Key": holder },
        )
      ).runs[0]?.epoch;
    });
  await ask("study", "Compare the two offers", options);
  let epoch = await next();
  await applied();
  const { page, errors } = await open("/ui/runs/study");
  await page.getByText("live", { exact: true }).waitFor();
  await asHost("study", epoch, "wait", { message: true, until: Date.now() + 2.5 * 3_600_000 });
  await page.getByText("Waits for a message in its thread. Continues at the latest in 2 h").waitFor();
  await page.locator(".timeline .silence[data-wait=message]").waitFor();

  await post(
    "/v1/runs",
    {
      runId: "picture",
      ...options,
      input: { messages: [{ id: "picture", role: "user", content: [{ type: "text", text: markup }] }] },
    },
    { "Idempotency-Key": "picture" },
  );
  epoch = await next();
  const { events } = await asHost("study", epoch, "inbox", {});
  await asHost(
    "study",
    epoch,
    "events",
    events.map((/** @type {string} */ e) => JSON.parse(e)),
  );
  await page.locator('[data-message-id="picture"]', { hasText: markup }).waitFor();
  const { calls } = await asHost("study", epoch, "calls", {
    calls: ["first", "second"].map((key) => ({
      key,
      agent: "reader",
      input: { messages: [{ id: key, role: "user", content: `Read the ${key} offer` }] },
    })),
  });
  await asHost("study", epoch, "wait", { calls: ["first", "second"] });
  await page.getByText("Waits for its child runs.", { exact: true }).waitFor();
  await page.getByRole("link", { name: "2 child runs" }).waitFor();
  await post(`/v1/runs/${encodeURIComponent(calls[0].runId)}/cancel`, {});
  epoch = await next();
  await asHost("study", epoch, "events", message("answer", "I will look again tomorrow."));
  await asHost("study", epoch, "wait", { until: Date.now() + 24.5 * 3_600_000 });

  for (const reload of [false, true]) {
    if (reload) await applied().then(() => page.reload());
    await page.getByText(/^Sleeps, and continues in 24 h [^.]*\.$/).waitFor();
    await page.locator('[data-message-id="answer"]').waitFor();
    await page.locator('[data-child-run-id][data-status="cancelled"]').waitFor();
    await page.locator(".waited[data-wait=calls]").waitFor();
    assert.deepEqual(
      await page
        .locator("[role=log] > :is(article, [role=note])")
        .evaluateAll((all) => all.map((e) => e.dataset.messageId ?? e.dataset.wait)),
      ["study", "message", "picture", "calls", "answer"],
    );
  }
  await accessible(page);
  await page.locator(".waited[data-wait=message] a").click();
  await page.getByText("It was waiting for a message.").waitFor();
  await page.getByRole("button", { name: "Back to now" }).click();
  await page.getByRole("link", { name: "Read the second offer" }).click();
  await page.getByRole("link", { name: "called by study" }).click();
  await page.getByRole("link", { name: "2 child runs" }).click();
  await page.getByText("Only children of").waitFor();
  await page.waitForFunction(() => document.querySelectorAll("tr[data-run-id]").length === 2);
  await page.goto(new URL("/ui/runs/picture", page.url()).href);
  await page.getByText("An older run of its thread has taken its messages.").waitFor();
  assert.equal(await page.locator(".bar .pill").innerText(), "taken");
  await darkAndNarrow(page);
  await page.getByRole("link", { name: "taken by study" }).click();
  await page.locator('section[data-run-id="study"]').getByRole("tab", { name: "Tools" }).click();
  await page.getByRole("link", { name: "2 child runs" }).waitFor();
  await accessible(page);
  assert.deepEqual(errors, []);
});

test("the list cancels all runs of its filter, and repeats a request that fails", async () => {
  for (let n = 0; n < 6; n++)
    await ask(`mail-${n}`, "Send it", { agent: "mailer", threadId: `mails-${n % 2}`, onBusy: "enqueue" });
  await ask("spared", "Send it", { agent: "spared" });
  const {
    runs: [working],
  } = await claim("mailer");
  const { page, errors } = await open("/ui/?agent=mailer");
  const dialog = page.getByRole("dialog");
  await page.getByRole("button", { name: "Cancel all…" }).click();
  await dialog.getByRole("heading", { name: "Cancel 6 runs?" }).waitFor();
  await page.keyboard.press("Escape");
  await dialog.waitFor({ state: "hidden" });
  await page.getByRole("button", { name: "Cancel all…" }).click();
  await dialog.getByRole("heading", { name: "Cancel 6 runs?" }).waitFor();
  await ask("unconfirmed", "Send it", { agent: "mailer" });
  await post("/v1/runs/mail-5/cancel", {});
  await page.route(`**/${working.runId}/cancel`, (route) => route.abort());
  await dialog.getByRole("button", { name: "Cancel 6 runs" }).click();
  await dialog.getByText("5 of 6 runs: 4 cancelled, 1 had ended.").waitFor();
  await dialog.getByText("The page tries again").waitFor();
  await darkAndNarrow(page);
  await accessible(page);
  await page.unrouteAll();
  await dialog.getByText("6 of 6 runs: 5 cancelled, 1 had ended.").waitFor();
  const { runs } = await api("/v1/runs?consistency=linearizable");
  const untouched = runs.filter(
    (/** @type {any} */ r) => /^(mailer|spared)$/.test(r.agent) && !r.cancelRequested && !r.ended,
  );
  assert.deepEqual(
    untouched.map((/** @type {any} */ r) => r.runId),
    ["unconfirmed", "spared"],
  );
  assert.deepEqual(errors, []);
});

test("a cancel of the list says how many interrupts stay open, and can cancel them", async () => {
  for (const [id, agent] of [
    ["bill-1", "billing"],
    ["bill-2", "billing"],
    ["offer", "sales"],
  ]) {
    await ask(id, "Pay it", { agent, threadId: id });
    await post(`/v1/runs/${id}/events`, [
      { type: "RUN_FINISHED", outcome: { type: "interrupt", interrupts: [{ id: "pay", reason: "approval" }] } },
    ]);
  }
  await ask("bill-3", "Pay it", { agent: "billing" });
  const { page, errors } = await open("/ui/?agent=billing");
  const dialog = page.getByRole("dialog");
  await page.getByRole("button", { name: "Cancel all…" }).click();
  await dialog.getByText("2 interrupts stay open.").waitFor();
  await accessible(page);
  await dialog.getByRole("button", { name: "Cancel 1 run" }).click();
  await dialog.getByRole("heading", { name: "Done" }).waitFor();
  await dialog.getByText("2 interrupts stay open.").waitFor();
  await dialog.getByRole("button", { name: "Close" }).click();
  await page.getByRole("button", { name: "Cancel all…" }).click();
  await dialog.getByLabel("Cancel open interrupts, too").check();
  await dialog.getByRole("button", { name: "Cancel 2 runs" }).click();
  await dialog.getByRole("heading", { name: "Done" }).waitFor();
  assert.equal(await dialog.getByRole("status").count(), 0);
  const { interrupts } = await api("/v1/interrupts?status=cancelled&consistency=linearizable");
  assert.deepEqual(
    interrupts.map((/** @type {any} */ i) => i.runId),
    ["bill-2", "bill-1"],
  );
  assert.deepEqual(errors, []);
});

test("the list retries all runs of its filter, and names those that the cluster refuses", async () => {
  for (const id of ["job-1", "job-2", "job-3", "job-4"]) {
    const run = await Writer.create(id, { threadId: id });
    await run.add({ type: "RUN_ERROR", message: "The provider is down" });
  }
  await post("/v1/runs/job-2/retry", {});
  await ask("later", "Never mind", { threadId: "job-3" });
  const { page, errors } = await open("/ui/?prefix=job-&status=failed");
  const dialog = page.getByRole("dialog");
  await page.getByRole("button", { name: "Retry all…" }).click();
  assert.equal(await page.getByRole("button", { name: "Cancel all…" }).count(), 0);
  await dialog.getByRole("heading", { name: "Retry 2 runs?" }).waitFor();
  await dialog.getByText("Left out: 1 retried before, 1 cannot be retried.").waitFor();
  assert.equal(await dialog.getByRole("listitem").innerText(), "job-3: its thread has gone on after it");
  await ask("meanwhile", "Never mind", { threadId: "job-4" });
  await dialog.getByRole("button", { name: "Retry 2 runs" }).click();
  await dialog.getByText("2 of 2 runs: 1 retried, 1 refused.").waitFor();
  assert.equal(await dialog.getByRole("listitem").innerText(), "job-4: its thread has gone on after it");
  const { runs } = await api("/v1/runs?threadId=job-1&consistency=linearizable");
  assert.equal(runs[0].retryOf, "job-1");
  assert.deepEqual(errors, []);
});
