// Gives each kind of event that a node writes to the official SDKs of TypeScript and Python.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, test } from "node:test";
import { EventSchema } from "@ag-ui/core/schemas";
import { kill, provideBinary, until } from "../../js/tests/stage.js";

// A temporary node can skip time.
const node = spawn(provideBinary(), ["dev", "--temporary"], { stdio: ["pipe", "pipe", "inherit"] });
after(() => kill(node, "SIGTERM"));
const [url] = (await createInterface(node.stdout)[Symbol.asyncIterator]().next()).value.match(/http:\/\/[\d.:]+/);

const check = join(import.meta.dirname, "../../python/check");
const python = execFileSync(check, ["newest", "sh", "-c", "command -v python"], { encoding: "utf8" }).trim();

/** Returns the type and the wrong fields of each event that the SDKs reject. Both must agree. */
function rejections(events) {
  const describe = (fields) =>
    fields.flatMap((wrong, i) => (wrong.length > 0 ? `${events[i].type}: ${wrong.toSorted().join(" ")}` : []));
  const inTypeScript = describe(
    events.map((event) => EventSchema.safeParse(event).error?.issues.map(({ path }) => path.join(".")) ?? []),
  );
  const inPython = describe(
    JSON.parse(execFileSync(python, [join(import.meta.dirname, "validate.py")], { input: JSON.stringify(events) })),
  );
  assert.deepEqual(inPython, inTypeScript);
  return inPython;
}

async function request(method, path, body, headers) {
  const response = await fetch(`${url}/v1${path}`, { method, headers, body: JSON.stringify(body) });
  if (!response.ok) assert.fail(`${method} ${path}: ${await response.text()}`);
  return response;
}

const send = async (...args) => JSON.parse((await (await request(...args)).text()) || "null");
const pathOf = (runId) => `/runs/${encodeURIComponent(runId)}`;
const create = (runId, more) => send("POST", "/runs", { runId, ...more });
const asHost = (method, runId, below, body, epoch = 1) =>
  send(method, pathOf(runId) + below, body, { "Run-Epoch": String(epoch) });
const append = (runId, ...events) => asHost("POST", runId, "/events", events);
const stored = async (runId) => (await send("GET", `${pathOf(runId)}/events`)).events.map(({ event }) => event);
const claim = (agent, more) =>
  send("POST", "/claims", { holder: agent, agent, leaseMs: 600_000, waitMs: 60_000, ...more });

async function ended(runId) {
  await until(`the end of ${runId}`, async () => (await send("GET", pathOf(runId))).ended);
  return stored(runId);
}

/** Starts a stream, and returns a function that reads its events to the end. */
async function open(method, path, body) {
  const response = await request(method, path, body, { Accept: "text/event-stream" });
  return async () =>
    (await response.text())
      .split("\n")
      .filter((line) => line.startsWith("data: "))
      .map((line) => JSON.parse(line.slice(6)));
}

const streamed = async (...args) => (await open(...args))();

/** Requires that both SDKs accept all events, and that these include some types, names or codes. */
function accepted(events, ...kinds) {
  const present = new Set(events.flatMap(({ type, name, code }) => [type, name, code]));
  assert.deepEqual(
    kinds.filter((kind) => !present.has(kind)),
    [],
  );
  assert.deepEqual(rejections(events), []);
}

const holder = { holder: "h", leaseMs: 600_000 };
const messages = [{ id: "u", role: "user", content: "Hi" }];
const failure = { type: "RUN_ERROR", message: "no" };
const finish = (runId, outcome) => ({ type: "RUN_FINISHED", threadId: runId, runId, outcome });

