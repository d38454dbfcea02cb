// Each adapter and each store writes a marker for a user. After `runlog erase`, no route and no file may have one.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { after, before, it } from "node:test";
import { promisify } from "node:util";
import { runlog } from "@runlog/client";
import * as aiSdk from "@runlog/client/ai-sdk";
import { fetchFor } from "@runlog/client/models";
import * as tanstack from "@runlog/client/tanstack";
import { startCluster, until } from "../../js/tests/stage.js";
import { frameworks } from "./frameworks.js";

const execute = promisify(execFile);
const repository = join(import.meta.dirname, "../..");
/** @type {import("../../js/tests/stage.js").Cluster} */
let cluster;
/** @type {import("@runlog/client").Runlog} */
let log;
before(async () => {
  cluster = await startCluster({ single: true, archive: true });
  log = runlog(cluster.urls);
});
after(() => cluster.stop());

const newMarker = () => `m${crypto.randomUUID().replaceAll("-", "")}`;
const request = (/** @type {string} */ path, /** @type {RequestInit} */ init = {}) =>
  fetch(cluster.urls[0] + path, init);
const read = async (/** @type {string} */ path) => (await request(path)).json();
const streams = async () =>
  /** @type {string[]} */ ((await read("/v1/streams")).streams.map((/** @type {any} */ { name }) => name));
const question = () => ({ messages: [{ id: crypto.randomUUID(), role: "user", content: "Hello" }] });

/**
 * Returns the report of the command, with its exit code.
 * @param {string[]} flags
 */
async function erase(...flags) {
  const {
    stdout,
    stderr,
    code = 0,
  } = await execute(cluster.binary, ["erase", "--server", cluster.urls[0], "-o", "json", ...flags]).catch(
    (error) => error,
  );
  return { code, ...(stdout ? JSON.parse(stdout) : { notReached: [stderr] }) };
}

/** @typedef {(threadId: string, marker: string) => Promise<unknown>} Writer */

/** @type {(agent: (run: import("@runlog/client").RecordContext, marker: string) => Promise<unknown>) => Writer} */
const inRun = (agent) => async (threadId, marker) =>
  (await log.record(async (run) => void (await agent(run, marker)), { threadId, input: question() })).done;

/** @type {(adapter: string) => Writer} */
const inPython = (adapter) => (threadId, marker) =>
  execute(
    join(repository, "python/check"),
    ["newest", "python", "tests/write_marker.py", adapter, cluster.urls[0], threadId, marker],
    { env: { ...process.env, PYTHONPATH: "src" } },
  );

/** @type {(options: { tenant?: string, prefix?: string }) => Writer} */
const inStores = (options) => async (id, marker) => {
  const { stores, durability } = tanstack.runlogPersistence(cluster.urls, options);
  const runId = crypto.randomUUID();
  const interruptId = crypto.randomUUID();
  const threadId = id.replace(`${options.tenant}:`, "");
  await stores.runs.createOrResume({ runId, threadId, startedAt: Date.now() });
  const chunks = durability(runId);
  await chunks.append([
    { type: "RUN_STARTED", runId, threadId },
    { type: "CUSTOM", name: "note", value: marker },
    { type: "RUN_FINISHED", runId, threadId },
  ]);
  await chunks.close();
  await stores.messages.saveThread(threadId, [{ role: "user", content: marker }]);
  await stores.interrupts.create({ interruptId, runId, threadId, requestedAt: 1, payload: { marker } });
  await stores.interrupts.resolve(interruptId, marker);
  if (options.prefix === "ana:") await stores.metadata.set("notes", "first", marker);
};

/** @type {Record<string, Writer>} */
const writers = {
  ...Object.fromEntries(
    Object.entries(frameworks).map(([name, invoke]) => [
      name,
      inRun((run, marker) => invoke({ aiSdk, tanstack }, run, { plan: [["look"]], tools: { look: () => marker } })),
    ]),
  ),
  "a route of the AI SDK": async (id, text) =>
    (
      await aiSdk.chatResponse(log, { id, message: { id: "1", role: "user", parts: [{ type: "text", text }] } })
    ).body?.cancel(),
  "the durable fetch": inRun(async (run, content) => {
    const model = async () =>
      Response.json({ choices: [{ index: 0, finish_reason: "stop", message: { role: "assistant", content } }] });
    await (
      await fetchFor(run, { fetch: model })(`${cluster.urls[0]}/chat/completions`, {
        method: "POST",
        body: JSON.stringify({ model: "m", ...question() }),
      })
    ).text();
  }),
  "a step": inRun((run, marker) => run.step("look", () => marker)),
  "a child": inRun((run, marker) => run.defer("save", { marker })),
  "a title": async (threadId, title) => {
    await log.ask({}, { threadId });
    await log.patchThread(threadId, { metadata: { title } });
  },
  "a schedule": (id, marker) => log.schedule(id, { marker }, { cron: "0 0 1 1 *" }),
  "TanStack's stores": inStores({}),
  "TanStack's stores with a prefix": inStores({ prefix: "app-" }),
  "TanStack's stores with a tenant": inStores({ tenant: "acme" }),
  "TanStack's stores of one user": inStores({ tenant: "acme", prefix: "ana:" }),
  LangGraph: inPython("langgraph"),
  "OpenAI Agents": inPython("openai-agents"),
  "the durable transport": inPython("models"),
};

/**
 * Fills each GET route of the API's description with all ids that the cluster has.
 * @param {string[]} markers
 */
