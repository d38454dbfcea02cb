// @ts-check
// The runs of a real host on a secure node: steps, failures, retries, interrupts and metadata.
import assert from "node:assert/strict";
import { after, afterEach, test } from "node:test";
import { runlog } from "../../js/index.js";
import { startCluster, until } from "../../js/tests/stage.js";
import { accessible, closeBrowser, closePages, darkAndNarrow, openTab } from "./browser.js";
import { elapse, pollMs, useFalseClock } from "./clock.js";

/** @typedef {import("playwright-core").Page} Page */
/** @typedef {import("../../js/index.js").ServeContext} Context */

// With one node, each read has all writes.
const node = await startCluster({ secure: true, single: true });
const [url] = node.urls;
const host = runlog(url, {
  access: node.root,
  fetch: node.fetch,
  holder: "host-a",
  leaseMs: 600_000,
  takeoverMs: 600_000,
});
/**
 * The agent of each thread.
 * @type {Map<string, (run: Context) => unknown>}
 */
const agents = new Map();
const serving = host.serve((run) => agents.get(run.threadId)?.(run), { agent: "support", onEnd() {} });

after(async () => {
  await host.close();
  await serving;
  await node.stop();
  await closeBrowser();
});
afterEach(closePages);
await useFalseClock();

const markup = `<img src=x onerror="window.hacked=1">`;

/**
 * @param {string} path
 * @param {object} [body]
 * @param {{method?: string, access?: string}} [options]
 */
async function api(path, body, { method = body ? "POST" : "GET", access = node.root } = {}) {
  const answer = await node.fetch(url + path, {
    method,
    body: JSON.stringify(body),
    headers: { authorization: `Bearer ${access}` },
  });
  const json = answer.status === 204 ? {} : await answer.json();
  assert.ok(answer.ok, `${path}: ${JSON.stringify(json)}`);
  return json;
}

/**
 * @param {string} sub
 * @param {import("../../js/index.js").Grant["may"]} may
 */
const ticket = (sub, ...may) => host.ticket([{ may, prefix: "" }], { sub });

/**
 * Begins a thread, and returns its first run.
 * @param {string} threadId
 * @param {(run: Context) => unknown} agent
 * @param {{access?: string, metadata?: object}} [options]
 */
async function ask(threadId, agent, { access, metadata } = {}) {
  agents.set(threadId, agent);
  const input = { messages: [{ id: "question", role: "user", content: `Help with ${threadId}` }] };
  return /** @type {string} */ (
    (await api("/v1/runs", { threadId, agent: "support", takeoverMs: 600_000, input, metadata }, { access })).runId
  );
}

/** @param {string} runId */
const ended = (runId) => until(`the end of ${runId}`, async () => (await api(`/v1/runs/${runId}`)).ended && runId);

/**
 * @param {string} path
 * @param {string} [credential]
 * @param {(page: Page) => Promise<unknown>} [intercept]
 */
const visit = (path, credential = node.root, intercept) => openTab(url, path, { credential, intercept });

/**
 * @param {Page} page
 * @param {string} name
 */
const step = (page, name) => page.locator(`.steps > [data-step="${name}"]`);

/**
 * Waits until a list has exactly these rows.
 * @param {Page} page
 * @param {string} attribute
 * @param {string[]} ids
 */
const listed = (page, attribute, ...ids) =>
  page.waitForFunction(
    ([name, want]) =>
      [...document.querySelectorAll(`main [${name}]`)]
        .map((row) => row.getAttribute(name))
        .sort()
        .join() === want,
    [attribute, ids.sort().join()],
  );

/**
 * @param {Page} page
 * @param {string[]} errors
 */
async function staysText(page, errors) {
  assert.equal(await page.locator("main img").count(), 0);
  assert.equal(await page.evaluate("window.hacked"), undefined);
  assert.deepEqual(errors, []);
}