/** These events leave open one of each thing that can be open. */
const openings = [
  { type: "STATE_SNAPSHOT", snapshot: { n: 1 } },
  { type: "STEP_STARTED", stepName: "plan" },
  { type: "REASONING_START", messageId: "r" },
  { type: "REASONING_MESSAGE_START", messageId: "r", role: "reasoning" },
  { type: "TEXT_MESSAGE_START", messageId: "m", role: "assistant" },
  { type: "TEXT_MESSAGE_CONTENT", messageId: "m", delta: "So" },
  { type: "TOOL_CALL_START", toolCallId: "c", toolCallName: "pay", parentMessageId: "m" },
  { type: "TOOL_CALL_ARGS", toolCallId: "c", delta: "{" },
  ...[
    { type: "TEXT_MESSAGE_CHUNK", messageId: "sm", delta: "a" },
    { type: "REASONING_MESSAGE_CHUNK", messageId: "sr", delta: "a" },
    { type: "TOOL_CALL_CHUNK", toolCallId: "sc", toolCallName: "find", delta: "{" },
  ].flatMap((chunk, n) => [
    { type: "SUBAGENT_STARTED", subagentRunId: `s${n}`, name: "helper" },
    { ...chunk, subagentRunId: `s${n}` },
  ]),
];
const closers = [
  "TEXT_MESSAGE_END",
  "REASONING_MESSAGE_END",
  "REASONING_END",
  "TOOL_CALL_END",
  "TOOL_CALL_RESULT",
  "STEP_FINISHED",
];

test("the events with which the cluster ends a run", async () => {
  await create("cancelled", holder);
  await create("lost", { ...holder, takeoverMs: 0 });
  await create("late", { ...holder, timeoutMs: 3_600_000 });
  for (const agent of ["poison", "diverged"]) {
    await create(agent, { agent, keepWaiting: true });
    await claim(agent, { maxTakeovers: 1 });
  }
  for (const runId of ["cancelled", "lost", "late", "poison", "diverged"]) await append(runId, ...openings);

  await send("POST", "/runs/cancelled/cancel", { withinMs: 0 });
  await asHost("PUT", "lost", "/lease", { leaseMs: 50 });
  await asHost("PUT", "poison", "/lease", { leaseMs: 50 });
  await until("too many takeovers", async () => {
    await claim("poison", { maxTakeovers: 1, leaseMs: 50, waitMs: 100 });
    return (await send("GET", "/runs/poison")).ended;
  });
  await asHost("POST", "diverged", "/give-back", { instance: "i", message: "other steps" });
  await asHost("DELETE", "late", "/lease?takeoverMs=86400000");
  await create("unhosted", { takeoverMs: 0 });
  await create("unstarted", { started: false });
  await send("POST", "/runs/unstarted/cancel");
  await send("POST", "/test/skip", { ms: 7_200_000 });
  const [{ epoch }] = (await claim("diverged")).runs;
  await asHost("POST", "diverged", "/give-back", { instance: "j", message: "other steps" }, epoch);

  accepted(await ended("cancelled"), ...closers, "SUBAGENT_ERROR", "RUN_FINISHED");
  const failed = await Promise.all(["lost", "late", "poison", "diverged", "unhosted", "unstarted"].map(ended));
  accepted(failed.flat(), ...closers, "host_lost", "run_timeout", "too_many_takeovers", "steps_diverged");
});

test("the events of waits, queues, inboxes and step records", async () => {
  await create("inbox", { agent: "inbox", keepWaiting: true });
  await claim("inbox");
  const thread = await request("GET", "/threads/inbox/events", undefined, { Accept: "text/event-stream" });
  await append("inbox", { type: "RAW", source: "runlog.record", event: { step: "a#1", value: 1 } });
  await asHost("POST", "inbox", "/wait", { message: true });
  await create("taken", {
    threadId: "inbox",
    agent: "inbox",
    onBusy: "enqueue",
    input: { threadId: "inbox", runId: "taken", messages },
  });
  let live = "";
  for await (const text of thread.body.pipeThrough(new TextDecoderStream()))
    if (/runlog\.queued.*\n\n/.test((live += text))) break;
  const [{ epoch }] = (await claim("inbox")).runs;
  const { events } = await asHost("POST", "inbox", "/inbox", {}, epoch);
  await asHost("POST", "inbox", "/events", [...events.map((text) => JSON.parse(text)), finish("inbox")], epoch);
  accepted(
    [
      JSON.parse(live.match(/^data: (.*runlog\.queued.*)/m)[1]),
      ...(await stored("inbox")),
      ...(await ended("taken")),
      ...(await streamed("GET", "/threads/inbox/events?live=false")),
    ],
    "RAW",
    "runlog.waiting",
    "runlog.queued",
    "runlog.taken",
    "TEXT_MESSAGE_CONTENT",
  );
});

