// @ts-check
// The view "Statistics", and the cost on a run's page. The tests build on each other's runs.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, test } from "node:test";
import { runlog } from "../../js/index.js";
import { subtotal, withSampleMonth } from "./sample-month.js";
import {
  accessible,
  api,
  applied,
  call,
  closePages,
  cluster,
  darkAndNarrow,
  open,
  result,
  session,
  stop,
  until,
  Writer,
} from "./stage.js";

after(stop);
afterEach(closePages);

/** @typedef {import("playwright-core").Page} Page */

// Only the first node has prices. 1,000 input tokens cost $1, and 1,000 output tokens $2.
const prices = join(cluster.dir, "prices.json");
writeFileSync(prices, JSON.stringify({ large: { input_cost_per_token: 1e-3, output_cost_per_token: 2e-3 } }));
await cluster.replace(1, cluster.binary, ["--prices", prices]);

const hour = 3_600_000;
const markup = `<img src=x onerror="window.hacked=1">`;

/** @type {(model: string, inputTokens: number) => object[]} */
const usage = (model, inputTokens) => [{ provider: "example", model, inputTokens, outputTokens: 100 }];

/** @param {import("playwright-core").Locator} all */
const texts = async (all) => (await all.allInnerTexts()).map((text) => text.replace(/\s+/g, " ").trim());

/**
 * The first cells of each row that have a text. It waits for the table.
 * @param {Page} page
 * @param {string} name
 * @param {number} cells
 */
async function rows(page, name, cells) {
  const table = page.getByRole("table", { name });
  await table.waitFor();
  return table.evaluate(
    (element, cells) =>
      [.../** @type {HTMLTableElement} */ (element).tBodies[0].rows].map((row) =>
        [...row.cells]
          .map((cell) => cell.innerText.replace(/\s+/g, " ").trim())
          .filter(Boolean)
          .slice(0, cells),
      ),
    cells,
  );
}

/** @param {Page} page */
const bars = (page) => page.getByRole("group", { name: /^The runs of each/ }).getByRole("link");

/** @type {(page: Page, timezoneId: string) => Promise<unknown>} */
const setTimeZone = async (page, timezoneId) =>
  (await session.newCDPSession(page)).send("Emulation.setTimezoneOverride", { timezoneId });

/**
 * Lets each response end at one of these times, as if the node had no time for older runs.
 * @param {Page} page
 * @param {number[]} times the latest first
 * @param {(url: URL, pageNumber: number) => Promise<object | void> | object | void} [before] can return other options
 *   for the response
 */
const inPages = (page, times, before) =>
  page.route("**/v1/stats?*", async (route) => {
    const url = new URL(route.request().url());
    const next = times.findIndex((time) => time < Number(url.searchParams.get("until")));
    const other = await before?.(url, next < 0 ? times.length : next);
    if (other) return route.fulfill(other);
    if (next >= 0) url.searchParams.set("since", String(times[next]));
    await route.fulfill({ json: { ...(await (await fetch(url)).json()), complete: next < 0 } });
  });

test("without runs, there is nothing to count", async () => {
  const { page, url, errors } = await open("/ui/stats");
  await page.getByText("There is no run to count.").waitFor();
  await accessible(page);
  for (const query of ["last=all", `since=${Date.now() + hour}`]) {
    await page.goto(`${url}/ui/stats?${query}`);
    await page.getByText("There is no run to count.").waitFor();
  }
  assert.deepEqual(errors, []);
});

