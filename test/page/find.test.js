// @ts-check
// Search, statistics, downloads, imported runs and the archive in the web UI.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, test } from "node:test";
import {
  accessible,
  api,
  applied,
  call,
  closePages,
  cluster,
  darkAndNarrow,
  download,
  message,
  open,
  post,
  result,
  stop,
  until,
  Writer,
} from "./stage.js";

after(stop);
afterEach(closePages);

/** @typedef {import("playwright-core").Page} Page */

/** @param {string} content */
const asking = (content) => ({ messages: [{ id: "question", role: "user", content }] });

/**
 * @param {string} model
 * @param {number} inputTokens
 * @param {number} outputTokens
 */
const finished = (model, inputTokens, outputTokens) => ({
  type: "RUN_FINISHED",
  usage: [{ provider: "example", model, inputTokens, outputTokens }],
});

/**
 * The texts that a run's page marks, and whether the first one can be seen.
 * @param {Page} page
 */
const highlighted = (page) =>
  page.evaluate(() => {
    const ranges = /** @type {Range[]} */ ([...(CSS.highlights.get("hit") ?? [])]);
    const { x, y } = ranges[0].getBoundingClientRect();
    return {
      texts: ranges.map(String),
      seen: document.elementFromPoint(x + 2, y + 4) === ranges[0].startContainer.parentElement,
    };
  });

/**
 * The text of each cell that has one.
 * @param {import("playwright-core").Locator} row
 */
const cells = async (row) =>
  (await row.locator("td").allInnerTexts()).map((text) => text.replace(/\s+/g, " ").trim()).filter(Boolean);

// A thread of two runs. The first one is long, and its hits are far from its end.
const first = await Writer.create("outage-1", {
  threadId: "on/call",
  input: asking("Why is checkout slow in Zürich?"),
});
await first.add(...call("c1", "read_traces", '{"service":"tax"}'));
await first.add(
  {
    ...result(
      "c1",
      `${"a line of the trace\n".repeat(200)}x509: certificate has EXPIRED\n${"another line\n".repeat(200)}`,
    ),
    metadata: { failed: true },
  },
  ...message("cause", "The **certificate** of the Straße service has expired."),
  ...Array.from({ length: 100 }, (_, i) => message(`m${i}`, `filler ${i}`)).flat(),
  ...call("c2", "read_traces", "{}"),
  result("c2", "fine"),
  finished("large", 1200, 80),
);
const second = await Writer.create("outage-2", {
  threadId: "on/call",
  input: { messages: [{ id: "again", role: "user", content: "Open a ticket." }] },
});
await second.add(
  ...call("c3", "open_ticket", "{}"),
  result("c3", "OPS-1"),
  ...call("c4", "open_ticket", "{}"),
  result("c4", "OPS-2"),
  ...call("c5", "open_ticket", "{}"),
  result("c5", "OPS-3"),
  finished("small", 300, 20),
);
await applied();

for (const prepare of [undefined, darkAndNarrow]) {
  test(`a search leads to its messages, ${prepare ? "dark and narrow" : "light and wide"}`, async () => {
    const { page, errors } = await open("/ui/threads", { prepare });
    await page.locator("main [data-thread-id]").first().waitFor();
    await accessible(page);
    await page.keyboard.press("/");
    await page.keyboard.type("expired CERTIFICATE\n");
    await page
      .getByRole("status")
      .getByText(/^2 messages in/)
      .waitFor();
    assert.deepEqual(await page.locator(".hit mark").allInnerTexts(), [
      "certificate",
      "EXPIRED",
      "certificate",
      "expired",
    ]);
    await accessible(page);

    await page.locator('.hit[data-message-id="cause"]').click();
    await page.locator('[data-message-id="cause"][aria-current]').waitFor();
    assert.deepEqual(await highlighted(page), { texts: ["certificate", "expired"], seen: true });

    await page.goBack();
    await page.locator(".hit[data-role=tool]").click();
    await page.locator('[data-tool-call-id="c1"][data-status=failed][open] [aria-current]').waitFor();
    assert.deepEqual(await highlighted(page), { texts: ["certificate", "EXPIRED"], seen: true });
    await accessible(page);
    assert.deepEqual(errors, []);
  });
}

test("a hit leads to a message without an id", async () => {
  const run = await Writer.create("no-ids", { grammar: "lenient" });
  const [start, content, end] = message("", "");
  await run.add(
    ...call("c", "look", "{}"),
    { ...result("c", "a decoy"), messageId: undefined },
    ...[start, { ...content, delta: "an unnamed answer" }, end].map((e) => ({ ...e, messageId: undefined })),
  );
  await applied();
  const { page } = await open("/ui/search?q=unnamed");
  await page.locator('.hit[data-message-id="unnamed-text-1-1"]').click();
  await page.locator(".transcript [aria-current]").waitFor();
  assert.deepEqual(await highlighted(page), { texts: ["unnamed"], seen: true });
});

