// A host with the AI SDK in a process of its own. Its model plans two tools, and then replies.
import { ToolLoopAgent, jsonSchema, stepCountIs, streamText, tool } from "ai";
import { invoke } from "@runlog/client/ai-sdk";
import { gate, host, options } from "../../js/tests/gate.js";
import { call, scripted, text, unique } from "./scripted-model.js";

const model = scripted((prompt) =>
  prompt.at(-1).role === "tool"
    ? text("answer", () => gate("answer", prompt))
    : [...text("plan", () => gate("plan")), call("charge"), call("email")],
);
const tools = Object.fromEntries(
  ["charge", "email"].map((name) => [
    name,
    tool({
      inputSchema: jsonSchema({ type: "object" }),
      execute: async (_, { step }) => (await gate(name, step?.key), { done: unique(name) }),
    }),
  ]),
);
const settings = { model, tools, stopWhen: stepCountIs(options.steps ?? 5) };
const { noRepeat } = options;

await host(async (run) => {
  const result = await (options.agent
    ? invoke(run, new ToolLoopAgent(settings), { noRepeat })
    : invoke(run, streamText, { ...settings, noRepeat }));
  await gate("last");
  return (await result.steps).map((step) => step.text);
});
