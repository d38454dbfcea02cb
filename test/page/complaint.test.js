// @ts-check
// The way from a complaint to its run, and the repair.
import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { runlog } from "../../js/index.js";
import { accessible, applied, closePages, cluster, darkAndNarrow, open, stop, until, Writer } from "./stage.js";

const log = runlog(cluster.urls);
const pixel = "data:image/gif;base64,R0lGODlhAQABAIAAAP8AAAAAACwAAAAAAQABAAACAkQBADs=";
const plans = ['{"euros":', '{"euros":9}'];

/**
 * @param {string} runId
 * @param {string} id of the message
 * @param {string} content
 * @param {import("../../js/index.js").AskOptions} [options]
 */
async function say(runId, id, content, options) {
  await log.ask(
    { messages: [{ id, role: "user", content }] },
    { runId, threadId: "chat-7", agent: "support", metadata: { user: "ana" }, ...options },
  );
  await log.result(runId);
}

before(async () => {
  void log.serve(
    async (run) => {
      const asked = String(run.messages.at(-1)?.content);
      await run.defer("save", { asked }, { agent: "saver" });
      await run.step("model", (step) => {
        step.text(`You said: ${asked}`);
        if (run.runId === "edit")
          step.emit({
            type: "ACTIVITY_SNAPSHOT",
            messageId: "sum",
            activityType: "runlog.summary",
            content: { text: "Small talk.", before: "m2" },
          });
        if (asked === "Draw")
          step.emit({ type: "ACTIVITY_SNAPSHOT", messageId: "drawn", activityType: "file", content: { url: pixel } });
      });
    },
    { agent: "support" },
  );
  void log.serve((run) => run.step("save", () => assert.notEqual(run.input.asked, "Draw")), {
    agent: "saver",
    onEnd() {},
  });
  void log.serve(
    async (run) => {
      const plan = await run.step("plan", () => String(plans.shift()));
      await run.step("mail", () => "sent");
      await run.step("pay", () => JSON.parse(plan));
    },
    { agent: "planner", onEnd() {} },
  );
  const earlier = Array.from({ length: 80 }, (_, n) => ({
    id: `old-${n}`,
    role: n % 2 ? "assistant" : "user",
    content: `Earlier ${n}`,
  }));
  await log.result(
    (await log.ask({ messages: earlier }, { runId: "hello", threadId: "chat-7", agent: "support" })).runId,
  );
  await say("ten", "m2", "Refund 10 euros");
  await say("draw", "m3", "Draw");
  await say("edit", "m2", "Refund 900 euros", { parentRunId: "hello" });
  await until("all saves", async () => (await log.runs({ status: "running" }).next()).done);
  await applied();
});
afterEach(closePages);
after(() => log.close().then(stop));

test("an id leads to the newest branch, its other version and its runs", async () => {
  const { page, errors } = await open("/ui/search?q=edit", { prepare: darkAndNarrow });
  await page.getByRole("link", { name: "run edit" }).waitFor();
  await page.getByRole("searchbox").fill("chat-7");
  await page.keyboard.press("Enter");
  await page.waitForURL(/q=chat-7/);
  await page.getByRole("link", { name: "thread chat-7" }).click();
  const shown = page.getByRole("log");
  const newest = shown.locator("article", { hasText: "You said: Refund 900 euros" });
  await shown.filter({ hasText: /Version 2 of 2.*view begins here.*Refund 900 euros.*You said/s }).waitFor();
  assert.doesNotMatch(await shown.innerText(), /10 euros/);
  assert.ok(
    await newest.evaluate((message) => message.getBoundingClientRect().top < innerHeight),
    "the newest message is in view",
  );
  assert.equal(await newest.getByRole("link").getAttribute("href"), "/ui/runs/edit");
  await accessible(page);

  await page.getByRole("link", { name: "Older version" }).click();
  await shown.filter({ hasText: /Version 1 of 2.*Refund 10 euros.*Draw/s }).waitFor();
  assert.doesNotMatch(await shown.innerText(), /900/);
  await shown.getByRole("img").evaluate((/** @type {HTMLImageElement} */ picture) => picture.decode());
  await page.getByRole("link", { name: "Newer version" }).click();
  await newest.waitFor();
  assert.deepEqual(errors, []);
});

