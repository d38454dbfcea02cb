// Today's packages continue the open and waiting runs of each release, and retry its failed ones.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { after, test } from "node:test";
import { Chat } from "./chats.js";
import { newestPython, prepareHosts } from "./hosts.js";
import { Job } from "./jobs.js";
import { Services } from "./services.js";
import { finishSession } from "./sessions.js";
import { firstWithArchive, isNarrow, lastLevel, levels, open } from "./stored-data.js";
import { Workflow } from "./workflows.js";

const built = mkdtempSync(join(tmpdir(), "runlog-stored-"));
after(() => rmSync(built, { recursive: true }));
const programs = prepareHosts(resolve(import.meta.dirname, "../.."), built, newestPython());

/**
 * @param {import("node:test").TestContext} t
 * @param {number} level
 * @param {"directory" | "backup"} source
 */
async function continueAll(t, level, source) {
  const { dir, node, expected } = await open(t, level, source);
  const services = new Services();
  services.calls.push(...expected.calls);
  await services.start();
  const hosts = programs.start(node.url, services.url);
  /** @type {(thread: string) => number} */
  const recorded = (thread) => expected.calls.filter((call) => call.thread === thread).length;
  await Promise.all([
    ...Object.entries(expected.lastRuns).map(([thread, runId]) =>
      t.test(thread, () => new Chat(node, services, thread).finish(runId, recorded(thread), level)),
    ),
    ...expected.jobs.map((thread) => t.test(thread, () => new Job(node, services, thread).finish(recorded(thread)))),
    // Only the data from level 19 on has workflows.
    ...Object.entries(expected.workflows ?? {}).map(([thread, runId]) =>
      t.test(thread, () => new Workflow(node, services, thread).finish(runId, recorded(thread))),
    ),
    t.test("runlog host", () => finishSession(node, programs.codingAgent, dir, expected.session)),
  ]);
  await hosts.kill();
  services.stop();
}

const firstWithHosts = 5;
const firstWithDurableFetch = 11;
const chosen = isNarrow
  ? [firstWithHosts, firstWithArchive, firstWithDurableFetch, lastLevel]
  : levels.filter((level) => level >= firstWithHosts);

// A restore also makes the epochs of the open runs jump.
for (const source of /** @type {Array<"directory" | "backup">} */ (isNarrow ? ["directory"] : ["directory", "backup"]))
  for (const level of chosen)
    test(`level ${level}: the runs of the ${source}`, { concurrency: true }, (t) => continueAll(t, level, source));