test("one run has one bar, which opens it, and a cost where the node has prices", async () => {
  const run = await Writer.create("first", { threadId: "acme:1", metadata: { customer: "acme" } });
  await run.add(...call("c", "look", "{}"), result("c", "seen"), { type: "RUN_FINISHED", usage: usage("large", 1000) });
  await applied();
  const { page, errors } = await open("/ui/stats");
  assert.deepEqual(await rows(page, "Groups", 4), [["no agent", "$1.20", "1,100", "1"]]);
  assert.deepEqual(await rows(page, "Tokens", 5), [["large example", "1,000", "100", "$1.20", "large"]]);
  assert.deepEqual((await texts(page.locator(".readout"))).slice(0, 4), [
    "Runs 1 1 completed",
    "Tool calls 1 1 not failed",
    "Tokens 1,100 1,000 input 100 output",
    "Estimated cost $1.20",
  ]);
  await page.getByText("No run has failed.").waitFor();
  await accessible(page);
  await bars(page).click();
  await page.locator('[data-run-id="first"] .id').click();
  await page.getByText("1,000 input and 100 output tokens · estimated cost $1.20").waitFor();
  assert.deepEqual(errors, []);

  await fetch(`${cluster.urls[1]}/v1/runs?limit=1&consistency=linearizable`);
  await page.goto(`${cluster.urls[1]}/ui/stats?last=all`);
  assert.deepEqual(await rows(page, "Groups", 3), [["no agent", "1,100", "1"]]);
  await page.getByText("--prices FILE").waitFor();
  assert.doesNotMatch(await page.locator("main").innerText(), /\$/);
});

test("a slow clock and an unknown time zone of the browser hide no run", async () => {
  const { page } = await open("/ui/stats?threadId=acme:1", {
    async prepare(page) {
      await page.addInitScript(() => {
        const { now } = Date;
        Date.now = () => now() - 600_000;
        const { resolvedOptions } = Intl.DateTimeFormat.prototype;
        Intl.DateTimeFormat.prototype.resolvedOptions = function () {
          return { ...resolvedOptions.call(this), timeZone: "Mars/Olympus" };
        };
      });
      // The header Date has whole seconds.
      const { startedAt } = await api("/v1/runs/first");
      await until("the next second", () => Date.now() > startedAt + 1000);
    },
  });
  await page.getByText("by hour, UTC").waitFor();
  assert.equal(await bars(page).count(), 1);
});

test("the groups rank the customers with their children, and the causes lead to a run", async () => {
  class QuotaError extends Error {
    name = "QuotaError";
  }
  const log = runlog(cluster.urls);
  void log.serve(
    async (run) => {
      await run.call("research", {}, { agent: "research" });
      await run.step("charge", () => Promise.reject(new QuotaError(markup)));
    },
    { agent: "billing" },
  );
  void log.serve((run) => run.step("model", (step) => step.usage(usage("large", 5000)[0])), { agent: "research" });
  for (const runId of ["bill-1", "bill-2"]) {
    await log.ask({}, { runId, threadId: `globex:${runId}`, agent: "billing", metadata: { customer: "globex" } });
    await until("the failure", async () => (await api(`/v1/runs/${runId}`)).ended);
  }
  await log.close();
  const odd = await Writer.create("odd", { threadId: "odd", metadata: { customer: markup } });
  await odd.add({ type: "RUN_ERROR", code: markup, message: "too long", usage: usage("home-made", 70) });
  await applied();

  const { page, errors } = await open("/ui/stats?last=7d");
  const causes = await rows(page, "Causes", 4);
  assert.deepEqual(
    causes.map(([cause, runs, , frequent]) => [cause, runs, frequent]),
    [
      ["QuotaError agent_failed", "2 (67 %)", `2 ${markup} 2 in the step charge`],
      [markup, "1 (33 %)", "1 too long"],
    ],
  );
  await page.getByText("The cost is incomplete: there is no price for example/home-made.").waitFor();
  assert.equal(await page.locator('[data-figure="Estimated cost"] dd').innerText(), "≥ $11.60");

  await page.getByLabel("Group by this name in the metadata").fill("customer");
  await page.keyboard.press("Enter");
  await page.locator('[data-group="globex"]').waitFor();
  assert.equal(new URL(page.url()).search, "?last=7d&by=metadata.customer");
  assert.deepEqual(await rows(page, "Groups", 5), [
    ["globex", "$10.40", "10,200", "4", "2 (50 %)"],
    ["acme", "$1.20", "1,100", "1", "0"],
    [markup, "unknown", "170", "1", "1 (100 %)"],
  ]);
  await page.getByRole("table", { name: "Groups" }).getByRole("button", { name: "Calls", exact: true }).press("Enter");
  await until("the other order", async () => (await rows(page, "Groups", 1))[0][0] === "acme");
  assert.equal(await page.locator("main img").count(), 0);
  await accessible(page);

  await page.getByRole("link", { name: "globex" }).click();
  await page.locator(".chip", { hasText: "customer = globex" }).waitFor();
  assert.deepEqual(await rows(page, "Groups", 2), [["globex", "$10.40"]]);
  await bars(page).last().click();
  await page.locator(".chip", { hasText: "with their children and resumed runs" }).waitFor();
  assert.equal((await rows(page, "Runs", 1)).length, 4);
  await page.goBack();
  await page.goBack();
  await page.getByRole("button", { name: "Tenant" }).click();
  await page.getByText("no tenant").waitFor();
  await page.getByRole("link", { name: "globex" }).click();
  await page.locator(".chip", { hasText: "threads that begin with globex:" }).waitFor();
  await page.getByRole("table", { name: "Causes" }).locator(".latest").click();
  await page.getByRole("heading", { name: "bill-2" }).waitFor();
  await page.getByText("With children: 5,000 input and 100 output tokens · estimated cost $5.20").waitFor();
  await page.goto(`${cluster.urls[0]}/ui/runs/odd`);
  await page.getByText("estimated cost unknown (no price for example/home-made)").waitFor();
  assert.deepEqual(errors, []);
});

