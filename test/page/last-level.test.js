// @ts-check
// During an upgrade, new nodes serve the web UI while the cluster still has the level of the last release.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { after, test } from "node:test";
import { provideBinary, startCluster, until } from "../../js/tests/stage.js";
import { closeBrowser, openTab } from "./browser.js";

const script = join(import.meta.dirname, "../../scripts/old-binary.sh");
const held = await startCluster({ single: true, binary: execFileSync(script, ["last"], { encoding: "utf8" }).trim() });
after(() => Promise.all([held.stop(), closeBrowser()]));

/**
 * @param {string} path
 * @param {object} [body]
 * @returns {Promise<any>}
 */
async function request(path, body) {
  const response = await fetch(held.urls[0] + path, body && { method: "POST", body: JSON.stringify(body) });
  assert.ok(response.ok, path);
  return response.json();
}

test("the web UI reads, follows and writes while new nodes hold the level of the last release", async () => {
  const { level } = await request("/v1/access");
  const interrupts = [{ id: "sure", reason: "input_required", message: "Are you sure?" }];
  await request("/v1/runs/asks/events", [
    { type: "RUN_STARTED" },
    { type: "RUN_FINISHED", outcome: { type: "interrupt", interrupts } },
  ]);
  await request("/v1/runs", { runId: "job", agent: "billing", input: {}, metadata: { plan: "pro" } });
  await held.replace(1, provideBinary(), ["--hold-level"]);

  const { page, url, errors } = await openTab(held.urls[0], "/ui/cluster");
  const visit = (/** @type {string} */ path) => page.goto(`${url}/ui/${path}`);
  await page.getByRole("cell", { name: /^leader, holds the level/ }).waitFor();
  await visit("interrupts");
  await page.getByText("Are you sure?").waitFor();
  await visit("agents");
  await page.getByRole("link", { name: "billing" }).first().waitFor();
  await visit("stats");
  await page.getByRole("heading", { name: "Who uses most" }).waitFor();
  await visit("runs?metadata.plan=pro");
  await page.getByRole("link", { name: "job", exact: true }).waitFor();
  assert.equal(await page.getByRole("link", { name: "asks", exact: true }).count(), 0);

  await request("/v1/runs/live/events", [{ type: "RUN_STARTED" }]);
  await visit("runs/live");
  await page.getByRole("heading", { name: "live" }).waitFor();
  await request("/v1/runs/live/events", [{ type: "TEXT_MESSAGE_CHUNK", messageId: "m", delta: "Still here" }]);
  await page.getByText("Still here").first().waitFor();

  await visit("threads/asks");
  await page.getByRole("button", { name: "Rename" }).click();
  await page.getByLabel("Title").fill("A new title");
  await page.getByRole("button", { name: "Save" }).click();
  await page.getByRole("heading", { name: "A new title" }).waitFor();

  assert.deepEqual([errors, (await request("/v1/access")).level], [[], level]);

  await held.replace(1, provideBinary(), []);
  await until("the next level", async () => (await request("/v1/access")).level > level);
  await visit("cluster");
  await page.getByRole("cell", { name: /^leader/ }).waitFor();
  assert.equal(await page.getByText("holds the level").count(), 0);
});
