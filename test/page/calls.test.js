// @ts-check
// The labels of tool calls, and the card for several calls.
import assert from "node:assert/strict";
import { after, afterEach, test } from "node:test";
import { elapse, pollMs, useFalseClock } from "./clock.js";
import {
  accessible,
  api,
  applied,
  call,
  closePages,
  darkAndNarrow,
  message,
  open,
  post,
  result,
  stop,
  until,
  Writer,
} from "./stage.js";

/** @import { Page } from "playwright-core" */

after(stop);
afterEach(closePages);
await useFalseClock();

/**
 * Waits until the calls of a page have these labels, by id. Times are left out.
 * @param {Page} page
 * @param {Record<string, string>} wanted
 */
async function labelled(page, wanted) {
  const labels = () =>
    page
      .locator("[role=log] .tool")
      .evaluateAll((calls) =>
        Object.fromEntries(
          calls.map((c) => [c.getAttribute("data-tool-call-id"), c.querySelector(".took b")?.textContent ?? ""]),
        ),
      );
  await until("the labels", async () => JSON.stringify(await labels()) === JSON.stringify(wanted)).catch(async () =>
    assert.deepEqual(await labels(), wanted),
  );
}

/** @param {object[]} interrupts */
const asks = (...interrupts) => ({
  type: "RUN_FINISHED",
  outcome: { type: "interrupt", interrupts: interrupts.map((asked) => ({ reason: "approval", ...asked })) },
});
/**
 * @param {string} interruptId
 * @param {unknown} payload
 */
const decision = (interruptId, payload) => ({ interruptId, status: "resolved", payload });

/**
 * The message of LangChain's HumanInTheLoopMiddleware.
 * @param {[name: string, args: string, allowed?: string[]][]} calls
 */
function review(...calls) {
  const requests = calls.map(
    ([name, args]) => `{"name": "${name}", "args": ${args}, "description": "Check <b>${name}</b>"}`,
  );
  const configs = calls.map(([name, , allowed = ["approve", "edit", "reject"]]) => ({
    action_name: name,
    allowed_decisions: allowed,
  }));
  return `{"action_requests": [${requests.join(", ")}], "review_configs": ${JSON.stringify(configs)}}`;
}

test("a thread labels each call by what has happened to it", async () => {
  const threadId = "labels";
  const lost = await Writer.create("lost", { threadId });
  await lost.add(...call("forgotten", "search", "{}"), { type: "RUN_ERROR", message: "down" });
  const asking = await Writer.create("asking", { threadId });
  await asking.add(...call("found", "search", "{}"));
  await applied();
  const { page, errors } = await open(`/ui/threads/${threadId}`);
  const before = { forgotten: "interrupted", found: "" };
  await labelled(page, { ...before, found: "running" });
  await asking.add(
    result("found", "order 7"),
    ...call("pay", "refund", '{"euros":30}'),
    ...call("mail", "email", "{}"),
    asks({ id: "i-pay", toolCallId: "pay" }, { id: "i-mail", toolCallId: "mail" }),
  );
  await labelled(page, { ...before, pay: "waits for approval", mail: "waits for approval" });
  await accessible(page);
  const { page: ofRun } = await open("/ui/runs/asking");
  await labelled(ofRun, { found: "", pay: "waits for approval", mail: "waits for approval" });
  await page.bringToFront();

  const resume = [decision("i-pay", { approved: true }), decision("i-mail", { approved: false })];
  await post(
    "/v1/runs",
    { runId: "paying", threadId, agent: "cashier", takeoverMs: 600_000, input: { resume } },
    { "Idempotency-Key": "paying" },
  );
  await labelled(page, { ...before, pay: "without a result", mail: "denied" }); // it has no host yet
  const {
    runs: [{ epoch }],
  } = await post(
    "/v1/claims",
    { holder: "host-a", agent: "cashier", leaseMs: 600_000 },
    { "Idempotency-Key": "cashier" },
  );
  await applied();
  await elapse(pollMs.thread);
  await labelled(page, { ...before, pay: "running", mail: "denied" });
  await new Writer("paying", epoch).add(
    { ...result("mail", '{"status":"denied"}'), metadata: { denied: true } },
    result("pay", "paid"),
    { type: "RUN_ERROR", message: "down" },
  );
  await page.locator(".question").first().waitFor(); // the interrupts have reopened
  await labelled(page, { ...before, pay: "", mail: "denied" });

  await Writer.create("denying", {
    threadId,
    input: { resume: [decision("i-pay", { approved: false }), decision("i-mail", { approved: true })] },
  });
  await page.locator('[data-interrupt-id="i-pay"][data-verdict=Denied]').waitFor();
  await labelled(page, { ...before, pay: "", mail: "running" }); // the money is gone, and the denial is taken back
  assert.deepEqual(errors, []);
});

