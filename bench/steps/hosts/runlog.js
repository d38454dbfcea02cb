// The JavaScript host: `node runlog.js URL…`. It runs the agent of agent.js, or a chat of chats.js.
import { setTimeout as sleep } from "node:timers/promises";
import { runlog } from "../../../js/index.js";
import { agent, now } from "./agent.js";

/** @typedef {{ firstAt: number, everyMs: number, tokens: number }} Chat */

/**
 * Writes tokens whose text is the time at which they are due.
 * @param {import("../../../js/index.js").Step} step
 * @param {Chat} chat
 */
async function talk(step, { firstAt, everyMs, tokens }) {
  for (let token = 0; token < tokens; token++) {
    const due = firstAt + token * everyMs;
    const early = Math.ceil(due - now());
    if (early > 0) await sleep(early);
    step.text(`${Math.round(due)} `);
  }
}

await runlog(process.argv.slice(2)).serve(
  (run) => {
    const { chat, steps } = run.input;
    return chat
      ? run.step("model", (step) => talk(step, /** @type {Chat} */ (chat)))
      : agent({ steps: Number(steps) }, (name, fn) => run.step(name, fn));
  },
  { result: true, concurrency: 10_000 },
);
