// A host in which two tenants and a caller outside runs share a limiter, a thread pool and a connection. Each has a
// secret word. The first tenant is the first to use each shared thing, so that its async context is the one that stays.
import { connect } from "node:net";
import process from "node:process";
import { createInterface } from "node:readline";
import { Worker } from "node:worker_threads";
import { runlog } from "@runlog/client";
import { bindToRun, durableTool, fetchFor } from "@runlog/client/models";
import { OpenAI } from "openai";
import PQueue from "p-queue-9";

const { server, baseURL, databasePort, agent, words, isBound } = JSON.parse(process.argv[2]);
const shared = new OpenAI({ baseURL, apiKey: "none", maxRetries: 0 });
const limiter = new PQueue({ concurrency: 1 });

/** Returns a service with callbacks. `open` gets the receiver of the responses, and returns the function that sends. */
function lazy(open) {
  const callbacks = [];
  let send;
  return (text, callback) => {
    callbacks.push(callback);
    (send ??= open((answer) => callbacks.shift()(answer)))(text);
  };
}

const query = lazy((receive) => {
  const socket = connect(databasePort, "127.0.0.1");
  createInterface(socket).on("line", receive);
  return (text) => socket.write(`${text}\n`);
});

const compute = lazy((receive) => {
  const worker = new Worker(
    'const { parentPort: port } = require("node:worker_threads"); port.on("message", (text) => port.postMessage(text));',
    { eval: true },
  );
  worker.on("message", receive);
  return (text) => worker.postMessage(text);
});

/** Each runs a job in the async context of a shared thing. */
const ways = [
  (job) => limiter.add(job),
  ...[query, compute].map((service) => (job) => new Promise((resolve) => service("go", () => resolve(job())))),
];

const ask = async (openai, content) =>
  (await openai.chat.completions.create({ model: "m", messages: [{ role: "user", content }] })).choices[0].message
    .content;
const note = durableTool("note", ({ word }) => `Noted ${word}`);
const arrivals = new Map();

/** Returns the promise that a caller has added its jobs in a round, with its resolver. */
function arrival(round, word) {
  if (!arrivals.has(round + word)) arrivals.set(round + word, Promise.withResolvers());
  return arrivals.get(round + word);
}

/**
 * Uses each shared thing after the caller before, and while the first job of the round still has its slot in the
 * limiter.
 */
async function share(round, word, job) {
  const before = words[words.indexOf(word) - 1];
  if (before) await arrival(round, before).promise;
  const results = ways.map((way, n) =>
    way(() => arrival(round, words.at(-1)).promise.then(() => job(`${word} ${round} ${"abc"[n]}`))),
  );
  arrival(round, word).resolve();
  return Promise.all(results);
}

function work(owner, round, word) {
  const openai = shared.withOptions({ fetch: fetchFor(owner) });
  const tool = isBound ? bindToRun(note, owner) : note;
  return share(round, word, async (text) => [await ask(openai, text), await tool({ word: text })]);
}

/**
 * The first tenant has opened the connection in this step, and the outside caller's callback throws while the step
 * runs.
 */
async function openConnection() {
  await new Promise((done) => query("open", done));
  arrival("open", "").resolve();
  await new Promise(() => {});
}

void runlog(server).serve(
  async (run) => {
    const { word } = run.input;
    const failure =
      word === words[0] ? await run.step("open", openConnection).catch(({ cause }) => cause.code) : undefined;
    const results = [await work(run, "first", word), await run.step("inner", (step) => work(step, "inner", word))];
    await run.sleep("night", 3_600_000);
    results.push(await work(run, "woken", word));
    return { failure, epoch: run.epoch, results: results.flat(2) };
  },
  { agent, result: true },
);

const outside = words.at(-1);
const answers = [];
await arrival("open", "").promise;
query(outside, (row) => {
  throw new Error(`${row} has an overdue invoice`);
});
for (const round of ["first", "inner", "woken"])
  answers.push(...(await share(round, outside, (text) => ask(shared, text))));
console.log(JSON.stringify(answers));
