// @ts-check
// The API, the commands, the lists, the pages and the Markdown file say the same about calls and decisions.
import assert from "node:assert/strict";
import { after, afterEach, test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { random } from "../../js/tests/stage.js";
import { command, GeneratedThread, servePayer } from "./outcome-threads.js";
import {
  accessible,
  api,
  applied,
  call,
  closePage,
  closePages,
  darkAndNarrow,
  download,
  message,
  open,
  stop,
  until,
  Writer,
} from "./stage.js";

/** @import { Locator, Page } from "playwright-core" */
/** @import { WantedCall, WantedDecision } from "./outcome-threads.js" */

const stopPayer = servePayer();
after(async () => {
  await stopPayer();
  await stop();
});
afterEach(closePages);

/**
 * Waits until a page shows something, because it loads its parts one by one.
 * @param {() => Promise<unknown>} read
 * @param {unknown} wanted
 */
const shows = (read, wanted) =>
  until("the page", async () => isDeepStrictEqual(await read(), wanted)).catch(async () =>
    assert.deepEqual(await read(), wanted),
  );

/**
 * Returns the text of a part of each element, by an attribute of the element.
 * @param {Locator} elements
 * @param {string} attribute
 * @param {string} part
 */
const textsBy = (elements, attribute, part) =>
  elements.evaluateAll(
    (all, [attribute, part]) =>
      Object.fromEntries(all.map((e) => [e.getAttribute(attribute), e.querySelector(part)?.textContent?.trim() ?? ""])),
    [attribute, part],
  );

/**
 * @template T
 * @param {WantedCall[]} calls
 * @param {(call: WantedCall) => T} value
 */
const byCall = (calls, value) => Object.fromEntries(calls.map((c) => [c.id, value(c)]));

/** @param {WantedCall} call */
function wordsOf({ outcome, hasExpired }) {
  if (hasExpired) return "interrupt closed";
  return { waiting: "waits for approval", open: "without a result" }[outcome] ?? outcome;
}

/** @param {WantedCall} call */
const labelOf = (call) => (call.outcome === "succeeded" ? "" : wordsOf(call));

/** @param {WantedCall[]} calls */
const countsOf = (calls) => [calls.length, calls.filter((c) => c.outcome === "failed").length];

/** @param {WantedCall[]} calls */
function cellOf(calls) {
  const [all, failed] = countsOf(calls);
  return failed > 0 ? `${failed} failed of ${all}` : String(all || "–");
}

/**
 * @param {GeneratedThread} thread
 * @param {string} runId
 */
const callsOf = (thread, runId) => thread.calls.filter((c) => c.runs.includes(runId));

/** @param {string} text */
const jsonLines = (text) => text.split("\n").flatMap((line) => (line ? [JSON.parse(line)] : []));

/** @param {string} file */
const labelsIn = (file) =>
  Object.fromEntries(
    [...file.matchAll(/^### (?:Call of|Result of call) `(.*)`(?: \((.*)\))?$/gm)].map(([, id, label = ""]) => [
      id,
      label,
    ]),
  );

/** @param {GeneratedThread} thread */
async function checkOutcomes(thread) {
  const wanted = byCall(thread.calls, (c) => c.outcome);
  const outcomesOf = (/** @type {any[]} */ calls) => Object.fromEntries(calls.map((c) => [c.name, c.outcome]));
  assert.deepEqual(outcomesOf((await api(`/v1/runs/${thread.runs.at(-1)}/tools?scope=thread`)).toolCalls), wanted);
  assert.deepEqual(
    outcomesOf(JSON.parse(await command("tools", "--thread", thread.id, "-o", "json")).toolCalls),
    wanted,
  );
  const printed = (await command("transcript", "--thread", thread.id)).matchAll(/^ {2}→ .*\[(.*)\] ?(.*)$/gm);
  assert.deepEqual(Object.fromEntries([...printed].map(([, id, outcome]) => [id, outcome || "succeeded"])), wanted);
  for (const runId of thread.runs) {
    const { toolCalls, relatedCalls } = await api(`/v1/runs/${runId}/tools?related=true`);
    assert.deepEqual(
      outcomesOf([...toolCalls, ...relatedCalls]),
      byCall(callsOf(thread, runId), (c) => c.outcome),
      runId,
    );
  }
}

/** @param {GeneratedThread} thread */
async function checkLists(thread) {
  const counts = (/** @type {any} */ { summary }) => [summary.toolCalls, summary.failedToolCalls];
  const byRun = (/** @type {(calls: WantedCall[]) => unknown} */ value) =>
    Object.fromEntries(thread.runs.map((runId) => [runId, value(callsOf(thread, runId))]));
  const printed = jsonLines(await command("runs", "--thread", thread.id, "--summary", "-o", "json"));
  for (const runs of [(await api(`/v1/runs?threadId=${thread.id}&summary=true`)).runs, printed])
    assert.deepEqual(Object.fromEntries(runs.map((/** @type {any} */ r) => [r.runId, counts(r)])), byRun(countsOf));
  const printedThreads = jsonLines(await command("threads", "--prefix", thread.id, "--summary", "-o", "json"));
  for (const threads of [(await api(`/v1/threads?prefix=${thread.id}&summary=true`)).threads, printedThreads])
    assert.deepEqual(threads.map(counts), [countsOf(thread.calls)]);

  const { page, url } = await open(`/ui/runs?threadId=${thread.id}`);
  await shows(() => textsBy(page.locator("tr[data-run-id]"), "data-run-id", "td.number.wide"), byRun(cellOf));
  await page.goto(`${url}/ui/threads?prefix=${thread.id}`);
  const cells = () => page.locator(`tr[data-thread-id="${thread.id}"] td`).allTextContents();
  await shows(async () => (await cells()).includes(cellOf(thread.calls)), true);
}

/** @param {WantedDecision} decision */
const headlineOf = ({ verdict, begun }) =>
  `${verdict === "denied" ? "Denied" : "Approved"} before, ${begun ? "and that run failed" : "but it was not carried out"}.`;

/**
 * @param {Page} page
 * @param {GeneratedThread["interrupts"]} interrupts all that the page shows
 */
async function checkCards(page, interrupts) {
  const earlier = interrupts.flatMap((i) => i.earlier.map((d) => [d.runId, headlineOf(d)]));
  await shows(
    () => textsBy(page.locator("[data-earlier-run]"), "data-earlier-run", "strong"),
    Object.fromEntries(earlier),
  );
  const decided = interrupts.filter((i) => i.verdict);
  await shows(
    () => textsBy(page.locator("[data-verdict]"), "data-interrupt-id", "p > b"),
    Object.fromEntries(decided.map((i) => [i.interruptId, i.verdict === "denied" ? "Denied" : "Approved"])),
  );
  assert.equal(await page.getByText("A later turn has closed the call").count(), 0);
}

/** @param {GeneratedThread} thread */
async function checkInterrupts(thread) {
  const brief = (/** @type {any} */ { interruptId, verdict, earlierDecisions = [] }) => ({
    interruptId,
    ...(verdict && { verdict }),
    earlier: earlierDecisions.map((/** @type {any} */ { runId, verdict, begun, runStatus }) => ({
      runId,
      verdict,
      begun,
      runStatus,
    })),
  });
  const { interrupts } = await api(`/v1/threads/${thread.id}?messages=false`);
  assert.deepEqual(interrupts.filter((/** @type {any} */ i) => i.status !== "expired").map(brief), thread.interrupts);
  for (const status of ["pending", "resolved"]) {
    const wanted = thread.interrupts.filter((i) => (status === "resolved") === Boolean(i.verdict)).reverse();
    const printed = await command("interrupts", "--thread", thread.id, "--status", status, "-o", "json");
    assert.deepEqual(jsonLines(printed).map(brief), wanted);
    const { page } = await open(`/ui/interrupts?prefix=${thread.id}&status=${status}`);
    await checkCards(page, wanted);
  }
}

/** @param {GeneratedThread} thread */
async function checkThreadPage(thread) {
  const { page, errors } = await open(`/ui/threads/${thread.id}`);
  const labels = byCall(thread.calls, labelOf);
  await shows(() => textsBy(page.locator("[role=log] .tool"), "data-tool-call-id", ".took b"), labels);
  const totals = async () => /(\d+) tool calls?/.exec((await page.locator(".now").textContent()) ?? "")?.[1];
  await shows(totals, String(thread.calls.length));
  const notes = thread.unfinished.map(({ words }) => `This turn ${words}`);
  const shownNotes = () => page.locator(":is([data-failed-run], [data-stopped-run]) b").allTextContents();
  await shows(
    shownNotes,
    notes.map((note) => `${note}.`),
  );
  await checkCards(page, thread.interrupts);

  const { text } = await download(page);
  assert.equal(await command("transcript", "--thread", thread.id, "-o", "markdown"), text);
  assert.deepEqual(labelsIn(text), labels);
  // The file has the speakers and the notes of the page, in their order.
  const outline = await page
    .locator("[role=log] :is(.who, [data-failed-run] b, [data-stopped-run] b)")
    .allTextContents();
  const headings = text.replace(/^```[^]*?^```$/gm, "").matchAll(/^## (.*)$/gm);
  const withoutRepeats = (/** @type {string[]} */ all) =>
    all
      .map((words) => words.toLowerCase().replace(".", ""))
      .filter((words, i, list) => words !== "assistant" || list[i - 1] !== words);
  assert.deepEqual(withoutRepeats([...headings].map(([, words]) => words)), withoutRepeats(outline));
  await darkAndNarrow(page);
  await accessible(page);
  assert.deepEqual(errors, []);
}

/**
 * Looks at the first and the last run of some calls that span runs.
 * @param {GeneratedThread} thread
 */
async function checkRunPages(thread) {
  const shared = thread.calls.filter((c) => c.runs.length > 1);
  for (const wanted of new Set([thread.pick(shared), thread.pick(shared)])) {
    for (const runId of [wanted.runs[0], String(wanted.runs.at(-1))]) {
      const { page, errors } = await open(`/ui/runs/${runId}?tab=tools`);
      await shows(
        () => textsBy(page.locator("tr[data-tool-call-id]"), "data-tool-call-id", ".status"),
        byCall([wanted], wordsOf),
      );
      if (runId === wanted.runs[0] && ["succeeded", "failed"].includes(wanted.outcome)) {
        const link = String(await page.locator("table.tools .other-result").getAttribute("title"));
        assert.ok(wanted.runs.slice(1).includes(link), link);
      }
      const inTranscript = runId === wanted.runs[0] || (await page.locator("[data-role=tool]").count()) > 0;
      const { text } = await download(page);
      assert.deepEqual(labelsIn(text), byCall(inTranscript ? [wanted] : [], labelOf));
      if (runId === wanted.runs[0])
        assert.equal(text.includes("With that result, the call has succeeded."), wanted.outcome === "succeeded");
      assert.deepEqual(errors, []);
      await closePage(page);
    }
  }
}

for (const seed of [1, 2]) {
  test(`all views of a generated thread say the same, seed ${seed}`, async () => {
    const thread = new GeneratedThread(`law${seed}`, random(seed));
    await thread.write();
    await applied();
    for (const check of [checkOutcomes, checkLists, checkInterrupts, checkThreadPage, checkRunPages]) {
      await check(thread);
      await closePages();
    }
  });
}

/**
 * Writes a run that asks for refunds. The id of each interrupt is "euros" and the amount.
 * @param {string} threadId
 * @param {number[]} amounts
 */
async function askForRefunds(threadId, ...amounts) {
  const interrupts = amounts.map((n) => ({
    id: `euros${n}`,
    reason: "tool_approval",
    message: `Refund ${n}?`,
    toolCallId: `c${n}`,
  }));
  const calls = amounts.flatMap((n) => call(`c${n}`, "refund", `{"euros":${n}}`));
  await (
    await Writer.create(threadId)
  ).add(...calls, { type: "RUN_FINISHED", outcome: { type: "interrupt", interrupts } });
  await applied();
}

/**
 * @param {string} threadId
 * @param {number[]} amounts
 */
async function denyAndFail(threadId, ...amounts) {
  const resume = amounts.map((n) => ({ interruptId: `euros${n}`, status: "resolved", payload: { approved: false } }));
  await (
    await Writer.create(`${threadId}-denies`, { threadId, input: { resume } })
  ).add({ type: "RUN_ERROR", message: "down" });
}

/**
 * @param {Page} page
 * @param {number} amount
 * @param {string} name
 */
const button = (page, amount, name) => page.locator(`[data-interrupt-id=euros${amount}]`).getByRole("button", { name });

/** @param {string} threadId */
const verdicts = async (threadId) =>
  (await api(`/v1/threads/${threadId}?consistency=linearizable`)).interrupts.map(
    (/** @type {any} */ i) => i.verdict ?? i.status,
  );

test("a tab drops its mark when the interrupt reopens", async () => {
  await askForRefunds("marked", 900, 10);
  const { page, errors } = await open("/ui/threads/marked");
  await button(page, 900, "Approve").click();
  await denyAndFail("marked", 900, 10);
  await page.getByText("Denied before, and that run failed.").nth(1).waitFor();
  await button(page, 10, "Deny").click();
  await page.locator("[data-interrupt-id=euros10] [aria-pressed=true]").waitFor();
  assert.equal(await button(page, 900, "Approve").getAttribute("aria-pressed"), "false");
  assert.deepEqual(await verdicts("marked"), ["pending", "pending"]);

  await button(page, 900, "Deny").click();
  await page.waitForURL(/\/ui\/runs\//);
  assert.deepEqual(await verdicts("marked"), ["denied", "denied"]);
  assert.deepEqual(errors, []);
});

test("the node refuses the mark of a tab that has missed a reopening, and each notice names its request", async () => {
  await askForRefunds("blind-1", 900, 10);
  await askForRefunds("blind-2", 5);
  const { page } = await open("/ui/interrupts?prefix=blind-");
  await button(page, 900, "Approve").click();
  await page.route("**/v1/interrupts?*", () => {}); // the tab learns nothing more
  await button(page, 5, "Approve").click();
  const sent = page.getByText("Your decision was sent");
  assert.match(await sent.innerText(), /“Refund 5\?” in thread blind-2/);

  await denyAndFail("blind-1", 900, 10);
  await button(page, 10, "Deny").click();
  await page
    .getByRole("alert")
    .getByText(/“Refund 900\?” in thread blind-1: This interrupt was decided meanwhile/)
    .waitFor();
  assert.equal(await sent.count(), 0);
  assert.deepEqual(await verdicts("blind-1"), ["pending", "pending"]);
});

test("the page, the file and the command agree on a request without a call", async () => {
  const threadId = "no-call";
  const interrupts = [{ id: "q", reason: "approval", message: "Refund order 7?" }];
  await (await Writer.create(threadId)).add({ type: "RUN_FINISHED", outcome: { type: "interrupt", interrupts } });
  const show = () => command("show", threadId, "--linearizable");
  /**
   * @param {boolean} approved
   * @param {object} end of the run
   */
  const decide = async (approved, end) => {
    const resume = [{ interruptId: "q", status: "resolved", payload: { approved } }];
    await (await Writer.create(`${threadId}-${approved}`, { threadId, input: { resume } })).add(end);
  };
  await decide(true, { type: "RUN_ERROR", message: "down" });
  assert.match(await show(), /^interrupt +q@1$/m);
  await decide(false, { type: "RUN_FINISHED" });
  assert.match(await show(), /^status +waiting \(interrupt closed/m);
  await applied();
  for (const path of [`/ui/threads/${threadId}`, `/ui/runs/${threadId}`]) {
    const { page } = await open(path);
    const { text } = await download(page);
    for (const words of ["Refund order 7?", "Approved before, and that run failed.", "Denied"]) {
      await page.getByText(words).first().waitFor();
      assert.ok(text.includes(words), `${path} lacks ${words}`);
    }
  }
});

test("the file of an older version has all its messages", async () => {
  const threadId = "versions";
  /**
   * @param {string} name
   * @param {string} [parentRunId]
   */
  const turn = async (name, parentRunId) => {
    const input = { messages: [{ id: `asks-${name}`, role: "user", content: `Question ${name}` }] };
    const run = await Writer.create(`versions-${name}`, { threadId, parentRunId, input });
    await run.add(...message(`reply-${name}`, `Reply ${name}`), { type: "RUN_FINISHED" });
  };
  for (const name of ["a", "b", "c"]) await turn(name);
  await turn("d", "versions-b");
  await applied();
  const { page } = await open(`/ui/threads/${threadId}`);
  await page.getByRole("link", { name: "Older version" }).click();
  await page.getByText("This version ends here.").waitFor();
  const { name, text } = await download(page);
  const ofHead = ["transcript", "--thread", threadId, "--head", "versions-c"];
  for (const shown of [text, await command(...ofHead), await command(...ofHead, "-o", "json")])
    assert.deepEqual(
      shown.match(/(Question|Reply) \w/g),
      ["a", "b", "c"].flatMap((n) => [`Question ${n}`, `Reply ${n}`]),
    );
  assert.equal(name, "versions-versions-c.md");
});
