// The page of examples/chat-page in a real browser, with three real nodes and an agent that counts.
import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { chromium } from "playwright-core";
import { runlog } from "../../js/page.js";
import { startCluster, until } from "../../js/tests/stage.js";
import { startAgent, startFront } from "./chat-page.mjs";
import { insecure, launchOptions, small } from "./chromium.mjs";

const words = 40;
const whole = [...Array(words).keys()].map((n) => n + " ").join("");
let cluster;
let front;
let agent;
let browser;

before(async () => {
  const urls = [];
  front = await startFront(urls);
  cluster = await startCluster({ flags: ["--origins", new URL(insecure(front.url)).origin] });
  urls.push(...cluster.urls);
  agent = startAgent(cluster.urls, words);
  browser = await chromium.launch(launchOptions);
});
afterEach(() => Promise.all(browser.contexts().map((session) => session.close())));
after(async () => {
  for (const part of [browser && { stop: () => browser.close() }, agent, front, cluster])
    await part?.stop().catch((e) => console.error(e));
});

const open = async (thread) => {
  const tab = await browser.newPage(small);
  tab.setDefaultTimeout(180_000);
  await tab.goto(insecure(front.url) + "?thread=" + thread);
  return tab;
};
const send = async (tab, text) => {
  await tab.fill("#text", text);
  await tab.click("#say button");
};
const lines = (tab) => tab.evaluate(() => [...document.querySelectorAll("#log li")].map((li) => li.textContent));
const answered = (tab, n) => until("line " + n, async () => ((await lines(tab))[n] ?? "").split(" ").length > 5);

// counts compares the text in the tabs with the agent's text. It counts missing words and repeated words.
const counts = { missed: 0, doubled: 0 };
async function same(tabs, want) {
  for (const tab of tabs) {
    await until(
      "the end",
      async () => (await lines(tab)).length === want.length && (await lines(tab)).at(-1).length >= want.at(-1).length,
    );
    for (const [i, line] of (await lines(tab)).entries()) {
      const got = line.split(" ");
      const wanted = want[i].split(" ");
      counts.missed += wanted.filter((w) => !got.includes(w)).length;
      counts.doubled += got.length - new Set(got).size;
      assert.equal(line, want[i]);
    }
  }
}

test("history, a live reply, a reload and a second tab in the middle of it", async (t) => {
  const first = await open("talk");
  await send(first, "hello");
  await answered(first, 1);
  const second = await open("talk");
  await first.reload();
  agent.proceed();
  await same([first, second], ["hello", whole]);
  await send(second, "again");
  await answered(first, 3);
  agent.proceed();
  await same([first, second, await open("talk")], ["hello", whole, "again", whole]);
  t.diagnostic(`missed ${counts.missed}, doubled ${counts.doubled}`);
});

test("a message cannot be sent before the conversation is loaded", async () => {
  const tab = await browser.newPage(small);
  await tab.route("**/ticket?*", () => {}); // never replies
  await tab.goto(insecure(front.url) + "?thread=early");
  assert.ok(await tab.isDisabled("#say button"));
});

test("stop ends the reply in every tab", async () => {
  const [first, second] = [await open("stop"), await open("stop")];
  await send(first, "count");
  await answered(second, 1);
  await second.click("#halt");
  const run = await until("the end", async () => {
    const { runs, activeRun } = await (await fetch(front.url + "v1/threads/chat-page%3Astop")).json();
    return activeRun === null && runs[0];
  });
  assert.equal(run.status, "cancelled");
  const { messages } = await (await fetch(front.url + "v1/threads/chat-page%3Astop?consistency=linearizable")).json();
  await same([first, second, await open("stop")], ["count", messages[1].content]);
});

test("a retry removes the half reply of the failed run", async () => {
  const log = runlog(cluster.urls);
  const tab = await open("retry");
  await tab.waitForSelector("#say button:enabled");
  const { runId } = await log.ask(
    { messages: [{ id: "q", role: "user", content: "hello" }] },
    { threadId: "chat-page:retry", agent: "other" },
  );
  const post = (path, body, headers) =>
    fetch(`${cluster.urls[0]}/v1/runs/${runId}/${path}`, { method: "POST", body: JSON.stringify(body), headers });
  const { epoch } = await (await post("lease", { holder: "h", agent: "other" })).json();
  const half = [
    { type: "TEXT_MESSAGE_START", messageId: "m", role: "assistant" },
    { type: "TEXT_MESSAGE_CONTENT", messageId: "m", delta: "half" },
  ];
  assert.ok((await post("events", [...half, { type: "RUN_ERROR", message: "broken" }], { "Run-Epoch": epoch })).ok);
  await same([tab], ["hello", "half"]);
  await log.retry(runId);
  await same([tab], ["hello"]);
});

test("a finished run stops an EventSource", async (t) => {
  const tab = await open("talk");
  const { runs } = await until("the end", async () => {
    const thread = await (await fetch(front.url + "v1/threads/chat-page%3Atalk")).json();
    return thread.activeRun === null && thread;
  });
  const path = `/v1/runs/${runs[0].runId}/events`;
  const seen = await tab.evaluate(
    (path) =>
      new Promise((done) => {
        let n = 0;
        const source = new EventSource(path);
        source.onmessage = () => n++;
        // A closed source never connects again.
        source.onerror = () => source.readyState === EventSource.CLOSED && done(n);
      }),
    path,
  );
  assert.equal(seen, runs[0].tail);
  assert.equal(front.opened.get(path), 2, "the stream, and the 204");
  t.diagnostic(`${seen} events over ${front.opened.get(path)} requests`);
});

test("an election does not end a stream, and a node's death moves it", async (t) => {
  const leader = await cluster.leader();
  front.node = leader % 3; // a node that is not the leader
  const [first, second] = [await open("kill"), await open("kill")];
  await send(first, "go on");
  await answered(first, 1);
  const path = "/v1/threads/chat-page%3Akill/events";
  await until("the streams of both tabs", () => front.opened.get(path) === 2);
  await cluster.kill(leader);
  agent.proceed();
  await same([first, second], ["go on", whole]);
  assert.equal(front.opened.get(path), 2, "streams that an election ended");
  const back = front.node + 1;
  await until("the killed node", async () => (await fetch(cluster.urls[leader - 1] + "/readyz").catch(() => ({}))).ok);
  await send(second, "and on");
  await answered(second, 3);
  await cluster.kill(back); // the node that serves both tabs
  agent.proceed();
  await same([first, second], ["go on", whole, "and on", whole]);
  assert.ok(front.opened.get(path) >= 4, "each tab has a new stream");
  await same([await open("kill")], ["go on", whole, "and on", whole]);
  t.diagnostic(`missed ${counts.missed}, doubled ${counts.doubled}`);
});
