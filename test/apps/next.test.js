// The guide's Next.js chat, with a production build and a real browser.
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { chromium } from "playwright-core";
import { kill, until } from "../../js/tests/stage.js";
import { launchOptions, small } from "../browser/chromium.mjs";
import { commandWith, portChat, schema } from "./guide.js";
import { startStage } from "./stage.js";
/** @import { Page } from "playwright-core" */

const stage = await startStage({ NEXT_TELEMETRY_DISABLED: "1", PATH: `node_modules/.bin:${process.env.PATH}` });
const browser = await chromium.launch(launchOptions);
const serve = () => stage.serve([...commandWith("ai-sdk.md", "next start"), "--hostname", "127.0.0.1"]);
/** @type {import("node:child_process").ChildProcess} */
let server;

before(async () => {
  portChat(stage.dir, { keepsTable: true });
  stage.db.exec(schema);
  // Turbopack follows no link out of a project
  await stage.run(["cp", "-RP", join(import.meta.dirname, "node_modules"), "."]);
  writeFileSync(join(stage.dir, "client.tgz"), await (await fetch(`${stage.node}/js/client.tgz`)).bytes());
  mkdirSync(join(stage.dir, "node_modules/@runlog/client"), { recursive: true });
  await stage.run(["tar", "xzf", "client.tgz", "--strip-components=1", "-C", "node_modules/@runlog/client"]);
  await stage.run(["cp", "-R", join(import.meta.dirname, "../../node_modules"), "node_modules/@runlog/client"]);
  await stage.run(commandWith("ai-sdk.md", "next build"));
  server = await serve();
});
after(async () => {
  await browser.close();
  await stage.stop();
});

/**
 * Logs a new user in, and sends a user message.
 * @param {string} city
 * @param {() => void} [prepare] runs in the tab
 */
async function send(city, prepare) {
  const tab = await browser.newPage(small);
  tab.setDefaultTimeout(180_000);
  if (prepare) await tab.addInitScript(prepare);
  await Promise.all([tab.waitForResponse(/stream$/), tab.goto(`${stage.url}/login`)]);
  await tab.getByRole("textbox").fill(city);
  await tab.keyboard.press("Enter");
  return tab;
}

/** @type {typeof send} */
async function ask(city, prepare) {
  const tab = await send(city, prepare);
  await tab.getByText(`Searching ${city}`).waitFor();
  return tab;
}

/**
 * @param {() => unknown} read
 * @param {unknown} wanted
 */
const becomes = (read, wanted) =>
  until("a value", async () => isDeepStrictEqual(await read(), wanted)).catch(async () =>
    assert.deepEqual(await read(), wanted),
  );
const idOf = (/** @type {Page} */ tab) => new URL(tab.url()).pathname.slice(1);

/**
 * @param {Page} tab
 * @param {string} status
 * @param {string[]} texts
 */
const shows = (tab, status, ...texts) =>
  becomes(
    async () => [
      await tab.locator("main").getAttribute("data-status"),
      ...(await tab.locator("main p").allTextContents()),
    ],
    [status, ...texts],
  );

/**
 * Waits until the tab and the table have these messages.
 * @param {Page} tab
 * @param {string[]} texts
 */
async function endsWith(tab, ...texts) {
  await shows(tab, "ready", ...texts);
  const rows = stage.db.prepare(
    "SELECT json ->> '$.parts[#-1].text' AS text FROM messages WHERE chat = ? ORDER BY created_at",
  );
  await becomes(() => rows.all(idOf(tab)).map(({ text }) => text), texts);
}

test("a reply survives a reload and a kill, and its tool runs once", async () => {
  const tab = await ask("Porto");
  (await stage.call("/hotels/Porto")).end("Old Mill");
  const first = await stage.call("/model/Porto");
  first.write("Take");
  await shows(tab, "streaming", "Porto", "Take");
  await tab.reload();
  first.write(" the");
  await shows(tab, "streaming", "Porto", "Take the");

  await kill(server);
  await shows(tab, "error", "Porto", "Take the");
  server = await serve();
  await tab.reload();
  (await stage.call("/model/Porto", 2)).end("Book the Old Mill.");
  await endsWith(tab, "Porto", "Book the Old Mill.");
  await Promise.all([tab.waitForResponse(/stream$/), tab.reload()]);
  await tab.getByText("Searching").waitFor();
  await endsWith(tab, "Porto", "Book the Old Mill.");
  assert.equal(stage.callsOf("/hotels/Porto").length, 1);
});