test("the marks follow the rules of the search", async () => {
  const { page } = await open(`/ui/search?${new URLSearchParams({ q: 'ZU\u0308RICH "is checkout"' })}`);
  await page.locator(".hit").waitFor();
  assert.deepEqual(await page.locator(".hit mark").allInnerTexts(), ["is checkout", "Zürich"]);
  await page.getByRole("searchbox").fill("nowhere-at-all");
  await page.keyboard.press("Enter");
  await page.getByText("No message was found.").waitFor();
});

test("a search follows cursors, and continues after a failed request", async () => {
  const { page, url } = await open("/ui/search");
  let requests = 0;
  let isBusy = true;
  await page.route("**/v1/search?*", async (route) => {
    if (++requests > 1 && isBusy) return route.fulfill({ status: 503, json: { detail: "the node is busy" } });
    await route.continue({
      url: route
        .request()
        .url()
        .replace(/limit=\d+/, "limit=7"),
    }); // as if each request ran out of time
  });
  for (let i = 0; i < 30; i++)
    await post(`/v1/runs/paged-${i}/events`, [
      { type: "RUN_STARTED" },
      ...message("m", "a needle"),
      { type: "RUN_FINISHED" },
    ]);
  await applied();
  await page.goto(`${url}/ui/search?q=needle&prefix=paged-`);
  await page.getByRole("alert").getByText("the node is busy").waitFor();
  isBusy = false;
  await page.getByText("21 messages in the newest 21 runs.").waitFor();
  await page.getByRole("button", { name: "Search older runs" }).click();
  await page.getByText("30 messages in 30 runs.").waitFor();
  assert.deepEqual(
    await page.locator(".hits .id").allInnerTexts(),
    Array.from({ length: 30 }, (_, i) => `paged-${29 - i}`),
  );
});

test("a thread shows its sums, leads to its charts, and is downloaded", async () => {
  const { page, url, errors } = await open("/ui/threads?prefix=on");
  await page.locator("tr[data-thread-id]").waitFor();
  assert.deepEqual((await cells(page.locator("tr[data-thread-id]"))).slice(0, 5), [
    "Why is checkout slow in Zürich? on/call",
    "–",
    "2",
    "1 failed of 5",
    "1,500 / 100",
  ]);
  await page.getByRole("link", { name: "Why is checkout slow" }).click();
  await page.getByText("2 runs · 5 tool calls · 1,500 input and 100 output tokens").waitFor();
  assert.deepEqual(await download(page), {
    name: "on-call.md",
    text: await (await fetch(`${url}/v1/threads/on%2Fcall/markdown`)).text(),
  });

  await page.getByRole("link", { name: "By tool and model" }).click();
  const tools = page.getByRole("table", { name: "Tools" });
  const names = () => tools.locator(".id").allInnerTexts();
  await tools.getByRole("img", { name: "1 not failed, 1 failed" }).waitFor();
  await page.getByRole("table", { name: "Tokens" }).getByRole("img", { name: "1200 input, 80 output" }).waitFor();
  assert.deepEqual(await page.locator(".figures dd").allInnerTexts(), ["2", "5", "1 (20 %)", "1,500", "100"]);
  assert.deepEqual(await names(), ["open_ticket", "read_traces"]);
  await tools.getByRole("button", { name: "Failed" }).click();
  await until("the other order", async () => (await names())[0] === "read_traces");
  await accessible(page);
  await darkAndNarrow(page);
  await accessible(page);

  await tools.getByRole("link", { name: "read_traces" }).click();
  await page.getByRole("status").getByText("2 messages in").waitFor();
  await page.getByRole("link", { name: "outage-1" }).click();
  const run = await download(page);
  assert.equal(run.name, "outage-1.md");
  assert.match(run.text, /Zürich/);
  assert.doesNotMatch(run.text, /Open a ticket/);
  assert.deepEqual(errors, []);
});

test("snippets, titles and the names of tools and models stay text", async () => {
  const evil = `<img src=x onerror="window.hacked=1"><b>bold</b>`;
  const run = await Writer.create("evil", { input: asking(evil) });
  await run.add(...call("c", evil, "{}"), result("c", evil), finished(evil, 1, 1));
  await applied();
  const { page, url, errors } = await open("/ui/search");
  for (const path of [
    "/ui/runs?prefix=evil",
    "/ui/threads?prefix=evil",
    "/ui/stats?prefix=evil",
    `/ui/search?${new URLSearchParams({ q: "<img <b>", tool: evil })}`,
  ]) {
    await page.goto(url + path);
    await page.locator("main :is(.title, .snippet, [data-tool])").getByText(evil).first().waitFor();
    assert.equal(await page.locator("main img").count(), 0, path);
  }
  assert.deepEqual(errors, []);
});