/** The times at which three pages divide the runs of the tests above. */
const pageEnds = () => Promise.all(["bill-2", "bill-1"].map(async (id) => (await api(`/v1/runs/${id}`)).startedAt));

test("pages add up to the whole, which is shown only after the last one", async () => {
  /** @param {Page} page */
  const numbers = async (page) => ({
    groups: await rows(page, "Groups", 7),
    causes: (await rows(page, "Causes", 4)).map(([cause, runs, , frequent]) => [cause, runs, frequent]),
    tools: await rows(page, "Tools", 6),
    tokens: await rows(page, "Tokens", 5),
    figures: await texts(page.locator(".figures > div")),
    readouts: await texts(page.locator(".readout:not([data-measure=Duration])")),
  });
  const { page, errors } = await open("/ui/stats?last=7d&by=tenant");
  const whole = await numbers(page);
  let isBusy = true;
  await inPages(page, await pageEnds(), (url, pageNumber) => {
    if (isBusy && pageNumber === 2 && url.searchParams.get("by") === "cause")
      return { status: 503, json: { detail: "The node is busy." } };
  });
  await page.reload();
  await page.getByRole("alert").getByText("The node is busy.").waitFor();
  assert.equal(await page.locator("main :is(table, .figures, figure)").count(), 0);
  assert.equal(await page.locator(".age").innerText(), "stale");
  isBusy = false;
  assert.deepEqual(await numbers(page), whole);
  const [globex, acme] = await rows(page, "Groups", 9);
  assert.deepEqual(globex.slice(7), ["unknown", "unknown"]);
  assert.match(acme[7], /\d m?s/);
  assert.deepEqual(errors, []);
});

test("a page from a node without prices makes the cost incomplete", async () => {
  await fetch(`${cluster.urls[1]}/v1/runs?limit=1&consistency=linearizable`);
  const times = await pageEnds();
  const { page } = await open("/ui/stats?by=tenant&metadata.customer=globex", {
    async intercept(page) {
      await inPages(page, times, (url, pageNumber) => {
        if (pageNumber === 1) url.host = new URL(cluster.urls[1]).host;
      });
    },
  });
  assert.deepEqual(await rows(page, "Groups", 3), [["globex", "≥ $5.20", "10,200"]]);
  await page.getByText("The cost is incomplete").waitFor();
});

