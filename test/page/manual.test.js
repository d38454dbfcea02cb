// @ts-check
// The manual that a node serves: its search, its lists of pages and sections, its code and its diagrams.
import assert from "node:assert/strict";
import { after, afterEach, test } from "node:test";
import { startCluster, until } from "../../js/tests/stage.js";
import { accessible, closeBrowser, closePages, darkAndNarrow, openTab } from "./browser.js";

const node = await startCluster({ single: true });
after(() => Promise.all([closeBrowser(), node.stop()]));
afterEach(closePages);

/**
 * @param {string} path
 * @param {import("./browser.js").TabOptions} [options]
 */
const open = (path, options) => openTab(node.urls[0], path, options);

/**
 * Presses Tab until an element has the focus.
 * @param {import("playwright-core").Locator} target
 */
async function tabTo(target) {
  for (let presses = 0; !(await target.evaluate((element) => element === document.activeElement)); presses++) {
    assert.ok(presses < 20, `Tab does not reach ${target}`);
    await target.page().keyboard.press("Tab");
  }
}

test("the keyboard leads from the web UI through the search to a section of the manual", async () => {
  const { page, errors } = await open("/ui/");
  /**
   * @param {string} name
   * @param {string} address
   */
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

  await page
    .getByRole("navigation", { name: "On this page" })
    .getByRole("link", { name: "From a file" })
    .press("Enter");
  await page.locator("h3:target", { hasText: "From a file" }).waitFor();
  assert.deepEqual(errors, []);
});

/** Runs in the browser, and returns the faults of a page's layout. */
function faults() {
  const isTooWide = (/** @type {Element} */ element) => element.scrollWidth > element.clientWidth;
  const blocks = [...document.querySelectorAll("pre")];
  return [
    ...(isTooWide(document.documentElement) ? ["it scrolls sideways"] : []),
    ...blocks.filter(isTooWide).map((block) => `cut off: ${block.textContent}`),
    ...blocks
      .filter((block) => /^(flowchart|sequenceDiagram)/.test(block.textContent))
      .map(() => "a diagram is not drawn"),
  ];
}

/**
 * Runs in the browser, and returns the lines of code whose text differs from that in a page's HTML.
 * @param {string} html
 */
function changedLines(html) {
  const linesOf = (/** @type {Document} */ root) =>
    [...root.querySelectorAll("code[data-language] > span")].map((line) => line.textContent);
  const shown = linesOf(document);
  return shown.length
    ? linesOf(new DOMParser().parseFromString(html, "text/html")).filter((line, n) => line !== shown[n])
    : [];
}

test("each page of the manual fits a laptop and a phone, and asks no other host", async () => {
  const { page, url, errors } = await open("/docs/README.md");
  const index = await (await fetch(`${url}/llms.txt`)).text();
  const names = [...index.matchAll(/\]\(docs\/source\/(?:docs\/)?(.+?)\)/g)].map(([, name]) => name);
  assert.ok(names.length > 50);
  const widths = [1280, 375];
  for (const name of names) {
    const response = await page.goto(`${url}/docs/${name}`);
    assert.equal(response?.status(), 200, name);
    assert.deepEqual(await page.evaluate(changedLines, await response.text()), [], name);
    for (const width of widths.reverse()) {
      // the next page begins with the last width
      await page.setViewportSize({ width, height: 400 });
      assert.deepEqual(await page.evaluate(faults), [], `${name} at ${width} pixels`);
    }
  }
  assert.deepEqual(errors, []);
});

test("a phone opens the list of pages, and code and diffs have readable colours", async () => {
  const { page, errors } = await open("/docs/internals/journey.md", { prepare: darkAndNarrow });
  assert.equal(await page.locator(".diagram svg").count(), 2);
  await accessible(page);
  const pages = page.getByRole("navigation", { name: "Pages" });
  assert.equal(await pages.isVisible(), false);
  await page.getByRole("button", { name: "Pages" }).click();
  await pages.getByText("Build", { exact: true }).click();
  await pages.getByRole("link", { name: "Add runlog to your app" }).click();
  await page.waitForURL("**/howto/your-app.md");
  for (const colorScheme of /** @type {const} */ (["dark", "light"])) {
    await page.emulateMedia({ colorScheme });
    const colours = await page.evaluate(() =>
      ["pre", ".hljs-keyword", ".hljs-comment", ".hljs-addition", ".hljs-deletion"].map(
        (selector) => getComputedStyle(/** @type {Element} */ (document.querySelector(selector))).color,
      ),
    );
    assert.equal(new Set(colours).size, colours.length);
    await accessible(page);
  }
  const wrapped = page.locator("pre", { hasText: "// lib/host.ts" }).first();
  await wrapped.selectText();
  assert.equal(await page.evaluate(() => String(getSelection()).trim()), (await wrapped.textContent())?.trim());
  await page.setViewportSize({ width: 1280, height: 800 });
  assert.equal(await pages.locator("[aria-current]:visible").innerText(), "Add runlog to your app");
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

test("an unknown address leads through the search to a guide", async () => {
  const { page, url } = await open("/docs/README.md", { prepare: darkAndNarrow });
  const response = await page.goto(`${url}/docs/old/guides/<b>kubernetes.html`);
  assert.equal(response?.status(), 404);
  assert.equal(await page.locator("h1").innerText(), "Page not found");
  assert.equal(await page.getByRole("searchbox").inputValue(), "b kubernetes");
  await accessible(page);
  await page.getByRole("searchbox").fill("kubernetes");
  await page.keyboard.press("Enter");
  await page.waitForURL("**/docs/search?q=kubernetes");
  await page.locator(".hits a").first().click();
  await page.waitForURL("**/docs/howto/kubernetes.md#*");
});

test("a wide table has a shadow on each side that hides a part, and scrolls with the keyboard", async () => {
  const { page, errors } = await open("/docs/reference/performance.md", { prepare: darkAndNarrow });
  const table = page.locator(".table").first();
  /** Returns the sides at which the pixels change if the table loses its background. */
  const shadows = async () => {
    await table.scrollIntoViewIfNeeded();
    const box = await table.boundingBox();
    assert.ok(box);
    const sides = [];
    for (const [side, x] of Object.entries({ left: box.x + 2, right: box.x + box.width - 6 })) {
      const clip = { x, y: box.y + box.height / 2, width: 4, height: 4 };
      const plain = await page.screenshot({ clip, style: ".table { background: none !important }" });
      if (!plain.equals(await page.screenshot({ clip }))) sides.push(side);
    }
    return sides;
  };
  for (const colorScheme of /** @type {const} */ (["dark", "light"])) {
    await page.emulateMedia({ colorScheme });
    await table.evaluate((element) => element.scrollTo(0, 0));
    assert.deepEqual(await shadows(), ["right"]);
    await table.evaluate((element) => element.scrollTo(element.scrollWidth, 0));
    assert.deepEqual(await shadows(), ["left"]);
  }
  await table.press("ArrowLeft");
  await until("a shadow on both sides", async () => (await shadows()).length === 2);
  await page.setViewportSize({ width: 1280, height: 800 });
  assert.deepEqual(await shadows(), []);
  assert.deepEqual(errors, []);
});
