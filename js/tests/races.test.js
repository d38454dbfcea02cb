// An inbox takes a message only if the agent would hear it, however the agent combines its promises.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { runlog } from "../index.js";
import { startCluster, until } from "./stage.js";

/**
 * @typedef {import("../index.js").RecordContext} Run
 * @typedef {Object} Script
 * @property {() => Promise<any>} inbox
 * @property {() => Promise<unknown>} nap
 * @property {() => Promise<unknown>} say a step during which a message comes. It ends when the host has decided about it
 * @typedef {(run: Run, script: Script) => Promise<unknown>} Agent
 */

/** @type {import("./stage.js").Cluster} */
let cluster;
const alive = setInterval(() => {}, 1000);
before(async () => (cluster = await startCluster({ single: true })));
after(async () => {
  clearInterval(alive);
  await cluster.stop();
});

const wrapped = async (/** @type {() => Promise<unknown>} */ wait) => ({ value: await wait() });
const tagged = (/** @type {Promise<unknown>} */ step) => step.then((value) => ({ value })).catch(assert.ifError);
const quick = (/** @type {Run} */ run) => run.step("quick", () => 1);

/** Agents that go on without their inbox. @type {Record<string, Agent>} */
const deaf = {
  "a race with a sleep": (_, { inbox, nap, say }) => Promise.race([inbox(), nap()]).then(say),
  "Promise.any with a step": (run, { inbox, say }) => Promise.any([quick(run), inbox()]).then(say),
  "a race of tagged promises": (run, { inbox, say }) => Promise.race([tagged(quick(run)), tagged(inbox())]).then(say),
  "a race with an async function": (run, { inbox, say }) => Promise.race([inbox(), wrapped(() => quick(run).then(() => quick(run)))]).then(say),
  "a race of async functions": (_, { inbox, nap, say }) => Promise.race([wrapped(inbox), wrapped(nap)]).then(say),
  "a race of an async function with a step": (run, { inbox, say }) => Promise.race([wrapped(inbox), tagged(quick(run))]).then(say),
  "a race of an inbox that has a catch": (run, { inbox, say }) => {
    const open = inbox();
    open.catch(() => {});
    return Promise.race([quick(run), open]).then(say);
  },
  "a race by hand": (run, { inbox, say }) => new Promise((resolve, reject) => [inbox(), quick(run)].forEach((step) => step.then(resolve, reject))).then(say),
  "a Promise.all that has failed": (run, { inbox, say }) => Promise.all([inbox(), run.step("fails", () => assert.fail())]).catch(say),
};

/** Agents that get the message, and return something that has it. @type {Record<string, Agent>} */
const hearing = {
  async "a loser that is awaited again"(_, { inbox, nap, say }) {
    const open = inbox();
    await Promise.race([open, nap()]).then(say);
    return await open;
  },
  async "a loser in another race"(run, { inbox, nap, say }) {
    const open = tagged(inbox());
    await Promise.race([open, nap()]).then(say);
    return Promise.race([open, run.sleep("night", 3_600_000)]);
  },
  "a new inbox after a loser": (_, { inbox, nap, say }) => Promise.race([inbox(), nap()]).then(say).then(inbox),
  async "a new async function after a loser"(_, { inbox, nap, say }) {
    await Promise.race([wrapped(inbox), wrapped(nap)]);
    return (await Promise.all([wrapped(inbox), say()]))[0];
  },
  "Promise.all": (_, { inbox, nap, say }) => Promise.all([inbox(), nap().then(say)]),
  "Promise.all of async functions": (_, { inbox, nap, say }) => Promise.all([wrapped(inbox), wrapped(nap).then(say)]),
  "a race with a function that is not done": (run, { inbox, nap, say }) => Promise.race([inbox(), wrapped(() => nap().then(say).then(() => run.sleep("night", 3_600_000)))]),
  async "a listener"(run, { inbox, nap, say }) {
    let heard;
    void inbox().then((inputs) => (heard = inputs));
    for (await nap().then(say); !heard; ) await quick(run);
    return heard;
  },
  async "an async listener beside a loop with another wait"(run, { inbox, nap, say }) {
    let heard;
    void wrapped(inbox).then((inputs) => (heard = inputs));
    for (await nap().then(say); !heard; ) await run.sleep("tick", 1);
    return heard;
  },
  async "an async listener beside a loop of races"(run, { inbox, say }) {
    let heard;
    void wrapped(inbox).then((inputs) => (heard = inputs));
    for (await Promise.race([quick(run)]).then(say); !heard; ) await Promise.race([quick(run)]);
    return heard;
  },
  async "an async listener beside a loop"(_, { inbox, nap, say }) {
    let heard;
    void wrapped(inbox).then((inputs) => (heard = inputs));
    for (await nap().then(say); !heard; ) await nap();
    return heard;
  },
};

/**
 * play returns whether the result has the message, and whether the run has taken it.
 * @param {Agent} agent
 * @param {boolean} moves whether another host continues before the message comes
 */
async function play(agent, moves) {
  const runId = crypto.randomUUID(), release = new AbortController();
  let offered = false;
  const log = runlog(cluster.urls, {
    leaseMs: 600_000,
    async fetch(url, init) {
      const answer = await fetch(url, init);
      if (!String(url).endsWith("/inbox")) return answer;
      const body = await answer.json();
      return Object.assign(answer, { text: async () => ((offered ||= body.inputs?.length > 0), JSON.stringify(body)) });
    },
  });
  /** @type {{ runId: string } | undefined} */
  let message;
  const send = async () => {
    message = await log.ask({ messages: [{ id: "m", role: "user", content: "No, stop" }] }, { threadId: runId, onBusy: "enqueue" });
    await until("the host has seen the message", () => offered);
  };
  const host = (/** @type {() => unknown} */ say, /** @type {AbortSignal | undefined} */ signal) => log.record((run) => agent(run, {
    inbox: () => run.inbox("inbox", { waitMs: Infinity }), nap: () => run.sleep("nap", 1), say: () => run.step("say", say),
  }), { runId, signal });
  if (moves) await (await host(() => release.abort(), release.signal)).done;
  const { status, result } = await (await host(send, undefined)).done;
  return [status, String(JSON.stringify(result)).includes("No, stop"), (await log.run(String(message?.runId)))?.takenBy === runId];
}

for (const moves of [false, true]) {
  describe(moves ? "on a later host" : "on the first host", { concurrency: true }, () => {
    for (const [name, agent] of Object.entries(deaf)) it(`a message stays queued after ${name}`, async () => assert.deepEqual(await play(agent, moves), ["completed", false, false]));
    for (const [name, agent] of Object.entries(hearing)) it(`a message reaches ${name}`, async () => assert.deepEqual(await play(agent, moves), ["completed", true, true]));
  });
}
