// @ts-check
// The web UI of a real cluster in a real browser.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { after, afterEach, test } from "node:test";
import { startCluster } from "../../js/tests/stage.js";
import {
  accessible,
  api,
  call,
  closePages,
  cluster,
  darkAndNarrow,
  download,
  message,
  open,
  post,
  result,
  same,
  session,
  stop,
  until,
  Writer,
} from "./stage.js";
import { libraries } from "./vendor.js";

after(stop);
afterEach(closePages);

test("gateway/ui/libraries has the libraries of package.json", () => {
  for (const { path, content } of libraries())
    assert.equal(readFileSync(path, "utf8"), content, `${path} differs: npm run vendor`);
});

test("the list shows new runs and what becomes of them", async () => {
  const { page, errors } = await open("/ui/");
  await page.getByText("live", { exact: true }).waitFor();
  const run = await Writer.create("listed", { threadId: "chat" });
  await page.locator('tr[data-run-id="listed"][data-status=running]').waitFor();
  await run.add({ type: "RUN_FINISHED" });
  await page.locator('tr[data-run-id="listed"][data-status=completed]').waitFor();
  await page.getByRole("group", { name: "Status" }).getByRole("button", { name: "failed" }).click();
  await page.locator('tr[data-run-id="listed"]').waitFor({ state: "detached" });
  assert.match(page.url(), /status=failed/);
  await page.goto(page.url().replace("failed", "completed"));
  await page.getByRole("link", { name: "listed", exact: true }).click();
  await page.locator('section[data-run-id="listed"][data-status=completed]').waitFor();
  assert.deepEqual(errors, []);
});

test("a live run is at each moment what the API returns, also when ids are used again and the leader is killed", async (t) => {
  const leader = await cluster.leader();
  const node = leader % 3; // not the leader
  const ready = (/** @type {string} */ url) =>
    until(`${url} is ready`, () =>
      fetch(`${url}/readyz`).then(
        ({ ok }) => ok,
        () => false,
      ),
    );
  t.after(() => Promise.all(cluster.urls.map(ready))); // the other tests need all nodes
  const run = await Writer.create("growing");
  const { page, errors } = await open("/ui/runs/growing", { node });
  await page.getByText("live", { exact: true }).waitFor();
  const written = (async () => {
    for (let n = 0; n < 12; n++) {
      const id = `m${n % 5}`; // the ids come again
      await run.add({ type: "TEXT_MESSAGE_START", messageId: id, role: "assistant" });
      for (let word = 0; word < 8; word++)
        await run.add({ type: "TEXT_MESSAGE_CONTENT", messageId: id, delta: `${n}.${word} ` });
      await run.add({ type: "TEXT_MESSAGE_END", messageId: id }, ...call(`c${n % 4}`, "look", "{}"));
      await run.add(result(`c${n % 4}`, String(n)));
      if (n === 4) await cluster.kill(leader);
      if (n === 9) await cluster.kill(node + 1); // the node that serves the web UI
    }
    await run.add({ type: "RUN_FINISHED" });
  })();
  let ended = false;
  let compared = 0;
  written.finally(() => {
    ended = true;
  });
  while (!ended) {
    await same(page, "growing");
    compared++;
  }
  await written;
  await page.locator("section[data-status=completed]").waitFor();
  assert.equal(await same(page, "growing"), (await api("/v1/runs/growing?consistency=linearizable")).tail);
  t.diagnostic(`compared ${compared} times`);
  assert.deepEqual(errors, []);
});

