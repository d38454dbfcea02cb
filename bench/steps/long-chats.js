// Measures a turn of a young and of an old chat with one node, and prints a table. What is compared takes turns, so that
// other load disturbs it equally. With all messages, the cost of a turn varies with the records since the last whole
// state of the graph.
//
//   --only A,B        some of the keys of `chats`
//   --old N           the turn of an old chat whose prompt does not grow (3000). With all messages, it is a tenth
//   --source FOLDER   the Python package to measure (python/src of this checkout)
//   --write PAGE      the Markdown page whose table is replaced
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { parseArgs } from "node:util";
import { runlog } from "../../js/index.js";
import { Lab, cpuDuring, freePort, request, whenReady } from "./lab.js";
import { markdownTable, replaceTable, short } from "./markdown.js";
import { addTurns } from "./summaries.js";
import { startPostgres } from "./systems/postgres.js";
/** @import { ChildProcess } from "node:child_process" */

/**
 * @typedef {object} System
 * @property {string} title
 * @property {(thread: string) => Promise<unknown>} turn
 * @property {() => Promise<ChildProcess>} host returns the process that makes the next turn
 * @property {ChildProcess} [node]
 * @property {(thread: string) => Promise<number>} [storedBytes]
 */
/** @typedef {Record<"host" | "node" | "time" | "bytes", number>} Costs */

const { values: options } = parseArgs({
  options: {
    only: { type: "string", default: "last20,all,ai-sdk,tanstack,openai_agents,fetch" },
    old: { type: "string", default: "3000" },
    source: { type: "string", default: join(import.meta.dirname, "../../python/src") },
    write: { type: "string" },
  },
});
const [young, old] = [30, Number(options.old)];
/** So many turns are measured. Their mean includes whole states and summaries. */
const rounds = 24;

const lab = new Lab("long-chats");
const [raft, http] = [freePort(), freePort()].map((port) => `127.0.0.1:${port}`);
const url = `http://${http}`;
const flags = ["--id", "n1", "--data", "n1", "--raft", raft, "--http", http, "--bootstrap", `n1=${raft}@${http}`];
const node = lab.start(String(process.env.RUNLOG_BINARY), ["serve", ...flags]);
await whenReady(() => request(`${url}/readyz`));
const log = runlog(url);

/**
 * @param {string} program
 * @param {string[]} args
 */
function startPython(program, ...args) {
  const env = { ...process.env, PYTHONPATH: resolve(options.source) };
  const path = join(import.meta.dirname, "hosts/python", program);
  return lab.start(String(process.env.PYTHON), [path, ...args], { env, stdio: ["pipe", "pipe", "inherit"] });
}

/**
 * @param {string} title
 * @param {string} agent
 * @param {ChildProcess} host
 * @returns {System}
 */
function withRunlog(title, agent, host) {
  return {
    title,
    node,
    host: async () => host,
    async turn(threadId) {
      const messages = [{ id: crypto.randomUUID(), role: /** @type {const} */ ("user"), content: "Go on." }];
      // This only waits for the end. A host that stores its result would have more work.
      await log.result((await log.ask({ messages }, { agent, threadId })).runId).catch((error) => {
        if (error.code !== "result_dropped") throw error;
      });
    },
  };
}

/**
 * Returns the size of a thread's events, which include the step records.
 * @param {string} threadId
 */
async function bytesOfEvents(threadId) {
  let bytes = 0;
  for await (const { runId } of log.runs({ threadId })) {
    for (const path of ["events?records=false", "records?"]) {
      const page = /** @type {any} */ (await (await request(`${url}/v1/runs/${runId}/${path}&limit=10000`)).json());
      for (const { event } of page.events ?? page.records) bytes += Buffer.byteLength(JSON.stringify(event));
    }
  }
  return bytes;
}

/**
 * @param {string} title
 * @param {string} graph
 * @returns {Promise<System>}
 */
async function withCheckpointer(title, graph) {
  const database = (await (postgres ??= startPostgres(lab))).url;
  const host = startPython("long_chats_with_checkpointer.py", graph, database);
  const lines = createInterface(/** @type {NodeJS.ReadableStream} */ (host.stdout))[Symbol.asyncIterator]();
  const call = async (/** @type {string} */ command) => {
    host.stdin?.write(`${command}\n`);
    return Number((await lines.next()).value);
  };
  return {
    title,
    host: async () => host,
    turn: (thread) => call(`turn ${thread}`),
    storedBytes: (thread) => call(`size ${thread}`),
  };
}
/** @type {ReturnType<typeof startPostgres> | undefined} */
let postgres;

const networkBytes = () => Number(/lo:\s*(\d+)/.exec(readFileSync("/proc/net/dev", "utf8"))?.[1]);

/**
 * @param {System} system
 * @param {string} thread
 * @returns {Promise<Costs>}
 */
async function costsOfTurn(system, thread) {
  const costs = { host: 0, node: NaN, time: 0, bytes: 0 };
  const timed = async () => {
    const [began, bytes] = [performance.now(), networkBytes()];
    await system.turn(thread);
    costs.time = performance.now() - began;
    costs.bytes = networkBytes() - bytes;
  };
  const host = await system.host();
  costs.host = await cpuDuring(host, async () =>
    system.node ? (costs.node = await cpuDuring(system.node, timed)) : timed(),
  );
  return costs;
}