test("an imported run has the durations of its timestamps, or none", async () => {
  const events = [{ type: "RUN_STARTED" }, ...call("c", "fetch", "{}"), result("c", "done"), { type: "RUN_FINISHED" }];
  // seconds, as LlamaIndex writes them
  const files = { timed: events.map((e, i) => ({ ...e, timestamp: 1_770_000_000 + 4 * i })), bare: events };
  for (const [name, list] of Object.entries(files)) {
    writeFileSync(
      join(cluster.dir, name),
      list.map((e, i) => JSON.stringify(i === 0 ? { ...e, runId: name, threadId: name } : e)).join("\n"),
    );
  }
  execFileSync(cluster.binary, ["import", "--prefix", "old-", "--server", cluster.urls[0], ...Object.keys(files)], {
    cwd: cluster.dir,
    stdio: "pipe",
  });
  await applied();

  const { page, url, errors } = await open("/ui/runs?prefix=old-");
  const { runs } = await api("/v1/runs?prefix=old-&order=asc");
  const [timed, bare] = ["timed", "bare"].map(
    (file) => runs.find((/** @type {any} */ r) => r.metadata.import.file === file).runId,
  );
  await page.locator(`[data-run-id="${timed}"]`).getByText("20 s", { exact: true }).waitFor();
  assert.doesNotMatch(await page.locator(`[data-run-id="${bare}"]`).innerText(), /\d ms/);
  await page.goto(`${url}/ui/runs/${timed}`);
  await page.getByRole("img", { name: /^Timeline: 6 events in 20 s/ }).waitFor();
  await page.getByText("Finished after 20 s.").waitFor();
  assert.equal((await cells(page.locator("tr[data-tool-call-id]")))[2], "12 s until the result");
  await page.goto(`${url}/ui/runs/${bare}`);
  await page.getByText("Finished.").waitFor();
  assert.equal((await cells(page.locator("tr[data-tool-call-id]")))[2], "–");
  assert.doesNotMatch(await page.locator("main").innerText(), /\d ms/);
  assert.deepEqual(errors, []);
});

// This test is the last one, because it moves all runs to the archive.
test("the web UI says what the archive has, and why it cannot be read", async () => {
  await (await Writer.create("cold", { input: asking("Nobody has read this yet.") })).add({ type: "RUN_FINISHED" });
  const { page, url } = await open("/ui/cluster");
  const folder = join(cluster.dir, "archive");
  await page.getByRole("heading", { name: "The archive is off" }).waitFor();
  await api("/v1/cluster/archive", { method: "PUT", body: '{"enabled":true,"keepLocalMs":0}' });
  await until("all runs in packs", async () => (await api("/v1/cluster/archive")).waitingRuns === 0);
  const { packs } = await api("/v1/cluster/archive");
  /** @param {string} node */
  const dropped = async (node) =>
    Number(/^runlog_dropped_packs_total (.*)$/m.exec(await (await fetch(`${node}/metrics`)).text())?.[1]);
  for (const node of cluster.urls) await until("dropped copies", async () => (await dropped(node)) >= packs);

  renameSync(folder, `${folder}-away`);
  await page.goto(`${url}/ui/search?q=nobody&prefix=cold`);
  await page.getByText("1 run was not searched").waitFor();
  await page.goto(`${url}/ui/runs?prefix=cold`);
  await page.getByRole("link", { name: "Nobody has read this yet." }).click();
  await page.getByRole("alert").getByRole("heading", { name: "The archive does not respond" }).waitFor();
  renameSync(`${folder}-away`, folder);
  await page.getByRole("log").getByText("Nobody has read this yet.").waitFor();
  await page.goto(`${url}/ui/search?q=nobody&prefix=cold`);
  await page.getByText("has read this yet.").first().waitFor();

  const { clusterId } = await api("/v1/cluster");
  renameSync(join(folder, clusterId, "packs"), join(cluster.dir, "lost-packs"));
  await page.goto(`${cluster.urls[1]}/ui/runs/cold`); // the first node has the run in memory now
  await page.getByRole("alert").getByRole("heading", { name: "The archive is damaged" }).waitFor();
  await page.getByRole("link", { name: "The state of the archive" }).click();
  await page.getByRole("alert").getByText("archive_damaged").waitFor();
  const archived = page.locator('[data-figure="Archived runs"] dd'); // the web UI reads this figure every two seconds
  await until(
    "the number of archived runs",
    async () => (await archived.innerText()) === String((await api("/v1/cluster/archive")).archivedRuns),
  );
  await accessible(page);
});
