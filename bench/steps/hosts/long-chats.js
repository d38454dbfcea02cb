// The JavaScript hosts of long-chats.js: `node long-chats.js ADAPTER URL`. Each model replies at once, with 3.5 kB.
import { randomBytes } from "node:crypto";
import { runlog } from "../../../js/index.js";
/** @import { Agent } from "../../../js/testing.js" */

const text = () => randomBytes(1750).toString("hex");

/** @type {Record<string, () => Promise<Agent>>} */
const agents = {
  async "ai-sdk"() {
    const { simulateReadableStream, streamText } = await import("ai");
    const { MockLanguageModelV4 } = await import("ai/test");
    const { invoke } = await import("../../../js/ai-sdk.js");
    /** @returns {any[]} */
    const reply = () => [
      { type: "text-start", id: "0" },
      { type: "text-delta", id: "0", delta: text() },
      { type: "text-end", id: "0" },
      { type: "finish", finishReason: { unified: "stop", raw: "stop" }, usage: { inputTokens: {}, outputTokens: {} } },
    ];
    const doStream = async () => ({
      stream: simulateReadableStream({ chunks: reply(), initialDelayInMs: null, chunkDelayInMs: null }),
    });
    // The mock keeps its prompts, so each run gets its own.
    return (run) => invoke(run, streamText, { model: new MockLanguageModelV4({ doStream }) });
  },

  async tanstack() {
    const { chat } = await import("@tanstack/ai");
    const { invoke } = await import("../../../js/tanstack.js");
    /** @type {any} */
    const adapter = {
      kind: "text",
      name: "scripted",
      model: "script",
      /** @param {{ runId: string, threadId: string }} ids */
      async *chatStream({ runId, threadId }) {
        const messageId = crypto.randomUUID();
        yield { type: "RUN_STARTED", runId, threadId };
        yield { type: "TEXT_MESSAGE_START", messageId, role: "assistant" };
        yield { type: "TEXT_MESSAGE_CONTENT", messageId, delta: text() };
        yield { type: "TEXT_MESSAGE_END", messageId };
        yield { type: "RUN_FINISHED", runId, threadId, finishReason: "stop" };
      },
    };
    return (run) => invoke(run, chat, { adapter });
  },

  async fetch() {
    const { fetchFor, historyFor } = await import("../../../js/models.js");
    const model = async () =>
      Response.json({
        choices: [{ index: 0, message: { role: "assistant", content: text() }, finish_reason: "stop" }],
      });
    return async (run) => {
      const { messages } = await historyFor(run, "openai", { model: "m" });
      const request = { method: "POST", body: JSON.stringify({ model: "m", messages }) };
      await (await fetchFor(run, { fetch: model })("http://model.invalid/v1/chat/completions", request)).text();
    };
  },
};

const [agent, url] = process.argv.slice(2);
await runlog(url).serve(await agents[agent](), { agent, summarize: { aboveChars: 30_000, write: text } });