test("the slider, the keys and the address show the run at any offset", async () => {
  const run = await Writer.create("past");
  await run.add(
    { type: "STATE_SNAPSHOT", snapshot: { phase: 1 } },
    ...message("m1", "one"),
    ...call("c1", "search", '{"q":1}'),
  );
  const { page, errors } = await open("/ui/runs/past?tab=state");
  await page.getByRole("img", { name: /^Timeline/ }).waitFor();
  await new Promise((next) => setTimeout(next, 1600)); // a silence
  await run.takeOver("host-b");
  await run.add(result("c1", "found"), ...message("m2", "two"));
  // JavaScript would round this number.
  await api(`${run.path}/events`, {
    method: "POST",
    headers: { "Run-Epoch": String(run.epoch) },
    body: '[{"type":"STATE_DELTA","delta":[{"op":"add","path":"/id","value":12345678901234567890}]},{"type":"RUN_FINISHED"}]',
  });
  const section = page.locator("section[data-run-id=past]");
  const slider = page.getByRole("slider", { name: "Offset" });
  await page.locator("section[data-status=completed]").waitFor();
  await page.getByRole("tabpanel").getByText("12345678901234567890").waitFor();

  const { tail } = await api("/v1/runs/past");
  assert.equal(await slider.getAttribute("max"), String(tail));
  const width = async () => (await slider.boundingBox())?.width;
  const widest = await width();
  for (const at of [0, 1, 3, 6, 9, tail - 1]) {
    await slider.fill(String(at));
    await page.locator(`section[data-offset="${at}"]`).waitFor();
    assert.equal(await same(page, "past"), at);
    assert.equal(await width(), widest, "a slider that changes its width moves away from the pointer that drags it");
    assert.equal(new URL(page.url()).searchParams.get("at"), String(at));
    const { state } = await api(`/v1/runs/past/state?at=${at}`);
    await until(
      `the state at ${at}`,
      async () => JSON.stringify(JSON.parse(await page.locator("pre.json").innerText())) === JSON.stringify(state),
    );
  }
  await page.reload();
  await section.waitFor();
  assert.equal(await same(page, "past"), tail - 1);
  await page.keyboard.press("End");
  await page.locator(`section[data-offset="${tail}"]`).waitFor();
  assert.equal(new URL(page.url()).searchParams.get("at"), null);
  await page.keyboard.press("ArrowLeft");
  await page.keyboard.press("k"); // past the deltas, to the moment after an event that is none
  await until("k", async () => Number(await section.getAttribute("data-offset")) < tail - 1);

  const timeline = page.getByRole("img", { name: /^Timeline/ });
  // A slow machine can add silences. A silence lasts at least 1.5 s, and 4 % of the run.
  const times = /** @type {{time: number}[]} */ ((await api("/v1/runs/past/events")).events).map(({ time }) => time);
  const silences = times.filter(
    (time, i) => time - times[i - 1] >= Math.max(1500, 0.04 * (times[tail - 1] - times[0])),
  );
  assert.ok(silences.length > 0);
  assert.deepEqual(
    [await timeline.getAttribute("data-epochs"), await timeline.getAttribute("data-silences")],
    ["2", String(silences.length)],
  );
  await page.keyboard.press("End");
  const takeover = page.locator('[data-takeover-epoch="2"]');
  await takeover.filter({ hasText: /host-b took over at epoch 2 after .* of silence/ }).waitFor();
  // Which event is at the next pixel depends on the speed of the writes.
  await timeline.click({ position: { x: 0, y: 40 } });
  await until("the beginning", async () => Number(await section.getAttribute("data-offset")) <= 1);
  assert.deepEqual(errors, []);
});

