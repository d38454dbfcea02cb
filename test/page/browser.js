// @ts-check
// The browser of a test file, and its tabs. A file that starts its own node imports this instead of stage.js.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import axe from "axe-core";
import { chromium } from "playwright-core";
import { launchOptions } from "../browser/chromium.mjs";

/** @import { BrowserContext, Disposable, Page } from "playwright-core" */

const browser = await chromium.launch(launchOptions);
export const closeBrowser = () => browser.close();

const viewport = { width: 1280, height: 800 };

/**
 * A session waits for three minutes, like `until`. It has no motion, because a colour that is changing has no defined
 * contrast. It has six connections to each node.
 */
export async function newSession() {
  const context = await browser.newContext({ viewport, reducedMotion: "reduce", ignoreHTTPSErrors: true });
  context.setDefaultTimeout(180_000);
  return context;
}

/** Most pages share this session, so that they share its cache. */
export const session = await newSession();

/**
 * Gives a page the dark colours and the width of a phone.
 * @param {Page} page
 */
export async function darkAndNarrow(page) {
  await page.emulateMedia({ colorScheme: "dark" });
  await page.setViewportSize({ width: 390, height: 844 });
}

/**
 * The empty tabs of `session`. A used tab has the modules of the web UI in its memory, so it loads a page with a third of
 * the CPU time that a new tab needs. Each has the node whose modules it has.
 * @type {Map<Page, string>}
 */
const spareTabs = new Map();

/** @param {string} origin */
function takeSpareTab(origin) {
  const tabs = [...spareTabs.keys()];
  const tab = tabs.find((tab) => spareTabs.get(tab) === origin) ?? tabs[0];
  spareTabs.delete(tab);
  return tab ?? session.newPage();
}

/**
 * The open pages whose tabs can be used again, each with the script that sets its credential.
 * @type {Map<Page, Disposable | undefined>}
 */
const reusable = new Map();

/**
 * @typedef {object} TabOptions
 * @property {BrowserContext} [context]
 * @property {string} [credential] the key or ticket with which the user has signed in
 * @property {(page: Page) => Promise<unknown>} [prepare] runs before the page loads
 * @property {(page: Page) => Promise<unknown>} [intercept] adds routes before the page's first request to the API. A route
 *   turns the browser's cache off, so it comes after the modules
 */

/** Runs in the browser. Each `fetch` waits for a call of `releaseRequests`. */
function holdRequests() {
  const { fetch } = globalThis;
  const released = new Promise((releaseRequests) => void Object.assign(globalThis, { releaseRequests }));
  globalThis.fetch = (...request) => released.then(() => fetch(...request));
}

/**
 * Opens a page. errors has what must not be there: errors of scripts, and requests to others.
 * @param {string} url of the node
 * @param {string} path
 * @param {TabOptions} [options]
 */
export async function openTab(url, path, { context = session, credential, prepare, intercept } = {}) {
  // Another `prepare` can make changes that `emptyTab` does not undo, such as a time zone.
  const isReusable = context === session && (!prepare || prepare === darkAndNarrow);
  const page = await (isReusable ? takeSpareTab(new URL(url).origin) : context.newPage());
  /** @type {string[]} */
  const errors = [];
  const requests = /** @type {string[]} */ ([]);
  page.on("pageerror", (e) => errors.push(String(e)));
  page.on(
    "console",
    (m) => m.type() === "error" && !/ERR_|Failed to load resource/.test(m.text()) && errors.push(m.text()),
  );
  page.on("request", (r) => {
    requests.push(r.url());
    if (!r.url().startsWith(url)) errors.push(`request to ${r.url()}`);
  });
  const signIn = credential
    ? await page.addInitScript((value) => sessionStorage.setItem("runlog.credential", value), credential)
    : undefined;
  if (isReusable) reusable.set(page, signIn);
  await prepare?.(page);
  const hold = intercept && (await page.addInitScript(holdRequests));
  await page.goto(url + path).finally(() => hold?.dispose());
  if (intercept) await intercept(page).then(() => page.evaluate("releaseRequests()"));
  return { page, url, errors, requests };
}

/**
 * Leaves the page of a tab, and undoes what tests do to a tab.
 * @param {Page} page
 */
async function emptyTab(page) {
  for (const event of ["pageerror", "console", "request", "dialog"]) page.removeAllListeners(event);
  await reusable.get(page)?.dispose();
  // With `goto`, the tab would get a new process.
  await page.evaluate(() => {
    sessionStorage.clear();
    setTimeout(() => location.assign("about:blank"));
  });
  await page.waitForURL("about:blank");
  await page.unrouteAll({ behavior: "ignoreErrors" });
  await page.emulateMedia({ colorScheme: "light" });
  await page.setViewportSize(viewport);
  await page.mouse.move(-1, -1);
}

/**
 * Ends a page. A later page can get its tab.
 * @param {Page} page
 */
export async function closePage(page) {
  try {
    if (!reusable.has(page)) return await page.close();
    const { origin } = new URL(page.url());
    await emptyTab(page);
    spareTabs.set(page, origin);
  } catch {
    await page.close(); // the page has navigated by itself meanwhile
  } finally {
    reusable.delete(page);
  }
}

/** The pages of `session` that tests have open. */
export const openPages = () => session.pages().filter((page) => !spareTabs.has(page));

/** Ends the pages of a test. */
export const closePages = () => Promise.all(openPages().map(closePage));

/**
 * Checks that axe finds nothing serious, and that the page does not scroll sideways.
 * @param {Page} page
 */
export async function accessible(page) {
  if (await page.evaluate(() => !("axe" in globalThis))) await page.evaluate(axe.source);
  const { violations } = await page.evaluate(() =>
    /** @type {any} */ (globalThis).axe.run({ resultTypes: ["violations"] }),
  );
  const serious = violations.filter((/** @type {any} */ v) => /serious|critical/.test(v.impact));
  assert.deepEqual(
    serious.map((/** @type {any} */ v) => `${page.url()} ${v.id}: ${v.nodes[0].html} ${v.nodes[0].failureSummary}`),
    [],
  );
  assert.equal(
    await page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth),
    0,
    `${page.url()} scrolls sideways`,
  );
}

/**
 * Clicks "Download as Markdown", and returns the file.
 * @param {Page} page
 */
export async function download(page) {
  const [file] = await Promise.all([
    page.waitForEvent("download"),
    page.getByRole("button", { name: "Download as Markdown" }).click(),
  ]);
  return { name: file.suggestedFilename(), text: readFileSync(await file.path(), "utf8") };
}
