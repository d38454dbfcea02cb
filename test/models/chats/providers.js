// Scripted models with their own count of tokens and bytes, and the rules of their providers for earlier reasoning.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { tokensOfFile } from "./draw.js";

export const limits = { tokens: 150_000, bytes: 32_000_000 };

export const digest = (value) => createHash("sha256").update(JSON.stringify(value)).digest("base64");

function tokensOf(value) {
  if (typeof value === "string") return tokensOfFile(value) ?? value.length / 4;
  return Object.values(value ?? {}).reduce((sum, inner) => sum + tokensOf(inner), 0);
}

/** Returns the part of the model's limits that a request takes. */
export const fillOf = (request) =>
  Math.max(tokensOf(request) / limits.tokens, JSON.stringify(request).length / limits.bytes);

const optional = (condition, ...items) => (condition ? items : []);

/** Anthropic signs thinking together with the texts before it. */
const signatureAfter = (messages) =>
  digest(messages.flatMap(({ content }) => content).flatMap(({ text }) => text ?? []));

/**
 * `check` throws if the provider rejects a prompt, and `answer` returns the body of a response. `added` returns what a
 * program adds to its prompt for that body, and `result` what it adds for the result of a call.
 */
export const providers = {
  openai: {
    // as DeepSeek
    path: "/v1/chat/completions",
    list: "messages",
    check(messages) {
      for (const message of messages)
        assert.ok(message.role !== "assistant" || "reasoning_content" in message, "an answer lacks reasoning_content");
    },
    answer({ id, thought, text, calls }) {
      const tool_calls = calls
        ? [{ id: `call_${id}`, type: "function", function: { name: "read", arguments: "{}" } }]
        : undefined;
      return {
        choices: [
          {
            message: { role: "assistant", content: text, reasoning_content: thought, tool_calls },
            finish_reason: calls ? "tool_calls" : "stop",
          },
        ],
      };
    },
    added: ({ choices }) => [choices[0].message],
    result: (tool_call_id, content) => ({ role: "tool", tool_call_id, content }),
  },

  responses: {
    path: "/v1/responses",
    list: "input",
    check(input) {
      const ids = input.flatMap(({ id }) => id ?? []);
      for (const id of ids) assert.ok(ids.includes(id.replace(/^[a-z]+/, "rs")), `${id} lacks its reasoning`);
    },
    answer: ({ id, thought, text, calls, searches }) => ({
      id: `resp_${id}`,
      object: "response",
      created_at: 1,
      model: "gpt-5",
      status: "completed",
      usage: { input_tokens: 1, output_tokens: 1 },
      output: [
        {
          type: "reasoning",
          id: `rs_${id}`,
          summary: [{ type: "summary_text", text: thought }],
          encrypted_content: `gAAAAA${id}`,
        },
        ...optional(searches, {
          type: "web_search_call",
          id: `ws_${id}`,
          status: "completed",
          action: { type: "search", query: id },
        }),
        {
          type: "message",
          id: `msg_${id}`,
          role: "assistant",
          status: "completed",
          content: [{ type: "output_text", text, annotations: [] }],
        },
        ...optional(calls, {
          type: "function_call",
          id: `fc_${id}`,
          call_id: `call_${id}`,
          name: "read",
          arguments: "{}",
          status: "completed",
        }),
      ],
    }),
    added: ({ output }) => output,
    result: (call_id, output) => ({ type: "function_call_output", call_id, output }),
  },

  anthropic: {
    path: "/v1/messages",
    list: "messages",
    check(messages) {
      for (const [at, { content }] of messages.entries()) {
        for (const { signature } of content)
          assert.ok(!signature || signature === signatureAfter(messages.slice(0, at)), "a signature is invalid");
      }
    },
    answer: ({ id, thought, text, calls, searches }, messages) => ({
      id: `msg_${id}`,
      type: "message",
      role: "assistant",
      stop_reason: calls ? "tool_use" : "end_turn",
      content: [
        { type: "thinking", thinking: thought, signature: signatureAfter(messages) },
        ...optional(
          searches,
          { type: "server_tool_use", id: `srvtoolu_${id}`, name: "web_search", input: {} },
          { type: "web_search_tool_result", tool_use_id: `srvtoolu_${id}`, content: [] },
        ),
        { type: "text", text },
        ...optional(calls, { type: "tool_use", id: `call_${id}`, name: "read", input: {} }),
      ],
    }),
    added: ({ role, content }) => [{ role, content }],
    result: (tool_use_id, content) => ({ role: "user", content: [{ type: "tool_result", tool_use_id, content }] }),
  },

  gemini: {
    path: "/v1beta/models/m:generateContent",
    list: "contents",
    check(contents) {
      for (const part of contents.flatMap(({ parts }) => parts))
        assert.ok(!part.functionCall || part.thoughtSignature, "a call lacks its signature");
    },
    answer({ id, thought, text, calls }) {
      const parts = [
        { text: thought, thought: true },
        { text },
        ...optional(calls, { functionCall: { id: `call_${id}`, name: "read", args: {} }, thoughtSignature: btoa(id) }),
      ];
      return { candidates: [{ content: { role: "model", parts }, finishReason: "STOP" }] };
    },
    added: ({ candidates }) => [candidates[0].content],
    result: (id, output) => ({
      role: "user",
      parts: [{ functionResponse: { id, name: "read", response: { output } } }],
    }),
  },
};

/** The items that OpenAI has stored, by id. The AI SDK sends only references to them. */
const stored = new Map();
const resolved = (item) => (item.type === "item_reference" ? stored.get(item.id) : item);

/** Serves the requests of one turn. */
export class Model {
  /** The digest of each request. */
  requests = [];
  /** The largest part of the limits that a request has taken. */
  fill = 0;
  /** The call of the last reply, and what the tool returns for it. */
  call;
  #provider;
  #number;

  constructor(provider, turn, number) {
    this.#provider = provider;
    this.turn = turn;
    this.#number = number;
  }

  fetch = async (_, { body }) => {
    const prompt = JSON.parse(body)[this.#provider.list];
    const step = this.requests.push(digest(prompt)) - 1;
    this.fill = Math.max(this.fill, fillOf(prompt.map(resolved)));
    try {
      assert.ok(this.fill <= 1, "the prompt is too long");
      this.#provider.check(prompt);
    } catch ({ message }) {
      return Response.json({ error: { type: "invalid_request_error", message } }, { status: 400 });
    }
    const { results, thinks, says, searches } = this.turn;
    const id = `${this.#number}x${step}`;
    const calls = step < results.length;
    const words = (chars) => `${id.padEnd(calls ? 100 : chars, " word")}.`;
    this.call = calls ? { id: `call_${id}`, result: results[step] } : undefined;
    const answer = this.#provider.answer(
      { id, thought: words(thinks), text: words(says), calls, searches: searches && !calls },
      prompt,
    );
    for (const item of answer.output ?? []) stored.set(item.id, item);
    return Response.json(answer);
  };
}
