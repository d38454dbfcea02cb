// What the recording writes over HTTP, without a package.
import assert from "node:assert/strict";
import { until } from "../../js/tests/stage.js";

/** @typedef {import("./nodes.js").Node} Node */

const finished = { type: "RUN_FINISHED" };
const failed = { type: "RUN_ERROR", message: "m" };

/** @type {(id: string, content: unknown) => object} */
const user = (id, content) => ({ id, role: "user", content });
/** @type {(id: string, name: string) => object} */
const callOf = (id, name) => ({ id, type: "function", function: { name, arguments: "{}" } });
/** @type {(messageId: string, delta: string) => object} */
const text = (messageId, delta) => ({ type: "TEXT_MESSAGE_CHUNK", messageId, delta });
/** @type {(toolCallName: string) => object} */
const call = (toolCallName) => ({ type: "TOOL_CALL_CHUNK", toolCallId: "c", toolCallName, delta: "{}" });
/** @type {(threadId: string, ...messages: object[]) => object} */
const started = (threadId, ...messages) => ({ type: "RUN_STARTED", threadId, input: { messages } });
const asksForApproval = {
  ...finished,
  outcome: { type: "interrupt", interrupts: [{ id: "i", reason: "approval", toolCallId: "c" }] },
};

/** @type {(node: Node, runId: string, ...events: object[]) => Promise<unknown>} */
const append = (node, runId, ...events) => node.text("POST", `/v1/runs/${runId}/events`, events);

/** @type {(list: Array<{ runId: string }>) => string[]} */
const idsOf = (list) => list.map(({ runId }) => runId);

/** Each of these events changes if it is decoded and encoded again. */
const fragileEvents = String.raw`[
  { "type": "TEXT_MESSAGE_CHUNK", "messageId": "m", "delta": "A split pair: \ud83d" },
  {"delta":"\ude00 \u00e4 ä <b>","type":"TEXT_MESSAGE_CHUNK"},
  {"type":"STATE_SNAPSHOT","snapshot":{"big":12345678901234567890,"exact":1.0}}
]`;

/**
 * Writes runs with each kind of end.
 * @param {Node} node
 * @param {string} prefix of their ids
 */
export async function writeEndedRuns(node, prefix) {
  const id = (/** @type {string} */ name) => `${prefix}.${name}`;
  await append(node, id("bytes"), started(id("bytes")));
  await node.text("POST", `/v1/runs/${id("bytes")}/events`, fragileEvents);
  await append(node, id("bytes"), finished);

  const record = { type: "RAW", source: "runlog.record", event: { step: "model#1", value: "SECRET" } };
  await append(node, id("record"), started(id("record")), record, finished);

  // Such an event is compressed in the log, and the projections of its thread get checkpoints.
  const usage = [{ provider: "script", model: "script", inputTokens: 10, outputTokens: 3 }];
  await append(node, id("large"), started(id("large")), text("m", "A long text. ".repeat(6000)));
  await append(node, id("large"), { ...finished, usage, result: { pages: 3 } });
  await node.text("GET", `/v1/threads/${id("large")}`);
  await node.text("PATCH", `/v1/runs/${id("large")}`, { metadata: { score: 1 }, retainMs: -1 });
  await node.text("PATCH", `/v1/threads/${id("large")}`, { metadata: { title: "Long" } });

  const chat = id("branches");
  await append(node, id("root"), started(chat, user("u1", "Weather?")), text("a1", "Where?"), finished);
  for (const city of ["Oslo", "Rome"]) {
    const start = { ...started(chat, user(city, city)), parentRunId: id("root") };
    await append(node, id(city), start, text(`in-${city}`, `Rain in ${city}.`), finished);
  }

  await append(node, id("pending"), started(id("pending")), call("refund"), asksForApproval);
  await append(node, id("asks"), started(id("approved")), call("refund"), asksForApproval);
  const resume = [{ interruptId: "i", status: "resolved", payload: { approved: true } }];
  const result = { type: "TOOL_CALL_RESULT", messageId: "t", toolCallId: "c", content: "paid" };
  await append(node, id("pays"), { ...started(id("approved")), input: { messages: [], resume } }, result, finished);

  await append(node, id("failed"), started(id("failed")), failed);
  await append(node, id("cancelled"), started(id("cancelled")), call("search"));
  await node.text("POST", `/v1/runs/${id("cancelled")}/cancel`, { reason: "Stop", withinMs: 0 });
  await node.text("POST", "/v1/runs", { runId: id("lost"), takeoverMs: 1 });
  await append(node, id("deleted"), started(id("deleted")), finished);
  await node.text("DELETE", `/v1/runs/${id("deleted")}`);
  for (const status of ["cancelled", "lost"]) await node.expectEnd(id(status), status);
}

