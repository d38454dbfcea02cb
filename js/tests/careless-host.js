// A host whose agents leave errors unhandled. node:test has its own listeners for those, so this needs a process of its
// own.
import { closeSync } from "node:fs";
import { runlog } from "../index.js";
import { gate, options } from "./gate.js";

const never = () => new Promise(() => {});
const throwSoon = () =>
  void setImmediate(() => {
    throw new RangeError("from a callback");
  });

/** @type {Record<string, (run: import("../index.js").ServeContext) => unknown>} */
const agents = {
  async "awaits waits late"(run) {
    const order = () =>
      run.inbox("go", { waitMs: Infinity, signal: run.signal }).catch(() => Promise.reject(new Error("no order")));
    const first = order();
    const second = order();
    await first;
    await second;
  },
  async "awaits failures late"(run) {
    const thrown = (async () => JSON.parse("{"))();
    const failed = (async () => run.step("fails", () => Promise.reject(new Error("busy"))))();
    await run.sleep("meanwhile", 50);
    return (await Promise.allSettled([failed, thrown])).map(({ status }) => status);
  },
  "crashes in a step": (run) => run.step("parse", () => (throwSoon(), never())).catch((error) => error.cause.code),
  "crashes outside steps": (run) =>
    run
      .step("first", () => 1)
      .then(throwSoon)
      .then(never),
  "calls a step after its end": (run) =>
    run.step("first", () => {}).then(() => void setTimeout(() => run.step("late", () => 1), 200)),
  "rejects after its release": (run) => {
    for (const name of ["own", "foreign"])
      void run
        .sleep(name, 3_600_000)
        .catch((error) => Promise.reject(name === "own" ? error : new Error("from a cleanup")));
    return never();
  },
};

process.on("disconnect", () => process.exit());
process.on("message", (how) => {
  if (how === "listen")
    return process.on("unhandledRejection", (error) => gate("heard", String(error))) && gate("listens");
  closeSync(2); // the report of the crash would look like a failed test
  return how === "throw" ? throwSoon() : Promise.reject(new Error("not from an agent"));
});
console.error = () => {};
if (options.client?.globalHooks === false) process.on("uncaughtExceptionMonitor", () => closeSync(2));
await runlog(options.urls, options.client).serve((run) => agents[run.input.name](run), {
  prefix: options.prefix,
  onEnd: async ({ threadId, status, result, error }) => {
    await gate(threadId, [status, result ?? /** @type {any} */ (error)?.message ?? null]);
    throw new Error("onEnd fails, too");
  },
});
