// @ts-check
// A job in the web UI: its input and result, what was sent to its model, and the tokens of its children.
import assert from "node:assert/strict";
import { after, afterEach, test } from "node:test";
import { runlog } from "../../js/index.js";
import { fetchFor } from "../../js/models.js";
import {
  accessible,
  applied,
  closePage,
  closePages,
  cluster,
  darkAndNarrow,
  open,
  post,
  stop,
  Writer,
} from "./stage.js";

after(stop);
afterEach(closePages);

test("a job shows its input, its result, the instructions of its model, and the tokens of its children", async () => {
  const agent = "accounting-for-the-northern-branches-of-the-company";
  const log = runlog(cluster.urls);
  const message = {
    role: "assistant",
    content: "I will pay it.",
    tool_calls: [{ id: "c1", type: "function", function: { name: "pay", arguments: '{"euros":12}' } }],
  };
  const answer = {
    model: "m",
    choices: [{ index: 0, message, finish_reason: "tool_calls" }],
    usage: { prompt_tokens: 600, completion_tokens: 33 },
  };
  const request = {
    model: "m",
    temperature: 0.2,
    tools: [{ type: "function", function: { name: "pay" } }],
    messages: [{ role: "system", content: "Never pay <b>twice</b>." }],
  };
  void log.serve(
    async (run) => {
      const ask = fetchFor(run, { storeInstructions: true, fetch: async () => Response.json(answer) });
      await ask("http://127.0.0.1/chat/completions", { method: "POST", body: JSON.stringify(request) });
      await run.tool("c1", () => "paid");
      return {
        checked: await run.call("check", { invoice: 17 }, { agent: "checker" }),
        tokens: (await run.usage("spent")).totalTokens,
      };
    },
    { agent, result: true },
  );
  void log.serve(
    (run) => run.step("check", (step) => (step.usage({ inputTokens: 4000, outputTokens: 1000 }), "in order")),
    { agent: "checker" },
  );
  await log.ask({ customer: "Acme" }, { runId: "invoice", agent });
  await log.result("invoice").finally(() => log.close());
  await applied();

  const { page, errors } = await open("/ui/runs/invoice");
  await page.getByRole("region", { name: "Input" }).getByText('"customer": "Acme"').waitFor();
  await page.getByRole("region", { name: "Result" }).getByText('"tokens": 5633').waitFor();
  await page.getByText("600 input and 33 output tokens", { exact: true }).waitFor();
  await page.getByText("With children: 4,600 input and 1,033 output tokens").waitFor();
  assert.ok(
    await page.getByRole("link", { name: `agent ${agent}` }).evaluate((link) => link.scrollWidth <= link.clientWidth),
  );
  // They move the steps.
  for (const late of ["svg.timeline", "[data-child-run-id]"]) await page.locator(late).first().waitFor();
  await page.locator('[data-step^="model"] button').click();
  await page.locator("[data-instructions]", { hasText: "Never pay <b>twice</b>." }).waitFor();
  await page.locator("[data-tools]", { hasText: "pay" }).waitFor();
  await page.locator("[data-settings]", { hasText: "temperature 0.2" }).waitFor();
  await page.locator("[data-answer]", { hasText: /I will pay it\.\s*calls pay.*"euros": 12/s }).waitFor();
  await darkAndNarrow(page);
  await accessible(page);

  await page.locator("[data-child-run-id] a").first().click();
  await page.getByRole("region", { name: "Result" }).getByText("in order").waitFor();
  assert.deepEqual(errors, []);
});

test("the steps of a job have the whole page until it has a message", async (t) => {
  const log = runlog(cluster.urls);
  t.after(() => log.close());
  let speak = () => {};
  const asked = new Promise((resolve) => {
    speak = () => resolve(null);
  });
  void log.serve(
    async (run) => {
      await run.step("count", () => 3);
      await run.step("report", (step) => asked.then(() => step.text("There are three.")));
    },
    { agent: "counter" },
  );
  await log.ask({ shelf: 7 }, { runId: "stock", agent: "counter" });
  await applied();

  const { page, errors } = await open("/ui/runs/stock");
  const step = page.locator('li[data-step^="count"]');
  const share = () => page.getByRole("tabpanel").evaluate((panel) => panel.clientWidth / innerWidth);
  await step.waitFor();
  assert.ok((await share()) > 0.9);
  assert.ok(await page.getByText("Nothing was said yet").isHidden());
  await accessible(page);

  const phone = await open("/ui/runs/stock", { prepare: darkAndNarrow });
  await phone.page.getByRole("tab", { name: "Steps", selected: true }).waitFor();
  await closePage(phone.page);

  speak();
  await page.getByRole("log").getByText("There are three.").waitFor();
  await step.waitFor();
  assert.ok((await share()) < 0.5);
  assert.deepEqual(errors, []);
});

/**
 * Opens a page, and returns the part of its width that the panel has when a text is shown.
 * @param {string} path
 * @param {string} text
 */
async function panelShare(path, text) {
  await applied();
  const { page, errors } = await open(path);
  await page.getByText(text).first().waitFor();
  const share = await page.locator(".panel").evaluate((panel) => panel.clientWidth / innerWidth);
  assert.deepEqual(errors, []);
  await closePage(page);
  return share;
}

test("a job has the whole page before its first step", async () => {
  await post(
    "/v1/runs",
    { runId: "unserved", agent: "nobody", takeoverMs: 600_000, input: { shelf: 8 } },
    { "Idempotency-Key": "unserved" },
  );
  assert.ok((await panelShare("/ui/runs/unserved", "shelf")) > 0.9);
});

test("a thread keeps the room for a chat until a run has ended without messages", async () => {
  const run = await Writer.create("quiet", { threadId: "quiet" });
  assert.ok((await panelShare("/ui/runs/quiet", "Nothing was said yet")) < 0.5);
  assert.ok((await panelShare("/ui/threads/quiet", "Nothing was said yet")) < 0.5);
  await run.add({ type: "RUN_ERROR", message: "The shelf is gone." });
  assert.ok((await panelShare("/ui/threads/quiet", "This turn failed.")) > 0.9);
});