/** An agent that charges a card. Then its model is out of service until `outage.on` is false. */
function charging() {
  const outage = { on: true, charges: 0 };
  /** @param {Context} run */
  const agent = async (run) => {
    await run.step("model", (model) => {
      model.toolCall("c1", "charge_card", { amount: 12 });
      model.usage({ provider: "example", model: "large", inputTokens: 1000, outputTokens: 64, cachedInputTokens: 768 });
    });
    await run.tool("c1", async (tool) => {
      await tool.step("reserve", () => ({ reservation: `PRIVATE ${markup}` }));
      return `charged ${++outage.charges}`;
    });
    await run.step(
      "model",
      function callModel(model) {
        if (outage.on) throw new RangeError(`429 PRIVATE ${markup}`);
        model.text("Your card was charged.");
      },
      { retry: { attempts: 3, delayMs: 1 } },
    );
  };
  return { outage, agent };
}

test("a failed run shows its cause and its steps, and a retry continues it", async () => {
  const { outage, agent } = charging();
  const access = await host.ticket([{ may: ["create"], prefix: "", runs: { agent: "support" } }], {
    sub: "customer-7",
  });
  const id = await ended(await ask("outage", agent, { access }));
  const { page, errors } = await visit("/ui/runs?threadId=outage");
  await page.locator("td.error", { hasText: `429 PRIVATE ${markup}` }).waitFor();
  await page.getByText("768 cached").waitFor();
  assert.doesNotMatch(await page.locator("table").innerText(), /host-a/);
  await staysText(page, errors);

  await page.getByRole("link", { name: id, exact: true }).click();
  const cause = page.getByRole("region", { name: "Cause" });
  await cause.getByRole("heading", { name: `429 PRIVATE ${markup}` }).waitFor();
  assert.match(await cause.locator("pre").first().innerText(), /at callModel/);
  await page.getByText(/Created by customer-7 \(key \w+\)/).waitFor();
  await page.getByText("1,000 input (768 cached) and 64 output tokens").waitFor();
  await page.getByRole("img", { name: /^Timeline: .* 4 steps/ }).waitFor();
  assert.deepEqual(
    await page
      .locator(".steps > li")
      .evaluateAll((all) =>
        all.map((li) => [li.querySelector(".name")?.textContent, li.dataset.depth, li.dataset.status].join()),
      ),
    ["model,0,finished", "charge_card,0,finished", "reserve,1,finished", "model,0,failed"],
  );
  assert.match(await step(page, "model#1").innerText(), /large · 1,000 in \(768 cached\) \/ 64 out/);
  assert.equal(await page.getByText("took over").count(), 0);

  await cause.getByRole("button", { name: "in step model, after 3 attempts" }).click();
  await step(page, "model#2").locator(".details").waitFor();
  assert.deepEqual(
    (await page.locator(".tries > li").allInnerTexts()).map((text) => /\d m?s\s+failed\s+1\s+host-a/.test(text)),
    [true, true, true],
  );
  await accessible(page);
  await step(page, "tool:c1#1/reserve#1").getByRole("button").click();
  await page.locator(".details pre", { hasText: "reservation" }).waitFor();
  await page.reload(); // the address has the open step
  await page.locator(".details pre", { hasText: "reservation" }).waitFor();
  await darkAndNarrow(page);
  await page.getByRole("tab", { name: "Transcript" }).waitFor();
  await accessible(page);
  await staysText(page, errors);

  await page.getByRole("tab", { name: "Events" }).click();
  await page.getByRole("row").getByText("RUN_ERROR").waitFor();
  const { events } = await api(`/v1/runs/${id}/events`);
  await listed(
    page,
    "aria-rowindex",
    ...events
      .filter((/** @type {any} */ e) => e.event.type !== "RAW")
      .map((/** @type {any} */ _, /** @type {number} */ n) => String(n + 1)),
  );
  assert.doesNotMatch(await page.getByRole("table", { name: "Events" }).innerText(), /RAW/);

  outage.on = false;
  await page.getByRole("button", { name: "Retry" }).click();
  await page
    .locator("section[data-run-id][data-status=completed]")
    .getByText("Your card was charged.")
    .first()
    .waitFor();
  assert.equal(outage.charges, 1);
  const retry = await page.locator("section[data-run-id]").getAttribute("data-run-id");
  await page.getByRole("link", { name: `retry of ${id}` }).click();
  await page.getByRole("link", { name: `Retried as ${retry}` }).waitFor();
  assert.equal(await page.getByRole("button", { name: "Retry" }).count(), 0);

  await page.goto(`${url}/ui/stats?threadId=outage`);
  await page.locator('[data-figure="Of them cached"]', { hasText: "768" }).waitFor();
  assert.deepEqual(errors, []);
});

