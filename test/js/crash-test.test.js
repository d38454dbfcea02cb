// The crash test with the loops of the frameworks. examples.test.js has a correct agent for each.
import assert from "node:assert/strict";
import { it } from "node:test";
import { chat } from "@tanstack/ai";
import { jsonSchema, stepCountIs, streamText, tool } from "ai";
import * as aiSdk from "@runlog/client/ai-sdk";
import * as tanstack from "@runlog/client/tanstack";
import { crashTest } from "@runlog/client/testing";
import { provideBinary } from "../../js/tests/stage.js";
import { call, scripted } from "./scripted-model.js";
import { toolOf } from "./tanstack-agent.js";

provideBinary();

/**
 * Each agent asks for an approval, charges, and replies. Its ids are new in each call.
 * @type {Record<string, (charge: () => void) => import("@runlog/client/testing").Agent>}
 */
const agents = {
  "the AI SDK": (charge) => (run) =>
    aiSdk.invoke(run, streamText, {
      model: scripted((prompt) =>
        prompt.at(-1).role === "tool"
          ? [
              { type: "text-start", id: "0" },
              { type: "text-delta", id: "0", delta: "Paid." },
              { type: "text-end", id: "0" },
            ]
          : [call("charge")],
      ),
      tools: {
        charge: tool({
          inputSchema: jsonSchema({ type: "object" }),
          needsApproval: true,
          execute: () => (charge(), "charged"),
        }),
      },
      stopWhen: stepCountIs(5),
    }),
  "TanStack AI": (charge) => (run) =>
    tanstack.invoke(run, chat, {
      adapter: /** @type {any} */ ({ kind: "text", name: "scripted", model: "script", "~types": {}, chatStream }),
      tools: [toolOf("charge", () => (charge(), "charged"), { needsApproval: true })],
      debug: false,
    }),
};

/** @param {any} request */
async function* chatStream({ messages, runId, threadId }) {
  const isPaid = messages.at(-1).role === "tool";
  const messageId = crypto.randomUUID();
  const toolCallId = crypto.randomUUID();
  yield { type: "RUN_STARTED", runId, threadId };
  yield* isPaid
    ? [
        { type: "TEXT_MESSAGE_START", messageId, role: "assistant" },
        { type: "TEXT_MESSAGE_CONTENT", messageId, delta: "Paid." },
        { type: "TEXT_MESSAGE_END", messageId },
      ]
    : [
        { type: "TOOL_CALL_START", toolCallId, toolCallName: "charge" },
        { type: "TOOL_CALL_ARGS", toolCallId, delta: "{}" },
        { type: "TOOL_CALL_END", toolCallId },
      ];
  yield { type: "RUN_FINISHED", runId, threadId, finishReason: isPaid ? "stop" : "tool_calls" };
}

const options = {
  input: { messages: [{ id: "q", role: "user", content: "Pay." }] },
  answer: () => ({ approved: true }),
};

for (const [name, agent] of Object.entries(agents)) {
  it(`${name}: a tool without a key is found`, () =>
    assert.rejects(
      crashTest((effect) => agent(() => effect("charge")), options),
      /"charge" \(.*crash-test\.test\.js:\d+\) happens 2 times.*\nIt has no key/,
    ));
}
