// @ts-check
// A page that was open during a change equals the page after a reload, or says that it is stale.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { join } from "node:path";
import { after, afterEach, test } from "node:test";
import { runlog } from "../../js/index.js";
import { kill } from "../../js/tests/stage.js";
import { elapse, elapseUntilShown, installClock, pollMs, useFalseClock } from "./clock.js";
import {
  accessible,
  api,
  applied,
  call,
  closePage,
  closePages,
  cluster,
  message,
  newSession,
  open,
  post,
  result,
  session,
  stop,
  until,
  Writer,
} from "./stage.js";

/** @typedef {import("playwright-core").Page} Page */

after(stop);
afterEach(closePages);
await useFalseClock();

/**
 * Lets the pages of the first node load what was written.
 * @param {number} ms
 */
const nextPoll = (ms) => applied().then(() => elapse(ms));

/** @param {Page} page */
const live = (page) => page.locator(".age[data-age=live]").waitFor();

/** @param {Page} page */
const staleWarning = (page) => page.getByRole("alert").filter({ hasText: "It tries again." });

/**
 * The text of a page, without what changes by itself.
 * @param {Page} page
 */
const textOf = async (page) =>
  (await page.locator("main").innerText()).replace(/(\d[\d.]* (ms|s|min)\b ?)+(ago)?|\bnow\b/g, "TIME");

/**
 * Waits until each open page has the text of a new page with its address.
 * @param {Page[]} pages
 */
async function equalReloads(pages) {
  for (const page of pages) {
    const { page: reloaded } = await open("", { url: page.url() });
    await reloaded.locator(".age[data-age=live], .problem").waitFor();
    let texts = ["", ""];
    await until("equal pages", async () => {
      texts = await Promise.all([textOf(page), textOf(reloaded)]);
      return texts[0] === texts[1];
    }).catch(() => assert.equal(texts[0], texts[1]));
    await closePage(reloaded);
  }
}

/**
 * With RUNLOG_SCREENSHOTS, it saves a page in that folder, also at the width of a phone.
 * @param {Page} page
 * @param {string} name
 */
async function picture(page, name) {
  const folder = process.env.RUNLOG_SCREENSHOTS;
  if (!folder) return;
  for (const width of [390, 1280]) {
    await page.setViewportSize({ width, height: 800 });
    await page.screenshot({ path: join(folder, `${name}-${width}.png`) });
  }
}

/**
 * Writes a turn of a chat.
 * @param {string} threadId
 * @param {string} runId
 * @param {object} [outcome]
 */
async function turn(threadId, runId, outcome) {
  const input = { messages: [{ id: `u-${runId}`, role: "user", content: `question of ${runId}` }] };
  const run = await Writer.create(runId, { threadId, input });
  await run.add(...message(`m-${runId}`, `reply of ${runId}`), { type: "RUN_FINISHED", outcome });
}

/** @param {string} text */
const asks = (text) => ({ type: "interrupt", interrupts: [{ id: "i", reason: "confirm", message: text }] });

/** @param {string} path */
const remove = (path) => api(path, { method: "DELETE" });

/**
 * Opens each page on a node of its own, in turns, because a browser has only six connections to a node.
 * @param {string[]} paths
 */
const openAll = (paths) =>
  Promise.all(
    paths.map(async (path, i) => {
      const { page } = await open(path, { node: i % 3 });
      await live(page);
      return page;
    }),
  );

test("the tool of a killed host does not run", async (t) => {
  const flags = ["--server", cluster.urls[0], "--run=killed", "--thread=killed-chat", "--holder=a", "--stays-in=tool"];
  const host = spawn(cluster.binary, ["demo-host", ...flags, "--takeover-ms=600000", "--lease-ms=3000"]);
  t.after(() => kill(host));
  const pages = await openAll(["/ui/runs/killed?tab=tools", "/ui/threads/killed-chat", "/ui/?prefix=killed"]);
  const [run, thread, list] = pages;
  for (const page of [run, thread]) await page.locator(".tool[data-status=running]").waitFor();
  await kill(host);
  await until("the end of the lease", async () => (await api("/v1/runs/killed")).lease.state === "lapsed");
  await elapse(pollMs.list);
  for (const page of [run, thread]) await page.locator(".tool").getByText("without a result").waitFor();
  await list.getByText("its host is silent").waitFor();
  for (const page of pages) await page.locator(".pill").getByText("has no host").first().waitFor();
  assert.doesNotMatch(await textOf(run), /running for|been running|Is writing/);
  await picture(run, "killed-run");
  await picture(thread, "killed-thread");
  await equalReloads(pages);
  const { tail } = await api("/v1/runs/killed");
  await run.goto(`${cluster.urls[0]}/ui/runs/killed?at=${tail - 1}`);
  await run.getByText("read_traces had been running").waitFor();
});

