// Some rules have changed since a release. Readers and new runs get today's results, also from archived runs. Only the
// hosts of older runs keep their prompts, which open.test.js compares.
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { asyncBufferFromFile, parquetReadObjects } from "hyparquet";
import { compressors } from "hyparquet-compressors";
import { until } from "../../js/tests/stage.js";
import { promptThreads } from "./content.js";
import { open } from "./stored-data.js";

/** @typedef {import("./nodes.js").Node} Node */

const formats = ["openai", "responses", "anthropic", "gemini"];

/** @type {(list: any[], field: string) => unknown[]} */
const column = (list, field) => list.map((entry) => entry[field]);

/**
 * Waits for a value that a node computes again in the background.
 * @param {() => Promise<unknown>} read
 * @param {unknown} expected
 */
async function becomes(read, expected) {
  // A read can fail meanwhile, because the node replaces the files of the tables.
  const isThere = async () => isDeepStrictEqual(await read().catch(() => undefined), expected);
  await until("the new result", isThere).catch(() => {});
  assert.deepEqual(await read(), expected);
}

/**
 * Returns the rows of a run in a table of the archive.
 * @param {Node} node
 * @param {string} table
 * @param {string} runId
 */
async function rowsOf(node, table, runId) {
  const files = readdirSync(node.archive, { recursive: true, encoding: "utf8" }).filter(
    (name) => name.includes(`/tables/${table}/`) && name.endsWith(".parquet"),
  );
  const read = async (/** @type {string} */ name) =>
    parquetReadObjects({ file: await asyncBufferFromFile(join(node.archive, name)), compressors });
  return (await Promise.all(files.map(read))).flat().filter((row) => row.run_id === runId);
}

/** @type {(node: Node, agent: string) => Promise<unknown[]>} */
const claim = async (node, agent) =>
  column((await node.json("POST", "/v1/claims", { holder: "h", agent })).runs, "runId");

test("level 9: a run from before the settings of agents follows them", async (t) => {
  const { node } = await open(t, 9, "directory");
  await node.text("PATCH", "/v1/agents/pay", { paused: true });
  assert.deepEqual(await claim(node, "pay"), []);
  await node.text("PATCH", "/v1/agents/pay", { paused: false });
  assert.deepEqual(await claim(node, "pay"), ["salary"]);
});

test("level 12: only the short prompts of a new run keep the user's request", async (t) => {
  const { node } = await open(t, 12, "directory");
  await promptThreads["long-turn"](node, "newer");
  for (const format of formats)
    for (const route of ["prompt?", "envelope?at=1&"]) {
      const read = (/** @type {string} */ id) =>
        node.text("GET", `/v1/threads/${id}/${route}head=${id}&format=${format}&maxChars=5000`);
      assert.doesNotMatch(await read("long-turn"), /Rename Invoice/);
      assert.match(await read("newer"), /Rename Invoice/);
    }
});

test("level 13: only a new run gets today's prompt after a summary", async (t) => {
  const { node } = await open(t, 13, "directory");
  await promptThreads.summarized(node, "newer");
  for (const format of formats) {
    const read = async (/** @type {string} */ id) =>
      (await node.get(`/v1/threads/${id}/prompt?head=${id}&format=${format}&maxChars=20000&summarized=true&at=2`))
        .messages;
    assert.notDeepEqual(await read("newer"), await read("summarized"));
  }
});

test("level 15: all but the hosts of older runs get the order and the results of a snapshot", async (t) => {
  const { node } = await open(t, 15, "directory");
  await promptThreads.snapshot(node, "newer");
  const claimed = async (/** @type {string} */ prefix) =>
    column((await node.json("POST", "/v1/claims", { holder: "h", prefix })).runs[0].messages, "id");
  assert.deepEqual(await claimed("snapshot"), ["a", "t", "u", "next"]);
  assert.deepEqual(await claimed("newer"), ["u", "a", "t", "next"]);

  for (const path of ["/v1/runs/snapshot/transcript?scope=branch", "/v1/threads/snapshot/transcript"])
    assert.deepEqual(column((await node.get(path)).messages, "id"), ["u", "a", "t", "next"], path);
  await becomes(
    async () => [
      column(await rowsOf(node, "messages", "snapshot-turn"), "message_id"),
      column(await rowsOf(node, "tool_calls", "snapshot-turn"), "status"),
      column((await node.get("/v1/runs/snapshot-turn/tools")).toolCalls, "status"),
      (await node.get("/v1/runs?summary=true&prefix=snapshot-turn")).runs[0].summary.failedToolCalls,
    ],
    [["u", "a", "t"], ["completed"], ["completed"], 1],
  );
});

test("level 16: a call that was streamed twice counts once, and has its result", async (t) => {
  const { node } = await open(t, 16, "directory");
  await becomes(
    async () => [
      column((await node.get("/v1/stats?threadId=repeated&since=1")).tools, "calls"),
      column((await node.get("/v1/threads/repeated/transcript")).messages, "role"),
      column((await node.get("/v1/search?q=receipt&tool=refund&threadId=repeated")).hits, "runId"),
    ],
    [[1], ["assistant", "tool", "user"], ["repeated-pays"]],
  );
});

test("level 17: all but the hosts of older runs get both calls that have one id", async (t) => {
  const { node } = await open(t, 17, "directory");
  const promptOf = async (/** @type {string} */ thread, head = thread) =>
    JSON.stringify((await node.get(`/v1/threads/${thread}/prompt?head=${head}`)).messages);
  const older = await promptOf("displaced");
  await node.text("POST", "/v1/runs/displaced/events", { type: "RUN_ERROR", message: "m" });
  const retry = await node.json("POST", "/v1/runs/displaced/retry", {});
  assert.equal(await promptOf("displaced", retry.runId), older, "a retry keeps the prompt");
  assert.doesNotMatch(older, /c--r2/);

  await becomes(
    async () => [
      column((await node.get("/v1/runs/displaced/tools?scope=thread")).toolCalls, "outcome"),
      column((await node.get("/v1/stats?threadId=displaced&since=1")).tools, "name"),
      column((await node.get("/v1/search?q=it&tool=refund&threadId=displaced")).hits, "runId"),
    ],
    [["interrupted", "waiting"], ["refund", "transfer"], ["displaced-first"]],
  );

  await promptThreads.displaced(node, "newer");
  assert.match(await promptOf("newer"), /may have taken effect.*c--r2.*waits for a person's decision/);
});
