// The round trips between nodes that requests take: `node trips.js [MS]`. The script trips starts it.
// Only the connections between the nodes are delayed. A figure is the median time, divided by that of one round trip.
import { setTimeout as sleep } from "node:timers/promises";
import { simulateReadableStream, streamText } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { chatResponse, invoke } from "../../js/ai-sdk.js";
import { runlog } from "../../js/index.js";
import { delayed } from "./delay.js";
import { Lab, freePort, request, whenReady } from "./lab.js";
import { quantile } from "./load.js";

/** @typedef {import("../../js/index.js").Runlog} Runlog */

const tripMs = Number(process.argv[2] ?? 200);
const rounds = 7;
if (!(tripMs >= 20 && tripMs <= 500)) throw new Error("a round trip must take 20 to 500 ms");

/**
 * Starts three nodes, and returns the URLs of the leader and of a follower.
 * @param {Lab} lab
 */
async function startCluster(lab) {
  const nodes = await Promise.all(
    ["n1", "n2", "n3"].map(async (id) => {
      const port = freePort();
      return {
        id,
        raft: `127.0.0.1:${port}`,
        advertised: `127.0.0.1:${await delayed(port, tripMs)}`,
        http: `127.0.0.1:${freePort()}`,
      };
    }),
  );
  const members = nodes.map(({ id, advertised, http }) => `${id}=${advertised}@${http}`).join(",");
  // They grow with the delay.
  const timeouts = ["--heartbeat-timeout=5s", "--election-timeout=5s", "--commit-timeout=3s"];
  for (const { id, raft, advertised, http } of nodes) {
    const addresses = ["--raft", raft, "--advertise-raft", advertised, "--http", http];
    lab.start(String(process.env.RUNLOG_BINARY), [
      "serve",
      "--id",
      id,
      "--data",
      id,
      "--bootstrap",
      members,
      ...addresses,
      ...timeouts,
    ]);
  }
  for (const { http } of nodes) await whenReady(() => request(`http://${http}/readyz`));
  const { leader } = /** @type {{ leader: string }} */ (
    await (await request(`http://${nodes[0].http}/v1/cluster`)).json()
  );
  const first = nodes.findIndex(({ id }) => id === leader);
  return [first, (first + 1) % nodes.length].map((i) => `http://${nodes[i].http}`);
}

/**
 * @param {() => Promise<unknown>} work
 * @param {() => number} end the moment at which the measured part of the work has ended
 */
async function tripsOf(work, end = () => performance.now()) {
  const trips = [];
  await work(); // it opens the connections
  while (trips.length < rounds) {
    await sleep(4 * tripMs); // the messages of the last round have arrived
    const began = performance.now();
    await work();
    trips.push((end() - began) / tripMs);
  }
  return quantile(trips, 0.5);
}

/**
 * Starts a run, and returns its URL.
 * @param {string} url
 */
async function startRun(url) {
  const run = `${url}/v1/runs/${crypto.randomUUID()}`;
  await request(`${run}/events`, { type: "RUN_STARTED" });
  return run;
}

/** @param {string} url */
async function append(url) {
  const run = await startRun(url);
  return tripsOf(() => request(`${run}/events`, { type: "TEXT_MESSAGE_CHUNK", messageId: "m", delta: "a" }));
}

/** @param {string} url */
async function read(url) {
  const run = await startRun(url);
  return tripsOf(() => request(`${run}?consistency=linearizable`));
}

/**
 * @param {string} _url
 * @param {Runlog} log
 */
async function step(_url, log) {
  let trips = NaN;
  const { done } = await log.record(async (run) => {
    trips = await tripsOf(() => run.step("step", () => 1));
  });
  await done;
  return trips;
}

/**
 * The route and the host of docs/howto/your-app.md. The minimum is one read, the creation of the run, and its claim.
 * @param {string} _url
 * @param {Runlog} log
 */
async function chat(_url, log) {
  const id = crypto.randomUUID();
  let calledAt = NaN;
  const model = new MockLanguageModelV4({
    async doStream() {
      calledAt = performance.now();
      const usage = {
        inputTokens: { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0 },
        outputTokens: { total: 1, text: 1, reasoning: 0 },
      };
      const chunks = /** @type {const} */ ([
        { type: "text-start", id: "0" },
        { type: "text-delta", id: "0", delta: `It is ${calledAt}.` },
        { type: "text-end", id: "0" },
        { type: "finish", finishReason: { unified: "stop", raw: "stop" }, usage },
      ]);
      return { stream: simulateReadableStream({ chunks: [...chunks] }) };
    },
  });
  void log.serve(
    async (run) => {
      await run.defer("save", {}, { agent: "save", on: ["completed", "waiting", "cancelled"] });
      await invoke(run, streamText, { model });
    },
    { agent: id },
  );
  const turn = async () => {
    calledAt = NaN;
    const response = await chatResponse(
      log,
      { id, message: { id: crypto.randomUUID(), role: "user", parts: [{ type: "text", text: "Hi" }] } },
      { agent: id },
    );
    await response.text();
  };
  return tripsOf(turn, () => calledAt);
}

const rows = [
  { title: "an append", measure: append, least: [1, 2] },
  { title: "a step", measure: step, least: [1, 2] },
  { title: "a linearizable read", measure: read, least: [1, 1] },
  { title: "from a chat's route to its model", measure: chat, least: [3, 4] },
];

const lab = new Lab("trips");
const urls = await startCluster(lab);
console.log("| | through the leader | minimum | through a follower | minimum |\n|---|---|---|---|---|");
for (const { title, measure, least } of rows) {
  const cells = [];
  for (const [i, url] of urls.entries()) {
    const log = runlog(url, { leaseMs: 600_000 });
    cells.push((await measure(url, log)).toFixed(1), least[i]);
    await log.close();
  }
  console.log(`| ${title} | ${cells.join(" | ")} |`);
}
await lab.close();
