// The costs that grow with a run or a thread: `node growth.js COMMIT BINARY PACKAGES [NAMES]`. The script growth starts
// it. Each version has one node, a host and a client. What is compared takes turns, so that other load disturbs it
// equally.
import { randomBytes } from "node:crypto";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { measureApprovals } from "./approvals.js";
import { Lab, cpuDuring, freePort, request, whenReady } from "./lab.js";
import { quantile } from "./load.js";
import { measureSummaries } from "./summaries.js";

/** @typedef {Awaited<ReturnType<typeof start>>} System */
/** @typedef {import("../../js/index.js").Runlog} Runlog */
/**
 * One row of the table for each field, with a figure for each version.
 * @typedef {Record<string, number[]>} Rows
 */

const [commit, earlierBinary, earlierRoot, only = "wakes,turns,children,thanks"] = process.argv.slice(2);
const versions = [
  { binary: earlierBinary, root: earlierRoot },
  { binary: String(process.env.RUNLOG_BINARY), root: join(import.meta.dirname, "../..") },
];

/**
 * @param {Lab} lab
 * @param {{ binary: string, root: string }} version
 * @param {string} language of the host
 */
async function start(lab, { binary, root }, language) {
  const [raft, http] = [freePort(), freePort()].map((port) => `127.0.0.1:${port}`);
  const url = `http://${http}`;
  const js = join(root, "js/index.js");
  const serve = async () => {
    const started = lab.start(binary, [
      "serve",
      "--id",
      "n1",
      "--data",
      http,
      "--raft",
      raft,
      "--http",
      http,
      "--bootstrap",
      `n1=${raft}@${http}`,
    ]);
    await whenReady(() => request(`${url}/readyz`));
    return started;
  };
  const node = await serve();
  const env = { ...process.env, PYTHONPATH: join(root, "python/src") };
  const host =
    language === "Python"
      ? lab.start(String(process.env.PYTHON), [join(import.meta.dirname, "hosts/growth_host.py"), url], { env })
      : lab.startHost("growth.js", js, url);
  /** @type {typeof import("../../js/index.js")} */
  const { runlog } = await import(js);
  return { lab, serve, state: join(lab.dir, http, "state/db-1"), js, node, host, url, runlog, log: runlog(url) };
}

/**
 * Returns the median of each measurement.
 * @param {number} rounds
 * @param {Array<() => Promise<number>>} measurements
 */
async function inTurns(rounds, measurements) {
  const figures = measurements.map(() => /** @type {number[]} */ ([]));
  for (let round = 0; round < rounds; round++)
    for (const [i, measure] of measurements.entries()) figures[i].push(await measure());
  return figures.map((all) => quantile(all, 0.5));
}

/**
 * Waits until a host after an epoch has released the long run, and returns its epoch.
 * @param {Runlog} log
 */
async function released(log, epoch = 0) {
  for (; ; await sleep(50)) {
    const run = await log.run("long");
    if (!run || run.ended) throw new Error("the long run has ended");
    if (run.epoch > epoch && run.wait?.for === "message") return run.epoch;
  }
}

/**
 * A frontend sends a message, follows the reply, and reads the conversation.
 * @param {Runlog} log
 * @param {string} threadId
 * @param {any} content
 */
async function turn(log, threadId, content = randomBytes(100).toString("hex")) {
  const { runId } = await log.ask({ messages: [{ id: crypto.randomUUID(), role: "user", content }] }, { threadId });
  for await (const { event } of log.tail(runId)) if (event.type === "RUN_ERROR") throw new Error(JSON.stringify(event));
  await log.history(threadId);
}