/**
 * Checks that only hosts get a step record, also if the release has stored it as a plain event.
 * @param {Node} node
 */
export async function checkStepRecord(node) {
  assert.doesNotMatch(await node.text("GET", "/v1/runs/archived.record/events"), /SECRET/);
  assert.match(await node.text("GET", "/v1/runs/archived.record/records"), /SECRET/);
}

/**
 * Checks that the search finds local and archived runs, also if the release had no index of them.
 * @param {Node} node
 */
export async function checkSearch(node) {
  const { hits } = await node.get("/v1/search?q=Rain");
  assert.deepEqual(idsOf(hits), ["local.Rome", "local.Oslo", "archived.Rome", "archived.Oslo"]);
}

/** @type {(type: string, source: object) => object} */
const file = (type, source) => ({ type, source });

/** A greeting, files, and a result that no reply follows. */
const failedTurn = [
  { id: "s", role: "system", content: "Be brief." },
  { id: "hi", role: "assistant", content: "Hello" },
  user("files", [
    file("document", { type: "url", value: "https://files.example/a.pdf", mimeType: "application/pdf" }),
    file("image", { type: "url", value: "https://files.example/a.png" }),
    file("image", { type: "url", value: "gs://b/a.png" }),
    file("audio", { type: "data", value: "Zm94", mimeType: "audio/mpeg" }),
    file("video", { type: "data", value: "Zm94", mimeType: "video/mp4" }),
  ]),
  { id: "wait", role: "assistant", content: "Wait." },
  { id: "a", role: "assistant", toolCalls: [callOf("c", "read")] },
  { id: "r", role: "tool", toolCallId: "c", content: "ok" },
  user("blank", ""),
];

/**
 * Threads whose prompts depend on the level. Each ends with an open run that has the id of the thread.
 * @type {Record<string, (node: Node, id: string) => Promise<unknown>>}
 */
