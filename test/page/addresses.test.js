// @ts-check
// A page shows what its address, its links and its forms ask for, or says why it cannot.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { after, afterEach, test } from "node:test";
import { promisify } from "node:util";
import { elapse, pollMs, useFalseClock } from "./clock.js";
import { api, applied, closePages, cluster, darkAndNarrow, message, open, post, stop, until, Writer } from "./stage.js";

after(stop);
afterEach(closePages);
await useFalseClock();

/**
 * Writes a turn of a chat.
 * @param {string} threadId
 * @param {string} runId
 * @param {string} reply
 * @param {object} [options]
 */
async function turn(threadId, runId, reply, options) {
  const run = await Writer.create(runId, { threadId, ...options });
  await run.add(...message(`m-${runId}`, reply), { type: "RUN_FINISHED" });
}

test("the command of the empty list plays the demo on this cluster", async (t) => {
  const { page, url } = await open("/ui/");
  const command = await page.locator(".empty pre").first().innerText();
  assert.equal(command, `runlog demo --server ${url}`);
  const stopper = new AbortController();
  t.after(() => stopper.abort());
  const demo = promisify(execFile)(cluster.binary, command.split(" ").slice(1), { signal: stopper.signal });
  await page.locator("tr[data-run-id$=killed]").getByText("runlog-demo").waitFor();
  // An interrupted demo leaves no open run.
  demo.child.kill("SIGINT");
  const { stdout } = await demo.catch((e) => e);
  const { runs } = await api("/v1/runs?consistency=linearizable");
  assert.ok(runs.every((/** @type {any} */ run) => run.ended || run.cancelRequested));
  await page.locator("tr[data-status=running]").waitFor({ state: "detached" });
  assert.match(stdout, /under the agent runlog-demo/);
});

test("a filter that the page does not know is an error", async () => {
  const { page, url } = await open("/ui/?agnet=mailer");
  await page.getByRole("alert").getByText("This page has no filter “agnet”.").waitFor();
  assert.equal(await page.getByRole("button", { name: "Cancel all…" }).count(), 0);
  for (const [path, text] of [
    ["runs?last=7days", "“last” must be one of"],
    ["runs?agent=a&agent=b", "“agent” can have only one value"],
    ["runs?metadata.=a", "no filter “metadata.”"],
    ["threads?status=failed", "no filter “status”"],
    ["interrupts?agent=a", "no filter “agent”"],
    ["search?q=a&agnet=a", "no filter “agnet”"],
    ["stats?agnet=a", "no filter “agnet”"],
  ]) {
    await page.goto(`${url}/ui/${path}`);
    await page.getByRole("alert").getByText(text).waitFor();
  }
});

test("a value of metadata needs its name", async () => {
  const { page } = await open("/ui/");
  await page.getByRole("button", { name: "More filters" }).click();
  await page.getByLabel("Metadata value").fill("ana");
  await page.getByRole("button", { name: "Apply" }).click();
  const name = page.getByLabel("Metadata name");
  assert.match(await name.evaluate((e) => /** @type {HTMLInputElement} */ (e).validationMessage), /Enter the name/);
  await name.fill("user");
  await page.getByRole("button", { name: "Apply" }).click();
  await page.waitForURL(/metadata\.user=ana/);
});

test("a key with curly quotes is not sent", async () => {
  const { page } = await open("/ui/", {
    intercept: (page) => page.route("**/v1/**", (route) => route.fulfill({ status: 401, json: {} })),
  });
  const key = page.getByLabel("Key or ticket");
  await key.fill("“secret”");
  await page.getByRole("button", { name: "Sign in" }).click();
  assert.match(await key.evaluate((e) => /** @type {HTMLInputElement} */ (e).validationMessage), /U\+201C/);
  assert.equal(await page.evaluate(() => sessionStorage.length), 0);
});

test("a hit leads to its branch, and is found by the metadata of its thread", async () => {
  await turn("forked", "root", "the beginning");
  await turn("forked", "old", "a replaced walrus");
  await turn("forked", "after-old", "more of the old branch");
  await turn("forked", "new", "a newer narwhal", { parentRunId: "root" });
  await turn("forked", "after-new", "more of the new branch");
  await api("/v1/threads/forked", { method: "PATCH", body: '{"metadata":{"user":"ana"}}' });
  await applied();
  const { page, url } = await open("/ui/search?q=walrus&metadata.user=ana");
  await page.getByRole("link", { name: "Thread forked" }).click();
  await page.getByRole("log").getByText("more of the old branch").waitFor();
  assert.equal(page.url(), `${url}/ui/threads/forked?head=after-old`);
  for (const [run, query] of [
    ["old", "?head=after-old"],
    ["new", ""],
  ]) {
    await page.goto(`${url}/ui/runs/${run}`);
    await page.getByRole("link", { name: "forked", exact: true }).click();
    await page.getByRole("log").getByText(`more of the ${run} branch`).waitFor();
    assert.equal(page.url(), `${url}/ui/threads/forked${query}`);
  }
});

test("a thread is not found with the run of another one, or before its first run", async () => {
  await turn("chat-a", "a", "words of A");
  await turn("chat-b", "b", "words of B");
  const { page, url } = await open("/ui/threads/chat-a?head=b");
  await page.getByRole("heading", { name: "Not found" }).waitFor();
  await page.goto(`${url}/ui/threads/chat-c`);
  await page.getByRole("heading", { name: "Not found" }).waitFor();
  await turn("chat-c", "c", "words of C");
  await page.getByRole("log").getByText("words of C").waitFor();
});

test("the agents keep their places under the pointer", async () => {
  const job = (/** @type {string} */ agent) => post("/v1/runs", { runId: `job-${agent}`, agent, keepWaiting: true });
  for (const agent of ["b", "c"]) await job(agent);
  const { page } = await open("/ui/agents");
  const order = () => page.locator("tr[data-agent]").evaluateAll((rows) => rows.map((row) => row.dataset.agent).join());
  const pause = page.getByRole("button", { name: "Pause c" });
  await pause.hover();
  const place = await pause.boundingBox();
  await post("/v1/runs/job-b/cancel", {});
  await job("a");
  await applied();
  await elapse(pollMs.agents);
  await page.locator("tr[data-agent=a]").waitFor();
  assert.deepEqual(await pause.boundingBox(), place);
  await page.mouse.move(0, 0);
  await elapse(pollMs.agents);
  await until("the node's order", async () => (await order()) === "a,c");
});

test("on a phone, the button to the newest message stays in the transcript of a thread", async () => {
  await turn("long", "long-1", "a line\n\n".repeat(100));
  const { page } = await open("/ui/threads/long", { prepare: darkAndNarrow });
  const log = page.getByRole("log");
  await page.waitForFunction(() => document.querySelector(".transcript")?.scrollTop);
  await log.hover();
  await page.mouse.wheel(0, -500);
  const button = await page.getByRole("button", { name: "Newest" }).boundingBox();
  const box = await log.boundingBox();
  assert.ok(button && box && button.y > box.y && button.y + button.height <= box.y + box.height);
});