test("other filters stop the loading, and the page says if a node comes no further", async () => {
  const times = await pageEnds();
  const { page } = await open("/ui/stats?last=30d", {
    intercept: (page) => inPages(page, times, (_, n) => (n === 1 ? new Promise(() => {}) : undefined)),
  });
  await page.getByRole("status").getByText("The node is back at").waitFor();
  assert.equal(await page.locator(".age").textContent(), "");
  await page.route("**/v1/stats?*", (route) => {
    const since = Number(new URL(route.request().url()).searchParams.get("until"));
    return route.fulfill({ json: { runs: {}, tools: [], usage: [], since, complete: false } });
  });
  await Promise.all([page.waitForEvent("requestfailed"), page.getByRole("button", { name: "1 hour" }).click()]);
  await page.getByRole("alert").getByText("The node had no time").waitFor();
});

test("of more than 10,000 groups, the smallest are summed up, and the others can be found", async () => {
  const times = (await pageEnds()).slice(0, 1);
  /** @type {(from: number) => object[]} */
  const groups = (from) =>
    Array.from({ length: 6000 }, (_, i) => ({ value: `c-${from + i}`, ...subtotal(from + i < 1000 ? 1 : 2, 0, 50) }));
  const { page } = await open("/ui/stats?by=metadata.customer", {
    async intercept(page) {
      await inPages(page, times, (url, n) => {
        const json = { runs: {}, tools: [], usage: [], since: times[0], complete: n === 1, groups: groups(5000 * n) };
        if (url.searchParams.get("by") !== "cause") return { json };
      });
    },
  });
  const shown = await rows(page, "Groups", 4);
  assert.deepEqual([shown.length, shown[0][3], shown[10]], [11, "4", ["all others", "$25.00", "8.9M", "1,000"]]);
  await page.getByText("The ranking is incomplete").waitFor();
  await page.getByRole("button", { name: "Show 100 more of 10,000 groups" }).click();
  await until("more rows", async () => (await page.locator("[data-group]").count()) === 110);
  await page.getByLabel("Find a group").fill("C-10999");
  await until("one row", async () => (await page.locator("[data-group]").count()) === 1);
});

for (const isDark of [false, true]) {
  test(`30 days work with the keyboard, ${isDark ? "dark and narrow" : "light and wide"}`, async () => {
    // The period begins and ends at noon. On its last whole day, the clocks go back.
    const [since, end] = ["2025-09-27T12:00+02:00", "2025-10-27T12:00+01:00"].map(Date.parse);
    const { page, errors } = await open(`/ui/stats?since=${since}&until=${end}&agent=support`, {
      async prepare(page) {
        if (isDark) await darkAndNarrow(page);
        await setTimeZone(page, "Europe/Berlin");
        await withSampleMonth(page);
      },
    });
    await page.getByRole("table", { name: "Groups" }).waitFor();
    assert.equal(await bars(page).count(), 31);
    assert.equal(await page.locator("[data-partial]").count(), 2);
    await accessible(page);
    // The link of a day lies over its bars.
    const [plot, last] = await Promise.all(
      [page.locator(".plot").first(), bars(page).last()].map((l) => l.boundingBox()),
    );
    assert.ok(plot && last && Math.abs(last.x - (plot.x + (plot.width * 30) / 31)) < 1);

    /** @type {(key: string, name: RegExp) => Promise<number[]>} the period of the link that then has the focus */
    const press = async (key, name) => {
      await page.keyboard.press(key);
      await page.locator("figcaption").getByText(name).waitFor();
      const query = new URL(await page.locator("a:focus").evaluate((a) => String(a))).searchParams;
      return [Number(query.get("since")), Number(query.get("until"))];
    };
    await page.getByRole("button", { name: "Remove the filter: agent" }).focus();
    assert.deepEqual(await press("Tab", /27 Oct 2025, 00:00–11:59 \(partial day\)/), [end - 12 * hour, end]);
    assert.deepEqual(await press("ArrowLeft", /26 Oct 2025$/), [end - 37 * hour, end - 12 * hour]);
    await page.locator('[data-measure="Runs"]').getByText("failed (16 %)").waitFor();
    assert.deepEqual(await press("Home", /27 Sept? 2025, 12:00–23:59/), [since, since + 12 * hour]);
    await page.keyboard.press("Tab");
    assert.equal(await page.locator(":focus").innerText(), "RateLimitError agent_failed");
    await page.keyboard.press("Shift+Tab");
    await page.keyboard.press("Enter");
    await page.waitForURL(
      `**/ui/runs?since=${since}&until=${since + 12 * hour}&agent=support&children=all&inheritMetadata=true`,
    );
    assert.deepEqual(errors, []);
  });
}

