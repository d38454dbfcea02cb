// examples/use-chat in a real browser. It is copied out of the repository, and started as a user starts it.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { after, afterEach, before, describe, test } from "node:test";
import { promisify } from "node:util";
import { chromium } from "playwright-core";
import { freePorts, startCluster, until } from "../../js/tests/stage.js";
import { extraCertificatesFor } from "./certificates.mjs";
import { insecure, insecureHost, launchOptions, small } from "./chromium.mjs";
import { newPace } from "./pace.mjs";
import { startProviders } from "./providers.mjs";

/**
 * @typedef {import("playwright-core").Page} Tab
 * @typedef {Awaited<ReturnType<typeof start>>} Example
 */

/**
 * The cluster with access control. Without it, the example starts a cluster itself.
 * @type {import("../../js/tests/stage.js").Cluster}
 */
let secure;
/** @type {import("playwright-core").Browser} */
let browser;

before(async () => {
  secure = await startCluster({ secure: true });
  browser = await chromium.launch(launchOptions);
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
 * Runs `npm start` in a copy. The test's own keys of providers do not reach it.
 * @param {string} copy
 * @param {Record<string, string>} settings
 */
async function start(copy, settings) {
  rmSync(join(copy, "runlog-data"), { recursive: true, force: true }); // an earlier cluster had other ports
  const [port, nodes] = [await freePorts(), await freePorts()];
  const pace = newPace(secure.dir);
  const inherited = Object.entries(process.env).filter(
    ([name]) => !/^(ANTHROPIC|OPENAI|RUNLOG|MODEL|NODE_TEST)/.test(name),
  );
  const url = insecure(`http://127.0.0.1:${port}`);
  const asOnPhone = { RUNLOG_ORIGINS: url, __VITE_ADDITIONAL_SERVER_ALLOWED_HOSTS: insecureHost };
  const env = {
    ...Object.fromEntries(inherited),
    ...asOnPhone,
    PATH: `${dirname(secure.binary)}:${process.env.PATH}`,
    PORT: `${port}`,
    RUNLOG_HTTP_PORT: `${nodes}`,
    RUNLOG_RAFT_PORT: `${nodes + 3}`,
    ...pace.env,
    ...settings,
  };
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
    url,
    printed,
    pace,
    /**
     * Returns when the next host has started.
     * @param {NodeJS.Signals} [signal]
     * @param {() => void} [meanwhile]
     */
    async killHost(signal = "SIGKILL", meanwhile) {
      const hosts = await until("the host", () => (printed("host ").length > 0 ? printed("host ") : undefined));
      process.kill(Number(hosts.at(-1)?.split(" ")[1]), signal);
      meanwhile?.();
      await until("the next host", () => printed("host ").length > hosts.length);
    },
    /** Presses Ctrl-C. */
    async stop() {
      process.kill(-group, "SIGINT");
      await until("all processes of the example have ended", () => !exists(group));
    },
  };
}

/**
 * The settings for the secure cluster.
 * @param {string} tenant of the key
 */
const withKey = (tenant) => ({
  RUNLOG: secure.urls.join(","),
  RUNLOG_KEY: secure.key("--tenant", tenant, "--may", "read,write,create"),
  NODE_EXTRA_CA_CERTS: extraCertificatesFor(secure),
});

/**
 * Returns the texts and the tool calls that a tab shows.
 * @param {Tab} tab
 */
const lines = (tab) => tab.locator("article > *").allTextContents();

/**
 * @param {Tab} tab
 * @param {string} name
 */
const press = (tab, name) => tab.getByRole("button", { name, exact: true }).click();

/**
 * @param {Tab} tab
 * @param {string} text
 */
async function send(tab, text) {
  await tab.getByRole("textbox", { name: "Message" }).fill(text);
  await press(tab, "Send");
}

/**
 * Waits until a line has the random number of a scripted reply, and returns the text so far.
 * @param {Tab} tab
 * @param {number} line
 */
const begun = (tab, line) =>
  until(`line ${line}`, async () => /.*Tip \d{6}.*/.exec((await lines(tab))[line] ?? "")?.[0]);

/**
 * Waits until a tab is at rest with these lines, and returns them.
 * @param {Tab} tab
 * @param {(string | RegExp)[]} wanted
 */
async function shows(tab, wanted) {
  const fits = (/** @type {string} */ line, /** @type {number} */ i) =>
    wanted[i] instanceof RegExp ? wanted[i].test(line) : wanted[i] === line;
  return until("the conversation", async () => {
    const shown = await lines(tab);
    return shown.length === wanted.length &&
      shown.every(fits) &&
      (await tab.locator("main").getAttribute("data-status")) === "ready"
      ? shown
      : undefined;
  }).catch(async () =>
    assert.fail(
      `the tab shows ${JSON.stringify(await tab.locator("main").innerText())}, and not ${wanted.join(" | ")}`,
    ),
  );
}

/** One whole scripted reply, without a part of another one. */
const answer = /^[^:]*Tip \d{6}:[^:]* Anything else\?$/;
const promise = /^[\w ]+\.$/;

/**
 * Has the tests for each kind of cluster.
 * @param {() => Promise<Example>} begin
 * @param {(example: Example, thread: string) => Promise<Tab>} open
 */
function conversations(begin, open) {
  /** @type {Example} */
  let example;
  before(async () => {
    example = await begin();
  });
  afterEach(() => example.pace.proceed());
  after(() => example?.stop());

  test("a reload during and after the reply, a second tab, and regenerate", async () => {
    const first = await open(example, "talk");
    example.pace.hold({ words: 8 });
    await send(first, "Hello");
    const beginning = await begun(first, 1);
    await first.reload();
    const second = await open(example, "talk");
    for (const tab of [first, second]) await begun(tab, 1);
    example.pace.proceed();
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

  test("the host is killed in a tool, and then in the reply", async () => {
    const tab = await open(example, "killed");
    example.pace.hold({ tools: true });
    await send(tab, "Find a hotel in Porto");
    await until("the tool", () => example.printed("findHotels").length > 0);
    await example.killHost();
    example.pace.hold({ words: 20 });
    const half = await begun(tab, 3);
    await example.killHost();
    example.pace.proceed();
    const talk = await shows(tab, ["Find a hotel in Porto", promise, /^findHotels.*done.*Old Mill/s, answer]);
    assert.ok(!talk[3].startsWith(half), "the half answer is withdrawn");
    // The kill can come before the start record of the tool. The next attempt then has the same number.
    assert.match(
      example.printed("findHotels").join("|"),
      /^findHotels in Porto, attempt 1\|findHotels in Porto, attempt [12]$/,
    );
    await tab.reload();
    await shows(tab, talk);
  });

  test("an approval in another tab, and a refusal", async () => {
    const first = await open(example, "book");
    await send(first, "Book the Garden House");
    await shows(first, ["Book the Garden House", promise, /needs your approval/]);
    const second = await open(example, "book");
    await press(second, "Approve");
    const talk = await shows(second, [
      "Book the Garden House",
      promise,
      /^book.*done.*confirmation/,
      /^Your room is booked.*else\?$/,
    ]);
    await shows(first, talk);

    await send(first, "Book another one");
    await press(first, "Refuse");
    await shows(
      second,
      await shows(first, [...talk, "Book another one", promise, /^book.*refused/, /^I have not done that.*else\?$/]),
    );
    assert.equal(example.printed("book ").length, 1);
  });

  test("messages during a reply wait in all tabs, also over a reload and a deploy", async () => {
    const [first, second] = [await open(example, "queue"), await open(example, "queue")];
    example.pace.hold({ tools: true });
    await send(first, "Find a hotel in Faro");
    await until("the tool", () => example.printed("findHotels in Faro").length > 0);
    await send(first, "Book the Old Mill");
    await send(first, "Never mind");
    await second.getByText("Queued").nth(1).waitFor();
    await send(second, "Hello");
    await first.getByText("Queued").nth(2).waitFor();
    await second.reload();
    await second.getByRole("article").filter({ hasText: "Never mind" }).getByRole("button", { name: "Remove" }).click();
    await first.getByText("Never mind").waitFor({ state: "detached" });
    await example.killHost("SIGTERM", example.pace.proceed);
    await shows(
      second,
      await shows(first, [
        "Find a hotel in Faro",
        promise,
        /^findHotels.*done/s,
        answer,
        "Book the Old Mill",
        promise,
        /^book.*refused/,
        "Hello",
        answer,
      ]),
    );
    assert.equal(example.printed("findHotels in Faro").length, 1);
  });

  test("a message that the agent takes shows once at its position, also after a reload and a kill", async () => {
    const [first, second] = [await open(example, "steer"), await open(example, "steer")];
    example.pace.hold({ tools: true });
    await first.getByLabel("Steer").check();
    await send(first, "Find a hotel in Braga");
    await until("the tool", () => example.printed("findHotels in Braga").length > 0);
    await send(first, "Hello");
    await second.getByText("Queued").waitFor();
    example.pace.hold({ words: 8 });
    await begun(first, 4);
    await second.reload();
    await begun(second, 4);
    await example.killHost();
    example.pace.proceed();
    const talk = await shows(first, ["Find a hotel in Braga", promise, /^findHotels.*done/s, "Hello", answer]);
    await shows(second, talk);
    await first.reload();
    await shows(first, talk);
  });

  test("stop keeps the text so far, and the conversation goes on", async () => {
    const tab = await open(example, "stop");
    example.pace.hold({ words: 8 });
    await send(tab, "Plan a long trip");
    const half = await begun(tab, 1);
    await press(tab, "Stop");
    example.pace.hold({ words: 8 }); // these words race with the cancel
    await until("the cancel", () => example.printed("run ").some((line) => line.includes("is cancelled")));
    example.pace.proceed();
    await send(tab, "Book the Old Mill");
    // The host can write more until it learns of the cancel. A new tab has only the text of the log.
    const talk = await shows(await open(example, "stop"), [
      "Plan a long trip",
      /^Tip [^?]*$/,
      "Book the Old Mill",
      promise,
      /needs your approval/,
    ]);
    assert.ok(talk[1].startsWith(half));
    await shows(tab, talk);
  });
}

/**
 * Has the tests that share a copy of the example. They run one after the other, because each start installs packages.
 * @param {string} provider the beginning of the names of its variables
 * @param {string} key what the provider gets for the key "secret"
 * @param {() => Record<string, string>} settings that choose the cluster
 * @returns {() => string} the folder of the copy
 */
function inCopy(provider, key, settings) {
  /** @type {import("playwright-core").BrowserContext} */
  let session;
  let copy = "";
  /**
   * Errors of the scripts of all tabs.
   * @type {string[]}
   */
  const errors = [];
  before(async () => {
    copy = mkdtempSync(join(secure.dir, "my chat "));
    cpSync(resolve(import.meta.dirname, "../../examples/use-chat"), copy, {
      recursive: true,
      filter: (path) => !["node_modules", "runlog-data"].includes(basename(path)),
    });
    session = await browser.newContext(small);
    session.setDefaultTimeout(180_000);
    session.on("weberror", (thrown) => errors.push(String(thrown.error())));
  });
  afterEach(async () => {
    await Promise.all(session.pages().map((tab) => tab.close()));
    assert.deepEqual(errors.splice(0), []);
  });

  /**
   * @param {Example} example
   * @param {string} thread
   */
  async function open({ url }, thread) {
    const tab = await session.newPage();
    await tab.goto(`${url}/?thread=${thread}`);
    await tab.getByRole("textbox", { name: "Message" }).waitFor();
    assert.equal(await tab.evaluate(() => isSecureContext), false);
    return tab;
  }

  describe("conversations", () => conversations(() => start(copy, settings()), open));

  test(`with ${provider}_API_KEY, the next host asks the provider only for what is missing`, async (t) => {
    const providers = await startProviders();
    t.after(providers.stop);
    const example = await start(copy, {
      ...settings(),
      [`${provider}_API_KEY`]: "secret",
      [`${provider}_BASE_URL`]: providers.url,
    });
    t.after(example.stop);
    const tab = await open(example, provider);
    example.pace.hold({ tools: true });
    await press(tab, "Find a hotel in Lisbon");
    await until("the tool", () => example.printed("findHotels").length > 0);
    await tab.getByText("running").waitFor();
    await press(tab, "Kill the host");
    await until("the second host", () => example.printed("host ").length === 2);
    example.pace.proceed();
    await shows(tab, ["Find a hotel in Lisbon", /^findHotels.*Porto.*done/s, /^Take the Garden House/]);
    assert.deepEqual(providers.keys, [key, key]);
  });
  return () => copy;
}

// The tests mostly wait for replies, tools and leases, so two copies run at the same time. Each has its own cluster.
describe("use-chat", { concurrency: true }, () => {
  describe(
    "with a secure cluster",
    { concurrency: 1 },
    () => void inCopy("OPENAI", "Bearer secret", () => withKey("use-chat")),
  );

  describe("with the cluster that the example starts", { concurrency: 1 }, () => {
    const copy = inCopy("ANTHROPIC", "secret", () => ({}));
    test("the example has correct types, and passes its linter", async () => {
      await promisify(execFile)("npm", ["run", "--silent", "check"], { cwd: copy() }).catch((error) =>
        assert.fail(error.message + error.stdout),
      );
    });
  });
});
