// The AG-UI client, as in chat.md.
import { HttpAgent } from "@ag-ui/client";
import { runlog } from "../../../js/page.js";
import { ThreadAgent } from "./copied.js";
import { before, userMessages } from "./lists.js";
import { streamOf } from "./model.js";
/** @import { Model } from "./model.js" */

/** answer is the agent. It ends after a tool. @param {Model} model @param {any[]} messages @param {AbortSignal} [signal] */
async function* answer(model, messages, signal) {
  for await (const event of model.events(messages, signal)) {
    yield event;
    if (event.type === "TOOL_CALL_END") yield { type: "TOOL_CALL_RESULT", messageId: crypto.randomUUID(), toolCallId: event.toolCallId, content: "found" };
  }
}

/** @param {Model} model @param {RequestInit} request */
async function* plainRun(model, { body, signal }) {
  const { threadId, runId, messages } = JSON.parse(String(body)), frame = (/** @type {object} */ event) => Buffer.from(`data: ${JSON.stringify(event)}\n\n`);
  yield frame({ type: "RUN_STARTED", threadId, runId });
  try {
    for await (const event of answer(model, messages, signal ?? undefined)) yield frame(event);
    yield frame({ type: "RUN_FINISHED", threadId, runId });
  } catch (error) {
    yield frame({ type: "RUN_ERROR", message: String(error) });
  }
}

/** @type {import("./types.js").Start} */
export async function withAgUi({ id: threadId, log, model, node }) {
  void log?.serve((run) => run.step("model", async (step) => {
    for await (const event of answer(model, run.messages, step.signal)) {
      if (event.type === "TEXT_MESSAGE_CONTENT") step.text(event.delta);
      if (event.toolCallId) step.emit(event);
    }
  }), { prefix: threadId });
  /** @type {HttpAgent["fetch"]} */
  const fetch = async (_, request) => new Response(streamOf(plainRun(model, request)), { headers: { "content-type": "text/event-stream" } });
  return {
    async open(initialMessages) {
      /** @type {HttpAgent} */
      const agent = log ? new ThreadAgent(runlog(node), threadId) : new HttpAgent({ url: "", threadId, initialMessages, fetch });
      if (log) void agent.connectAgent();
      /** @param {any[]} earlier @param {{ id?: string, content: string }} message */
      function run(earlier, { id = crypto.randomUUID(), content }) {
        agent.setMessages([...earlier, { id, role: "user", content }]);
        return agent.runAgent();
      }
      return {
        messages: () => agent.messages,
        setMessages: (messages) => agent.setMessages(messages),
        isBusy: () => agent.isRunning,
        send: (content) => run(agent.messages, { content }),
        regenerate: () => run(before(agent.messages, -1), userMessages(agent.messages).at(-1)),
        edit: (index, content, keepsId) => run(before(agent.messages, index), { content, id: keepsId ? userMessages(agent.messages)[index].id : undefined }),
        stop: () => agent.abortRun(),
        close: () => agent.detachActiveRun(),
      };
    },
  };
}