/** @type {(content: object) => object} */
const record = (content) => ({ type: "RAW", source: "runlog.record", event: content });

test("the row of an agent, its page and the list behind a bar have the same runs", async () => {
  const payment = await Writer.create("payment", { threadId: "payments" });
  await payment.add(...call("c", "pay", "{}"), result("c", "paid"), { type: "RUN_FINISHED", usage: [] });
  const log = runlog(cluster.urls);
  void log.serve(
    async (run) => {
      await run.call("helper", {});
    },
    { agent: "planner" },
  );
  void log.serve((run) => run.step("model", (step) => step.usage(usage("large", 2000)[0])));
  await log.ask({}, { runId: "plan", threadId: "plans", agent: "planner" });
  await until("the end", async () => (await api("/v1/runs/plan")).ended);
  await log.close();

  const { page, url, errors } = await open("/ui/stats?last=7d&threadPrefix=plans");
  const row = [["planner", "$2.20", "2,100", "2"]];
  assert.deepEqual(await rows(page, "Groups", 4), row);
  await page.getByRole("link", { name: "planner" }).click();
  await page.locator(".chip", { hasText: "agent planner" }).waitFor();
  assert.deepEqual(await rows(page, "Groups", 4), row);
  await bars(page).last().click();
  assert.equal((await rows(page, "Runs", 1)).length, 2);
  await page.goto(`${url}/ui/stats?last=7d&tool=pay`);
  await bars(page).last().click();
  assert.equal((await rows(page, "Runs", 1)).length, 1);
  await accessible(page);
  assert.deepEqual(errors, []);
});

test("incomplete tokens are marked with their model and reason, with and without prices", async () => {
  const [entry] = usage("large", 1000);
  const run = await Writer.create("cut", { threadId: "cuts" });
  await run.add(
    record({ begin: "model#1" }),
    record({ modelCall: "1-1", in: "model#1", usage: [entry] }),
    record({ modelCall: "1-2", in: "model#1", usage: [{ provider: "example", model: markup }], partial: true }),
    record({ step: "model#1", value: 1 }),
    { type: "RUN_FINISHED", usage: [entry] },
  );
  const reason = `no final count for a call of example/${markup} that was stopped or broke off`;
  for (const url of cluster.urls.slice(0, 2)) {
    await fetch(`${url}/v1/runs?limit=1&consistency=linearizable`);
    const { page, errors } = await open("/ui/runs?threadId=cuts", { url });
    const cell = page.getByRole("link", { name: "≥ 1,000 / 100" });
    await cell.hover();
    await until("the reason", async () => (await cell.getAttribute("title")) === `Incomplete: ${reason}`);
    await cell.click();
    await page.locator(".facts").getByText("≥ 1,000 input and 100 output tokens").waitFor();
    await page.locator(".facts").getByText(reason).waitFor();
    await page.getByText("≥ 1,000 in / 100 out").waitFor();
    await page.goto(`${url}/ui/threads?prefix=cuts`);
    await cell.waitFor();
    await page.goto(`${url}/ui/threads/cuts`);
    await page.getByRole("link", { name: "≥ 1,000 input and 100 output tokens" }).click();
    await page.locator(".note").getByText(reason).waitFor();
    assert.equal(await page.locator('[data-figure="Input tokens"] dd').innerText(), "≥ 1,000");
    assert.ok((await rows(page, "Groups", 3))[0].includes("≥ 1,100"));
    await page.locator('[data-measure="Tokens"]').getByText("≥ 1,100").waitFor();
    assert.match((await bars(page).getAttribute("title")) ?? "", /^Incomplete: no (final )?count/);
    assert.equal(await page.locator("main img").count(), 0);
    await accessible(page);
    assert.deepEqual(errors, []);
  }
});
