// A scripted model for TanStack AI. It looks something up with a tool, and then replies word by word.
import { chat, toolDefinition } from "@tanstack/ai";

export const answer = ["The ", "answer ", "is ", "42."];

const lookup = toolDefinition({
  name: "lookup",
  description: "Looks a thing up.",
  inputSchema: { type: "object", properties: { thing: { type: "string" } } },
}).server(async () => ({ value: 42 }));

/**
 * Returns a model. It calls `step` before each of its events.
 * @param {() => unknown} step
 * @returns {any}
 */
const scripted = (step) => ({
  kind: "text",
  name: "scripted",
  model: "script",
  "~types": {},
  /** @param {any} options */
  async *chatStream({ messages, runId, threadId }) {
    for (const event of script(messages.at(-1).role === "tool", runId, threadId)) {
      await step();
      yield { ...event, timestamp: Date.now() };
    }
  },
});

/**
 * @param {boolean} answered whether the tool has returned
 * @param {string} runId
 * @param {string} threadId
 */
function* script(answered, runId, threadId) {
  yield { type: "RUN_STARTED", runId, threadId };
  const messageId = `${runId}-${answered ? "answer" : "opening"}`;
  yield { type: "TEXT_MESSAGE_START", messageId, role: "assistant" };
  for (const delta of answered ? answer : ["Let me ", "see."]) yield { type: "TEXT_MESSAGE_CONTENT", messageId, delta };
  yield { type: "TEXT_MESSAGE_END", messageId };
  if (!answered) {
    const call = { toolCallId: `${runId}-call`, toolCallName: "lookup", toolName: "lookup" };
    yield { type: "TOOL_CALL_START", ...call };
    yield { type: "TOOL_CALL_ARGS", toolCallId: call.toolCallId, delta: '{"thing":"it"}' };
    yield { type: "TOOL_CALL_END", ...call, input: { thing: "it" } };
  }
  yield {
    type: "RUN_FINISHED",
    runId,
    threadId,
    finishReason: answered ? "stop" : "tool_calls",
    usage: { promptTokens: 10, completionTokens: 3, totalTokens: 13 },
  };
}

/**
 * Runs a chat whose transcript is saved as TanStack's persistence saves it.
 * @param {import("@runlog/client/tanstack").RunlogPersistence} persistence
 * @param {{ runId: string, threadId: string, step?: () => unknown, signal?: AbortSignal }} options
 */
export function ask({ stores }, { runId, threadId, step = () => {}, signal }) {
  const abortController = new AbortController();
  signal?.addEventListener("abort", () => abortController.abort(signal.reason));
  return chat({
    adapter: scripted(step),
    tools: [lookup],
    runId,
    threadId,
    abortController,
    messages: [{ role: "user", content: "What is the answer?" }],
    middleware: [
      {
        async onStart() {
          await stores.runs.createOrResume({ runId, threadId, startedAt: Date.now() });
        },
        async onFinish(/** @type {any} */ { messages }) {
          await stores.messages.saveThread(threadId, [...messages]);
          await stores.runs.update(runId, { status: "completed", finishedAt: Date.now() });
        },
      },
    ],
  });
}