test("a credential without write learns nothing of the steps, and a refused retry says why", async () => {
  const id = await ended(await ask("private", charging().agent));
  for (const verb of /** @type {const} */ (["read", "create"])) {
    const { page, errors, requests } = await visit("/ui/runs?threadId=private", await ticket("visitor", verb));
    await page.locator("td.error", { hasText: "The agent failed." }).waitFor();
    await page.goto(`${url}/ui/runs/${id}?tab=steps&step=model%232`);
    await page.locator(".timeline .call").waitFor();
    await page.getByRole("table", { name: "Tool calls" }).waitFor();
    assert.doesNotMatch(await page.locator("main").innerHTML(), /PRIVATE|reserve|callModel|tab-steps|role="alert"/);
    assert.deepEqual(
      requests.filter((address) => /\/v1\/.*\/(steps|records)/.test(address)),
      [],
    );
    if (verb === "create") {
      await page.getByRole("button", { name: "Retry" }).waitFor();
      await ended(await ask("private", () => {}));
      await page.getByRole("button", { name: "Retry" }).click();
      await page
        .getByRole("alert")
        .getByText(/The thread has gone on.*start a new one.*runlog retry --force/)
        .waitFor();
    } else assert.equal(await page.getByRole("button", { name: "Retry" }).count(), 0);
    assert.deepEqual(errors, []);
  }

  // This ticket names a grant that its key does not have.
  const { ticket: hollow } = await api(
    "/v1/tickets",
    { grants: [{ may: ["write"], prefix: "" }] },
    { access: (await api("/v1/keys", { name: "reader", grants: [{ may: ["read"], prefix: "" }] })).key },
  );
  const { page } = await visit(`/ui/runs/${id}`, hollow);
  await page.locator(".timeline .call").waitFor();
  assert.doesNotMatch(await page.locator("#app").innerHTML(), /PRIVATE|tab-steps|role="alert"/);
});

test("the state has a note if a ticket covers only its run, or an earlier run is deleted", async () => {
  /** @param {string} key */
  const sets = (key) => (/** @type {Context} */ run) =>
    run.step("state", (step) => step.emit({ type: "STATE_DELTA", delta: [{ op: "add", path: `/${key}`, value: 1 }] }));
  const earlier = await ended(await ask("stateful", sets("earlier")));
  const id = await ended(await ask("stateful", sets("own")));
  const { page, errors } = await visit(`/ui/runs/${id}?tab=state`, await host.ticket([{ may: ["read"], run: id }]));
  await page.locator("#panel", { hasText: /may not read the thread.*"own"/s }).waitFor();
  assert.doesNotMatch(await page.locator("#app").innerHTML(), /"earlier"|role="alert"/);
  assert.deepEqual(errors, []);

  await api(`/v1/runs/${earlier}`, undefined, { method: "DELETE" });
  const ofThread = await visit(`/ui/runs/${id}?tab=state`, await host.ticket([{ may: ["read"], prefix: "" }]));
  await ofThread.page.locator("#panel", { hasText: /does not have all earlier runs.*"own"/s }).waitFor();
});

test("the steps of an open run are live, and each earlier moment has its own", async () => {
  /** @type {(value: string) => void} */
  let finish = () => {};
  const gate = new Promise((done) => {
    finish = done;
  });
  const id = await ask("live", async (run) => {
    await run.step("search", () => gate);
    await run.sleep("until tomorrow", 86_400_000);
  });
  const { page, errors } = await visit(`/ui/runs/${id}`);
  await step(page, "search#1").getByText("running").waitFor();
  await page.locator(".timeline .span[data-status=running]").click();
  await step(page, "search#1").locator(".details").waitFor();
  finish("three hits");
  await page.locator(".details pre", { hasText: "three hits" }).waitFor();
  await step(page, "until tomorrow#1").getByText("waiting").waitFor();
  await step(page, "search#1").getByRole("link", { name: "event 1" }).click();
  await step(page, "until tomorrow#1").waitFor({ state: "detached" });
  await step(page, "search#1").getByRole("button").getByText("running").waitFor();
  assert.deepEqual(errors, []);
});

