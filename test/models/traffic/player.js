// A host that sends recorded requests through the durable fetch. Its arguments are a node and the folder of the
// package. It reads one job in each line, and writes its result. player.py does the same in Python.
import process from "node:process";
import { createInterface } from "node:readline";
import { lineOf } from "./lines.js";

const [url, folder] = process.argv.slice(2);
const [{ runlog }, models, { crashTest }] = await Promise.all(
  ["index", "models", "testing"].map((name) => import(`${folder}/${name}.js`)),
);
const log = runlog(url, { leaseMs: 120_000 });

async function send(run, { path, request, status, contentType, body, inStep }, requests) {
  const ask = async (owner) => {
    const options = {
      fetch: async () => (
        requests.push(path),
        new Response(body, { status, headers: { "content-type": contentType } })
      ),
      retry: { attempts: 2, delayMs: 1 },
    };
    const fetch = models.fetchFor(owner, options);
    const response = await fetch(
      `http://provider.invalid${path}`,
      request && { method: "POST", body: JSON.stringify(request) },
    );
    return { status: response.status, body: await response.text() };
  };
  return inStep ? run.step("outer", ask) : ask(run);
}

async function sendAll(run, exchanges, requests) {
  const replies = [];
  for (const exchange of exchanges) replies.push(await send(run, exchange, requests));
  return replies;
}

async function work({ task, exchanges, api, model, runId, threadId, input }) {
  if (task === "crash") return crashTest(() => (run) => sendAll(run, exchanges, []).then(() => {}));
  const result = { requests: [] };
  const release = new AbortController();
  const { done } = await log.record(
    async (run) => {
      if (task === "history") return void (result.history = await models.historyFor(run, api, { model }));
      result.replies = await sendAll(run, exchanges, result.requests);
      if (task === "begin") await new Promise(() => release.abort());
      return "played"; // without a result, a failed last reply would fail the run
    },
    { runId, threadId, input, waitMs: 60_000, signal: release.signal },
  );
  const { status, error } = await done;
  if (status !== (task === "begin" ? "released" : "completed")) throw error ?? new Error(status);
  return result;
}

for await (const line of createInterface({ input: process.stdin })) {
  const job = JSON.parse(line);
  void work(job)
    .catch((error) => ({ error: error.stack }))
    .then((result) => process.stdout.write(lineOf({ number: job.number, ...result })));
}
process.exit();
