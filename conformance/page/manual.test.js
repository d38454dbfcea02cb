// @ts-check
// The manual that a node serves: its search and its tables of contents.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { accessible, darkAndNarrow, open, stop } from "./stage.js";

after(stop);

/** Presses Tab until an element has the focus. @param {import("playwright-core").Locator} target */
async function tabTo(target) {
  for (let presses = 0; !await target.evaluate((element) => element === document.activeElement); presses++) {
    assert.ok(presses < 20, `Tab does not reach ${target}`);
    await target.page().keyboard.press("Tab");
  }
}

test("the keyboard leads from the web UI through the search to a section of the manual", async () => {
  const { page, errors } = await open("/ui/");
  /** @param {string} name @param {string} address */
  const follow = async (name, address) => {
    await tabTo(page.getByRole("link", { name, exact: true }));
    await page.keyboard.press("Enter");
    await page.waitForURL(address);
  };
  await follow("Manual", "**/docs/README.md");
  await tabTo(page.getByRole("searchbox", { name: "Search the manual" }));
  await page.keyboard.type("replace a pod\n");
  await page.waitForURL(/search\?q=/);
  await accessible(page);
  await follow("Run on Kubernetes › Replace a pod", "**/howto/kubernetes.md#replace-a-pod");
  assert.equal(await page.locator(":target").innerText(), "Replace a pod");
  await accessible(page);

  await page.getByRole("navigation", { name: "On this page" }).getByRole("link", { name: "From a file" }).press("Enter");
  await page.locator("h3:target", { hasText: "From a file" }).waitFor();
  assert.deepEqual(errors, []);
});

test("the manual fits a dark phone, with its tables, its code and its hits", async () => {
  const { page, errors } = await open("/docs/howto/backup.md", { prepare: darkAndNarrow });
  await accessible(page);
  await page.getByRole("searchbox").fill("--from-archive");
  await page.getByRole("button", { name: "Search" }).click();
  await page.waitForURL(/docs\/search\?q=/);
  await accessible(page);
  assert.deepEqual(errors, []);
});