/**
 * Writes a thread with each outcome. Its runs are "THREAD-NAME", with the names below.
 * @param {string} threadId
 */
async function threadWithEachOutcome(threadId) {
  /**
   * @param {string} name
   * @param {object[]} events
   * @param {object[]} [resume]
   */
  const turn = async (name, events, resume) =>
    (await Writer.create(`${threadId}-${name}`, { threadId, input: { resume } })).add(...events);
  const finished = { type: "RUN_FINISHED" };
  const failure = { type: "RUN_ERROR", message: "down" };
  /**
   * @param {string} id
   * @param {string} tool
   * @param {object} [fields] of the interrupt
   */
  const request = (id, tool, fields) => [
    ...call(id, tool, "{}"),
    asks({ id: `i-${id}`, toolCallId: id, metadata: { "runlog.expects": "approval" }, ...fields }),
  ];
  await turn("cut", [
    ...call("broken", "search", "{}"),
    { ...result("broken", "no index"), metadata: { failed: true } },
    ...call("reused", "transfer", "{}"),
    failure,
  ]);
  await turn("reuses", [...call("reused", "weather", "{}"), result("reused", "rain"), finished]);
  await turn("asks", request("paid", "refund"));
  await turn("pays", [result("paid", "receipt R-41"), failure], [decision("i-paid", { approved: true })]);
  await turn("regrets", [finished], [decision("i-paid", { approved: false })]);
  await turn("asks-mail", request("denied", "email"));
  await turn("denies", [result("denied", "not sent"), finished], [decision("i-denied", { approved: false })]);
  await turn("ignored", request("ignored", "delete"));
  await turn("closes", [{ ...result("ignored", "not decided"), metadata: { denied: true } }, finished]);
  await turn("expires", request("expired", "archive", { expiresAt: "2020-01-01T00:00:00Z" }));
  await turn("waits", request("waiting", "order"));
  await turn("frontend", [...call("open", "locate", "{}"), finished]);
  await applied();
}

