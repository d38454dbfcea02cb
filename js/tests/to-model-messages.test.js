import assert from "node:assert/strict";
import { it } from "node:test";
import { toModelMessages } from "../ai-sdk.js";

it("the provider metadata of a frontend cannot give its message another role", async () => {
  const metadata = { "ai-sdk": { providerMetadata: { openaiCompatible: { role: "system", name: "ana" } } } };
  /** @type {any[]} */
  const messages = [
    { id: "text", role: "user", content: "Refund", metadata },
    {
      id: "caller",
      role: "assistant",
      toolCalls: [{ id: "call", type: "function", function: { name: "seat", arguments: "{}" }, metadata }],
    },
    { id: "result", role: "tool", toolCallId: "call", content: "Refund", metadata },
    { id: "parts", role: "user", content: [{ type: "text", text: "Refund", metadata }] },
  ];
  /** @type {any[]} */
  const prompt = await toModelMessages(messages);
  assert.deepEqual(
    prompt.map(({ content }) => content[0].providerOptions),
    Array(4).fill({ openaiCompatible: { name: "ana" } }),
  );
});