test("a run that never had a host is not writing", async () => {
  await post("/v1/runs", { runId: "hostless" });
  const { page } = await open("/ui/runs/hostless");
  assert.equal(await page.locator(".now [role=status]").innerText(), "Is ready, and waits for a host.");
});

test("the first drawing of a run says what it waits for", async () => {
  await post("/v1/runs", { runId: "awaits", agent: "absent", keepWaiting: true });
  await applied();
  const { page } = await open("/ui/runs/awaits", {
    async intercept(page) {
      let loads = 0;
      await page.route("**/v1/runs/awaits", (route) => (loads++ === 0 ? route.continue() : undefined));
    },
  });
  assert.equal(await page.locator(".pill").first().innerText(), "waits for a host");
});

test("the page of a completed run gets the result that a later run gives its call", async () => {
  const first = await Writer.create("asks-browser", { threadId: "browser-chat" });
  await first.add(...call("c", "locate", "{}"), { type: "RUN_FINISHED" });
  const [page] = await openAll(["/ui/runs/asks-browser"]);
  const second = await Writer.create("answers", { threadId: "browser-chat", parentRunId: "asks-browser" });
  await second.add(result("c", "Oslo"), { type: "RUN_FINISHED" });
  await nextPoll(pollMs.run);
  await page.locator(".tool[data-status=succeeded]").waitFor();
});

test("each page of a frozen node says that it is stale, and catches up", async (t) => {
  const leader = await cluster.leader();
  const node = leader % 3; // counted from 0, so it is not the leader
  const other = cluster.urls[leader - 1];
  await turn("frozen-chat", "frozen-1");
  const run = await Writer.create("frozen-2", { threadId: "frozen-chat" });
  await post("/v1/runs", { runId: "frozen-job", agent: "frozen-agent", keepWaiting: true });
  // The streams of all these pages would need more than the six connections of one session.
  const second = await newSession();
  t.after(() => second.close());
  await installClock(second);
  const paths = ["runs?prefix=frozen", "threads?prefix=frozen", "interrupts?prefix=frozen", "runs/frozen-2"];
  const pages = [];
  for (const [i, path] of [...paths, "threads/frozen-chat", "agents", "cluster"].entries()) {
    pages.push((await open(`/ui/${path}`, { node, context: i % 2 ? second : session })).page);
    await live(pages[i]);
  }
  const [list, , interrupts, runPage, , agents, clusterPage] = pages;

  const pid = /** @type {number} */ (cluster.pidOf(node + 1));
  process.kill(pid, "SIGSTOP");
  t.after(() => process.kill(pid, "SIGCONT"));
  await agents.getByRole("button", { name: "Pause frozen-agent" }).click();
  await elapseUntilShown(agents.getByText("It is not known whether your change was made."));
  const events = [...message("m", "said meanwhile"), { type: "RUN_FINISHED", outcome: asks("Pay meanwhile?") }];
  const headers = { "Run-Epoch": String(run.epoch) };
  assert.ok((await fetch(`${other}${run.path}/events`, { method: "POST", body: JSON.stringify(events), headers })).ok);
  for (const page of pages) {
    await elapseUntilShown(staleWarning(page).getByText("The node does not respond."));
    assert.match(await page.locator(".age").innerText(), /^stale, \d+ (s|min) old$/);
  }
  await clusterPage.getByRole("heading", { name: "This node does not respond. It was ready at" }).waitFor();
  await accessible(clusterPage);
  await picture(agents, "frozen-agents");
  await picture(clusterPage, "frozen-cluster");
  await picture(list, "frozen-list");
  await picture(runPage, "frozen-run");

  process.kill(pid, "SIGCONT");
  await interrupts.getByText("Pay meanwhile?").waitFor();
  await clusterPage.getByRole("heading", { name: "This node is ready" }).waitFor();
  for (const page of pages) await live(page);
  await equalReloads(pages.slice(0, -1)); // the figures of the cluster change by themselves
});