/** @type {string[][]} */
const rows = [];

/**
 * Adds a row for each system and chat. The chats have the turns before the measured ones.
 * @param {Array<{ system: System, threads: string[] }>} subjects
 * @param {number[]} ages
 */
async function measure(subjects, ages, count = rounds) {
  const sums = subjects.map(() => ages.map(() => ({ host: 0, node: 0, time: 0, bytes: 0 })));
  for (let round = 0; round < count; round++) {
    for (const [i, { system, threads }] of subjects.entries()) {
      for (const [age, thread] of threads.entries()) {
        for (const [name, cost] of Object.entries(await costsOfTurn(system, thread)))
          sums[i][age][/** @type {keyof Costs} */ (name)] += cost / count;
      }
    }
  }
  for (const [i, { system, threads }] of subjects.entries()) {
    const pair = (/** @type {keyof Costs} */ name, unit = 1) =>
      Number.isNaN(sums[i][0][name]) ? "" : sums[i].map((costs) => short(Math.round(costs[name] / unit))).join(" / ");
    const stored = system.storedBytes ? short((await system.storedBytes(threads[1])) / 1e6) : "";
    const growth = (sums[i][1].host / sums[i][0].host).toFixed(2);
    const turns = ages.map(short).join(" / ");
    rows.push([system.title, turns, pair("host"), growth, pair("node"), pair("time"), pair("bytes", 1000), stored]);
    console.error(rows.at(-1)?.join(" | "));
  }
}

/**
 * Makes the turns of two chats up to the measured ones, whose middle is the age.
 * @param {System} system
 * @param {number[]} ages
 */
async function grow(system, ages) {
  const threads = ages.map(() => randomBytes(8).toString("hex"));
  for (const [i, age] of ages.entries()) for (let n = 0; n < age - rounds / 2; n++) await system.turn(threads[i]);
  return { system, threads };
}

/**
 * @param {string} title
 * @param {string} graph
 * @param {number[]} ages
 */
async function measureGraph(title, graph, ages) {
  const host = startPython("long_chats_with_runlog.py", graph, url);
  const ours = { ...withRunlog(title, graph, host), storedBytes: bytesOfEvents };
  const theirs = await withCheckpointer("the same with the Postgres checkpointer", graph);
  const subjects = await Promise.all([grow(ours, ages), grow(theirs, ages)]);
  await measure(subjects, ages);
  await Promise.all([lab.stop(host), lab.stop(await theirs.host())]);
  return subjects[0].threads;
}

/**
 * Each turn gets a new process, which has only made one turn of another chat.
 * @param {string} graph
 * @param {string[]} threads
 * @param {number[]} ages
 */
async function measureNewHosts(graph, threads, ages) {
  /** @type {ChildProcess | undefined} */
  let host;
  const system = withRunlog("the same with runlog, on a new host", graph, node);
  system.host = async () => {
    if (host) await lab.stop(host);
    host = startPython("long_chats_with_runlog.py", graph, url);
    await system.turn(randomBytes(8).toString("hex"));
    return host;
  };
  await measure([{ system, threads }], ages, rounds / 3);
  if (host) await lab.stop(host);
}

/**
 * @param {string} title
 * @param {string} agent
 */
async function measureWithSummaries(title, agent) {
  const host =
    agent === "openai_agents"
      ? startPython("long_chats_with_runlog.py", agent, url)
      : lab.startHost("long-chats.js", agent, url);
  const system = withRunlog(`${title}, with summaries`, agent, host);
  const threads = [young, old].map((age) => `${agent}-${age}`);
  // The first turns with a host write the summaries of the turns before. Those of a third chat warm up the compiler.
  const catchingUp = 10;
  for (const [i, age] of [young, old].entries()) {
    await addTurns(url, threads[i], age - catchingUp - rounds / 2);
    for (let n = 0; n < catchingUp; n++) await system.turn(threads[i]);
  }
  for (let n = 0; n < 50; n++) await system.turn(`${agent}-other`);
  await measure([{ system, threads }], [young, old]);
  await lab.stop(host);
}

/** @type {Record<string, () => Promise<unknown>>} */
const chats = {
  last20: async () =>
    measureNewHosts("last20", await measureGraph("LangGraph, the last 20 messages", "last20", [young, old]), [
      young,
      old,
    ]),
  all: () => measureGraph("LangGraph, all messages", "all", [young, old / 10]),
  "ai-sdk": () => measureWithSummaries("AI SDK", "ai-sdk"),
  tanstack: () => measureWithSummaries("TanStack AI", "tanstack"),
  openai_agents: () => measureWithSummaries("OpenAI Agents", "openai_agents"),
  fetch: () => measureWithSummaries("the durable fetch", "fetch"),
};

for (const name of options.only.split(",")) await chats[name]();
await log.close();
await lab.close();

const head = ["chat", "turn", "host, ms of CPU", "growth", "node, ms of CPU", "ms in all", "kB sent", "MB stored"];
const table = markdownTable(head, rows);
console.log(table);
if (options.write) replaceTable(options.write, "bench-long-chats", table);
