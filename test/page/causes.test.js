// @ts-check
// Why runs fail: the step on a run's page, and the causes in the statistics. Also the chart beside them.
import assert from "node:assert/strict";
import { after, afterEach, test } from "node:test";
import { runlog } from "../../js/index.js";
import { subtotal } from "./sample-month.js";
import { accessible, api, applied, closePages, cluster, darkAndNarrow, open, post, session, stop } from "./stage.js";

after(stop);
afterEach(closePages);

/** @typedef {import("playwright-core").Page} Page */

/** @param {import("playwright-core").Locator} all */
const texts = async (all) => (await all.allInnerTexts()).map((text) => text.replace(/\s+/g, " ").trim());

/**
 * @param {string} runId
 * @param {(run: import("../../js/index.js").RecordContext) => unknown} agent
 */
async function record(runId, agent) {
  const log = runlog(cluster.urls);
  await (
    await log.record(agent, { runId })
  ).done;
  await log.close();
  await applied();
}

/**
 * Changes each response of the statistics.
 * @param {Page} page
 * @param {(stats: any, by: string | null) => object} change returns the options of the response
 */
const changeStats = (page, change) =>
  page.route("**/v1/stats?*", async (route) => {
    const url = new URL(route.request().url());
    await route.fulfill(change(await (await fetch(url)).json(), url.searchParams.get("by")));
  });

test("of two steps with one error, the page names the one that has ended the run", async () => {
  const chargeCard = () => Promise.reject(new TypeError("fetch failed"));
  const loadAvatar = () => Promise.reject(new TypeError("fetch failed"));
  await record("twins", async (run) => {
    const error = await run.step("charge card", chargeCard).catch((e) => e);
    await run.step("optional avatar", loadAvatar).catch(() => {});
    throw error;
  });
  await record("twins-own", (run) => run.step("optional avatar", loadAvatar).catch(chargeCard));
  const { page, url, errors } = await open("/ui/runs/twins");
  const cause = page.getByRole("region", { name: "Cause" });
  await cause.getByRole("button", { name: "in step charge card", exact: true }).waitFor();
  assert.match(await cause.locator("pre").first().innerText(), /at chargeCard/);
  await page.goto(`${url}/ui/runs/twins-own`);
  await cause.getByRole("heading", { name: "TypeError: fetch failed" }).waitFor();
  assert.equal(await cause.getByText("in step").count(), 0);
  assert.deepEqual(errors, []);
});

test("a cause shows its most frequent messages and steps, and opens its runs", async () => {
  for (const [i, message] of [...Array(3).fill("database is locked"), "unknown coupon"].entries())
    await record(`shop-${i}`, (run) => run.step(i < 3 ? "save" : "coupon", () => Promise.reject(new Error(message))));
  await post("/v1/runs/shop-quota/events", [
    { type: "RUN_STARTED" },
    { type: "RUN_ERROR", code: "a:b", message: "No." },
  ]);
  await applied();
  const { page, errors, requests } = await open("/ui/stats?prefix=shop", { prepare: darkAndNarrow });
  const row = page.locator('[data-cause="agent_failed"]');
  await row.waitFor();
  assert.deepEqual(await texts(row.getByRole("listitem")), [
    "3 database is locked",
    "1 unknown coupon",
    "3 in the step save",
    "1 in the step coupon",
  ]);
  assert.equal(await page.getByText("are hidden").count(), 0);
  await accessible(page);

  await row.getByRole("link", { name: "Error agent_failed" }).click();
  await page.locator("tr[data-run-id]", { hasText: "unknown coupon" }).waitFor();
  assert.equal(await page.locator("tr[data-run-id]").count(), 4);
  await page.goBack();
  await page.getByRole("link", { name: "a:b" }).click();
  await page.locator('tr[data-run-id="shop-quota"]', { hasText: "No." }).waitFor();
  assert.equal(await page.locator("tr[data-run-id]").count(), 1);
  // The list has the errors, so only exceptions need further requests.
  assert.deepEqual(
    requests.filter((url) => /\/v1\/runs\/(shop-\d$|shop-quota)/.test(url)),
    [],
  );
  assert.deepEqual(errors, []);
});

test("the causes say what is hidden, and which counts are lower bounds", async () => {
  const pages = [
    { top: [{ text: "a", runs: 4 }], otherRuns: 2 },
    {
      top: [
        { text: "b", runs: 3 },
        { text: "a", runs: 1 },
      ],
    },
  ];
  const { page } = await open("/ui/stats", {
    async intercept(page) {
      await changeStats(page, (stats, by) => {
        if (by !== "cause") return { json: stats };
        const groups = [{ ...subtotal(5, 5, 5), value: "agent_failed", messages: pages.shift(), hiddenRuns: 5 }];
        return { json: { ...stats, groups, since: stats.since + pages.length, complete: pages.length === 0 } };
      });
    },
  });
  await page.getByText("Exceptions and steps are hidden for 10 runs").waitFor();
  assert.deepEqual(await texts(page.locator("[data-cause] li")), ["5 a", "≥ 3 b", "≤ 2 with other messages"]);
});

