// @ts-check
// A page must not show what was loaded with another credential, or with a revoked one. These tests have a browser of
// their own, because Playwright turns the back/forward cache off.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { chromium } from "playwright-core";
import { startCluster, until } from "../../js/tests/stage.js";
import { launchOptions, small } from "../browser/chromium.mjs";

const cluster = await startCluster({ secure: true, single: true });
const [url] = cluster.urls;
const browser = await chromium.launch({ ...launchOptions, ignoreDefaultArgs: ["--disable-back-forward-cache"] });
const session = await browser.newContext({ ...small, ignoreHTTPSErrors: true });
after(async () => {
  await browser.close();
  await cluster.stop();
});

/**
 * @param {string} method
 * @param {string} path
 * @param {object} [data]
 */
async function asRoot(method, path, data) {
  const headers = { authorization: `Bearer ${cluster.root}` };
  const response = await session.request.fetch(url + path, { method, data, headers });
  assert.ok(response.ok(), await response.text());
  return response.status() === 204 ? undefined : response.json();
}

/**
 * Creates a tenant with a key and an ended run.
 * @param {string} name
 * @returns {Promise<{id: string, key: string}>}
 */
async function tenant(name) {
  const messages = [{ id: "u", role: "user", content: `secret of ${name}` }];
  const started = { type: "RUN_STARTED", threadId: `${name}:chat`, input: { messages } };
  await asRoot("POST", `/v1/runs/${name}:run/events`, [started, { type: "RUN_FINISHED" }]);
  return asRoot("POST", "/v1/keys", { grants: [{ may: ["read"], prefix: `${name}:` }] });
}

/** A tab that is driven by scripts, because Playwright's locators lose a page that the browser has restored. */
class Tab {
  /** @param {import("playwright-core").CDPSession} devtools */
  constructor(devtools) {
    this.devtools = devtools;
  }

  /** @param {string} path */
  static async open(path) {
    const page = await session.newPage();
    await page.goto(url + path);
    return new Tab(await session.newCDPSession(page));
  }

  /** @param {string} expression */
  async run(expression) {
    const reply = await this.devtools.send("Runtime.evaluate", { expression }).catch(() => undefined);
    return reply?.result.value;
  }

  /** Returns the text that the user sees. */
  async text() {
    return (await this.run(`app.checkVisibility({ opacityProperty: true }) ? app.innerText : ""`)) ?? "";
  }

  /**
   * Waits for a text. The text in `never` must not appear until then.
   * @param {string} wanted
   * @param {string} [never]
   */
  shows(wanted, never) {
    return until(wanted, async () => {
      const text = await this.text();
      assert.ok(!never || !text.includes(never), text);
      return text.includes(wanted);
    });
  }

  /** @param {string} key */
  async signIn(key) {
    await this.shows("Key or ticket");
    await this.run(`form = document.querySelector(".sign-in"); form.credential.value = "${key}"; form.requestSubmit()`);
  }

  /** Leaves the page, with a mark that only its restored copy has. */
  async leave() {
    await this.run(`window.isOldCopy = true; location.assign("/ui/threads")`);
    await until("the list", () => this.run(`!window.isOldCopy && document.title.startsWith("Threads")`));
  }
}

test("Back shows a page again only with the credential that has loaded it", async () => {
  const [acme, globex] = [await tenant("acme"), await tenant("globex")];
  const tab = await Tab.open("/ui/runs/acme:run");
  await tab.signIn(acme.key);
  await tab.shows("secret of acme");
  // A browser is free to drop a page from its cache, and sometimes does on a busy machine.
  await until("a page from the browser's cache", async () => {
    await tab.leave();
    await tab.run("history.back()");
    await tab.shows("secret of acme");
    return tab.run("window.isOldCopy");
  });

  await tab.leave();
  await tab.run(`[...document.querySelectorAll("button")].find((b) => b.innerText === "Sign out").click()`);
  await tab.signIn(globex.key);
  await tab.shows("globex:chat");
  await tab.run("history.back()");
  await tab.shows("Not allowed", "secret of acme");
});

test("a revoked key removes the data of an open page, and of one in the history", async () => {
  const { id, key } = await tenant("initech");
  const [open, left] = [await Tab.open("/ui/runs/initech:run"), await Tab.open("/ui/runs/initech:run")];
  for (const tab of [open, left]) {
    await tab.signIn(key);
    await tab.shows("secret of initech");
  }
  await left.leave();
  await asRoot("DELETE", `/v1/keys/${id}`);

  await open.shows("does not accept this key");
  assert.doesNotMatch(await open.run("document.documentElement.innerHTML"), /secret of initech/);
  await left.run("history.back()");
  await until("the old address", () => left.run(`location.pathname.includes("initech")`));
  await left.shows("does not accept this key", "secret of initech");
});

test("a list by exception says if exceptions are hidden from the credential", async () => {
  const read = { may: ["read"], prefix: "hooli:" };
  for (const [grants, cause, isTold] of /** @type {const} */ ([
    [[read], "agent_failed:Error", true],
    [[read], "timeout:", false],
    [[read, { may: ["write"], thread: "hooli:chat" }], "agent_failed:Error", true],
    [[read, { may: ["write"], prefix: "" }], "agent_failed:Error", false],
  ])) {
    const { key } = await asRoot("POST", "/v1/keys", { grants });
    const tab = await Tab.open(`/ui/runs?prefix=hooli:&cause=${cause}`);
    await tab.signIn(key);
    await tab.shows("No run matches.");
    assert.equal((await tab.text()).includes("Exceptions are hidden"), isTold, JSON.stringify([grants, cause]));
    await session.pages().at(-1)?.close();
  }
});
