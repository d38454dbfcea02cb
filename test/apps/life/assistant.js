// The model and the tools of one chat. All text consists of words such as <answer 7>, and no word is said twice.
import assert from "node:assert/strict";
import { jsonSchema, tool } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { Gate } from "./gate.js";

const contextWords = 20;
const usage = { inputTokens: { total: 1 }, outputTokens: { total: 1 } };
const inputSchema = jsonSchema({ type: "object" });
const silence = { role: "assistant", content: "[The assistant said nothing here.]" };

/**
 * Reads messages of the frontend, the model or runlog.
 * @param {any[]} messages
 * @returns {string[]}
 */
export const wordsOf = (messages) =>
  JSON.stringify(messages.map(({ parts, content }) => parts ?? content)).match(/<\w+ \d+>/g) ?? [];

/**
 * Rejects what a strict provider rejects.
 * @param {any[]} prompt
 */
function checkPrompt(prompt) {
  assert.ok(wordsOf(prompt).length <= contextWords, "the context is full");
  assert.match(prompt.map(({ role }) => role[0]).join(""), /^s?u(a[ut])*$/, "roles must alternate");
  const idsOf = (/** @type {number} */ at, /** @type {string} */ type) =>
    [prompt[at]?.content]
      .flat()
      .filter((part) => part?.type === type)
      .map((part) => part.toolCallId);
  for (const [at, { content }] of prompt.entries()) {
    assert.ok(content.length > 0, "a message is empty");
    assert.deepEqual(idsOf(at + 1, "tool-result"), idsOf(at, "tool-call"), "each call needs its result");
    assert.ok(idsOf(at, "tool-call").length === 0 || content[0].type === "reasoning", "each call needs its reasoning");
  }
}

/** Does what the user message names: <search 1> calls that tool, <fail 2> fails, and <chat 3> only gets a reply. */
export class Assistant {
  /** The model waits here in the middle of each text. */
  gate = new Gate();
  /**
   * The words of the newest prompt. A summary counts as the words that it replaces.
   * @type {string[]}
   */
  heard = [];
  /**
   * The reasons for which prompts were rejected.
   * @type {string[]}
   */
  rejections = [];
  /**
   * The id of a call for each time that a tool has run.
   * @type {string[]}
   */
  executed = [];
  /** @type {Map<string, string[]>} */
  #summaries = new Map();
  #count = 0;

  word = (/** @type {string} */ kind) => `<${kind} ${++this.#count}>`;
  #expand = (/** @type {any[]} */ messages) => wordsOf(messages).flatMap((word) => this.#summaries.get(word) ?? word);

  execute = (/** @type {unknown} */ _, /** @type {{ toolCallId: string }} */ { toolCallId }) => {
    this.executed.push(toolCallId);
    return this.word("result");
  };

  tools = {
    search: tool({ inputSchema, execute: this.execute }),
    pay: tool({ inputSchema, execute: this.execute, needsApproval: true }),
    locate: { inputSchema }, // the frontend runs it
  };

  summarize = {
    aboveChars: 150,
    keepChars: 70,
    write: (/** @type {any[]} */ messages) => {
      const word = this.word("summary");
      this.#summaries.set(word, this.#expand(messages));
      return word;
    },
  };

  /**
   * The hook for strict models from docs/reference/adapters.md.
   * @param {{ messages: any[] }} step
   */
  prepareStep = ({ messages }) => ({
    messages: messages.flatMap((one, at) =>
      one.role === "user" && ["user", "tool"].includes(messages[at - 1]?.role) ? [silence, one] : [one],
    ),
  });

  /** The old route has no summaries, so its model takes any prompt. */
  lenientModel = new MockLanguageModelV4({
    doStream: async ({ prompt, abortSignal }) => ({
      stream: /** @type {any} */ (ReadableStream).from(this.#answer(prompt, abortSignal)),
    }),
  });

  strictModel = new MockLanguageModelV4({
    doStream: async (call) => {
      this.heard = this.#expand(call.prompt);
      try {
        checkPrompt(call.prompt);
      } catch (error) {
        this.rejections.push(`${error}: ${JSON.stringify(call.prompt)}`);
        throw error;
      }
      return this.lenientModel.doStream(call);
    },
  });

  /**
   * @param {any[]} prompt
   * @param {AbortSignal} [signal]
   */
  async *#answer(prompt, signal) {
    const wish = wordsOf(prompt.slice(-1)).at(-1)?.match(/\w+/)?.[0] ?? "";
    if (wish in this.tools) {
      yield { type: "reasoning-start", id: "0" };
      yield { type: "reasoning-delta", id: "0", delta: crypto.randomUUID().padEnd(6000, " hm") };
      yield { type: "reasoning-end", id: "0" };
      yield { type: "tool-call", toolCallId: crypto.randomUUID(), toolName: wish, input: "{}" };
      yield { type: "finish", finishReason: { unified: "tool-calls" }, usage };
      return;
    }
    yield { type: "text-start", id: "0" };
    yield { type: "text-delta", id: "0", delta: this.word(wish === "fail" ? "failed" : "answer") };
    await this.gate.pass(signal);
    if (wish === "fail") throw new Error("the model is overloaded");
    yield { type: "text-delta", id: "0", delta: this.word("end") };
    yield { type: "text-end", id: "0" };
    yield { type: "finish", finishReason: { unified: "stop" }, usage };
  }
}