test("a step that another host runs again has an attempt on each host", async (t) => {
  const other = runlog(url, {
    access: node.root,
    fetch: node.fetch,
    holder: "host-b",
    leaseMs: 600_000,
    takeoverMs: 600_000,
  });
  t.after(() => other.close());
  await other.record((run) => run.step("export", () => new Promise(() => {})), { runId: "moved" });
  const { page, errors } = await visit("/ui/runs/moved?step=export%231");
  await page.locator(".tries > [data-status=running]", { hasText: "host-b" }).waitFor();
  await other.close();
  await host.record((run) => run.step("export", () => "done"), { runId: "moved", waitMs: 180_000 });
  await page.locator(".tries > [data-status=finished]", { hasText: "host-a" }).waitFor();
  await page.locator(".tries > [data-status=cutOff]", { hasText: "host-b" }).waitFor();
  await page.getByRole("note").filter({ hasText: "host-a took over" }).waitFor();
  assert.deepEqual(errors, []);
});

/**
 * An agent that raises each interrupt for one call, and then says what it got.
 * @param {{[id: string]: object}} questions
 */
const asking = (questions) => async (/** @type {Context} */ run) => {
  if (run.input.resume) return run.step("model", (model) => model.text("Thank you."));
  await run.step("model", (model) =>
    Object.keys(questions).forEach((id) => model.toolCall(`call-${id}`, "refund", { order: `${id} ${markup}` })),
  );
  for (const [id, details] of Object.entries(questions))
    run.interrupt(id, { message: `Refund ${id}? ${markup}`, toolCallId: `call-${id}`, ...details });
};

/**
 * @param {Page} page
 * @param {string} id
 */
const question = (page, id) => page.locator(`[data-interrupt-id="${id}"]`);

test("an approval does not count for an interrupt that has replaced the shown one", async () => {
  await ended(await ask("replaced:chat", asking({ same: {} })));
  const { page } = await visit("/ui/interrupts?prefix=replaced:", await ticket("desk", "create"));
  await page.route("**/v1/runs", async (route) => {
    await ended(await ask("replaced:chat", asking({ same: {} })));
    await route.continue();
  });
  await question(page, "same").getByRole("button", { name: "Approve" }).click();
  await page.getByText("A later turn has replaced this interrupt.").waitFor();
});

test("an arriving interrupt leaves the focus on Approve, and takes no click that was meant for another", async () => {
  for (const id of ["mine", "gone"]) await ended(await ask(`focus:${id}`, asking({ [id]: {} })));
  const { page, errors } = await visit("/ui/interrupts?prefix=focus:");
  const approve = (/** @type {string} */ id) => question(page, id).getByRole("button", { name: "Approve" });
  await approve("mine").focus();
  // The web UI sees one interrupt go and one come at once, so it moves the card between them. Its buttons then rest for
  // ever.
  await page.evaluate(() => {
    const now = performance.now();
    performance.now = () => now;
  });
  let changed = Promise.resolve("");
  await page.route("**/v1/interrupts?*", (route) => changed.then(() => route.continue()));
  changed = host
    .deleteThread("focus:gone")
    .then(() => ask("focus:new", asking({ new: {} })))
    .then(ended);
  await listed(page, "data-interrupt-id", "mine", "new");
  assert.ok(await approve("mine").evaluate((button) => button === document.activeElement));
  await accessible(page);

  const sent = page.waitForRequest((request) => request.method() === "POST");
  await approve("new").dispatchEvent("click", { detail: 1 });
  await page.keyboard.press("Enter");
  assert.equal((await sent).postDataJSON().threadId, "focus:mine");
  await listed(page, "data-interrupt-id", "new");
  assert.doesNotMatch(await page.locator("body").ariaSnapshot(), /question|answer/i);
  assert.deepEqual(errors, []);
});