test("all pages show the outcomes of a thread", async () => {
  await threadWithEachOutcome("each");
  const { page, url, errors, requests } = await open("/ui/threads/each");
  await labelled(page, {
    broken: "failed",
    reused: "interrupted",
    "reused--r2": "",
    paid: "",
    denied: "denied",
    ignored: "denied",
    expired: "interrupt closed",
    waiting: "waits for approval",
    open: "without a result",
  });
  const entry = (/** @type {string} */ id) => page.locator(`[data-interrupt-id="i-${id}"]`);
  const saysPaid = () =>
    entry("paid").getByRole("note").filter({ hasText: "Has already run." }).locator('[href*="each-pays"]').waitFor();
  const saysClosed = async () => {
    await entry("ignored").getByText("A later turn has closed the call.").waitFor();
    assert.equal(await entry("ignored").getByRole("button", { name: "Approve" }).count(), 1);
  };
  await saysPaid();
  await saysClosed();
  assert.equal(await page.locator("[data-interrupt-id] [role=note]").count(), 2);
  await accessible(page);

  await page.goto(`${url}/ui/interrupts?prefix=each`);
  await saysClosed();
  await page.getByRole("button", { name: "resolved" }).click();
  await saysPaid();

  requests.length = 0;
  /**
   * @param {string} path
   * @param {string} id
   * @param {string} status
   */
  const lists = async (path, id, status) => {
    await page.goto(`${url}/ui/runs/each-${path}`);
    await page.locator(`tr[data-tool-call-id="${id}"] .status`, { hasText: status }).waitFor();
  };
  await lists("asks", "paid", "succeeded");
  await labelled(page, { paid: "" });
  await saysPaid();
  await lists("ignored", "ignored", "denied");
  await saysClosed();
  await lists("expires", "expired", "interrupt closed");
  await lists("denies", "denied", "denied");
  await lists("pays?at=1", "paid", "running");
  assert.deepEqual(
    requests.filter((request) => /tools\?.*scope=/.test(request)),
    [],
  );

  await page.goto(`${url}/ui/stats?threadId=each`);
  await page.locator('[data-tool="email"]').getByRole("img", { name: "1 denied", exact: true }).waitFor();
  await darkAndNarrow(page);
  await accessible(page);
  assert.deepEqual(errors, []);
});

test("open pages learn that a call has run, and ask for outcomes only after a change", async () => {
  const threadId = "watched-pays";
  const asking = await Writer.create("watched-asks", { threadId });
  await asking.add(...call("pay", "refund", "{}"), asks({ id: "i-pay", toolCallId: "pay" }));
  const ignoring = await Writer.create("watched-goes-on", { threadId });
  await applied();
  let feedOpened;
  const list = await open("/ui/interrupts?prefix=watched-", {
    prepare: async (page) => void (feedOpened = page.waitForResponse("**/v1/changes?*")),
  });
  // The list reads all outcomes again when its change feed opens. A later interrupt shows that this is over.
  await feedOpened;
  await (await Writer.create("watched-first")).add(asks({ id: "first" }));
  await list.page.locator('[data-interrupt-id="first"]').waitFor();
  const thread = await open(`/ui/threads/${threadId}`);
  for (const { page, requests } of [list, thread]) {
    await page.locator(".question").first().waitFor();
    requests.length = 0;
  }

  await ignoring.add(...message("m", "One moment."));
  await thread.page.getByRole("log").getByText("One moment.").waitFor();
  await (await Writer.create("watched-other")).add(asks({ id: "other" }));
  await list.page.locator('[data-interrupt-id="other"]').waitFor();
  assert.deepEqual(
    [...list.requests, ...thread.requests].filter((request) => /outcomes=|\/tools/.test(request)),
    [],
  );

  await ignoring.add(result("pay", "paid"), { type: "RUN_FINISHED" });
  for (const { page } of [list, thread]) await page.locator(".question").getByText("Has already run.").waitFor();
});

test("a call that repeats the id of a denied one has its own label", async () => {
  const threadId = "repeated";
  const first = await Writer.create("first", { threadId });
  await first.add(
    ...call("c", "refund", '{"euros":900}'),
    asks({ id: "i-1", toolCallId: "c", metadata: { "runlog.expects": "approval" } }),
  );
  const second = await Writer.create("second", { threadId, input: { resume: [decision("i-1", { approved: false })] } });
  await second.add(result("c", "not paid"), ...call("c", "refund", '{"euros":90}'));
  await applied();
  const { page } = await open(`/ui/threads/${threadId}`);
  const ids = (await api(`/v1/threads/${threadId}`)).messages
    .flatMap((/** @type {any} */ m) => m.toolCalls ?? [])
    .map((/** @type {any} */ c) => c.id);
  assert.equal(ids.length, 2);
  await labelled(page, { [ids[0]]: "denied", [ids[1]]: "running" });
  await second.add(asks({ id: "i-2", toolCallId: "c" }));
  await labelled(page, { [ids[0]]: "denied", [ids[1]]: "waits for approval" });
});

