// Stores the data of the last release in data/LEVEL.tar.xz. The release's own binary and packages write it.
//
//   node test/stored/record.js
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { homedir, tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { until } from "../../js/tests/stage.js";
import { Chat, chatThreads } from "./chats.js";
import * as content from "./content.js";
import { newestPython, prepareHosts } from "./hosts.js";
import { Job, jobThreads } from "./jobs.js";
import { prepareNodes } from "./nodes.js";
import { readResponses } from "./responses.js";
import { Services } from "./services.js";
import { leaveSessionUnfinished } from "./sessions.js";
import { fileOf, lastLevel } from "./stored-data.js";
import { Workflow, workflowThreads } from "./workflows.js";

/** @typedef {import("./nodes.js").Node} Node */

const repository = resolve(import.meta.dirname, "../..");

/** @type {(name: string, ...args: string[]) => string} */
const script = (name, ...args) => execFileSync(join(repository, name), args, { encoding: "utf8" }).trim();

/**
 * Prepares today's hosts with the packages of the release. Step records have stacks, so all files are below `dir`.
 * @param {string} dir
 */
function prepareReleasedHosts(dir) {
  script("scripts/old-source.sh", "last", dir);
  const filter = (/** @type {string} */ path) => !path.endsWith("node_modules");
  cpSync(import.meta.dirname, join(dir, "test/stored"), { recursive: true, filter });
  execFileSync(join(dir, "test/install"), ["stored"]);
  const environment = join(dir, "environment");
  symlinkSync(newestPython(), environment);
  process.env.PYTHONHOME = join(dir, "interpreter");
  symlinkSync(resolve(realpathSync(join(environment, "bin/python")), "../.."), process.env.PYTHONHOME);
  return prepareHosts(dir, dir, environment);
}

/**
 * Waits until the leases of the dead hosts and the waits of their runs are over. Time then changes no run any more.
 * @param {Node} node
 */
const settle = (node) =>
  until("all runs have settled", async () => {
    const { runs } = await node.get("/v1/runs?status=running&limit=1000");
    return runs.every(
      (/** @type {any} */ { lease, wait }) => !wait?.until && (lease?.state !== "held" || lease.leaseMs > 60_000),
    );
  });

/**
 * Writes all data, and returns what the tests must know about it.
 * @param {Node} node
 * @param {ReturnType<typeof prepareHosts>} programs
 * @param {string} dir
 */
async function write(node, programs, dir) {
  await content.writeEndedRuns(node, "archived");
  for (const [id, writeThread] of Object.entries(content.promptThreads)) await writeThread(node, id);
  await node.archiveEndedRuns();
  await node.stop("SIGTERM"); // Badger writes its tables
  await node.start();

  const services = new Services();
  await services.start();
  const hosts = programs.start(node.url, services.url);
  const chats = chatThreads.map((thread) => new Chat(node, services, thread));
  const jobs = jobThreads.map((thread) => new Job(node, services, thread));
  /** @type {Record<string, string>} the last run of each chat */
  const lastRuns = {};
  /** @type {Record<string, string>} the last run of each workflow */
  const workflows = {};
  try {
    await Promise.all(chats.filter((chat) => chat.situation.followsTurn).map((chat) => chat.turn()));
    await node.archiveEndedRuns();
    await Promise.all(chats.map(async (chat) => (lastRuns[chat.thread] = await chat.leaveUnfinished())));
    for (const thread of workflowThreads)
      workflows[thread] = await new Workflow(node, services, thread).leaveUnfinished();
    await Promise.all(jobs.map((job) => job.leaveUnfinished()));
  } finally {
    await hosts.kill();
    services.stop();
  }
  for (const job of jobs) await job.sendMessage();
  const session = await leaveSessionUnfinished(node, programs.codingAgent, dir);
  await content.writeOpenRuns(node);
  await content.writeEndedRuns(node, "local");
  await content.writeStreams(node);
  await content.writeSettings(node);
  const keys = await content.writeKeys(node);
  const repeatable = await content.sendRepeatable(node);
  await settle(node);
  return { calls: services.calls, lastRuns, jobs: jobThreads, workflows, session, keys, repeatable };
}

/** @typedef {Awaited<ReturnType<typeof write>>} Notes */

/**
 * @param {string} work a folder for all files
 * @param {string} file
 */
async function record(work, file) {
  const programs = prepareReleasedHosts(join(work, "release"));
  const [node] = await prepareNodes(script("scripts/old-binary.sh", "last"), work);
  try {
    await node.start();
    const notes = await write(node, programs, work);
    const expected = JSON.stringify({ ...notes, responses: await readResponses(node) });
    for (const path of [homedir(), repository])
      assert.equal(expected.split(`${path}/`)[1]?.slice(0, 100), undefined, `the data has a path below ${path}`);
    writeFileSync(join(work, "expected.json"), expected);
    await node.run("backup", "-o", join(work, "backup"), "--server", node.url);
    await until("a complete archive", async () => (await node.get("/v1/cluster/archive")).backupLagMs === 0);
    await content.writeLast(node);
  } finally {
    await node.stop("SIGKILL");
  }
  const options = [
    "--sparse",
    "--hole-detection=raw",
    "--owner=0",
    "--group=0",
    "--numeric-owner",
    "--use-compress-program=xz -9e",
  ];
  execFileSync("tar", ["-cf", file, ...options, "-C", work, "n1", "expected.json", "backup", "archive"]);
}

const file = fileOf(lastLevel);
assert.ok(!existsSync(file), `${file} exists, and stored data is never replaced`);
const work = mkdtempSync(join(tmpdir(), "runlog-"));
try {
  await record(work, file);
} finally {
  rmSync(work, { recursive: true });
}
