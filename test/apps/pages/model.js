// One scripted model for all libraries. It numbers its replies, so it never repeats itself, and says the same in both
// plays.
import { jsonSchema, tool } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { Gate } from "../life/gate.js";

/**
 * @typedef {"replies" | "calls a tool" | "calls the frontend" | "pauses" | "is silent" | "fails" | "breaks off"}
 *   Behaviour
 */

/** The tool that only the frontend can run, and its result. */
export const frontendTool = { name: "chooseSeat", description: "Asks for a seat" };
export const seat = "4A";

/** What a model picker would send. */
export const settings = { modelId: "small" };

export class Model {
  /**
   * Each request, with one line for each message.
   * @type {string[][]}
   */
  requests = [];
  /**
   * Of the next call.
   * @type {Behaviour}
   */
  behaviour = "replies";
  /** Holds a reply that pauses, is silent, or will break off. */
  gate = new Gate();

  /**
   * Yields the texts of a reply, or its tool call.
   * @param {string[]} request
   * @param {AbortSignal} [signal]
   * @returns {AsyncGenerator<{ text: string, callId?: undefined, name?: undefined } | { callId: string, name: string,
   *   text?: undefined }>}
   */
  async *reply(request, signal) {
    const number = this.requests.push(request);
    const { behaviour } = this;
    this.behaviour = "replies";
    if (behaviour === "fails") throw new Error("the model is down");
    if (behaviour === "calls a tool") return yield { callId: `call-${number}`, name: "look" };
    if (behaviour === "calls the frontend") return yield { callId: `call-${number}`, name: frontendTool.name };
    if (behaviour !== "is silent") yield { text: `<${behaviour} ${number}>` };
    if (behaviour !== "replies") await this.gate.pass(signal);
    if (behaviour === "breaks off") throw new Error("the model has broken off");
    yield { text: `<end ${number}>` };
  }

  /** Returns the model and the tools for `streamText`. */
  forAiSdk() {
    const model = new MockLanguageModelV4({
      doStream: async ({ prompt, abortSignal }) => ({ stream: streamOf(this.#parts(prompt, abortSignal)) }),
    });
    const inputSchema = jsonSchema({ type: "object" });
    return {
      model,
      tools: { look: tool({ inputSchema, execute: () => "found" }), [frontendTool.name]: { inputSchema } },
    };
  }

  /**
   * @param {any[]} prompt
   * @param {AbortSignal} [signal]
   * @returns {AsyncGenerator<object, void, void>}
   */
  async *#parts(prompt, signal) {
    let hasText = false;
    try {
      for await (const { text, callId, name } of this.reply(
        prompt.map(({ role, content }) => `${role}: ${JSON.stringify(content)}`),
        signal,
      )) {
        if (text && !hasText) yield { type: "text-start", id: "0" };
        hasText = text !== undefined;
        yield text
          ? { type: "text-delta", id: "0", delta: text }
          : { type: "tool-call", toolCallId: callId, toolName: name, input: "{}" };
      }
    } catch (error) {
      signal?.throwIfAborted();
      return yield { type: "error", error };
    }
    if (hasText) yield { type: "text-end", id: "0" };
    yield {
      type: "finish",
      finishReason: { unified: hasText ? "stop" : "tool-calls" },
      usage: { inputTokens: {}, outputTokens: {} },
    };
  }

  /**
   * Yields a reply as AG-UI events, without those of the run.
   * @param {any[]} messages
   * @param {AbortSignal} [signal]
   * @returns {AsyncGenerator<any>}
   */
  async *events(messages, signal) {
    const callsOf = (/** @type {any[]} */ calls = []) =>
      calls.map(({ id, function: { name, arguments: args } }) => `${id} ${name}${args}`);
    const request = messages.map(
      ({ role, content, toolCalls, toolCallId }) =>
        `${role}: ${[content || [], callsOf(toolCalls), toolCallId ?? []].flat().join(" ")}`,
    );
    const messageId = crypto.randomUUID();
    let hasText = false;
    for await (const { text, callId: toolCallId, name } of this.reply(request, signal)) {
      if (toolCallId) {
        yield { type: "TOOL_CALL_START", toolCallId, toolCallName: name, parentMessageId: messageId };
        yield { type: "TOOL_CALL_ARGS", toolCallId, delta: "{}" };
        return yield { type: "TOOL_CALL_END", toolCallId };
      }
      if (!hasText) yield { type: "TEXT_MESSAGE_START", messageId, role: "assistant" };
      hasText = true;
      yield { type: "TEXT_MESSAGE_CONTENT", messageId, delta: text };
    }
    yield { type: "TEXT_MESSAGE_END", messageId };
  }
}

/** @type {(items: AsyncIterable<unknown>) => ReadableStream} */
export const streamOf = (items) => /** @type {any} */ (ReadableStream).from(items);