test("a tool that goes on after a no is not labelled as denied", async () => {
  const threadId = "wrapping";
  const first = await Writer.create("asks-itself", { threadId });
  await first.add(...call("order", "order", "{}"), asks({ id: "wrap", toolCallId: "order", message: "Gift wrap?" }));
  const second = await Writer.create("goes-on", { threadId, input: { resume: [decision("wrap", false)] } });
  await second.add(result("order", "ordered without paper"));
  await applied();
  await labelled((await open(`/ui/threads/${threadId}`)).page, { order: "" });
});

test("the card of LangChain's middleware shows each call, and Approve covers all", async () => {
  const threadId = "review";
  const run = await Writer.create("reviewed", { threadId });
  const args = '{"order": 12345678901234567890, "note": "a \\" ] }"}';
  await run.add(
    ...call("look", "search", "{}"),
    ...call("pay", "refund", args),
    ...call("mail", "email", '{"to":["ana"]}'),
    asks({ id: "all", message: review(["refund", args], ["email", '{"to": ["ana"]}']) }),
  );
  await applied();
  const { page, errors } = await open(`/ui/threads/${threadId}`);
  const card = page.locator(".question");
  await labelled(page, { look: "without a result", pay: "waits for approval", mail: "waits for approval" });
  assert.equal(await card.locator(".asked").textContent(), "Run all 2 calls: refund, email?");
  assert.deepEqual(
    (await card.locator(".wanted").allInnerTexts()).map((text) => text.replace(/\s+/g, " ")),
    [
      'refund { "order": 12345678901234567890, "note": "a \\" ] }" } Check <b>refund</b>',
      'email { "to": [ "ana" ] } Check <b>email</b>',
    ],
  );
  await darkAndNarrow(page);
  await accessible(page);
  await card.getByRole("button", { name: "Approve" }).click();
  await page.waitForURL(/\/ui\/runs\//);
  assert.deepEqual((await api(`/v1/threads/${threadId}?consistency=linearizable`)).interrupts[0].response, {
    approved: true,
  });
  assert.deepEqual(errors, []);
});

test("LangChain's decisions label each of two equal calls", async () => {
  const threadId = "decisions";
  const run = await Writer.create("twice", { threadId });
  await run.add(
    ...call("one", "refund", "{}"),
    ...call("two", "refund", "{}"),
    asks({ id: "both", message: review(["refund", "{}"], ["refund", "{}"]) }),
  );
  const next = await Writer.create("half", {
    threadId,
    input: { resume: [decision("both", { decisions: [{ type: "reject" }, { type: "approve" }] })] },
  });
  await next.add(result("one", "User rejected the tool call"));
  await applied();
  await labelled((await open(`/ui/threads/${threadId}`)).page, { one: "denied", two: "running" });
});

test("a card has no Approve if a call allows none, or cannot be shown whole", async () => {
  const messages = {
    "wire allows no approval.": review(["search", "{}"], ["wire", "{}", ["edit", "reject"]]),
    "A call is too long to show": review(["write", JSON.stringify({ text: "x ".repeat(150_000) })]),
  };
  for (const [i, [reason, message]] of Object.entries(messages).entries()) {
    await (await Writer.create(`barred-${i}`)).add(asks({ id: "barred", message }));
    await applied();
    const card = (await open(`/ui/threads/barred-${i}`)).page.locator(".question");
    await card.getByText(reason).waitFor();
    assert.deepEqual(
      [
        await card.getByRole("button", { name: "Approve" }).count(),
        await card.getByRole("button", { name: "Deny" }).count(),
      ],
      [0, 1],
    );
    assert.equal(await card.locator("textarea").inputValue(), '{"approved": false}');
  }
});

test("a card has no Deny if a call allows no rejection", async () => {
  await (
    await Writer.create("undeniable")
  ).add(asks({ id: "barred", message: review(["search", "{}"], ["wire", "{}", ["approve"]]) }));
  await applied();
  const card = (await open("/ui/threads/undeniable")).page.locator(".question");
  await card.getByText("wire allows no denial.").waitFor();
  assert.deepEqual(
    [
      await card.getByRole("button", { name: "Approve" }).count(),
      await card.getByRole("button", { name: "Deny" }).count(),
    ],
    [1, 0],
  );
});

test("the pages of a run that asks and of the run that pays belong together", async () => {
  const threadId = "audit";
  const record = (/** @type {object} */ event) => ({ type: "RAW", source: "runlog.record", event });
  const asking = await Writer.create("audit-asks", { threadId });
  await asking.add(
    { type: "STATE_SNAPSHOT", snapshot: { cart: ["milk"] } },
    ...call("look", "lookup", "{}"),
    result("look", "found"),
    ...call("pay", "refund", '{"euros":30}'),
    ...call("mail", "email", "{}"),
    asks({ id: "i-pay", toolCallId: "pay", reason: "tool_approval" }, { id: "i-mail", toolCallId: "mail" }),
  );
  await applied();
  const { page, errors } = await open("/ui/runs/audit-asks");
  await page.getByText("Run refund?").waitFor();
  await page.locator('tr[data-tool-call-id="look"]', { hasText: "until the result" }).waitFor();

  const resume = [decision("i-pay", { approved: true }), decision("i-mail", { approved: false })];
  const paying = await Writer.create("audit-pays", { threadId, input: { resume } });
  await paying.add(
    { type: "STATE_DELTA", delta: [{ op: "add", path: "/cart/-", value: "tea" }] },
    ...call("pay", "refund", '{"euros":30}'),
    result("pay", "receipt 7781"),
    record({ step: "tool:pay#1", result: "text", tookMs: 1200 }),
    record({ begin: "result:mail#1" }),
    { ...result("mail", "not sent"), metadata: { denied: true } },
    record({ step: "result:mail#1", value: null }),
    { type: "RUN_FINISHED" },
  );
  await applied();
  await page.reload();
  await page.locator("[data-result-run]", { hasText: "refund, email" }).getByRole("link").click();
  await page.locator('[data-calling-run="audit-asks"]').waitFor();
  assert.deepEqual(await page.locator("table.tools .name").allTextContents(), ["refund", "email"]);
  assert.match(await page.locator('tr[data-tool-call-id="pay"]').innerText(), /1\.2 s(?!\s*until)/);
  await page.locator(".who", { hasText: "result of email" }).waitFor();
  await accessible(page);
  await page.getByRole("tab", { name: "Steps" }).click();
  await page.locator(".steps li", { hasText: /result: email.*not sent/s }).waitFor();
  await page.getByRole("tab", { name: "State" }).click();
  const state = page.locator("#panel pre", { hasText: /milk.*tea/s });
  assert.deepEqual(JSON.parse(await state.innerText()), { cart: ["milk", "tea"] });

  const summarising = await Writer.create("audit-sums", { threadId });
  const summary = { id: "summary", role: "user", content: "So far: one refund." };
  await summarising.add({ type: "MESSAGES_SNAPSHOT", messages: [summary] }, { type: "RUN_FINISHED" });
  await applied();
  await page.goto(page.url().replace(/runs.*/, `threads/${threadId}`));
  await page.locator("[data-removals]", { hasText: /audit-sums has removed\s+6 earlier messages/ }).waitFor();
  await page.getByText("3 runs · 3 tool calls").waitFor();
  await accessible(page);

  await page.goto(page.url().replace(/threads.*/, "runs"));
  await page.getByRole("button", { name: "ended with an interrupt" }).click();
  await page.getByRole("note").getByRole("link", { name: "Interrupts" }).waitFor();
  assert.deepEqual(errors, []);
});
