// @ts-check
// The agents and the schedules, in the web UI. The node is secure, and the only one, so each read has all writes.
import assert from "node:assert/strict";
import { after, afterEach, test } from "node:test";
import { startCluster } from "../../js/tests/stage.js";
import { accessible, closeBrowser, closePages, darkAndNarrow, openTab } from "./browser.js";

const node = await startCluster({ secure: true, single: true });
const [url] = node.urls;
after(async () => {
  await node.stop();
  await closeBrowser();
});
afterEach(closePages);

/**
 * @param {string} method
 * @param {string} path
 * @param {object} [body]
 */
async function api(method, path, body) {
  const answer = await node.fetch(url + path, {
    method,
    body: JSON.stringify(body),
    headers: { authorization: `Bearer ${node.root}` },
  });
  const json = await answer.json();
  assert.ok(answer.ok, `${path}: ${JSON.stringify(json)}`);
  return json;
}

/** @param {string} path */
const visit = (path, credential = node.root) => openTab(url, path, { credential });

/**
 * @param {string} runId
 * @param {object} [options]
 */
const ask = (runId, options) => api("POST", "/v1/runs", { runId, keepWaiting: true, input: {}, ...options });

test("the web UI shows the queues, and pauses and resumes agents", async () => {
  const agent = "mail/<img src=x>";
  for (const id of ["mail-1", "mail-2", "mail-3"]) await ask(id, { agent, priority: "low" });
  await ask("unnamed");
  await api("PATCH", `/v1/agents/${encodeURIComponent(agent)}`, { concurrency: 1 });
  await api("POST", "/v1/claims", { holder: "host-a", agent, leaseMs: 600_000 });
  const { page, errors } = await visit("/ui/agents");
  const row = page.locator(`tr[data-agent="${agent}"]`);
  const unnamed = page.locator('tr[data-agent=""]');
  await row.getByText("2 for a limit").waitFor();
  assert.match(await row.locator("td").nth(2).innerText(), /^1\s+at most 1$/);
  await unnamed.getByText("no host").waitFor();

  await row.getByRole("button", { name: "Pause" }).click();
  await row.getByText("2 for a resume").waitFor();
  await unnamed.getByRole("button", { name: "Pause" }).click();
  await unnamed.getByText("1 for a resume").waitFor();
  page.on("dialog", (dialog) => dialog.accept());
  await page.getByRole("button", { name: "Pause all" }).click();
  await page.getByText("All agents are paused.").waitFor();
  await darkAndNarrow(page);
  await accessible(page);
  await page.getByRole("button", { name: "Resume all" }).click();
  await page.getByText("All agents are paused.").waitFor({ state: "hidden" }); // this moves the rows
  await unnamed.getByRole("button", { name: "Resume" }).click();
  await unnamed.getByText("1 for a host").waitFor();

  await row.getByRole("link", { name: "2 for a resume" }).click();
  await page.getByRole("table", { name: "Runs" }).waitFor();
  assert.deepEqual(await page.locator("tbody .pill").allInnerTexts(), ["waits for a resume", "waits for a resume"]);
  await page.goto(`${url}/ui/runs/mail-3`);
  await page.getByText("Waits until its agent is resumed.").waitFor();
  await page.getByText("Priority low").waitFor();
  await page.goto(`${url}/ui/stats?prefix=mail-`);
  await page.locator(".caption .legend li[data-kind=queued]").waitFor();
  assert.deepEqual(await page.locator(".caption .legend li").allInnerTexts(), [
    "2 queued (2 for a resume)",
    "1 running",
  ]);
  assert.deepEqual(errors, []);
});

