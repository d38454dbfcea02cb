// The host for the chats of growth.js: `node chat.js PACKAGE URL`. Its model responds with random phrases from the
// manual.
import { randomInt } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

/** @type {typeof import("../../../js/index.js")} */
const { runlog } = await import(process.argv[2]);
/** @type {typeof import("../../../js/models.js")} */
const { fetchFor, historyFor } = await import(join(process.argv[2], "../models.js"));

const tokens =
  readFileSync(join(import.meta.dirname, "../../../docs/reference/steps.md"), "utf8").match(/\s?\w{1,6}|\S/gu) ?? [];

/**
 * @param {object} delta
 * @param {string | null} reason
 */
const frame = (delta, reason = null) =>
  `data: ${JSON.stringify({ choices: [{ index: 0, delta, finish_reason: reason }] })}\n\n`;

/**
 * Yields a reply of Chat Completions with 300 tokens.
 * @param {number} tokenMs
 */
async function* answer(tokenMs) {
  yield Buffer.from(frame({ role: "assistant" }));
  for (let phrase = 0; phrase < 60; phrase++) {
    const at = randomInt(tokens.length - 5);
    for (const content of tokens.slice(at, at + 5)) {
      if (tokenMs) await sleep(tokenMs);
      yield Buffer.from(frame({ content }));
    }
  }
  yield Buffer.from(`${frame({}, "stop")}data: [DONE]\n\n`);
}

await runlog(process.argv[3]).serve(
  async (run) => {
    const { messages } = await historyFor(run, "openai", { model: "m" });
    const model = async () =>
      new Response(/** @type {any} */ (answer(Number(run.input.tokenMs))), {
        headers: { "content-type": "text/event-stream" },
      });
    const body = JSON.stringify({ model: "m", stream: true, messages });
    const response = await fetchFor(run, { fetch: model })("http://model.invalid/v1/chat/completions", {
      method: "POST",
      body,
    });
    await response.text();
  },
  { agent: "chat", concurrency: 200 },
);
