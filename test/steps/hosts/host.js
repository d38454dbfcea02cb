// The JavaScript host. ../processes.js describes its messages.
//
//     node host.js SERVER...
import { createInterface } from "node:readline";
import { defineAgent, runlog } from "../../../js/index.js";
import { Interpreter } from "./interpreter.js";
import { answer, ask, tell } from "./suite.js";

const nodes = process.argv.slice(2);
/** @type {Map<number, AbortController>} */
const releases = new Map();
/**
 * By their option maxTakeovers.
 * @type {Record<number, import("../../../js/index.js").Runlog>}
 */
const clients = {};
/**
 * The clients that serve, by their jobs.
 * @type {Map<number, import("../../../js/index.js").Runlog>}
 */
const servers = new Map();

/** @param {import("../processes.js").Assignment & { job: number }} assignment */
async function record({ job, runId, program, leaseMs, maxTakeovers }) {
  const release = new AbortController();
  releases.set(job, release);
  const log = (clients[maxTakeovers] ??= runlog(nodes, { maxTakeovers }));
  const recording = await log.record(
    (run) => {
      tell(job, "called", { epoch: run.epoch });
      return new Interpreter(job, run).perform(program);
    },
    { runId, leaseMs, waitMs: 60_000, signal: release.signal },
  );
  const { status, error } = await recording.done;
  tell(job, "done", { status, error: error && String(error) });
}

/** @type {(job: number) => import("../../../js/index.js").Summarize["write"]} */
const summaryOf = (job) => async (messages, step) => {
  tell(job, "history", { messages });
  const word = await ask(job, "began", { label: "summary" }, step.signal);
  step.text(word);
  step.usage({ inputTokens: 7 });
  const verdict = await ask(job, "gate", { label: "summary" }, step.signal);
  if (verdict === "fail") throw new Error(word);
  return verdict === "empty" ? " " : word;
};

/** @param {{ job: number, serve: import("../processes.js").Service }} service */
async function serve({ job, serve: { leaseMs, maxTakeovers, version = "", declared, summarize, ...options } }) {
  const log = runlog(nodes, { leaseMs, maxTakeovers });
  servers.set(job, log);
  const agent = /** @type {string | undefined} */ (declared ? defineAgent(String(options.agent)) : options.agent);
  await log.serve(
    async (run) => {
      const { job: claimed, program, versions } = run.input.forwardedProps;
      tell(claimed, "called", { epoch: run.epoch, callerStatus: run.callerStatus });
      const interpreter = new Interpreter(claimed, run);
      await interpreter.perform(versions?.[version] ?? program);
      return interpreter.result;
    },
    {
      ...options,
      agent,
      summarize: summarize && { ...summarize, write: summaryOf(job) },
      onEnd: ({ status, error }) => status === "released" && error && console.error(error),
    },
  );
  tell(job, "done", { status: "served" });
}

/** @param {{ job: number, drain: { withinMs: number } }} message */
function drain({ job, drain: options }) {
  void servers.get(job)?.drain(options);
  tell(job, "draining", {});
}

for await (const line of createInterface(process.stdin)) {
  const message = JSON.parse(line);
  if (message.program) void record(message);
  else if (message.serve) void serve(message);
  else if (message.drain) drain(message);
  else if (message.release) releases.get(message.job)?.abort();
  else answer(message);
}
process.exit();