/** @type {Record<string, (systems: System[]) => Promise<Rows>>} */
const measurements = {
  async wakes(systems) {
    await Promise.all(
      systems.map(({ log }) =>
        log.ask({ rounds: 5000 }, { runId: "long", threadId: "long" }).then(() => released(log)),
      ),
    );
    const wakes = systems.map(({ log, host }) => async () => {
      const epoch = await released(log);
      return cpuDuring(host, () =>
        log.ask({}, { threadId: "long", onBusy: "enqueue" }).then(() => released(log, epoch)),
      );
    });
    return {
      "ms of the host's CPU for a wake after 5,000 rounds: its first three": await inTurns(3, wakes),
      "the same: its next 21": await inTurns(21, wakes),
    };
  },

  async turns(systems) {
    const lengths = [100, 1000];
    const around = 20;
    await Promise.all(
      systems.map(async ({ log }) => {
        for (const length of lengths) for (let n = 0; n < length - around; n++) await turn(log, `t${length}`);
      }),
    );
    const ms = await inTurns(
      2 * around,
      lengths.flatMap((length) =>
        systems.map(
          ({ log, node }) =>
            () =>
              cpuDuring(node, () => turn(log, `t${length}`)),
        ),
      ),
    );
    return { "ms of the node's CPU for turn 100": ms.slice(0, 2), "the same: turn 1,000": ms.slice(2) };
  },

  async children(systems) {
    for (const { log } of systems) void log.serve(() => sleep(20), { agent: "child", concurrency: 1 });
    const each = (/** @type {number} */ children, atOnce = children) =>
      Promise.all(
        systems.map(
          async ({ log, host }) =>
            (await cpuDuring(host, async () => log.result((await log.ask({ children, atOnce })).runId))) / children,
        ),
      );
    await each(100); // for the compiler
    return {
      "ms of the host's CPU for each of 100 children that are called together": await each(100),
      "the same: 1,000 together": await each(1000),
      "the same: 100 in a row": await each(100, 1),
      "the same: 1,000 in a row": await each(1000, 1),
    };
  },

  async thanks(systems) {
    return {
      "kB that a page reads for a turn after four files of 5 MB": await inTurns(
        1,
        systems.map((system) => () => kilobytesOfThanks(system)),
      ),
    };
  },

  async chats(systems) {
    const all = await Promise.all(systems.map(costsOfChats));
    return Object.fromEntries(Object.keys(all[0]).map((title) => [title, all.map((costs) => costs[title])]));
  },
};

/**
 * Measures chats whose host asks for a prompt and streams 300 tokens. Another run writes all the time, so the node is
 * never idle. The manual computes the open files of many turns from this, with 2 MiB for a table and 64 MiB for a file
 * of the value log.
 * @param {System} system
 */
async function costsOfChats(system) {
  const { lab, log, js, url } = system;
  const chats = 100;
  const turns = 10;
  const answers = chats * turns;
  const around = 20;
  await lab.stop(system.host); // it would claim the run of whileBusy
  lab.startHost("chat.js", js, url);
  const talk = async (/** @type {string} */ threadId, /** @type {number} */ tokenMs) => {
    const messages = [
      { id: crypto.randomUUID(), role: /** @type {const} */ ("user"), content: randomBytes(50).toString("hex") },
    ];
    const { runId } = await log.ask({ messages, tokenMs }, { threadId, agent: "chat" });
    for await (const { event } of log.tail(runId))
      if (event.type === "RUN_ERROR") throw new Error(JSON.stringify(event));
  };
  const cpu = await cpuDuring(system.node, () =>
    whileBusy(url, async () => {
      await Promise.all(
        Array.from({ length: chats }, async (_, chat) => {
          await sleep(100 * chat);
          for (let n = 0; n < turns; n++) await talk(`t${chat}`, 1000 / 30);
        }),
      );
      await sleep(5000); // for maintenance
    }),
  );
  await lab.stop(system.node); // this writes the memtable, and after a start Badger merges it
  const merging = await system.serve();
  await whileBusy(url, () => sleep(5000));
  await lab.stop(merging);
  const size = (/** @type {RegExp} */ name) =>
    readdirSync(system.state)
      .filter((file) => name.test(file))
      .reduce((sum, file) => sum + statSync(join(system.state, file)).size, 0);
  /** @type {Record<string, number>} */
  const costs = {
    "ms of the node's CPU for a streamed turn": cpu / answers,
    "kB of state for it": size(/\.(sst|vlog)$/) / answers / 1000,
    "the same: only tables": size(/\.sst$/) / answers / 1000,
  };
  const node = await system.serve();
  await whileBusy(url, async () => {
    let done = 0;
    for (const length of [100, 500]) {
      for (; done < length - around; done++) await talk("long", 0);
      [costs[`ms of the node's CPU for turn ${length} with its prompt`]] = await inTurns(2 * around, [
        () => cpuDuring(node, () => talk("long", 0)),
      ]);
      done += 2 * around;
    }
  });
  return costs;
}

