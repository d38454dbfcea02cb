// A host that works on many runs with every kind of ending, and then says how many of them it still has in memory.
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { runlog } from "../index.js";
import { bindToRun, durableTool, fetchFor, historyFor } from "../models.js";
import { executionSymbol } from "../src/steps/scope.js";
import { until } from "./stage.js";

/** @typedef {import("../index.js").ServeContext} Run */

const [prefix, ...urls] = process.argv.slice(2);
const log = runlog(urls, { leaseMs: 600_000 });
const never = () => new Promise(() => {});
const fail = () => Promise.reject(new Error("down"));
const { signal: lifelong } = new AbortController();

const message = {
  role: "assistant",
  tool_calls: [{ id: "c", type: "function", function: { name: "look", arguments: "{}" } }],
};
const model = { fetch: async () => Response.json({ choices: [{ index: 0, message, finish_reason: "tool_calls" }] }) };
const look = durableTool("look", () => "seen");
/** @type {(run: Run, fetch: import("../models.js").Fetch) => Promise<unknown>} */
const ask = async (run, fetch) =>
  fetch("http://model.test/v1/chat/completions", {
    method: "POST",
    body: JSON.stringify({ model: "m", ...(await historyFor(run, "openai")) }),
  });
/** The timer stands for a connection that a step opens, and that keeps its async context. */
const openConnection = () => void setInterval(Date.now, 3_600_000);

/**
 * Gives a run to another holder.
 * @param {Run} run
 */
const takeAway = async ({ runId }) =>
  (
    await fetch(`${urls[0]}/v1/runs/${runId}/lease`, {
      method: "POST",
      body: JSON.stringify({ holder: "other", leaseMs: 600_000, steal: true, ifEpoch: 1 }),
    })
  ).text();

/**
 * The agents, each with the status at which this host leaves it.
 * @type {Record<string, [string, (run: Run) => unknown]>}
 */
const agents = {
  returns: ["completed", (run) => run.step("open", openConnection)],
  "returns events": ["completed", () => (openConnection(), [{ type: "CUSTOM", name: "n", value: 1 }].values())],
  "asks a model": [
    "completed",
    (run) => ask(run, fetchFor(run, model)).then(() => bindToRun(look, run)({}, { toolCallId: "c" })),
  ],
  "calls an unbound tool": ["failed", () => look({})],
  "leaves an inbox open": [
    "completed",
    (run) => Promise.race([run.inbox("stop", { signal: lifelong }), run.sleep("nap", 1)]),
  ],
  "races an inbox without a signal": [
    "failed",
    (run) => Promise.race([run.inbox("stop", { waitMs: 3_600_000 }), run.sleep("nap", 1)]),
  ],
  "throws at once": ["failed", fail],
  "fails in a step": [
    "failed",
    (run) => run.step("try", fail, { retry: { attempts: 2, delayMs: 1 }, timeoutMs: 3_600_000 }),
  ],
  "times out in a step": ["failed", (run) => run.step("hang", never, { timeoutMs: 1 })],
  "throws in a callback": ["failed", (run) => run.step("parse", () => (setImmediate(JSON.parse, "{"), never()))],
  "asks a question": ["waiting", async (run) => run.interrupt("ok")],
  "is cancelled": [
    "cancelled",
    (run) => run.step("hang", () => log.cancel(run.runId, { withinMs: 60_000 }).then(never)),
  ],
  "catches its cancel": [
    "cancelled",
    (run) => run.step("hang", () => log.cancel(run.runId, { withinMs: 60_000 }).then(never)).catch(never),
  ],
  "loses its lease": ["fenced", (run) => run.step("slow", () => takeAway(run))],
  sleeps: ["released", (run) => run.sleep("night", 3_600_000)],
  "waits for a child": ["released", (run) => run.call("child", {}, { agent: "nobody" })],
};

const names = Object.keys(agents);
const runs = 1000;
/** @type {Array<{ name: string, parts: WeakRef<object>[] }>} */
const seen = [];
/** @type {Set<string>} */
const unexpected = new Set();
let ended = 0;

console.error = console.warn = () => {};
void log.serve(
  (run) => {
    seen.push({
      name: run.input.name,
      parts: [run, run.input, run.signal, Reflect.get(run, executionSymbol)].map((part) => new WeakRef(part)),
    });
    return agents[run.input.name][1](run);
  },
  {
    prefix,
    signal: lifelong,
    onEnd({ threadId, status }) {
      const name = names[Number(threadId.slice(prefix.length)) % names.length];
      if (status !== agents[name][0]) unexpected.add(`${name}: ${status}`);
      ended++;
    },
  },
);
for (let n = 0; n < runs; n++)
  await log.ask(
    { name: names[n % names.length], messages: [{ id: "q", role: "user", content: "Hello" }] },
    { threadId: prefix + n, keepWaiting: true }, // otherwise a child without a host is lost after a minute
  );
await until("all runs have ended", () => ended === runs);

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc");
const held = () => seen.filter(({ parts }) => parts.some((part) => part.deref())).map(({ name }) => name);
await until("no run is held", () => (collect(), held().length === 0)).catch(() => {}); // the report names them
console.log(JSON.stringify({ runs: seen.length, unexpected: [...unexpected], held: held() }));
process.exit();