test("the lists hide the children that have not failed, and lead from a user to the chats", async () => {
  for (const [path, own] of /** @type {const} */ ([
    ["/ui/runs", 4],
    ["/ui/threads", 1],
  ])) {
    const { page } = await open(path);
    const saves = page.getByRole("link", { name: "agent saver" });
    await saves.first().waitFor();
    assert.deepEqual([await saves.count(), await page.getByRole("link", { name: "agent support" }).count()], [1, own]);
    await page.getByRole("button", { name: "Children" }).click();
    await saves.nth(3).waitFor();
  }
  const { page } = await open("/ui/runs?metadata.user=ana", { prepare: darkAndNarrow });
  await page.getByRole("link", { name: "The threads of these runs" }).click();
  await page.locator('[data-thread-id="chat-7"]').waitFor();
  await accessible(page);
});

test("the list of runs has a filter by duration", async () => {
  const { page } = await open("/ui/runs?minDurationMs=1");
  await page.locator('[data-run-id="edit"]').waitFor();
  await page.getByRole("button", { name: "More filters" }).click();
  await page.getByLabel("Duration in seconds").fill("3600");
  await page.getByRole("button", { name: "Apply" }).click();
  await page.getByText("No run matches.").waitFor();
});

test("a retry from a step first lists what may run again, also after a plain retry", async () => {
  await log.ask({}, { runId: "broken", agent: "planner" });
  await assert.rejects(log.result("broken"));
  await assert.rejects(log.result((await log.retry("broken")).runId));
  await applied();
  const { page, errors } = await open("/ui/runs/broken?tab=steps");
  const button = page.locator('[data-step="plan#1"]').getByRole("button", { name: "Retry from here" });
  /** @type {string[]} */
  const asked = [];
  page.on("dialog", (dialog) => (asked.push(dialog.message()) === 1 ? dialog.dismiss() : dialog.accept()));
  await button.click();
  await until("the question", () => asked[0]);
  assert.match(asked[0], /• plan#1\n• mail#1\n• pay#1\n/);
  await button.click();
  await page.locator('section[data-status="completed"]').waitFor();
  assert.deepEqual([asked.length, errors], [2, []]);
});

test("a finished tool offers no retry, because the node rejects it", async () => {
  void log.serve(
    async (run) => {
      await run.step("model", (step) => step.toolCall("c1", "weather", {}));
      await run.tool("c1", () => "rain");
      await run.step("answer", () => assert.fail("no answer"));
    },
    { agent: "forecaster", onEnd() {} },
  );
  await log.ask({}, { runId: "forecast", agent: "forecaster" });
  await assert.rejects(log.result("forecast"));
  await applied();
  const { page } = await open("/ui/runs/forecast?tab=steps");
  const steps = page.locator("li[data-step]");
  const from = String(await steps.filter({ hasText: "weather" }).getAttribute("data-step"));
  await assert.rejects(
    log.retry("forecast", { from, force: true }),
    (/** @type {any} */ e) => e.problem.reason === "cannot_undo",
  );
  assert.deepEqual(await steps.filter({ hasText: "Retry from here" }).locator(".name").allTextContents(), [
    "model",
    "answer",
  ]);
});

test("a conversation marks each failed turn, until a retry continues it", async () => {
  let isDown = false;
  void log.serve(
    (run) => run.step("model", (step) => (isDown ? assert.fail("<b>No quota</b>") : step.text("Gladly"))),
    { agent: "moody", onEnd() {} },
  );
  const turn = (/** @type {string} */ id) => say(id, id, `Message ${id}`, { threadId: "chat-8", agent: "moody" });
  isDown = true;
  await assert.rejects(turn("one"));
  isDown = false;
  await turn("two");
  await applied();
  const { page, errors } = await open("/ui/threads/chat-8", { prepare: darkAndNarrow });
  isDown = true;
  await assert.rejects(turn("three"));
  const shown = page.getByRole("log");
  const marks = shown.locator("[data-failed-run]");
  await shown
    .filter({
      hasText: /Message one.*turn failed.*<b>No quota.*Message two.*Gladly.*Message three.*turn failed.*No quota/s,
    })
    .waitFor();
  await accessible(page);

  isDown = false;
  await log.retry("three");
  await marks.nth(1).waitFor({ state: "detached" });
  assert.equal(await marks.getByRole("link").getAttribute("href"), "/ui/runs/one");
  assert.deepEqual(errors, []);
});

test("a conversation shows a forced retry, and not the run that it has passed", async () => {
  void log.serve(
    async (run) => {
      if (run.runId !== "webhook")
        await run.step("model", (step) => (run.retryOf ? step.text("Imported") : assert.fail("No quota")));
    },
    { agent: "importer", onEnd() {} },
  );
  const turn = (/** @type {string} */ id) => say(id, id, `Message ${id}`, { threadId: "job-9", agent: "importer" });
  await assert.rejects(turn("import"));
  await turn("webhook");
  await log.result((await log.retry("import", { force: true })).runId);
  await applied();
  const { page, errors } = await open("/ui/threads/job-9");
  await page
    .getByRole("log")
    .filter({ hasText: /Message import.*Imported/s, hasNotText: "Message webhook" })
    .waitFor();
  assert.deepEqual(errors, []);
});

test("a failed model call is one step, and names have no hashes", async () => {
  const [hash, busy] = [":0123abcd", "Error: overloaded"];
  const finished = [
    `model${hash.repeat(3)}`,
    `model${hash.repeat(4)}`,
    `call:search${hash}`,
    `%agent:Critic${hash}4567:1:model`,
    `%steer:${crypto.randomUUID()}`,
    `order${hash}`,
  ];
  const errorsOfModels = [
    busy,
    `TanStack AI has given up: ${busy}`,
    busy,
    busy,
    busy,
    `The AI SDK has given up: ${busy}`,
    "The AI SDK has given up: timeout",
  ];
  const outcomes = [
    ...finished.map((label) => ({ step: `${label}#1`, value: 1 })),
    ...errorsOfModels.map((error, n) => ({ step: `model#${n + 1}`, error })),
  ];
  const records = outcomes
    .flatMap((outcome) => [{ begin: outcome.step }, outcome])
    .map((event) => ({ type: "RAW", source: "runlog.record", event }));
  const run = await Writer.create("overloaded");
  await run.add(...records, { type: "RUN_ERROR", message: "failed" });
  await applied();
  const { page } = await open("/ui/runs/overloaded?tab=steps");
  const names = page.locator("li[data-step] .what");
  await names.first().waitFor();
  assert.deepEqual(await names.allTextContents(), [
    "model",
    "model",
    "call:search",
    "agent:Critic:1:model",
    "steer",
    `order${hash}`,
    "model failed",
    "model failed 3 attempts",
    "model failed",
  ]);
});

test("a model call of a graph has the name of its node, and a message that of its subagent", async () => {
  const nodes = ["model", "write_report", "research|<b>sum%2Fup", ""];
  const steps = [...nodes.map((node, n) => `%graph:models#1/${node}#1/model#${n + 1}`), "%graph:models#1/model#5"];
  const records = steps.flatMap((step) => [{ begin: step }, { step, value: null }]);
  const run = await Writer.create("graph");
  await run.add(
    ...records.map((event) => ({ type: "RAW", source: "runlog.record", event })),
    { type: "TEXT_MESSAGE_CHUNK", messageId: "note", delta: "Tides follow the moon.", subagentRunId: "research-7" },
    { type: "RUN_FINISHED" },
  );
  await applied();
  const { page } = await open("/ui/runs/graph?tab=steps");
  const names = page.locator("li[data-step] .what");
  await names.first().waitFor();
  const expected = ["model", "write_report", "research › <b>sum/up", "model", "model"];
  assert.deepEqual(await names.allTextContents(), expected);
  assert.equal(await page.locator('[data-message-id="note"] .who').textContent(), "assistant in subagent research-7");
});