export const promptThreads = {
  /** No user message follows many calls, as after an approval. */
  "long-turn"(node, id) {
    const calls = Array.from({ length: 10 }, (_, i) => [
      { id: `a${i}`, role: "assistant", toolCalls: [callOf(`c${i}`, "read")] },
      { id: `r${i}`, role: "tool", toolCallId: `c${i}`, content: "x".repeat(1000) },
    ]);
    return append(node, id, started(id, ...failedTurn, user("u", "Rename Invoice"), ...calls.flat()));
  },

  /** A large file and reasoning follow a summary. */
  summarized(node, id) {
    const pdf = file("document", { type: "data", mimeType: "application/pdf", value: "A".repeat(40_000) });
    const reply = [
      { id: "t", role: "reasoning", content: "Hm." },
      { id: "bill", role: "assistant", content: "A bill." },
    ];
    return append(node, id, started(id, ...failedTurn, user("pdf", [pdf]), ...reply, user("u", "When?")), {
      type: "ACTIVITY_SNAPSHOT",
      messageId: "gist",
      activityType: "runlog.summary",
      content: { text: "Files.", before: "pdf" },
    });
  },

  /** Only a snapshot has the user's message, and the failed result of a call. */
  async snapshot(node, id) {
    const messages = [
      user("u", "Request"),
      { id: "a", role: "assistant", content: "Reply", toolCalls: [callOf("c", "f")] },
      { id: "t", role: "tool", toolCallId: "c", content: "Result", error: "broken" },
    ];
    const reply = [text("a", "Reply"), { ...call("f"), parentMessageId: "a" }];
    const start = { type: "RUN_STARTED", threadId: id };
    await append(node, `${id}-turn`, start, ...reply, { type: "MESSAGES_SNAPSHOT", messages }, finished);
    await node.text("POST", "/v1/runs", { runId: id, input: { messages: [user("next", "More")] } });
  },

  /** A refund is cut off. A transfer takes the id of its call, and waits for an approval. */
  async displaced(node, id) {
    await append(node, `${id}-first`, started(id, user("first", "Do it")), call("refund"), failed);
    await append(node, `${id}-second`, started(id, user("second", "Do it")), call("transfer"), asksForApproval);
    await node.text("POST", "/v1/runs", { runId: id, input: { messages: [user("next", "Well?")] } });
  },

  /** A call is streamed twice, and the input of a later run has its result. */
  async repeated(node, id) {
    await append(node, `${id}-asks`, started(id), call("refund"), finished);
    await append(node, `${id}-again`, started(id), call("refund"), finished);
    await append(
      node,
      `${id}-pays`,
      started(id, { id: "c", role: "tool", toolCallId: "c", content: "receipt" }),
      finished,
    );
    await node.text("POST", "/v1/runs", { runId: id, input: { messages: [user("next", "Thanks")] } });
  },
};

const said = { type: "CUSTOM", name: "n", value: 1 };
const window = { takeoverMs: 3_600_000 };

/**
 * Open runs. `before` is appended without a lease, and `leased` with one. A claim gets the runs that are `ready`.
 * @type {Record<string, { fields?: object, before?: object, leased?: object, lease?: string, ready?: true }>}
 */
const openRuns = {
  asked: { fields: window, ready: true },
  "asked-without-window": { ready: true },
  expired: { fields: window, leased: said, lease: "lapsed", ready: true },
  "released-without-window": { leased: said, lease: "released", ready: true },
  held: { fields: window, leased: said, lease: "held" },
  recorded: { fields: { ...window, holder: "h", leaseMs: 600_000 }, leased: said, lease: "released" },
  "not-started": { fields: { ...window, started: false } },
  "started-by-its-host": { fields: { ...window, started: false }, leased: { type: "RUN_STARTED" }, lease: "lapsed" },
  "written-without-lease": { before: said },
  "leased-later": { before: said, leased: said, lease: "released", ready: true },
};

/** @param {Node} node */
export async function writeOpenRuns(node) {
  for (const [name, { fields, before, leased, lease }] of Object.entries(openRuns)) {
    const path = `/v1/runs/open.${name}`;
    await node.text("POST", "/v1/runs", { runId: `open.${name}`, ...fields });
    if (before) await node.text("POST", `${path}/events`, before);
    if (!lease) continue;
    const leaseMs = lease === "lapsed" ? 1000 : 600_000;
    const { epoch } = await node.json("POST", `${path}/lease`, { holder: "h", leaseMs });
    const headers = { "Run-Epoch": String(epoch) };
    await node.text("POST", `${path}/events`, leased, headers);
    if (lease === "released") await node.text("DELETE", `${path}/lease?takeoverMs=3600000`, undefined, headers);
    await until(`the lease of ${name}`, async () => (await node.get(path)).lease.state === lease);
  }
}

/**
 * Checks that a claim gets exactly the open runs that wait for a host.
 * @param {Node} node
 */