test("a node that is cut off from the others responds, but is not live", async (t) => {
  const { page } = await open("/ui/threads");
  await live(page);
  const pids = [2, 3].map((node) => /** @type {number} */ (cluster.pidOf(node)));
  const signal = (/** @type {NodeJS.Signals} */ name) => pids.forEach((pid) => process.kill(pid, name));
  signal("SIGSTOP");
  t.after(() => signal("SIGCONT"));
  await staleWarning(page).getByText("The node has no leader").waitFor();
  await picture(page, "cut-off");
  signal("SIGCONT");
  await live(page);
});

test("each page repeats its first requests", async () => {
  await turn("first-chat", "first-1", asks("Pay first?"));
  await applied();
  const pages = {
    "runs?prefix=first": "question of first-1",
    "threads?prefix=first": "question of first-1",
    "interrupts?prefix=first": "Pay first?",
    "runs/first-1": "reply of first-1",
    "threads/first-chat": "reply of first-1",
    "search?q=reply&prefix=first": "1 message in 1 run",
    "stats?prefix=first": "Who uses most",
    agents: "Schedules",
    cluster: "This node is ready",
  };
  for (const [path, text] of Object.entries(pages)) {
    // The first request of each kind fails.
    const failed = new Set();
    const intercept = (/** @type {Page} */ page) =>
      page.route("**/v1/**", (route) => {
        const kind = route
          .request()
          .url()
          .replace(/\?(?!consistency).*/, "");
        if (failed.has(kind)) return route.continue();
        failed.add(kind);
        return route.abort();
      });
    const { page, errors } = await open(`/ui/${path}`, { intercept });
    await page.getByText(text).first().waitFor();
    await page.locator(".age:is([data-age=live], [data-age=snapshot])").waitFor();
    assert.deepEqual(errors, []);
    await closePage(page);
  }
});

test("a run is stale while one of its smaller loads fails, and no message stays", async () => {
  await turn("parts-chat", "parts", asks("Pay in parts?"));
  await applied();
  for (const part of ["runs/parts/steps", "runs/parts/usage", "threads/parts-chat?*"]) {
    const { page, errors } = await open("/ui/runs/parts", {
      intercept: (page) => page.route(`**/v1/${part}`, (route) => route.abort()),
    });
    await page.getByText("reply of parts").waitFor();
    await staleWarning(page).getByText("The node does not respond.").waitFor();
    await page.unrouteAll();
    await live(page);
    assert.equal(await page.getByText("does not respond").count(), 0);
    assert.deepEqual(errors, []);
    await closePage(page);
  }
});

test("a slow request is not cut off while the node responds", async () => {
  const held = /** @type {import("playwright-core").Route[]} */ ([]);
  let isSlow = true;
  const { page, requests } = await open("/ui/stats", {
    intercept: (page) => page.route("**/v1/stats?*", (route) => (isSlow ? held.push(route) : route.continue())),
  });
  const checks = () => requests.filter((request) => request.includes("/v1/access?")).length;
  await until("both requests", () => held.length >= 2);
  // Five checks of the node take longer than a silent node may.
  const before = checks();
  await until("five checks", () => elapse(pollMs.node).then(() => checks() > before + 5));
  isSlow = false;
  await Promise.all(held.map((route) => route.continue()));
  await page.getByRole("heading", { name: "Who uses most" }).waitFor();
  assert.equal(requests.filter((request) => request.includes("/v1/stats")).length, 2);
});

test("a page that follows no changes shows its age", async () => {
  for (const path of ["/ui/stats", "/ui/search?q=reply"]) {
    const { page } = await open(path);
    await page.locator(".age").getByText("loaded just now").waitFor();
    await page.clock.fastForward("03:10");
    await page.locator(".age").getByText("loaded 3 min ago").waitFor();
    await picture(page, path.includes("stats") ? "age-stats" : "age-search");
    await page.getByRole("button", { name: "7 days" }).click();
    await page.locator(".age").getByText("loaded just now").waitFor();
  }
});

