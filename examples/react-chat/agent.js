// An agent with a tool. Its model follows a script: replace `model` with an adapter of TanStack AI, such as
// openaiText().
import { setTimeout as sleep } from "node:timers/promises";
import { invoke } from "@runlog/client/tanstack";
import { chat, toolDefinition } from "@tanstack/ai";

const order = toolDefinition({
  name: "order",
  description: "Orders a dish.",
  inputSchema: { type: "object", properties: { dish: { type: "string" } } },
  needsApproval: true,
}).server(async ({ dish }) => ({ ordered: dish }));

/** Executes a run. Each call of the model and of a tool is a step, so the next host repeats no finished one. */
export const agent = (run) => invoke(run, chat, { adapter: model, tools: [order] });

const model = {
  kind: "text",
  name: "script",
  model: "script",
  async *chatStream({ messages, runId, threadId }) {
    const { role, content } = messages.at(-1);
    yield { type: "RUN_STARTED", runId, threadId };
    if (role === "tool") {
      yield* say(content.includes("ordered") ? "The pizza is on its way." : "Then no pizza.");
    } else if (/pizza/i.test(content)) {
      yield* say("I can order one.");
      const toolCallId = crypto.randomUUID();
      yield { type: "TOOL_CALL_START", toolCallId, toolCallName: "order" };
      yield { type: "TOOL_CALL_ARGS", toolCallId, delta: '{"dish":"pizza"}' };
      yield { type: "TOOL_CALL_END", toolCallId };
      yield { type: "RUN_FINISHED", runId, threadId, finishReason: "tool_calls" };
      return;
    } else {
      const length = Number(/\d+/.exec(content)?.[0] ?? 40);
      const numbers = Array.from({ length }, (_, i) => i).join(" ");
      yield* say(`You said “${content}”. I count: ${numbers}. Ask me for a pizza.`);
    }
    yield { type: "RUN_FINISHED", runId, threadId, finishReason: "stop" };
  },
};

async function* say(text) {
  const messageId = crypto.randomUUID();
  yield { type: "TEXT_MESSAGE_START", messageId, role: "assistant" };
  for (const delta of text.match(/\S+\s*/g)) {
    await sleep(50);
    yield { type: "TEXT_MESSAGE_CONTENT", messageId, delta };
  }
  yield { type: "TEXT_MESSAGE_END", messageId };
}