test("a tab that has lost its connection gets its whole reply, also after the chat has gone on", async () => {
  const tab = await ask("Tomar", () => {
    const { fetch } = globalThis;
    globalThis.fetch = async (...request) => {
      const response = await fetch(...request);
      const line = new TransformStream({
        start: (out) => addEventListener("offline", () => out.error(new TypeError("network error"))),
      });
      return response.status === 200 ? new Response(response.body?.pipeThrough(line), response) : response;
    };
  });
  (await stage.call("/hotels/Tomar")).end("Convent");
  const model = await stage.call("/model/Tomar");
  model.write("Take");
  await shows(tab, "streaming", "Tomar", "Take");
  await tab.evaluate(() => dispatchEvent(new Event("offline")));
  await shows(tab, "error", "Tomar", "Take");
  model.end(" the Convent.");
  await (await tab.request.get(`${stage.url}/api/chat/${idOf(tab)}/stream`)).body(); // the reply has ended

  const next = tab.request.post(`${stage.url}/api/chat`, {
    data: { id: idOf(tab), messages: [{ id: "other tab", role: "user", parts: [{ type: "text", text: "Beja" }] }] },
  });
  (await stage.call("/hotels/Beja")).end("Tower");
  (await stage.call("/model/Beja")).end("Book the Tower.");
  await next;
  await tab.getByRole("button", { name: "Reconnect" }).click();
  await shows(tab, "ready", "Tomar", "Take the Convent.");
});

test("a deploy lets a tool finish, also after its user has left", async () => {
  const tab = await ask("Faro");
  const address = tab.url();
  const search = await stage.call("/hotels/Faro");
  await tab.goto("about:blank");
  const gone = kill(server, "SIGTERM");
  await fetch(`${stage.url}/nothing`); // the server has got the signal when it has rendered this
  search.end("Sea View");
  await gone;
  server = await serve();
  (await stage.call("/model/Faro")).end("Book the Sea View.");
  await tab.goto(address);
  await endsWith(tab, "Faro", "Book the Sea View.");
  assert.equal(stage.callsOf("/hotels/Faro").length, 1);
});

test("only the owner can ask, resume and stop, and a stop keeps the text", async () => {
  const tab = await ask("Braga");
  const id = idOf(tab);
  (await stage.call("/hotels/Braga")).end("Garden House");
  (await stage.call("/model/Braga")).write("Take");
  assert.equal((await fetch(`${stage.url}/api/chat`, { method: "POST", body: JSON.stringify({ id }) })).status, 403);
  assert.equal((await fetch(`${stage.url}/api/chat/${id}/stream`, { method: "DELETE" })).status, 403);
  for (const chat of [id, "new"]) assert.equal((await fetch(`${stage.url}/api/chat/${chat}/stream`)).status, 204);
  await shows(tab, "streaming", "Braga", "Take");
  await tab.getByRole("button", { name: "Stop" }).click();
  await endsWith(tab, "Braga", "Take");
});

test("an approval outlasts a deploy, and its tool has the key of its step", async () => {
  const tab = await send("Palace");
  await tab.getByRole("button", { name: "Approve" }).waitFor();
  await kill(server, "SIGTERM");
  server = await serve();
  await Promise.all([tab.waitForResponse(/stream$/), tab.reload()]);
  await shows(tab, "ready", "Palace", "");
  assert.equal(stage.callsOf("/pay/Palace").length, 0);
  await tab.getByRole("button", { name: "Approve" }).click();
  const payment = await stage.call("/pay/Palace");
  assert.ok(payment.req.headers.key);
  payment.end("paid");
  (await stage.call("/model/Palace")).end("It is booked.");
  await endsWith(tab, "Palace", "It is booked.");
});