export async function claimOpenRuns(node) {
  const { runs } = await node.json("POST", "/v1/claims", { holder: "new", prefix: "open.", max: 100 });
  const ready = Object.keys(openRuns).filter((name) => openRuns[name].ready);
  assert.deepEqual(
    idsOf(runs),
    ready.map((name) => `open.${name}`),
  );
}

/** @param {Node} node */
export async function writeStreams(node) {
  await node.text("PUT", "/v1/stream/orders", '[{"order":12345678901234567890},{ "order": 2 }]');
  await node.text("PUT", "/v1/stream/fork", undefined, { "Stream-Forked-From": "/v1/stream/orders" });
  await node.text("POST", "/v1/stream/fork", '{"order":3}');
  await node.text("PUT", "/v1/stream/closed", "The end.", { "Content-Type": "text/plain", "Stream-Closed": "true" });
  for (const name of ["wakes", "last"]) await node.text("PUT", `/v1/stream/${name}`);
  const subscription = { type: "pull-wake", streams: ["closed"], wake_stream: "wakes" };
  await node.text("PUT", "/v1/stream/__ds/subscriptions/worker", subscription);
}

/** @param {Node} node */
export async function writeSettings(node) {
  await node.text("PUT", "/v1/cluster/retention", { maxAgeMs: null, maxRuns: 1_000_000 });
  await node.text("POST", "/v1/runs", { runId: "salary", agent: "pay" });
  await node.text("PATCH", "/v1/agents/reports", { concurrency: 2, paused: true });
  // It is paused, because its runs would otherwise depend on the day of the test.
  const schedule = { cron: "0 7 * * 1", zone: "Europe/Berlin", agent: "reports", input: { pages: 3 }, paused: true };
  await node.text("PUT", "/v1/schedules/weekly", schedule);
}

/**
 * Sends requests that must have their effect only once, and returns what identifies that effect.
 * @param {Node} node
 */
export async function sendRepeatable(node) {
  const { runId } = await node.json("POST", "/v1/runs", { threadId: "repeatable" }, { "Idempotency-Key": "once" });
  const producer = { "Producer-Id": "p", "Producer-Epoch": "0", "Producer-Seq": "0" };
  const { tail } = await node.json("POST", `/v1/runs/${runId}/events`, said, producer);
  return { runId, tail };
}

/**
 * The node is killed right after this write. So only its log has it, and neither the backup nor the archive.
 * @param {Node} node
 */
export const writeLast = (node) => node.text("POST", "/v1/stream/last", '"The last write."');

/** @param {Node} node */
export const checkLast = async (node) =>
  assert.deepEqual(await node.get("/v1/stream/last?offset=-1"), ["The last write."]);

/** @typedef {{ valid: string, revoked: string }} Keys */

/**
 * @param {Node} node
 * @returns {Promise<Keys>}
 */
export async function writeKeys(node) {
  const asRoot = { Authorization: `Bearer ${node.rootKey}` };
  const create = (/** @type {string} */ name) =>
    node.json("POST", "/v1/keys", { name, grants: [{ may: ["read"], thread: "local.bytes" }] }, asRoot);
  const [valid, revoked] = [await create("valid"), await create("revoked")];
  await node.text("DELETE", `/v1/keys/${revoked.id}`, undefined, asRoot);
  return { valid: valid.key, revoked: revoked.key };
}

/**
 * @param {Node} node
 * @param {Keys} keys
 */
export async function checkKeys(node, { valid, revoked }) {
  /** @type {(key: string, thread: string) => Promise<number>} */
  const statusOf = async (key, thread) =>
    (await fetch(`${node.url}/v1/threads/${thread}`, { method: "HEAD", headers: { Authorization: `Bearer ${key}` } }))
      .status;
  assert.equal(await statusOf(valid, "local.bytes"), 200);
  assert.equal(await statusOf(valid, "archived.bytes"), 403);
  assert.equal(await statusOf(revoked, "local.bytes"), 401);
}
