// The code of docs/howto/tanstack-ai.md, with a real browser.
import assert from "node:assert/strict";
import { cpSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { build } from "esbuild";
import { chromium } from "playwright-core";
import { runlog } from "../../js/index.js";
import { install } from "../../js/tests/installed.js";
import { kill, until } from "../../js/tests/stage.js";
import { launchOptions, small } from "../browser/chromium.mjs";
import { applySection } from "./guide.js";
import { startStage } from "./stage.js";

const stage = await startStage({});
const browser = await chromium.launch(launchOptions);
const serve = () => stage.serve([process.execPath, "server.js"]);
/** @type {Awaited<ReturnType<typeof serve>>} */
let server;

before(async () => {
  const { dir } = stage;
  cpSync(join(import.meta.dirname, "tanstack"), dir, { recursive: true });
  writeFileSync(join(dir, "package.json"), '{ "type": "module" }');
  symlinkSync(join(import.meta.dirname, "node_modules"), join(dir, "../node_modules"));
  symlinkSync(join(install(import.meta.dirname).dir, "node_modules"), join(dir, "node_modules"));
  for (const step of ["1.", "2.", "3."]) applySection("tanstack-ai.md", step, dir);
  for (const file of ["host.js", "ticket.js", "chat.jsx"].map((name) => join(dir, name)))
    writeFileSync(file, readFileSync(file, "utf8").replace("http://127.0.0.1:4437", stage.node));
  await build({ absWorkingDir: dir, entryPoints: ["main.jsx"], outfile: "bundle.js", bundle: true, jsx: "automatic" });
  server = await serve();
});
after(async () => {
  await browser.close();
  await stage.stop();
});

test("an approval outlasts a reload, a reply a kill, and a Stop keeps the text", async () => {
  const tab = await browser.newPage(small);
  tab.setDefaultTimeout(180_000);
  await tab.goto(`${stage.url}/ana-1`, { waitUntil: "networkidle" });
  await tab.getByRole("textbox").fill("A7");
  await tab.keyboard.press("Enter");
  await tab.getByText('refund {"order":"A7"}').waitFor();
  await tab.reload();
  await tab.getByRole("button", { name: "Approve" }).click();
  const refund = await stage.call("/refund/A7");
  assert.ok(refund.req.headers.key);
  refund.end("paid");
  (await stage.call("/model/A7")).write("It is");
  await tab.getByText("It is").waitFor();

  await kill(server);
  server = await serve();
  (await stage.call("/model/A7", 2)).write("You got");
  await tab.getByText("You got").waitFor();
  await tab.getByRole("button", { name: "Stop" }).click();
  await until("the Stop", async () => !(await runlog(stage.node).thread("shop:ana-1")).activeRun);
  await tab.reload();
  await tab.getByText("You got").waitFor();
  assert.equal((await tab.locator("p").allTextContents()).join(""), "A7You got");
  assert.equal(stage.callsOf("/refund/A7").length, 1);
});

test("only the owner gets a ticket", async () => {
  assert.equal((await fetch(`${stage.url}/api/ticket?thread=bob-1`)).status, 403);
});