test("a deleted turn leaves a note, and a deleted run or thread goes", async () => {
  for (const n of [1, 2]) await turn("gone-chat", `gone-${n}`);
  await turn("gone-chat", "gone-3", asks("Pay before it goes?"));
  const paths = [
    "runs/gone-2",
    "threads/gone-chat",
    "runs?prefix=gone",
    "threads?prefix=gone",
    "interrupts?prefix=gone",
  ];
  const pages = await openAll(paths.map((path) => `/ui/${path}`));
  const [run, thread, runs, threads, interrupts] = pages;
  await thread.getByText("reply of gone-2").waitFor();

  await remove("/v1/runs/gone-2");
  await nextPoll(pollMs.run);
  await run.getByRole("heading", { name: "Deleted" }).waitFor();
  await thread.locator("[data-deleted] + [data-message-id=u-gone-3]").waitFor();
  await runs.locator("[data-run-id=gone-2]").waitFor({ state: "detached" });
  await picture(thread, "deleted-turn");
  await equalReloads(pages);

  await remove("/v1/threads/gone-chat");
  await nextPoll(pollMs.thread);
  await thread.getByRole("heading", { name: "Not found" }).waitFor();
  await threads.getByText("No thread matches.").waitFor();
  await interrupts.getByText("There is no open interrupt.").waitFor();
  await picture(thread, "deleted-thread");
  await equalReloads(pages);
});

test("the totals of a thread follow its open run", async () => {
  const run = await Writer.create("counted", { threadId: "counted-chat" });
  const [page] = await openAll(["/ui/threads/counted-chat"]);
  await page.getByText("0 tool calls").waitFor();
  await run.add(...call("c", "look", "{}"));
  await page.getByText("1 tool call ·").waitFor();
});

test("the page of an ended run gets its retry and its new metadata", async () => {
  await (await Writer.create("fails")).add({ type: "RUN_ERROR", message: "The provider is down" });
  const [page] = await openAll(["/ui/runs/fails"]);
  await post("/v1/runs/fails/retry", {});
  await api("/v1/runs/fails", { method: "PATCH", body: '{"metadata":{"ticket":"T-7"}}' });
  await nextPoll(pollMs.run);
  await page.getByRole("link", { name: "Retried as" }).waitFor();
  await page.getByText("T-7").waitFor();
  await equalReloads([page]);
});

test("a failed call says that its retry has succeeded", async () => {
  const log = runlog(cluster.urls);
  let attempts = 0;
  log.serve(
    async (run) => {
      await run.step("model", (step) => step.toolCall("c", "refund", {}));
      await run.tool("c", () => (attempts++ === 0 ? Promise.reject(new Error("The bank is down")) : "paid"));
    },
    { agent: "payer" },
  );
  try {
    await post("/v1/runs", { runId: "pay", agent: "payer", input: {} });
    await until("the failure", async () => (await api("/v1/runs/pay")).ended);
    const [page] = await openAll(["/ui/runs/pay"]);
    await page.locator(".tool[data-status=failed]").waitFor();
    const retry = await post("/v1/runs/pay/retry", {});
    await log.result(retry.runId);
    await nextPoll(pollMs.run);
    await page.getByRole("log").getByRole("link", { name: "The call has succeeded in another run" }).waitFor();
    await equalReloads([page]);
  } finally {
    await log.close();
  }
});

test("the loaded pages of a list stay, and their rows are current", async () => {
  const create = (/** @type {string} */ id) => post("/v1/runs", { runId: id, agent: "paged", keepWaiting: true });
  await create("paged-oldest");
  for (let batch = 0; batch < 20; batch++)
    await Promise.all(Array.from({ length: 10 }, (_, i) => create(`paged-${batch}-${i}`)));
  const [runs, threads] = await openAll(["/ui/runs?agent=paged", "/ui/threads?agent=paged"]);
  const rowsOf = (/** @type {Page} */ page) => page.locator("tbody tr");
  const idsOf = (/** @type {Page} */ page) =>
    rowsOf(page).evaluateAll((rows) => rows.map((row) => row.dataset.runId ?? row.dataset.threadId));
  const loaded = [];
  for (const page of [runs, threads]) {
    await page.getByRole("button", { name: "Older" }).click();
    await rowsOf(page).nth(199).waitFor();
    loaded.push(await idsOf(page));
  }
  await create("paged-newest");
  await post(`/v1/runs/${loaded[0][150]}/cancel`, {});
  await runs.locator(`[data-run-id="${loaded[0][150]}"][data-status=cancelled]`).waitFor();
  for (const [i, page] of [runs, threads].entries()) {
    await page.getByRole("link", { name: "paged-newest", exact: true }).first().waitFor();
    const ids = await idsOf(page);
    assert.deepEqual(
      loaded[i].filter((id) => !ids.includes(id)),
      [],
    );
    assert.equal(new Set(ids).size, ids.length);
  }
  await runs.getByRole("button", { name: "Older" }).click();
  await rowsOf(runs).nth(201).waitFor();
  await runs.getByRole("button", { name: "Older" }).waitFor({ state: "detached" });
});