/**
 * Does some work while another run gets a token every 150 ms.
 * @param {string} url
 * @param {() => Promise<unknown>} work
 */
async function whileBusy(url, work) {
  const events = `${url}/v1/runs/${crypto.randomUUID()}/events`;
  await request(events, { type: "RUN_STARTED" });
  const done = work().then(() => true);
  while (!(await Promise.race([done, sleep(150)])))
    await request(events, { type: "TEXT_MESSAGE_CHUNK", messageId: "m", delta: "a" });
}

/** @param {System} system */
async function kilobytesOfThanks({ runlog, url }) {
  let bytes = 0;
  const log = runlog(url, {
    async fetch(...given) {
      const response = await fetch(...given);
      return new Response(
        response.body?.pipeThrough(
          new TransformStream({ transform: (chunk, out) => ((bytes += chunk.length), out.enqueue(chunk)) }),
        ),
        response,
      );
    },
  });
  for (let n = 0; n < 4; n++)
    await turn(log, "files", [
      {
        type: "document",
        source: { type: "data", value: randomBytes(5e6).toString("base64"), mimeType: "application/pdf" },
      },
    ]);
  bytes = 0;
  await turn(log, "files", "thanks");
  return bytes / 1000;
}

if (only === "summaries") {
  // an earlier commit has none, so this compares two lengths
  const lab = new Lab(only);
  const rows = await measureSummaries(await start(lab, versions[1], "JavaScript"));
  console.log("| ms of CPU | turn 100 | turn 2,000 | ratio |\n|---|---|---|---|");
  for (const [title, [short, long]] of Object.entries(rows))
    console.log(`| ${title} | ${[short, long, long / short].map((figure) => figure.toFixed(1)).join(" | ")} |`);
  await lab.close();
  process.exit();
}

if (only === "approvals") {
  const lab = new Lab(only);
  const systems = await Promise.all(versions.map((version) => start(lab, version, "JavaScript")));
  console.log(`| ms of the node's CPU for answerOf | ${commit} | now | ratio |\n|---|---|---|---|`);
  for (const [title, [before, now]] of Object.entries(await measureApprovals(systems)))
    console.log(`| ${title} | ${before.toFixed(1)} | ${now.toFixed(1)} | ${(now / before).toFixed(2)} |`);
  await lab.close();
  process.exit();
}

const names = only.split(",");
if (!names.every((name) => name in measurements))
  throw new Error(`the measurements are ${Object.keys(measurements).join(", ")}`);
console.log(`| | host | ${commit} | now | ratio |\n|---|---|---|---|---|`);
for (const name of names) {
  for (const language of ["thanks", "chats"].includes(name) ? ["JavaScript"] : ["JavaScript", "Python"]) {
    const lab = new Lab(name);
    const systems = await Promise.all(versions.map((version) => start(lab, version, language)));
    for (const [title, [before, now]] of Object.entries(await measurements[name](systems))) {
      console.log(
        `| ${title} | ${language} | ${[before, now, before / now].map((figure) => figure.toFixed(1)).join(" | ")} |`,
      );
    }
    await Promise.all(systems.map(({ log }) => log.close()));
    await lab.close();
  }
}
