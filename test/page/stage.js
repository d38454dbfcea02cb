// @ts-check
// What the tests of the web UI need: a cluster, a browser, and runs to look at.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import axe from "axe-core";
import { chromium } from "playwright-core";
import { startCluster, until } from "../../js/tests/stage.js";
import { launchOptions } from "../browser/chromium.mjs";

export { until };
export const cluster = await startCluster({ archive: true });
const browser = await chromium.launch(launchOptions);

/**
 * A session waits for three minutes, like `until`. It has no motion, because a colour that is changing has no defined
 * contrast. It has six connections to each node.
 */
export async function newSession() {
  const context = await browser.newContext({
    viewport: { width: 1280, height: 800 },
    reducedMotion: "reduce",
    ignoreHTTPSErrors: true,
  });
  context.setDefaultTimeout(180_000);
  return context;
}

/** Most pages share this session, so that they share its cache. */
export const session = await newSession();

/** Closes the pages of a test. */
export const closePages = () => Promise.all(session.pages().map((page) => page.close()));

export async function stop() {
  await browser.close();
  await cluster.stop();
}

/**
 * Sends a request to the first node that can serve it.
 * @param {string} path
 * @param {RequestInit} [init]
 * @returns {Promise<any>}
 */
export const api = (path, init) =>
  until(path, async () => {
    for (const url of cluster.urls) {
      const answer = await fetch(url + path, init).catch(() => null);
      if (!answer || answer.status >= 500 || answer.status === 429) continue;
      const body = answer.status === 204 ? {} : await answer.json().catch(() => null);
      if (!body) continue; // the node was killed during its response
      assert.ok(answer.ok, `${path}: ${JSON.stringify(body)}`);
      return body;
    }
    return null;
  });

/**
 * @param {string} path
 * @param {unknown} body
 * @param {Record<string, string>} [headers]
 */
export const post = (path, body, headers) => api(path, { method: "POST", body: JSON.stringify(body), headers });

/** Waits until the first node has applied all writes. A page that does not follow changes shows only these. */
export const applied = () => api("/v1/runs?limit=1&consistency=linearizable");

/** The longest lease. No run may end by itself while the tests look at it. */
const leaseMs = 600_000;

/** A run that a test writes. Each batch has a number, so a repeated request writes nothing twice. */
export class Writer {
  seq = 0;

  /**
   * @param {string} id
   * @param {number} epoch
   */
  constructor(id, epoch) {
    this.path = `/v1/runs/${encodeURIComponent(id)}`;
    this.epoch = epoch;
  }

  /**
   * @param {string} id
   * @param {object} [options]
   */
  static async create(id, options) {
    const run = await post(
      "/v1/runs",
      { runId: id, holder: "host-a", leaseMs, takeoverMs: leaseMs, ...options },
      { "Idempotency-Key": id },
    );
    return new Writer(id, run.epoch);
  }

  /** @param {object[]} events */
  async add(...events) {
    await post(`${this.path}/events`, events, {
      "Run-Epoch": String(this.epoch),
      "Producer-Id": "test",
      "Producer-Epoch": String(this.epoch),
      "Producer-Seq": String(this.seq++),
    });
  }

  /**
   * Another host takes over.
   * @param {string} holder
   */
  async takeOver(holder) {
    const lease = await post(
      `${this.path}/lease`,
      { holder, leaseMs, steal: true, ifEpoch: this.epoch },
      { "Idempotency-Key": holder },
    );
    this.epoch = lease.epoch;
    this.seq = 0;
  }
}

/**
 * @param {string} id
 * @param {string} text
 */
export const message = (id, text) => [
  { type: "TEXT_MESSAGE_START", messageId: id, role: "assistant" },
  { type: "TEXT_MESSAGE_CONTENT", messageId: id, delta: text },
  { type: "TEXT_MESSAGE_END", messageId: id },
];

/**
 * @param {string} id
 * @param {string} name
 * @param {string} args
 */
export const call = (id, name, args) => [
  { type: "TOOL_CALL_START", toolCallId: id, toolCallName: name },
  { type: "TOOL_CALL_ARGS", toolCallId: id, delta: args },
  { type: "TOOL_CALL_END", toolCallId: id },
];

/**
 * @param {string} id
 * @param {string} content
 */
export const result = (id, content) => ({
  type: "TOOL_CALL_RESULT",
  toolCallId: id,
  messageId: "result-" + id,
  content,
});

/**
 * Gives a page the dark colours and the width of a phone.
 * @param {import("playwright-core").Page} page
 */
