// An agent of TanStack AI whose model never says the same twice. As a program, it is a host that tests kill.
import { randomUUID } from "node:crypto";
import process from "node:process";
import { chat, toolDefinition } from "@tanstack/ai";
import { runlog } from "@runlog/client";
import { invoke } from "@runlog/client/tanstack";

/** @typedef {(point: string) => unknown} Reach is called at each point of the agent, and may hold it there */

/**
 * Returns a model that calls the tools which the user message names, in one turn, and then replies.
 * @param {Reach} [reach]
 * @param {any[][]} [prompts] gets the messages of each call
 * @returns {any}
 */
export const scripted = (reach = () => {}, prompts = []) => ({
  kind: "text",
  name: "scripted",
  model: "script",
  "~types": {},
  /** @param {any} options */
  async *chatStream({ messages, runId, threadId }) {
    prompts.push(structuredClone(messages));
    const { role, content } = messages.at(-1);
    const turn = role === "tool" ? "answer" : "plan";
    const names = role === "tool" ? [] : (content.match(/(?<=#)\w+/g) ?? []);
    const messageId = randomUUID();
    const thought = randomUUID();
    yield { type: "RUN_STARTED", runId, threadId };
    yield { type: "REASONING_MESSAGE_START", messageId: thought, role: "reasoning" };
    yield { type: "REASONING_MESSAGE_CONTENT", messageId: thought, delta: `thought ${thought}` };
    yield { type: "REASONING_MESSAGE_END", messageId: thought };
    yield {
      type: "REASONING_ENCRYPTED_VALUE",
      subtype: "message",
      entityId: thought,
      encryptedValue: `signed thought ${thought}`,
    };
    yield { type: "TEXT_MESSAGE_START", messageId, role: "assistant" };
    yield { type: "TEXT_MESSAGE_CONTENT", messageId, delta: `${turn} ${messageId}` };
    await reach(turn);
    yield { type: "TEXT_MESSAGE_CONTENT", messageId, delta: " ends." };
    yield { type: "TEXT_MESSAGE_END", messageId };
    for (const toolCallName of names) {
      const toolCallId = randomUUID();
      yield {
        type: "TOOL_CALL_START",
        toolCallId,
        toolCallName,
        parentMessageId: messageId,
        metadata: { thoughtSignature: `signed call ${toolCallId}` },
      };
      yield { type: "TOOL_CALL_ARGS", toolCallId, delta: '{"sum":' };
      yield { type: "TOOL_CALL_ARGS", toolCallId, delta: "5}" };
      yield { type: "TOOL_CALL_END", toolCallId };
    }
    yield {
      type: "RUN_FINISHED",
      runId,
      threadId,
      finishReason: names.length > 0 ? "tool_calls" : "stop",
      usage: { promptTokens: 10, completionTokens: 3, totalTokens: 13 },
    };
  },
});

/**
 * @param {string} name
 * @param {(input: any, context: any) => unknown} execute
 * @param {object} [more]
 * @returns {any}
 */
export const toolOf = (name, execute, more) =>
  toolDefinition({ name, description: name, inputSchema: { type: "object" }, ...more }).server(
    /** @type {any} */ (execute),
  );

if (process.argv[1] === import.meta.filename) {
  const { urls, threadId, hangsAt, noRepeat, filtered } = JSON.parse(process.argv[2]);
  /** @type {Reach} */
  const reach = async (point) => {
    process.send?.(point);
    if (point.split(" ")[0] === hangsAt) await new Promise(() => {});
  };
  const tools = ["charge", "email"].map((name) =>
    toolOf(name, async (_, { step, emitCustomEvent }) => {
      emitCustomEvent("progress", { name });
      await reach(`${name} ${step.key}`);
      return { receipt: randomUUID() };
    }),
  );
  const middleware = filtered ? [{ onAfterToolCall() {} }] : [];
  await runlog(urls, { leaseMs: 600_000 }).serve(
    async (run) => {
      await invoke(run, chat, { adapter: scripted(reach), tools, noRepeat, middleware });
      await reach("end");
    },
    { prefix: threadId },
  );
}