test("a withdrawn reply leaves a mark, and is there before that moment", async () => {
  const record = (/** @type {object} */ event) => ({ type: "RAW", source: "runlog.record", event });
  const run = await Writer.create("withdrawn", {
    input: { messages: [{ id: "u", role: "user", content: "Where is my order?" }] },
  });
  await run.add(record({ begin: "model#1" }), ...message("m", "Your order was").slice(0, -1));
  const live = await open("/ui/runs/withdrawn?tab=events");
  await live.page.getByRole("log").getByText("Your order was").waitFor();
  await live.page.getByText("live", { exact: true }).waitFor();
  await run.takeOver("host-b");
  await run.add(
    { type: "TEXT_MESSAGE_END", messageId: "m", metadata: { "runlog.withdrawn": true } },
    record({ begin: "model#1" }),
  );
  await run.add(...message("m", "It arrives on Monday."), record({ step: "model#1", value: null }), {
    type: "RUN_FINISHED",
  });
  await live.page.locator("section[data-status=completed]").waitFor();

  // One tab has followed the events. The other one gets the withdrawal from the node's outline.
  for (const { page, errors } of [live, await open("/ui/runs/withdrawn?tab=events")]) {
    const mark = page.locator('[data-withdrawn-id="m"]');
    const log = page.getByRole("log");
    await mark.waitFor();
    await log.getByText("host-b").waitFor(); // the name is in no event, so it can come later
    assert.equal(await same(page, "withdrawn"), 11);
    assert.match(await log.innerText(), /order\?[^]*A reply was withdrawn[^]*host-b took over[^]*It arrives on Monday/);
    assert.equal(await page.locator(".timeline [data-withdrawn]").count(), 1);
    await page.getByRole("row").getByText("RUN_FINISHED").waitFor();
    assert.equal(await page.locator('[role=row][data-offset="9"]').count(), 0); // a step record

    await mark.getByRole("link", { name: "Show it" }).click();
    await page.locator('section[data-offset="4"]').waitFor();
    assert.match(await log.innerText(), /withdrawn later[^]*Your order was/);
    assert.equal(await mark.count(), 0);
    await page.getByRole("slider", { name: "Offset" }).fill("5");
    await mark.waitFor();
    assert.doesNotMatch(await log.innerText(), /Your order was/);
    await log.focus();
    await page.keyboard.press("j"); // past the step record
    await page.locator('section[data-offset="7"]').waitFor();
    assert.deepEqual(errors, []);
  }
});

test("texts stay texts, and cause no request", async () => {
  const evil = `<script>window.hacked = 1</script><img src="http://127.0.0.1:9/p.png" onerror="window.hacked = 1"><iframe src="http://127.0.0.1:9/"></iframe><style>body{display:none}</style>`;
  const id = `evil ${evil.slice(0, 60)}`;
  const run = await Writer.create(id, {
    threadId: `thread ${evil.slice(0, 90)}`,
    holder: evil.slice(0, 80),
    input: { messages: [{ id: "u", role: "user", content: `**as written** ${evil}` }] },
  });
  await run.add(
    ...message(
      "m",
      `${evil}\n\n**formatted** ![cat](http://127.0.0.1:9/cat.png) [link](javascript:window.hacked=1) [good](https://example.com/)`,
    ),
    ...call("c", evil, JSON.stringify({ evil })),
    result("c", `\u001b[31mred\u001b[0m \u001b]0;title\u0007 ${evil}`),
    { type: "RUN_ERROR", message: evil, code: evil },
  );
  for (const path of [
    "/ui/runs",
    `/ui/runs/${encodeURIComponent(id)}`,
    `/ui/threads/${encodeURIComponent(`thread ${evil.slice(0, 90)}`)}`,
  ]) {
    const { page, errors } = await open(path);
    await page.locator("[data-run-id]").first().waitFor();
    if (path !== "/ui/runs") {
      await page.locator(".markdown strong", { hasText: "formatted" }).waitFor();
      assert.match(await page.locator("[data-role=user]").innerText(), /\*\*as written\*\* <script>/);
      assert.equal(await page.locator('main a[href^="javascript"]').count(), 0);
      await page.locator("details.tool summary").click();
      assert.equal(await page.locator(".output .ansi-red-fg").innerText(), "red");
      assert.doesNotMatch(await page.locator(".output").innerText(), /\u001b|title/);
    }
    assert.equal(await page.locator("main :is(img, iframe, script, style, object)").count(), 0);
    assert.equal(await page.evaluate("window.hacked"), undefined);
    assert.deepEqual(errors, []);
  }
});

