// The chat that docs/howto/chat.md builds, with the code of that page.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { chromium } from "playwright-core";
import { firstBlock, repository } from "../../js/tests/manual.js";
import { kill, startCluster, until } from "../../js/tests/stage.js";
import { insecure, launchOptions, setHidden, small } from "./chromium.mjs";

test("the chat of the manual has a queue and an approval", async (t) => {
  const block = (language) => firstBlock("docs/howto/chat.md", language, cluster.urls);
  const server = createServer((_, answer) => answer.setHeader("Content-Type", "text/html").end(block("html")));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  const origin = insecure(`http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`);
  const cluster = await startCluster({ single: true, flags: ["--origins", origin] });
  t.after(() => cluster.stop());
  const browser = await chromium.launch(launchOptions);
  t.after(() => browser.close());
  const context = await browser.newContext(small);
  const page = await context.newPage();
  const errors = [];
  context.setDefaultTimeout(120_000);
  page.on("pageerror", (error) => errors.push(error));
  await page.goto(origin);
  assert.equal(await page.evaluate(() => isSecureContext), false);
  const shows = (text) => page.getByText(text).waitFor();
  const send = async (text) => {
    await page.fill("#text", text);
    await page.press("#text", "Enter");
    await shows(text);
  };

  await send("hello");
  await send("my refund");
  await shows("queued: my refund"); // there is no host yet
  const host = spawn(process.execPath, ["--input-type=module", "-e", block("js")], {
    cwd: repository,
    stdio: "inherit",
  });
  t.after(() => kill(host));
  await shows("Refund 30 euros?");
  await page.reload();
  await page.getByText("Approve").click();
  await shows("I have paid.");

  const lines = (await page.locator("#chat p").allTextContents()).map((line) =>
    line.replace(/\{"receipt":.*/, "receipt").trim(),
  );
  assert.deepEqual(lines, [
    "user: hello",
    "assistant: You said hello. Ask me for a refund.",
    "user: my refund",
    "assistant:",
    "tool: receipt",
    "assistant: I have paid.",
  ]);

  const api = `${cluster.urls[0]}/v1`;
  const post = (path, body) => fetch(api + path, { method: "POST", body: JSON.stringify(body) });
  const threadId = "acme:chat-42";
  const statuses = async () =>
    (await (await fetch(`${api}/threads/${threadId}`)).json()).interrupts.map(({ status }) => status);
  const forStaff = { id: "staff", reason: "approval", metadata: { "runlog.needs": "write" } };
  await until("the end of the reply", async () => (await page.getByText("Stop").count()) === 0);
  await post("/runs/acme:staff/events", [
    { type: "RUN_STARTED", threadId },
    { type: "RUN_FINISHED", outcome: { type: "interrupt", interrupts: [forStaff] } },
  ]);
  await send("a second refund");
  await shows("Refund 30 euros?");
  await send("a third refund");
  await until("the next request", async () => (await statuses()).length === 4);
  assert.deepEqual(await statuses(), ["resolved", "pending", "cancelled", "pending"]);

  // Another tab decides while the message is on its way.
  await page.reload();
  await shows("Refund 30 euros?");
  const decideFirst = async (route) => {
    const [{ interruptId }] = route.request().postDataJSON().input.resume;
    const resume = [{ interruptId, status: "resolved", payload: { approved: false } }];
    await post("/runs", { threadId, input: { resume } });
    await route.continue();
  };
  await page.route("**/v1/runs", decideFirst, { times: 1 });
  await send("bye");
  await shows("You said bye.");
  assert.deepEqual(await statuses(), ["resolved", "pending", "cancelled", "resolved"]);

  // Six streams would use all connections that a browser has to a node.
  let newest = page;
  while (context.pages().length < 6) {
    await setHidden(newest, true);
    newest = await context.newPage();
    await Promise.all([newest.waitForRequest(/\/events/), newest.goto(page.url())]);
  }
  await newest.fill("#text", "sixth");
  await newest.press("#text", "Enter");
  await newest.getByText("user: sixth").waitFor();
  await setHidden(page, false);
  await shows("You said sixth.");
  assert.deepEqual(errors, []);
});