export async function darkAndNarrow(page) {
  await page.emulateMedia({ colorScheme: "dark" });
  await page.setViewportSize({ width: 390, height: 844 });
}

/**
 * Opens a page of a node. errors has what must not be there: errors of scripts, and requests to others.
 * @param {string} path
 * @param {{node?: number, url?: string, context?: typeof session, prepare?: (page: import("playwright-core").Page) => Promise<void>}} [options]
 */
export async function open(path, { node = 0, url = cluster.urls[node], context = session, prepare } = {}) {
  const page = await context.newPage();
  /** @type {string[]} */
  const errors = [];
  const requests = /** @type {string[]} */ ([]);
  page.on("pageerror", (e) => errors.push(String(e)));
  page.on(
    "console",
    (m) => m.type() === "error" && !/ERR_|Failed to load resource/.test(m.text()) && errors.push(m.text()),
  );
  page.on("request", (r) => {
    requests.push(r.url());
    if (!r.url().startsWith(url)) errors.push(`request to ${r.url()}`);
  });
  await prepare?.(page);
  await page.goto(url + path);
  return { page, url, errors, requests };
}

/**
 * Checks that axe finds nothing serious, and that the page does not scroll sideways.
 * @param {import("playwright-core").Page} page
 */
export async function accessible(page) {
  if (await page.evaluate(() => !("axe" in globalThis))) await page.evaluate(axe.source);
  const { violations } = await page.evaluate(() =>
    /** @type {any} */ (globalThis).axe.run({ resultTypes: ["violations"] }),
  );
  const serious = violations.filter((/** @type {any} */ v) => /serious|critical/.test(v.impact));
  assert.deepEqual(
    serious.map((/** @type {any} */ v) => `${page.url()} ${v.id}: ${v.nodes[0].html} ${v.nodes[0].failureSummary}`),
    [],
  );
  assert.equal(
    await page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth),
    0,
    `${page.url()} scrolls sideways`,
  );
}

/**
 * Clicks "Download as Markdown", and returns the file.
 * @param {import("playwright-core").Page} page
 */
export async function download(page) {
  const [file] = await Promise.all([
    page.waitForEvent("download"),
    page.getByRole("button", { name: "Download as Markdown" }).click(),
  ]);
  return { name: file.suggestedFilename(), text: readFileSync(await file.path(), "utf8") };
}

/**
 * What a run's page shows.
 * @param {import("playwright-core").Page} page
 */
const shown = (page) =>
  page.evaluate(() => {
    const run = /** @type {HTMLElement} */ (document.querySelector("section[data-run-id]"));
    return {
      offset: Number(run.dataset.offset),
      status: run.dataset.status,
      messages: [...document.querySelectorAll("[role=log] [data-message-id]")].map((m) => {
        const { messageId, role } = /** @type {HTMLElement} */ (m).dataset;
        return { id: messageId, role, text: m.querySelector(".markdown, .plain")?.textContent?.trim() ?? "" };
      }),
      calls: [...document.querySelectorAll("[role=log] [data-tool-call-id]")].map((c) => {
        const { toolCallId, status } = /** @type {HTMLElement} */ (c).dataset;
        return { id: toolCallId, status };
      }),
    };
  });

/**
 * Compares a run's page with the API at the offset that the page names. The texts must have no Markdown.
 * @param {import("playwright-core").Page} page
 * @param {string} id
 * @returns {Promise<number>} the offset
 */
export async function same(page, id) {
  const got = await shown(page);
  const at = `?at=${got.offset}&minOffset=${got.offset}`;
  const path = `/v1/runs/${encodeURIComponent(id)}`;
  const [run, transcript, tools] = await Promise.all([
    api(path + at),
    api(`${path}/transcript${at}`),
    api(`${path}/tools${at}`),
  ]);
  const messages = transcript.messages.filter((/** @type {any} */ m) => m.role !== "tool");
  assert.deepEqual(got, {
    offset: got.offset,
    status: run.status,
    messages: messages.map((/** @type {any} */ m) => ({ id: m.id, role: m.role, text: (m.content ?? "").trim() })),
    calls: messages
      .flatMap((/** @type {any} */ m) => m.toolCalls ?? [])
      .map((/** @type {any} */ c) => {
        const { outcome } = tools.toolCalls.find((/** @type {any} */ t) => t.toolCallId === c.id);
        return { id: c.id, status: outcome === "open" && !run.ended ? "running" : outcome };
      }),
  });
  return got.offset;
}
