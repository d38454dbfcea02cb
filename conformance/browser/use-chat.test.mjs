// examples/use-chat in a real browser. It is copied out of the repository, and started as a user starts it.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { cpSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { after, afterEach, before, describe, test } from "node:test";
import { chromium } from "playwright-core";
import { freePorts, startCluster, until } from "../../js/tests/stage.js";
import { startProviders } from "./providers.mjs";

/**
 * @typedef {import("playwright-core").Page} Tab
 * @typedef {Awaited<ReturnType<typeof start>>} Example
 */

/** The cluster with access control. Without it, the example starts a cluster itself. @type {import("../../js/tests/stage.js").Cluster} */
let secure;
/** @type {import("playwright-core").Browser} */
let browser;
let copy = "";
/** Errors of the scripts of all tabs. @type {string[]} */
const errors = [];

before(async () => {
  secure = await startCluster({ secure: true });
  copy = join(secure.dir, "my chat");
  cpSync(resolve(import.meta.dirname, "../../examples/use-chat"), copy, { recursive: true, filter: (path) => !["node_modules", "runlog-data"].includes(basename(path)) });
  browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium", args: ["--headless", "--no-sandbox",
    "--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync", "--no-first-run"] });
});
afterEach(async () => {
  await Promise.all(browser.contexts().map((context) => context.close()));
  assert.deepEqual(errors.splice(0), []);
});
after(async () => {
  await browser?.close();
  await secure?.stop();
});

/** @param {number} group */
function exists(group) {
  try {
    return process.kill(-group, 0);
  } catch {
    return false;
  }
}

/**
 * start runs `npm start` in the copy. The test's own keys of providers do not reach it.
 * @param {Record<string, string>} [settings]
 */
async function start(settings) {
  const [port, nodes] = [await freePorts(), await freePorts()];
  const inherited = Object.entries(process.env).filter(([name]) => !/^(ANTHROPIC|OPENAI|RUNLOG|MODEL|NODE_TEST)/.test(name));
  const env = { ...Object.fromEntries(inherited), PATH: `${dirname(secure.binary)}:${process.env.PATH}`, PORT: `${port}`, RUNLOG_HTTP_PORT: `${nodes}`, RUNLOG_RAFT_PORT: `${nodes + 3}`, ...settings };
  const npm = spawn("npm", ["start"], { cwd: copy, env, stdio: ["ignore", "pipe", "inherit"], detached: true });
  const group = /** @type {number} */ (npm.pid);
  process.once("exit", () => exists(group) && process.kill(-group, "SIGKILL"));
  /** @type {string[]} */
  const output = [];
  createInterface(npm.stdout).on("line", (line) => output.push(line));
  const printed = (/** @type {string} */ beginning) => output.filter((line) => line.startsWith(beginning));
  await until("the example", () => printed("Open ").length > 0 || npm.exitCode !== null);
  assert.equal(npm.exitCode, null, "npm start has ended");
  return {
    url: `http://127.0.0.1:${port}`,
    printed,
    killHost: () => process.kill(Number(printed("host ").at(-1)?.split(" ")[1]), "SIGKILL"),
    /** stop presses Ctrl-C. */
    async stop() {
      process.kill(-group, "SIGINT");
      await until("all processes of the example have ended", () => !exists(group));
    },
  };
}

/** The settings for the secure cluster. @param {string} tenant of the key */
const withKey = (tenant) => ({ RUNLOG: secure.urls.join(","), RUNLOG_KEY: secure.key("--tenant", tenant, "--may", "read,write,create"), NODE_EXTRA_CA_CERTS: secure.ca });

/**
 * @param {Example} example
 * @param {string} thread
 */
async function open({ url }, thread) {
  const tab = await browser.newPage();
  tab.setDefaultTimeout(180_000);
  tab.on("pageerror", (error) => errors.push(String(error)));
  await tab.goto(`${url}/?thread=${thread}`);
  await tab.getByRole("textbox", { name: "Message" }).waitFor();
  return tab;
}

/** lines returns the texts and the tool calls that a tab shows. @param {Tab} tab */
const lines = (tab) => tab.locator("article > *").allTextContents();

/** @param {Tab} tab @param {string} name */
const press = (tab, name) => tab.getByRole("button", { name, exact: true }).click();

/** @param {Tab} tab @param {string} text */
async function send(tab, text) {
  await tab.getByRole("textbox", { name: "Message" }).fill(text);
  await press(tab, "Send");
}

/**
 * begun waits until a line has the random number of a scripted answer, and returns the text so far.
 * @param {Tab} tab @param {number} line
 */
const begun = (tab, line) => until(`line ${line}`, async () => /.*Tip \d{6}.*/.exec((await lines(tab))[line] ?? "")?.[0]);

/**
 * shows waits until a tab is at rest with these lines, and returns them.
 * @param {Tab} tab @param {(string | RegExp)[]} wanted
 */