test("a hidden tab keeps no connection open, and catches up", async () => {
  const run = await Writer.create("hidden");
  const { page, url } = await open("/ui/runs/hidden");
  const tails = async () =>
    Number((await (await fetch(`${url}/metrics`)).text()).match(/^runlog_gateway_open_tails (\d+)/m)?.[1]);
  const hide = (/** @type {boolean} */ hidden) =>
    page.evaluate((hidden) => {
      Object.defineProperty(document, "hidden", { configurable: true, get: () => hidden });
      document.dispatchEvent(new Event("visibilitychange"));
    }, hidden);
  await page.getByText("live", { exact: true }).waitFor();
  await until("the end of the connections of earlier tests", async () => (await tails()) === 1);
  await hide(true);
  await until("the end of the connection", async () => (await tails()) === 0);
  await run.add(...message("m", "while nobody looked"));
  await hide(false);
  await page.getByText("while nobody looked").waitFor();
});

test("interrupts are decided once, and a run can be cancelled", async () => {
  const asks = (/** @type {string} */ id) => ({
    type: "RUN_FINISHED",
    outcome: { type: "interrupt", interrupts: [{ id, reason: "confirm", message: `Pay ${id}?` }] },
  });
  await (await Writer.create("asks", { threadId: "pay" })).add(asks("i1"));
  const [first, second] = [await open("/ui/runs/asks"), await open("/ui/threads/pay")];
  for (const { page } of [first, second]) await page.getByText("Pay i1?").waitFor();
  // The second tab does not notice that the first one decides, because its requests for the thread never end.
  await second.page.route("**/v1/threads/**", () => {});
  await first.page.getByRole("button", { name: "Approve" }).click();
  await first.page.waitForURL(/\/ui\/runs\/(?!asks)/);
  await second.page.getByRole("button", { name: "Deny" }).click();
  await second.page
    .getByRole("alert")
    .getByText(/already decided/)
    .waitFor();
  const thread = await api("/v1/threads/pay");
  assert.equal(thread.runs.length, 2);
  assert.equal(thread.interrupts[0].status, "resolved");

  first.page.once("dialog", (dialog) => dialog.accept());
  await first.page.getByRole("button", { name: "Cancel run" }).click();
  await first.page.locator("section[data-status=cancelled]").waitFor();
  assert.equal(await first.page.getByRole("button", { name: "Cancel run" }).count(), 0);
});

test("the copied command prints what the web UI shows", async () => {
  await (await Writer.create("it's copied")).add(...message("m", "text"));
  const { page } = await open("/ui/runs/it's%20copied?at=3&tab=transcript");
  await session.grantPermissions(["clipboard-read", "clipboard-write"]);
  await page.getByRole("button", { name: "Copy curl" }).click();
  const command = await until("the copy", () => page.evaluate(() => navigator.clipboard.readText()));
  const printed = JSON.parse(execFileSync("sh", ["-c", command], { encoding: "utf8" }));
  assert.deepEqual(printed, await api("/v1/runs/it's%20copied/transcript?at=3"));
});

test("a secure node gets the key or ticket that somebody enters", async (t) => {
  const secure = await startCluster({ secure: true, single: true });
  const url = secure.urls[0];
  const key = secure.root;
  t.after(secure.stop);
  const page = await session.newPage();
  const ask = async (/** @type {string} */ path, /** @type {object} */ data) =>
    (await session.request.post(url + path, { data, headers: { authorization: `Bearer ${key}` } })).json();
  const signIn = async (/** @type {string} */ credential) => {
    await page.getByLabel("Key or ticket").fill(credential);
    await page.getByRole("button", { name: "Sign in" }).click();
  };
  const said = page.getByRole("log").getByText("only for acme");
  await ask("/v1/runs", {
    runId: "acme:one",
    threadId: "acme:talk",
    input: { messages: [{ id: "u", role: "user", content: "only for acme" }] },
  });
  await page.goto(`${url}/ui/runs`);
  await signIn("wrong");
  await page.getByRole("alert").waitFor();
  await signIn(key);
  await page.getByText("live", { exact: true }).waitFor();
  await page.getByRole("link", { name: "acme:one", exact: true }).click();
  await said.waitFor();
  assert.ok(!(page.url() + (await page.content())).includes(key));
  await page.goto(`${url}/ui/cluster`);
  await page.getByRole("heading", { name: "There is no archive" }).waitFor();
  await page.goto(`${url}/ui/search?q=acme`);
  await page.locator(".hit").click();
  await said.waitFor();

  const { ticket } = await ask("/v1/tickets", { grants: [{ may: ["read"], thread: "acme:talk" }] });
  await page.getByRole("button", { name: "Sign out" }).click();
  await signIn(ticket);
  await said.waitFor();
  assert.match((await download(page)).text, /only for acme/);
  await page.getByRole("link", { name: "acme:talk", exact: true }).click();
  await page.locator("section[data-thread-id]").getByText("1 run ·").waitFor();
  await page.getByText("live", { exact: true }).waitFor();
  assert.match((await download(page)).text, /only for acme/);
  await page.getByRole("link", { name: "Runs", exact: true }).click();
  await page.getByRole("alert").getByText("Not allowed").waitFor();
});