test("a cause counts the runs whose messages and steps it does not list", async () => {
  const top = [..."abcd"].map((text, i) => ({ text, runs: 5 - i }));
  const group = { ...subtotal(15, 15, 5), value: "agent_failed", messages: { top, otherRuns: 1 }, steps: { top } };
  const { page } = await open("/ui/stats", {
    intercept: (page) => changeStats(page, (stats) => ({ json: { ...stats, groups: [group] } })),
  });
  await page.locator("[data-cause]").waitFor();
  assert.deepEqual(await texts(page.locator("[data-cause] ul")), [
    "5 a 4 b 3 c 3 with other messages",
    "5 in the step a 4 in the step b 3 in the step c 2 in other steps",
  ]);
});

test("a run without a host is queued in the legend and in the chart", async () => {
  await post("/v1/runs", { runId: "later", agent: "nobody", takeoverMs: 600_000 });
  await applied();
  const { page } = await open("/ui/stats?prefix=later");
  await page.locator(".caption .legend").getByText("queued").waitFor();
  assert.deepEqual(await texts(page.locator('[data-measure="Runs"] li')), ["1 queued"]);
});

test("a day has its date if the browser has other rules for the zone than the node", async () => {
  // By the browser's rules, this day would begin an hour later.
  const start = Date.parse("2025-01-15T00:00-04:00");
  const [day, hour] = [86_400_000, 3_600_000];
  const { page } = await open(`/ui/stats?since=${start - 5 * day}&until=${start + day + hour}`, {
    async prepare(page) {
      await (await session.newCDPSession(page)).send("Emulation.setTimezoneOverride", { timezoneId: "America/Havana" });
      const figures = subtotal(3, 0, 5);
      await changeStats(page, (stats) => ({
        json: { ...stats, runs: figures.runs, intervals: [{ start, end: start + day, ...figures }] },
      }));
    },
  });
  assert.match(await page.locator("figcaption b").innerText(), /15 Jan 2025$/);
  assert.equal(await page.locator(".axis text").textContent(), "15 Jan");
});

test("on a phone, the first tap on a bar shows its figures", async () => {
  const viewport = { width: 390, height: 800 };
  const phone = await session.browser()?.newContext({ viewport, hasTouch: true, isMobile: true });
  assert.ok(phone);
  const page = await phone.newPage();
  await changeStats(page, (stats) => {
    if (stats.intervals) Object.assign(stats.intervals[3], subtotal(77, 7, 5));
    return { json: stats };
  });
  await page.goto(`${cluster.urls[0]}/ui/stats`);
  const bar = page.locator(".intervals a[href]").first();
  const box = await bar.boundingBox();
  const plot = await page.locator(".plot").first().boundingBox();
  assert.ok(box && plot);
  const tap = () => page.touchscreen.tap(box.x + box.width / 2, plot.y + plot.height / 2);
  await tap();
  const href = await page.getByRole("link", { name: "Open these runs" }).getAttribute("href");
  assert.equal(href, await bar.getAttribute("href"));
  assert.equal(await page.locator('[data-measure="Runs"] > b').innerText(), "77");
  await tap();
  await page.waitForURL(cluster.urls[0] + href);
  await phone.close();
});

test("a rejected grouping leaves the view, a blank is dropped, and refused requests are repeated", async () => {
  await api("/v1/runs/twins", { method: "PATCH", body: JSON.stringify({ metadata: { customer: "acme" } }) });
  await applied();
  const { page, errors } = await open("/ui/stats?by=customer");
  await page.getByRole("alert").getByText("must be tenant, agent, cause or metadata.NAME").waitFor();
  await page.getByRole("table", { name: "Causes" }).waitFor();
  await page.getByLabel("Group by this name in the metadata").fill("customer ");
  await page.keyboard.press("Enter");
  await page.locator('[data-group="acme"]').waitFor();

  const refused = new Set();
  await changeStats(page, (stats, by) =>
    refused.has(by) ? { json: stats } : (refused.add(by), { status: 503, json: { detail: "The node is busy." } }),
  );
  await page.reload();
  await page.locator('[data-group="acme"]').waitFor();
  assert.equal(refused.size, 2);
  assert.deepEqual(errors, []);
});
