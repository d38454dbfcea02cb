// One form of an agent for the AI SDK and for TanStack AI, so that a test can check the same rule in both adapters.
import { chat } from "@tanstack/ai";
import { jsonSchema, stepCountIs, streamText, tool } from "ai";
import { call, scripted, text, unique } from "./scripted-model.js";
import { toolOf } from "./tanstack-agent.js";

/**
 * @typedef {{ step: import("@runlog/client").Step, context: any, input: any }} ToolContext
 * @typedef {Object} Agent
 * @property {string[][]} plan the tools that the model calls in each turn. Then it replies
 * @property {Record<string, (given: ToolContext) => unknown>} tools
 * @property {string[]} [approve] the tools that need an approval
 * @property {string} [callId] the id of each call, as some models send it
 * @property {object} [input] the arguments of each call
 * @property {string[]} [calls] the tools that the model calls, whatever the plan says
 * @property {"finished" | "open"} [search] the AI SDK's provider also calls its own search in each reply with calls
 * @property {unknown} [context]
 * @property {(seen: Seen) => unknown} [onModel] is called before each reply of the model
 * @property {Record<string, unknown>} [options] of `invoke`
 * @typedef {{ results: string[], instructions: string[] }} Seen the results and the system messages of a prompt
 * @typedef {{ aiSdk: any, tanstack: any }} Adapters the modules of one version of the package
 * @typedef {(adapters: Adapters, run: import("@runlog/client").RecordContext, agent: Agent) => Promise<unknown>}
 *   Framework
 */

/**
 * Returns the result of a tool that was cut off, as the model gets it.
 * @param {string} result
 */
export const withWarning = (result) => `${result} It may have taken effect all the same: check before making it again.`;

/**
 * Returns the tools of the turn after these results.
 * @param {Agent} agent
 * @param {Seen} seen
 */
async function nextCalls({ plan, calls, onModel }, seen) {
  await onModel?.(seen);
  return calls ?? plan.find((_, turn) => plan.slice(0, turn).flat().length === seen.results.length) ?? [];
}

/** @param {Agent["search"]} how */
function searchParts(how) {
  if (!how) return [];
  const search = call("search", {}, { providerExecuted: true, dynamic: true });
  return how === "open" ? [search] : [search, { ...search, type: "tool-result", result: unique("found") }];
}

/** @type {Framework} */
function aiSdk({ aiSdk: { invoke } }, run, agent) {
  const model = scripted(async (prompt) => {
    const outputs = prompt
      .filter(({ role }) => role === "tool")
      .flatMap(({ content }) => content)
      .map(({ output }) => output.value ?? output.type);
    const names = await nextCalls(agent, {
      results: outputs,
      instructions: prompt.filter(({ role }) => role === "system").map(({ content }) => content),
    });
    if (names.length === 0) return text("answer");
    const calls = names.map((name) => call(name, agent.input ?? {}, agent.callId ? { toolCallId: agent.callId } : {}));
    return [...searchParts(agent.search), ...calls];
  });
  const names = Object.keys(agent.tools);
  const toolFor = (/** @type {string} */ name) =>
    tool({
      inputSchema: jsonSchema({ type: "object" }),
      needsApproval: agent.approve?.includes(name),
      execute: (input, given) => agent.tools[name](/** @type {any} */ ({ ...given, input })),
    });
  return invoke(run, streamText, {
    model,
    stopWhen: stepCountIs(10),
    allowSystemInMessages: true,
    tools: Object.fromEntries(names.map((name) => [name, toolFor(name)])),
    toolsContext: Object.fromEntries(names.map((name) => [name, agent.context])),
    ...agent.options,
  });
}

/**
 * @param {object[]} middleware
 * @returns {Framework}
 */
const tanstack =
  (middleware) =>
  ({ tanstack: { invoke } }, run, agent) => {
    const adapter = {
      kind: "text",
      name: "scripted",
      model: "script",
      "~types": {},
      /** @param {{ messages: any[], runId: string, threadId: string }} options */
      async *chatStream({ messages, runId, threadId }) {
        const contents = (/** @type {string} */ wanted) =>
          messages.filter(({ role }) => role === wanted).map(({ content }) => content);
        const names = await nextCalls(agent, { results: contents("tool"), instructions: contents("system") });
        const messageId = unique("message");
        yield { type: "RUN_STARTED", runId, threadId };
        yield { type: "TEXT_MESSAGE_START", messageId, role: "assistant" };
        yield { type: "TEXT_MESSAGE_CONTENT", messageId, delta: unique("answer") };
        yield { type: "TEXT_MESSAGE_END", messageId };
        for (const toolCallName of names) {
          const toolCallId = agent.callId ?? crypto.randomUUID();
          yield { type: "TOOL_CALL_START", toolCallId, toolCallName, parentMessageId: messageId };
          yield { type: "TOOL_CALL_ARGS", toolCallId, delta: JSON.stringify(agent.input ?? {}) };
          yield { type: "TOOL_CALL_END", toolCallId };
        }
        yield { type: "RUN_FINISHED", runId, threadId, finishReason: names.length > 0 ? "tool_calls" : "stop" };
      },
    };
    const tools = Object.entries(agent.tools).map(([name, execute]) =>
      toolOf(name, (input, given) => execute({ ...given, input }), { needsApproval: agent.approve?.includes(name) }),
    );
    return invoke(run, chat, { adapter, tools, middleware, debug: false, context: agent.context, ...agent.options });
  };

/**
 * With middleware that can change a result, the adapter stores tools in another way.
 * @type {Record<string, Framework>}
 */
export const frameworks = {
  "the AI SDK": aiSdk,
  "TanStack AI": tanstack([]),
  "TanStack AI with middleware": tanstack([{ onAfterToolCall() {} }]),
};

/** With this middleware, the adapter holds each result back until all tools of the reply have ended. */
export const tanstackWithOnChunk = tanstack([{ onChunk() {} }]);
