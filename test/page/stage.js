// @ts-check
// What the tests of the web UI need: a cluster, a browser, and runs to look at.
import assert from "node:assert/strict";
import { startCluster, until } from "../../js/tests/stage.js";
import { closeBrowser, openTab } from "./browser.js";

export { until };
export { accessible, closePage, closePages, darkAndNarrow, download, newSession, session } from "./browser.js";
export const cluster = await startCluster({ archive: true });

export async function stop() {
  await closeBrowser();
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
 * Opens a page of a node.
 * @param {string} path
 * @param {import("./browser.js").TabOptions & {node?: number, url?: string}} [options]
 */
export const open = (path, { node = 0, url = cluster.urls[node], ...options } = {}) => openTab(url, path, options);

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