async function allPaths(markers) {
  const idsOf = async (/** @type {string} */ list, /** @type {string} */ id) =>
    (await read(`/v1/${list}`))[list].map((/** @type {any} */ row) => row[id]);
  /** @type {Record<string, string[]>} */
  const ids = {
    runId: await idsOf("runs", "runId"),
    threadId: await idsOf("threads", "threadId"),
    scheduleId: await idsOf("schedules", "scheduleId"),
    name: await streams(),
  };
  const endless = "/v1/threads/{threadId}/events"; // it has the events of the runs
  const routes = Object.entries((await read("/openapi.json")).paths)
    .filter(([path, methods]) => methods.get && path !== endless)
    .map(([path]) => path);
  const filled = routes.flatMap(
    (path) =>
      ids[path.match(/\{(\w+)\}/)?.[1] ?? ""]?.map((id) => path.replace(/\{\w+\}/, encodeURIComponent(id))) ?? [path],
  );
  return [...filled, ...markers.map((marker) => `/v1/search?q=${marker}`)];
}

/** @param {string[]} paths */
async function answersTo(paths) {
  const answers = [];
  for (const path of paths) answers.push(Buffer.from(await (await request(path)).arrayBuffer()));
  return answers;
}

/** Reads the node's data, its log and its archive. The tests of the command in Go also look into compressed blocks. */
function* allFiles() {
  for (const name of readdirSync(cluster.dir, { recursive: true, encoding: "utf8" })) {
    try {
      yield readFileSync(join(cluster.dir, name));
    } catch (error) {
      assert.match(String(error), /EISDIR|ENOENT/);
    }
  }
}

it("erases what each adapter and store has written", async () => {
  const markers = Object.fromEntries([...Object.keys(writers), "another user"].map((name) => [name, newMarker()]));
  const foundIn = (/** @type {Iterable<Buffer>} */ contents) =>
    new Set(
      Array.from(contents, (content) => Object.keys(markers).filter((name) => content.includes(markers[name]))).flat(),
    );
  await inStores({ tenant: "acme" })("acme:anabel:chat", markers["another user"]);
  const ofOthers = await streams();
  await Promise.all(Object.entries(writers).map(([name, write]) => write(`acme:ana:${name} é=%`, markers[name])));
  await request("/v1/cluster/archive", { method: "PUT", body: '{"enabled":true}' });
  await until("the archive", async () => (await read("/v1/cluster/archive")).baseAt);
  const paths = await allPaths(Object.values(markers));
  assert.deepEqual(foundIn(await answersTo(paths)), new Set(Object.keys(markers)));
  assert.deepEqual(foundIn(allFiles()), new Set(Object.keys(markers)));

  const { notReached, erased, warnings } = await erase("--prefix", "acme:ana:", "--wait");
  assert.deepEqual([notReached, erased, warnings], [[], true, undefined]);
  assert.deepEqual(await streams(), ofOthers);
  assert.deepEqual(foundIn(await answersTo(paths)), new Set(["another user"]));
  assert.deepEqual(
    [...foundIn(allFiles())].filter((name) => name !== "another user"),
    [],
  );
});

it("names the streams that stay", async () => {
  await inStores({ tenant: "globex" })("globex:bo:chat", newMarker());
  await tanstack.runlogPersistence(log).stores.metadata.set("notes", "bo:chat", 1);
  await request("/v1/stream/bo:notes/1", { method: "PUT", body: "text" });
  const all = await streams();
  const report = await erase("--prefix", "bo:");
  assert.deepEqual([report.code, report.keptStreams], [0, ["bo:notes/1"]]);
  assert.match(
    report.warnings.join("\n"),
    /also erase the prefix "globex:bo:"[^]*--streams: bo:notes\/1[^]*metadata.*1 value/,
  );
  assert.equal((await erase("--prefix", "globex:b")).code, 1, "the prefix cuts a name");
  await erase("--prefix", "tan");
  assert.deepEqual(await streams(), all);

  await request("/v1/stream/copy", { method: "PUT", headers: { "Stream-Forked-From": "/v1/stream/bo:notes/1" } });
  await inStores({ prefix: "app:" })("bo:chat", newMarker());
  const { code, notReached } = await erase("--prefix", "bo:", "--streams");
  assert.equal(code, 1);
  assert.match(
    notReached.join("\n"),
    /a fork keeps the messages of stream bo:notes\/1[^]*also erase the prefix "app:bo:"/,
  );
  await request("/v1/stream/copy", { method: "DELETE" });
  for (const prefix of ["app:bo:", "bo:"]) assert.deepEqual((await erase("--prefix", prefix)).notReached, []);
  assert.deepEqual(
    await streams(),
    all.filter((name) => name !== "bo:notes/1"),
  );
});

it("deletes a chat whose host keeps starting children", async () => {
  const { done } = await log.record(
    async (run) => {
      await run.defer("save", {}, { agent: "save" });
      for (;;) {
        run.call("help", {}, { agent: "nobody" }).catch(() => {});
        await run.step("think", () => {});
      }
    },
    { threadId: "busy" },
  );
  const threads = async () => (await read("/v1/threads?prefix=busy")).threads;
  await until("some children", async () => (await threads()).length > 5);
  await assert.rejects(log.deleteThread("busy", { children: true }), { code: "run_active" });
  await log.deleteThread("busy", { cancel: true, children: true });
  await done;
  assert.deepEqual(await threads(), []);
});