test("the web UI shows the schedules of a prefix, page by page", async () => {
  await Promise.all(
    Array.from({ length: 51 }, (_, n) =>
      api("PUT", `/v1/schedules/acme:${100 + n}`, {
        cron: "0 7 29 2 *",
        zone: "Europe/Berlin",
        agent: "digest",
        paused: n === 1,
      }),
    ),
  );
  await api("PUT", "/v1/schedules/beta:often", { cron: "@every 1s", agent: "often" });
  const { page, errors } = await visit("/ui/agents");
  const row = (/** @type {string} */ id) => page.locator(`tr[data-schedule-id="${id}"]`);
  assert.match(await row("acme:100").innerText(), /agent digest.*0 7 29 2 \*\s+Europe\/Berlin(.*?2[89] Feb \d{4}){3}/s);
  await row("acme:101").getByText("paused").waitFor();
  await page.getByRole("button", { name: "Next schedules" }).click();
  await row("acme:150").waitFor();
  await darkAndNarrow(page);
  await accessible(page);
  await page.getByLabel("Schedule id begins with").fill("acme:10");
  await row("acme:109").waitFor();
  await page.getByLabel("Schedule id begins with").fill("beta:");
  await row("acme:109").waitFor({ state: "hidden" });
  await row("beta:often").getByText("waits for its last run").waitFor();
  assert.doesNotMatch(await row("beta:often").innerText(), /, in \d/);
  await accessible(page);
  await row("beta:often").getByRole("link", { name: "last run" }).click();
  await page.getByText("Scheduled for").waitFor();
  assert.deepEqual(errors, []);
});

test("the web UI offers only what a key may do", async () => {
  const key = async (/** @type {object} */ grant) =>
    (await api("POST", "/v1/keys", { name: "visitor", grants: [grant] })).key;
  await ask("watched", { agent: "watched" });
  for (const id of ["own:digest", "other:digest"]) await api("PUT", `/v1/schedules/${id}`, { cron: "@monthly" });
  const observer = await visit("/ui/agents", await key({ may: ["observe"] }));
  await observer.page.locator("tr[data-agent=watched]").waitFor();
  assert.equal(await observer.page.getByRole("button", { name: /Pause|Resume/ }).count(), 0);
  const tenant = await visit("/ui/agents", await key({ may: ["read"], prefix: "own:" }));
  await tenant.page.getByText("The list of agents needs the permission").waitFor();
  assert.deepEqual(await tenant.page.locator("tr[data-schedule-id] .id").allInnerTexts(), ["own:digest"]);
  assert.deepEqual([...observer.errors, ...tenant.errors], []);
});

test("with UUIDs, each row shows its agent and what it waits for, also on a phone", async () => {
  const runId = `uuid-${crypto.randomUUID()}`;
  const agent = "refunds";
  await ask(runId, {
    agent,
    threadId: crypto.randomUUID(),
    input: { messages: [{ id: "q", role: "user", content: "Please refund my order from last Tuesday." }] },
  });
  await api("POST", "/v1/claims", { holder: "host-7f3a9c", agent, leaseMs: 600_000 });
  const body = JSON.stringify({
    type: "RUN_FINISHED",
    outcome: { type: "interrupt", interrupts: [{ id: "ok", reason: "approval" }] },
  });
  await node.fetch(`${url}/v1/runs/${runId}/events`, {
    method: "POST",
    body,
    headers: { authorization: `Bearer ${node.root}`, "run-epoch": "1" },
  });
  const { page, errors } = await visit("/ui/?prefix=uuid-");
  const row = page.locator(`tr[data-run-id="${runId}"]`);
  await row.getByText("waits for a decision").waitFor();
  for (const width of [1280, 700, 390]) {
    await page.setViewportSize({ width, height: 800 });
    assert.ok(
      await row.getByRole("link", { name: agent }).evaluate((link) => {
        const { right, top } = link.getBoundingClientRect();
        return document.elementFromPoint(right - 2, top + 5) === link;
      }),
      `the agent is hidden at ${width}`,
    );
    await accessible(page);
  }
  assert.doesNotMatch(await row.innerText(), /host-7f3a9c/);
  assert.deepEqual(errors, []);
});
