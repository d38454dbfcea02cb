// The app's own code, which the guide to TanStack AI leaves out.
export const ownsChat = (_request, thread) => thread.startsWith("ana-");

export const payBack = async (order, { idempotencyKey }) =>
  (await fetch(`${process.env.SERVICES}/refund/${order}`, { headers: { key: idempotencyKey } })).text();

/** A model that refunds the order that the user names, and then says what the test sends. */
export const adapter = {
  kind: "text",
  name: "script",
  model: "script",
  async *chatStream({ messages, runId, threadId }) {
    const order = messages.findLast(({ role }) => role === "user").content;
    const id = crypto.randomUUID();
    const calls = messages.at(-1).role === "user";
    yield { type: "RUN_STARTED", runId, threadId };
    if (calls) {
      yield { type: "TOOL_CALL_START", toolCallId: id, toolCallName: "refund" };
      yield { type: "TOOL_CALL_ARGS", toolCallId: id, delta: JSON.stringify({ order }) };
      yield { type: "TOOL_CALL_END", toolCallId: id };
    } else {
      const { body } = await fetch(`${process.env.SERVICES}/model/${order}`);
      yield { type: "TEXT_MESSAGE_START", messageId: id, role: "assistant" };
      for await (const delta of body.pipeThrough(new TextDecoderStream()))
        yield { type: "TEXT_MESSAGE_CONTENT", messageId: id, delta };
      yield { type: "TEXT_MESSAGE_END", messageId: id };
    }
    yield { type: "RUN_FINISHED", runId, threadId, finishReason: calls ? "tool_calls" : "stop" };
  },
};