test("a run of 50,000 events opens with few requests, and any offset is near", async () => {
  const run = await Writer.create("long");
  for (let batch = 0, n = 0; batch < 50; batch++) {
    /** @type {object[]} */
    const events = [];
    while (events.length < 996) {
      const id = `m${n++}`;
      events.push({ type: "TEXT_MESSAGE_START", messageId: id, role: "assistant" });
      for (let i = 0; i < 80; i++) events.push({ type: "TEXT_MESSAGE_CONTENT", messageId: id, delta: `word${i} ` });
      events.push({ type: "TEXT_MESSAGE_END", messageId: id });
    }
    await run.add(...events.slice(0, 984));
    await run.add(...events.slice(984));
  }
  await run.add(...message("newest", "the newest message"));
  const { page, requests } = await open("/ui/runs/long");
  await page.getByText("the newest message").waitFor();
  await page.getByRole("img", { name: /^Timeline/ }).waitFor();
  const asked = requests.filter(
    (url) => url.includes("/v1/") && !url.endsWith("/long") && !url.includes("callerRunId"),
  ); // it reads the lease and the children every three seconds
  assert.ok(asked.length < 15, asked.join("\n"));
  const elements = await page.locator("*").count();
  assert.ok(elements < 5000, `${elements} elements`);
  await page.getByRole("slider", { name: "Offset" }).fill("25000");
  await page.locator('section[data-offset="25000"]').waitFor();
  await page.getByRole("tab", { name: "Events" }).click();
  await page.locator('[role=row][data-offset="24999"]').click();
  const [event] = (await api("/v1/runs/long/events?from=24999&limit=1")).events;
  await until(
    "the event",
    async () =>
      JSON.stringify(
        JSON.parse(
          await page
            .locator(".picked pre")
            .innerText()
            .catch(() => "0"),
        ),
      ) === JSON.stringify(event.event),
  );
  await page.locator(".rows").evaluate((rows) => rows.scrollTo(0, 0));
  await page.locator('[role=row][data-offset="0"]').getByText("RUN_STARTED").waitFor();
});

test("what does not exist is named", async () => {
  const { page } = await open("/ui/runs/nowhere");
  await page.getByRole("alert").getByText("Not found").waitFor();
});

test("every page is accessible, in light and dark, wide and narrow", async () => {
  await (
    await Writer.create("open", { threadId: "talk" })
  ).add(
    ...message("m", "# Title\n\n`code` and a [link](https://example.com/)\n\n| a | b |\n|---|---|\n| 1 | 2 |"),
    ...call("c", "search", "{}"),
  );
  await post("/v1/runs", { runId: "other", threadId: "talk" });
  for (const prepare of [undefined, darkAndNarrow]) {
    const { page, url } = await open("/ui/search", { prepare });
    for (const path of [
      "/ui/",
      "/ui/runs/open",
      "/ui/runs/open?at=3&tab=events",
      "/ui/threads",
      "/ui/threads/talk",
      "/ui/cluster",
    ]) {
      await page.goto(url + path);
      await page.locator("main h1:not(.empty)").waitFor();
      await page
        .locator(
          path.includes("runs/") ? "svg.timeline" : "main [data-run-id], main [data-thread-id], main [data-node]",
        )
        .first()
        .waitFor();
      await accessible(page);
    }
  }
});