async function shows(tab, wanted) {
  const fits = (/** @type {string} */ line, /** @type {number} */ i) => (wanted[i] instanceof RegExp ? wanted[i].test(line) : wanted[i] === line);
  return until("the conversation", async () => {
    const shown = await lines(tab);
    return shown.length === wanted.length && shown.every(fits) && (await tab.locator("main").getAttribute("data-status")) === "ready" ? shown : undefined;
  }).catch(async () => assert.fail(`the tab shows ${JSON.stringify(await tab.locator("main").innerText())}, and not ${wanted.join(" | ")}`));
}

/** One whole scripted answer, without a part of another one. */
const answer = /^[^:]*Tip \d{6}:[^:]* Anything else\?$/;
const promise = /^[\w ]+\.$/;

/** conversations has the tests for each kind of cluster. @param {() => Record<string, string>} settings */
function conversations(settings) {
  /** @type {Example} */
  let example;
  before(async () => { example = await start(settings()); });
  after(() => example?.stop());

  test("a reload during and after the answer, a second tab, and regenerate", async () => {
    const first = await open(example, "talk");
    await send(first, "Hello");
    const beginning = await begun(first, 1);
    await first.reload();
    const second = await open(example, "talk");
    const talk = await shows(first, ["Hello", answer]);
    assert.ok(talk[1].startsWith(beginning));
    await shows(second, talk);
    await first.reload();
    await shows(first, talk);

    await press(second, "Regenerate");
    await until("another answer", async () => !(await begun(first, 1)).startsWith(beginning.slice(0, 10)));
    const again = await shows(second, ["Hello", answer]);
    await shows(first, again);
    await first.reload();
    await shows(first, again);
  });

  test("the host is killed in a tool, and then in the answer", async () => {
    const tab = await open(example, "killed");
    await send(tab, "Find a hotel in Porto");
    await until("the tool", () => example.printed("findHotels").length > 0);
    example.killHost();
    const half = await begun(tab, 3);
    example.killHost();
    const talk = await shows(tab, ["Find a hotel in Porto", promise, /^findHotels.*done.*Old Mill/s, answer]);
    assert.ok(!talk[3].startsWith(half), "the half answer is withdrawn");
    assert.deepEqual(example.printed("findHotels"), ["findHotels in Porto, attempt 1", "findHotels in Porto, attempt 2"]);
    await tab.reload();
    await shows(tab, talk);
  });

  test("an approval in another tab, and a refusal", async () => {
    const first = await open(example, "book");
    await send(first, "Book the Garden House");
    await shows(first, ["Book the Garden House", promise, /needs your approval/]);
    const second = await open(example, "book");
    await press(second, "Approve");
    const talk = await shows(second, ["Book the Garden House", promise, /^book.*done.*confirmation/, /^Your room is booked.*else\?$/]);
    await shows(first, talk);

    await send(first, "Book another one");
    await press(first, "Refuse");
    await shows(second, await shows(first, [...talk, "Book another one", promise, /^book.*refused/, /^I have not done that.*else\?$/]));
    assert.equal(example.printed("book ").length, 1);
  });

  test("stop keeps the text so far, and the conversation goes on", async () => {
    const tab = await open(example, "stop");
    await send(tab, "Plan a long trip");
    const half = await begun(tab, 1);
    await press(tab, "Stop");
    await until("the cancel", () => example.printed("run ").some((line) => line.includes("is cancelled")));
    await send(tab, "Book the Old Mill");
    const talk = await shows(tab, ["Plan a long trip", /^Tip [^?]*$/, "Book the Old Mill", promise, /needs your approval/]);
    assert.ok(talk[1].startsWith(half));
    await tab.reload();
    await shows(tab, talk);
  });
}

describe("with the cluster that the example starts", () => conversations(() => ({})));

describe("with a secure cluster", () => conversations(() => withKey("use-chat")));

for (const [provider, key] of [["ANTHROPIC", "secret"], ["OPENAI", "Bearer secret"]]) {
  test(`with ${provider}_API_KEY, the next host asks the provider only for what is missing`, async (t) => {
    const providers = await startProviders();
    t.after(providers.stop);
    const example = await start({ ...withKey("use-chat"), [`${provider}_API_KEY`]: "secret", [`${provider}_BASE_URL`]: providers.url });
    t.after(example.stop);
    const tab = await open(example, provider);
    await press(tab, "Find a hotel in Lisbon");
    await tab.getByText("running").waitFor();
    await press(tab, "Kill the host");
    await shows(tab, ["Find a hotel in Lisbon", /^findHotels.*Porto.*done/s, /^Take the Garden House/]);
    await until("the second host", () => example.printed("host ").length === 2);
    assert.deepEqual(providers.keys, [key, key]);
  });
}

test("the example has correct types, and passes its linter", () => {
  execFileSync("npm", ["run", "--silent", "check"], { cwd: copy, stdio: "inherit" });
});