for (const [list, before] of Object.entries({ short: 1, full: 48 })) {
  test(`arriving interrupts move no card of a ${list} list`, async () => {
    const names = (/** @type {string} */ name, /** @type {number} */ length) =>
      Array.from({ length }, (_, i) => name + i);
    const arrive = (/** @type {string[]} */ ids) =>
      ask(`${list}:${ids[0]}`, asking(Object.fromEntries(ids.map((id) => [id, {}])))).then(ended);
    const shown = names("shown", before);
    const late = names("late", 5);
    await arrive(["oldest"]);
    await arrive(shown);
    const { page, errors } = await visit(`/ui/interrupts?prefix=${list}:`);
    const places = () =>
      page
        .locator("[data-interrupt-id]")
        .evaluateAll((cards) => cards.map((card) => [card.dataset.interruptId, card.getBoundingClientRect().y]));
    await listed(page, "data-interrupt-id", "oldest", ...shown);
    const first = await places();

    for (const id of late) {
      await arrive([id]);
      await question(page, id).waitFor();
    }
    assert.deepEqual((await places()).slice(0, -late.length), first);
    assert.equal(await page.getByRole("button", { name: "More interrupts" }).count(), 0);
    await host.deleteThread(`${list}:oldest`);
    await listed(page, "data-interrupt-id", ...shown, ...late);
    assert.deepEqual(errors, []);
  });
}

test("a thread shows each interrupt with the call that it is about", async () => {
  for (const euros of [10, 900]) {
    await ended(
      await ask("twice:chat", async (run) => {
        await run.step("model", (model) => model.toolCall("call-1", "refund", { euros }));
        run.interrupt(`refund-${euros}`, { toolCallId: "call-1" });
      }),
    );
  }
  const { page, errors } = await visit("/ui/threads/twice:chat");
  for (const euros of [10, 900])
    assert.match(
      await question(page, `refund-${euros}`).locator(".wanted").innerText(),
      new RegExp(`"euros": ?${euros}`),
    );
  assert.deepEqual(errors, []);
});

