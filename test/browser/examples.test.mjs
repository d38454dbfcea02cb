// The examples in a real browser, started as a user starts them, with three real nodes.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { resolve } from "node:path";
import { after, afterEach, before, describe, test } from "node:test";
import { promisify } from "node:util";
import { chromium } from "playwright-core";
import { freePorts, startCluster, until } from "../../js/tests/stage.js";
import { extraCertificatesFor } from "./certificates.mjs";
import { insecure, insecureHost, launchOptions, setHidden, small } from "./chromium.mjs";
import { newPace } from "./pace.mjs";

let cluster;
let secure;
let browser;
const servers = new Set();
const installed = new Set();
const groups = new Set(); // of the examples. They must also end if the tests are interrupted
process.once("exit", () => groups.forEach((group) => exists(-group) && process.kill(-group, "SIGKILL")));
const folderOf = (example) => resolve(import.meta.dirname, "../../examples", example);

before(async () => {
  cluster = await startCluster();
  secure = await startCluster({ secure: true, binary: cluster.binary });
  browser = await chromium.launch(launchOptions);
});
after(async () => {
  await browser?.close();
  await Promise.all([...servers].map((server) => server.kill()));
  await Promise.all([cluster?.stop(), secure?.stop()]);
});

// exists reports whether there is a process, or a group of processes if the id is negative.
function exists(pid) {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

// start runs `npm start` in an example. Only the first start installs the packages. kill ends the example like a power
// failure. With a key, the example uses the secure cluster.
async function start(example, port, key) {
  const access = key && {
    RUNLOG: secure.urls.join(","),
    RUNLOG_KEY: key,
    NODE_EXTRA_CA_CERTS: extraCertificatesFor(secure),
  };
  const pace = newPace(cluster.dir);
  const env = {
    ...process.env,
    RUNLOG: cluster.urls.join(","),
    PORT: port,
    __VITE_ADDITIONAL_SERVER_ALLOWED_HOSTS: insecureHost,
    ...pace.env,
    ...access,
  };
  const command = installed.has(example) ? ["start", "--ignore-scripts"] : ["start"];
  installed.add(example);
  const npm = spawn("npm", command, {
    cwd: folderOf(example),
    env,
    stdio: ["ignore", "ignore", "inherit"],
    detached: true,
  });
  groups.add(npm.pid);
  const server = {
    url: `http://127.0.0.1:${port}`,
    // The secure cluster accepts all origins, so its pages are opened as on a phone.
    page: key ? insecure(`http://127.0.0.1:${port}`) : `http://127.0.0.1:${port}`,
    // hold stops the next reply after its beginning.
    hold: () => pace.hold({ words: 12 }),
    proceed: pace.proceed,
    ended: () => until(`the processes of ${example} are gone`, () => !exists(-npm.pid)),
    terminate: () => process.kill(-npm.pid, "SIGTERM"),
    async kill() {
      servers.delete(server);
      if (exists(-npm.pid)) process.kill(-npm.pid, "SIGKILL");
      await server.ended(); // Vite does not start beside an old one
      groups.delete(npm.pid);
    },
  };
  servers.add(server);
  await until(example, () =>
    fetch(server.url).then(
      ({ ok }) => ok,
      () => npm.exitCode !== null,
    ),
  );
  assert.equal(npm.exitCode, null, "npm start has ended");
  return server;
}

// lines returns the messages that a page shows.
const lines = (tab) => tab.locator("li").allTextContents();
const button = (tab, name) => tab.getByRole("button", { name });
const whole = (text, words = 40) =>
  `You said “${text}”. I count: ${[...Array(words).keys()].join(" ")}. Ask me for a pizza.`;
const begins = (tab, line = 1) => tab.locator("li").nth(line).filter({ hasText: /.{31}/ }).waitFor();
const shows = (tab, wanted, items = "li") =>
  tab
    .waitForFunction(
      ([items, wanted]) => JSON.stringify([...document.querySelectorAll(items)].map((li) => li.textContent)) === wanted,
      [items, JSON.stringify(wanted)],
      { polling: 50 },
    )
    .catch(async (error) => assert.deepEqual(await lines(tab), wanted, error.message));
const waits = (tab, wanted) => shows(tab, wanted, "li.waiting");

async function send(tab, text) {
  await tab.getByRole("textbox", { name: "Message" }).fill(text);
  await button(tab, "Send").click();
}

// shortTickets gives each page that the tab loads a ticket that expires soon. The page gets the next one from the
// server, so it continues even if the first one has expired before its first use. `renewed` collects the tabs that ask
// for it.
async function shortTickets(tab, thread, renewed) {
  let loaded = false;
  tab.on("request", (request) => {
    loaded ||= request.isNavigationRequest();
  });
  await tab.route("**/ticket?*", (route) => {
    if (!loaded) {
      renewed.add(tab);
      return route.continue();
    }
    loaded = false;
    return route.fulfill({ body: secure.ticket("--thread", thread, "--may", "read,create", "--expires", "2s") });
  });
}

// scenes has the tests of one example. They run one after the other, because they share its folder.
function scenes(example) {
  let session;
  before(async () => {
    session = await browser.newContext(small);
    session.setDefaultTimeout(180_000);
  });
  afterEach(() => Promise.all(session.pages().map((tab) => tab.close())));

  async function open(server, thread, prepare = () => {}) {
    const tab = await session.newPage();
    await prepare(tab);
    await tab.goto(`${server.page}/?thread=${thread}`);
    await tab.getByRole("textbox", { name: "Message" }).waitFor();
    return tab;
  }

  describe("without access control", () => {
    let server;
    before(async () => {
      server = await start(example, await freePorts());
    });
    afterEach(() => server.proceed());
    after(() => server?.kill());

    test("a reload, a second tab, and messages that are sent during a reply", async () => {
      const first = await open(server, "talk");
      server.hold();
      await send(first, "hello");
      await begins(first);
      const second = await open(server, "talk");
      await begins(second);
      server.proceed();
      await shows(second, ["hello", whole("hello")]);
      server.hold();
      await send(second, "again");
      await begins(second, 3);
      await send(second, "A pizza, please");
      await waits(first, ["A pizza, please"]);
      await send(first, "and again");
      await second.reload();
      await waits(second, ["A pizza, please", "and again"]);
      server.proceed();
      const all = [
        "hello",
        whole("hello"),
        "again",
        whole("again"),
        "A pizza, please",
        "I can order one.",
        "and again",
        whole("and again"),
      ];
      await shows(second, all);
      await second.reload();
      await shows(second, all);
      await shows(first, all);
      await until(
        "the last message has cancelled the question",
        async () => (await button(first, "Approve").count()) === 0,
      );
      await first.reload();
      await shows(first, all);
    });

    test("a reload before the message reaches the cluster, and an approval", async () => {
      let reloaded = false;
      let held = false;
      const hold = (tab) => tab.route("**/v1/runs", (route) => (reloaded ? route.continue() : (held = true)));
      const first = await open(server, "pizza", hold);
      await send(first, "A pizza, please");
      await until("the request", () => held);
      reloaded = true;
      await first.reload();
      await button(first, "Approve").waitFor();
      const second = await open(server, "pizza");
      await button(second, "Approve").click();
      const all = ["A pizza, please", "I can order one.", "The pizza is on its way."];
      await shows(second, all);
      await first.reload();
      await shows(first, all);
      assert.equal(await button(first, "Approve").count(), 0);
    });

    test("a message cancels the open request, also if another tab decides at that moment", async () => {
      const tab = await open(server, "instead");
      /** The decisions in each request for a run. */
      const sent = [];
      let isRacing = false;
      await tab.route("**/v1/runs", async (route) => {
        const { input, threadId } = route.request().postDataJSON();
        sent.push(input.resume?.map(({ status }) => status));
        if (isRacing && input.resume) {
          const resume = input.resume.map((entry) => ({ ...entry, status: "resolved", payload: { approved: false } }));
          const body = JSON.stringify({ threadId, input: { resume }, takeoverMs: 60_000 });
          await fetch(new URL("/v1/runs", server.url), { method: "POST", body });
        }
        await route.continue();
      });
      const asked = ["A pizza, please", "I can order one."];
      await send(tab, "A pizza, please");
      await button(tab, "Approve").waitFor();
      await send(tab, "Count to 1");
      const first = [...asked, "Count to 1", whole("Count to 1", 1)];
      await shows(tab, first);
      await button(tab, "Approve").waitFor({ state: "detached" });

      await send(tab, "A pizza, please");
      await button(tab, "Approve").waitFor();
      isRacing = true;
      await send(tab, "Count to 2");
      await shows(tab, [...first, ...asked, "Then no pizza.", "Count to 2", whole("Count to 2", 2)]);
      assert.deepEqual(sent, [undefined, ["cancelled"], undefined, ["cancelled"], undefined]);
    });

    if (example === "react-chat")
      test("a message is not sent again while the conversation cannot be loaded", async () => {
        let created = 0;
        const tab = await open(server, "unloaded");
        tab.on("request", (request) => {
          if (request.url().endsWith("/v1/runs")) created++;
        });
        server.hold();
        await send(tab, "Count to 100");
        await begins(tab);
        await tab.route("**/v1/threads/**", (route) =>
          route.fulfill({
            status: 403,
            json: { type: "urn:runlog:problem:forbidden", code: "forbidden", detail: "not now" },
          }),
        );
        await tab.reload();
        await tab.getByRole("alert").first().waitFor();
        await tab.unrouteAll();
        server.proceed();
        await tab.reload();
        await shows(tab, ["Count to 100", whole("Count to 100", 100)]);
        assert.equal(created, 1);
      });

    if (example === "chat-page")
      test("a hidden tab frees its connection, and catches up when it is shown", async () => {
        const tab = await open(server, "hidden");
        await send(tab, "hello");
        await shows(tab, ["hello", whole("hello")]);
        await Promise.all([
          tab.waitForEvent("requestfailed", (request) => request.url().includes("/events")),
          setHidden(tab, true),
        ]);
        await send(tab, "again");
        await setHidden(tab, false);
        await shows(tab, ["hello", whole("hello"), "again", whole("again")]);
      });

    test("stop", async () => {
      const tab = await open(server, "stop");
      server.hold();
      await send(tab, "Count to 2000.");
      await begins(tab);
      await button(tab, "Stop").click();
      const thread = `${cluster.urls[0]}/v1/threads/${encodeURIComponent(`${example}:stop`)}`;
      await until("the end", async () => (await (await fetch(thread)).json()).runs[0].status === "cancelled");
      await tab.reload();
      await begins(tab);
      assert.doesNotMatch((await lines(tab))[1], /1999/);
    });

    test("the server is killed during a reply, and finishes it when it starts again", async () => {
      const tab = await open(server, "killed");
      server.hold();
      await send(tab, "go on");
      await begins(tab);
      const { port } = new URL(server.url);
      await server.kill();
      server = await start(example, port);
      await shows(tab, ["go on", whole("go on")]);
    });

    test("after a SIGTERM, the server finishes its reply", async () => {
      const tab = await open(server, "drained");
      server.hold();
      await send(tab, "go on");
      await begins(tab);
      server.terminate();
      server.proceed();
      await server.ended();
      const { messages } = await (
        await fetch(`${cluster.urls[0]}/v1/threads/${example}%3Adrained?consistency=linearizable`)
      ).json();
      assert.deepEqual(
        messages.map(({ content }) => content),
        ["go on", whole("go on")],
      );
    });
  });

  describe("with access control", () => {
    test("a conversation, with tickets that expire during a reply, and a server that is killed", async (t) => {
      const key = secure.key("--tenant", example, "--may", "read,write,create");
      let server = await start(example, await freePorts(), key);
      t.after(() => server.kill());
      const renewed = new Set();
      const prepare = async (tab) => {
        await shortTickets(tab, `${example}:talk`, renewed);
        // Or Vite reloads the page after its restart, possibly while the test types.
        await tab.routeWebSocket(/./, () => {});
      };
      const first = await open(server, "talk", prepare);
      server.hold();
      await send(first, "Count to 100");
      await begins(first);
      const second = await open(server, "talk", prepare);
      await second.reload();
      await begins(second);
      await send(second, "again");
      const talk = ["Count to 100", whole("Count to 100", 100), "again", whole("again")];
      await until("new tickets in both tabs", () => renewed.size === 2);
      const { port } = new URL(server.url);
      await server.kill();
      server = await start(example, port, key);
      await shows(second, talk);

      await send(second, "A pizza, please");
      await button(second, "Approve").click();
      await shows(second, [...talk, "A pizza, please", "I can order one.", "The pizza is on its way."]);
      server.hold();
      await send(second, "Count to 2000");
      await begins(second, 8);
      await button(second, "Stop").click();
      await until("the end", async () => {
        const answer = await secure.fetch(`${secure.urls[0]}/v1/threads/${example}%3Atalk`, {
          headers: { Authorization: `Bearer ${key}` },
        });
        return (await answer.json()).runs[0].status === "cancelled";
      });
    });

    test("a key of another tenant", async (t) => {
      const server = await start(
        example,
        await freePorts(),
        secure.key("--tenant", "another", "--may", "read,write,create"),
      );
      t.after(() => server.kill());
      const tab = await open(server, "talk");
      await tab.getByRole("alert").filter({ hasText: "does not allow" }).waitFor();
    });
  });

  if (example !== "chat-page") {
    test("the page has correct types", () =>
      promisify(execFile)("npm", ["run", "--silent", "check"], { cwd: folderOf(example) }).catch((error) =>
        assert.fail(error.message + error.stdout),
      ));
  }
}

// The tests mostly wait for replies and leases, so the examples run at the same time.
describe("the examples", { concurrency: true }, () => {
  for (const example of ["chat-page", "react-chat"]) describe(example, { concurrency: 1 }, () => scenes(example));
});