test("the events for clients that join or connect", async () => {
  await create("joined", { ...holder, input: { messages } });
  await append("joined", ...openings);
  const readers = [
    await open("GET", "/runs/joined/events?join=snapshot"),
    await open("POST", "/threads/joined/connect", { messages }),
  ];
  await append("joined", { type: "TEXT_MESSAGE_END", messageId: "m", metadata: { "runlog.withdrawn": true } });
  await send("POST", "/runs/joined/cancel", { withinMs: 0 });
  for (const read of readers)
    accepted(
      await read(),
      "RUN_STARTED",
      "STATE_SNAPSHOT",
      "MESSAGES_SNAPSHOT",
      ...openings.map(({ type }) => type).filter((type) => type !== "TEXT_MESSAGE_CONTENT"),
    );

  await create("asks", { ...holder, input: { messages } });
  await append("asks", {
    type: "RUN_FINISHED",
    outcome: { type: "interrupt", interrupts: [{ id: "i", reason: "approval" }] },
  });
  const waiting = await streamed("POST", "/threads/asks/connect");
  await send("POST", "/runs/asks/cancel", { questions: true });
  accepted(
    [
      ...waiting,
      ...(await streamed("POST", "/threads/asks/connect")),
      ...(await streamed("POST", "/threads/empty/connect")),
    ],
    "RUN_FINISHED",
  );
});

/** Creates a run in each way in which a node writes RUN_STARTED. It returns their ids. */
async function startedInEachWay(name, input) {
  await create(name, { agent: name, input, keepWaiting: true });
  await claim(name);
  const { calls } = await asHost("POST", name, "/calls", {
    calls: [
      { key: "child", input },
      { key: "deferred", input, defer: { on: ["completed"] } },
    ],
  });
  await append(name, failure);
  const retry = await send("POST", `/runs/${name}/retry`);
  const [copy] = (await send("GET", `/runs?callerRunId=${retry.runId}&wait=caller`)).runs;
  const queued = await create(`${name}-queued`, { threadId: name, onBusy: "enqueue", input });
  await send("PUT", `/schedules/${name}`, { cron: "@hourly", input });
  await send("POST", "/test/skip", { ms: 3_600_000 });
  const { lastRunId } = await send("GET", `/schedules/${name}`);
  await send("DELETE", `/schedules/${name}`);
  return [name, ...[...calls, retry, copy, queued].map(({ runId }) => runId), lastRunId];
}

const firstEvents = (runIds) => Promise.all(runIds.map(async (runId) => (await stored(runId))[0]));

test("a RUN_STARTED without an input, or with a complete one", async () => {
  const runIds = [
    ...(await startedInEachWay("none")),
    ...(await startedInEachWay("complete", { threadId: "any", runId: "any", messages })),
  ];
  accepted(await firstEvents(runIds), "RUN_STARTED");
});

// docs/reference/events.md states this limit.
test("a RUN_STARTED keeps an input without ids, and only clients that join get it completed", async () => {
  for (const [name, input, lacks] of [
    ["chat", { messages }, "input.runId input.threadId"],
    ["job", { order: 7 }, "input.messages input.runId input.threadId"],
  ]) {
    const runIds = await startedInEachWay(name, input);
    const started = await firstEvents(runIds);
    assert.deepEqual(started[0].input, input);
    assert.deepEqual(
      rejections(started),
      runIds.map(() => `RUN_STARTED: ${lacks}`),
    );
    const joined = await Promise.all(
      runIds.map((runId) => streamed("GET", `${pathOf(runId)}/events?join=snapshot&live=false`)),
    );
    accepted(joined.flat(), "RUN_STARTED");
  }
});
