// The agent of go-host in JavaScript; see go.test.js.
//
//     node js-host.js RUN HANG SERVER...
//
// It prints a line for each step that begins, and hangs in the step that HANG names. SIGTERM releases the run.
import { randomUUID } from "node:crypto";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { runlog } from "@runlog/client";

const [runId, hang, ...urls] = process.argv.slice(2);

/**
 * work is the beginning of each step. It returns a word that no other attempt has.
 * @param {import("@runlog/client").Step} step
 * @param {string} name
 */
async function work(step, name) {
  const word = `${name}-é😀-${randomUUID()}`;
  if (name === "plan" || name === "answer") {
    step.reasoning(word);
    step.text(word);
  }
  console.log(JSON.stringify({ name, key: step.key, attempt: step.attempt, word }));
  if (name === hang) await sleep(600_000, undefined, { signal: step.signal }).catch(() => {}); // without a timer, Node would exit
  step.signal.throwIfAborted();
  return word;
}

const stop = new AbortController();
process.once("SIGTERM", () => stop.abort());
const run = await runlog(urls, { leaseMs: 2000, maxTakeovers: 1 }).record(async ({ step, tool, interrupt }) => {
  const seen = [
    await step("model", async (s) => {
      for (const id of ["a/#%", "b", "c", "d"]) s.toolCall(id, "f", { id });
      const word = await work(s, "plan");
      interrupt("ok", { message: word });
      return word;
    }),
    await tool("a/#%", (s) => work(s, "text")),
    ...Object(await tool("b", async (s) => ({ words: [await step("model", (inner) => work(inner, "inner")), await work(s, "outer")] }))).words,
    await tool("c", async (s) => Promise.reject(new Error(await work(s, "failing")))).catch((error) => error.message),
    await tool("d", (s) => work(s, "once"), { repeat: false }),
  ];
  await step("model", (s) => {
    s.emit({ type: "STATE_SNAPSHOT", snapshot: seen });
    return work(s, "answer");
  });
}, { runId, waitMs: 60_000, signal: stop.signal });
const { status, error } = await run.done;
if (status !== "waiting" && status !== "released") throw error;