test("the list of interrupts decides on those of a run together, and the thread says who did", async () => {
  const id = await ended(
    await ask("ask:two", asking({ first: {}, second: {}, late: { expiresAt: "2020-01-01T00:00:00Z" } })),
  );
  const { page, errors } = await visit("/ui/interrupts?prefix=ask:&status=expired", await ticket("desk", "create"));
  await question(page, "late").getByText("Nobody can decide on it any more.").waitFor();
  assert.equal(await page.getByRole("button", { name: "Approve" }).count(), 0);
  await page.getByRole("button", { name: "open", exact: true }).click();
  await listed(page, "data-interrupt-id", "first", "second");
  await ask("ask:new", asking({ third: {} }));
  await listed(page, "data-interrupt-id", "first", "second", "third");
  assert.match(await question(page, "first").innerText(), /Refund first\? <img[^]*refund[^]*"order": "first <img/);
  await accessible(page);
  await staysText(page, errors);

  await question(page, "first").getByRole("button", { name: "Approve" }).click();
  await question(page, "first").getByRole("button", { name: "Approve", pressed: true }).waitFor();
  await question(page, "second").getByText("Another decision").click();
  await question(page, "second")
    .getByLabel("Decision as JSON")
    .fill('{"approved":false,"ticket":12345678901234567890}');
  await question(page, "second").getByRole("button", { name: "Send" }).click();
  await listed(page, "data-interrupt-id", "third");
  await darkAndNarrow(page);
  await accessible(page);
  await page.getByRole("link", { name: "See the run that has it" }).click();
  await page.locator("section[data-status=completed]").getByRole("log").getByText("Thank you.").waitFor();

  await page.getByRole("link", { name: "ask:two", exact: true }).click();
  await question(page, "first")
    .getByText(/Approved by desk \(key \w+\)/)
    .waitFor();
  assert.match(await question(page, "second").innerText(), /Denied by desk[^]*12345678901234567890/);
  assert.match(await question(page, "late").innerText(), /Cancelled by desk/);
  assert.equal(await page.locator("tr[data-run-id]").count(), 2);
  await accessible(page);
  await staysText(page, errors);
  await page.goto(`${url}/ui/runs?status=waiting&threadId=ask:two`);
  assert.equal(await page.locator(`[data-run-id="${id}"] .pill`).innerText(), "interrupt closed");
  await page.getByRole("link", { name: id, exact: true }).click();
  await page.getByText("Ended with an interrupt, which is no longer open.").waitFor();
});

test("only a credential with write gets the buttons of a restricted interrupt", async () => {
  const id = await ended(await ask("restricted", asking({ large: { needs: "write" } })));
  const customer = await visit(`/ui/runs/${id}`, await ticket("customer-7", "create"));
  await customer.page.getByText("Only a key or ticket with write can decide on it.").waitFor();
  assert.equal(await customer.page.getByRole("button", { name: "Approve" }).count(), 0);
  const { page } = await visit("/ui/threads/restricted", await ticket("manager", "create", "write"));
  await question(page, "large").getByText('"order": "large').waitFor();
  await page.getByRole("button", { name: "Approve" }).click();
  await page.getByText("Created by manager").waitFor();
  await elapse(pollMs.run);
  await customer.page.getByText("Approved by manager").waitFor();
});

test("metadata, agent and time filter all four views, and a thread gets a title", async () => {
  const say = (/** @type {Context} */ run) => run.step("model", (model) => model.text("a haystack"));
  const pro = await ended(await ask("meta:pro", say, { metadata: { plan: markup, seats: 5 } }));
  const free = await ended(await ask("meta:free", say, { metadata: { plan: "free" } }));
  await api("/v1/threads/meta:pro", { metadata: { pinned: true } }, { method: "PATCH" });
  const { page, errors } = await visit(`/ui/runs/${pro}`);
  await page.getByRole("link", { name: `plan ${markup}` }).click();
  await page.locator(".chip", { hasText: markup }).waitFor();
  await listed(page, "data-run-id", pro);
  await staysText(page, errors);
  await page.getByRole("button", { name: "More filters" }).click();
  await page.getByLabel("Metadata name").fill("plan");
  await page.getByLabel("Metadata value").fill("free");
  await page.getByLabel("Agent", { exact: true }).fill("support");
  await page.getByLabel("Since", { exact: true }).fill("2020-01-01T00:00");
  await accessible(page);
  await page.getByRole("button", { name: "Apply" }).click();
  await listed(page, "data-run-id", free);
  const { search, searchParams } = new URL(page.url());
  assert.deepEqual([...searchParams.keys()].sort(), ["agent", "metadata.plan", "since"]);
  await page.goto(`${url}/ui/search${search}&q=haystack`);
  await listed(page, "data-run-id", free);
  await page.getByRole("button", { name: "Remove the filter: plan" }).click();
  await listed(page, "data-run-id", free, pro);
  for (const path of ["runs", "search?q=haystack"]) {
    await page.goto(`${url}/ui/${path}`);
    await page.getByRole("button", { name: "More filters" }).click();
    await page.getByLabel("Thread id begins with").fill("meta:p");
    await page.getByRole("button", { name: "Apply" }).click();
    await listed(page, "data-run-id", pro);
  }
  await page.goto(`${url}/ui/stats?metadata.seats=5`);
  assert.equal(await page.locator('[data-figure="Runs"] dd').innerText(), "1");
  for (const [path, text] of [
    ["runs?until=1000", "No run matches."],
    ["threads?agent=other", "No thread matches."],
    ["threads?until=1000", "No thread matches."],
  ]) {
    await page.goto(`${url}/ui/${path}`);
    await page.getByText(text).waitFor();
  }

  await page.goto(`${url}/ui/threads/meta:pro`);
  await page.getByRole("button", { name: "Rename" }).click();
  await page.getByLabel("Title").fill(markup);
  await page.getByRole("button", { name: "Save" }).click();
  await page.getByRole("heading", { name: markup }).waitFor();
  await page.getByRole("link", { name: "pinned true" }).click();
  await page.locator("tr[data-thread-id]").getByRole("link", { name: markup }).waitFor();
  await listed(page, "data-thread-id", "meta:pro");
  await staysText(page, errors);
});

test("a list that loads does not say that it is empty", async () => {
  for (const list of ["runs", "threads"]) {
    const { page } = await visit(`/ui/${list}`, node.root, (page) => page.route(`**/v1/${list}?*`, () => {}));
    await page.locator("p.empty").getByText("Loading…").waitFor();
    assert.doesNotMatch(await page.locator("main").innerText(), /yet/);
  }
});
