// The AG-UI client, as in chat.md.
import { HttpAgent } from "@ag-ui/client";
import { before, userMessages } from "./lists.js";
import { frontendTool, seat, settings, streamOf } from "./model.js";
/** @import { Model } from "./model.js" */

/**
 * The agent. It ends after a tool.
 * @param {Model} model
 * @param {any[]} messages
 * @param {AbortSignal} [signal]
 */
async function* answer(model, messages, signal) {
  const callsOwnTool = model.behaviour === "calls a tool";
  yield { type: "STATE_DELTA", delta: [{ op: "add", path: "/notes/-", value: "of the agent" }] };
  for await (const event of model.events(messages, signal)) {
    yield event;
    if (callsOwnTool && event.type === "TOOL_CALL_END")
      yield {
        type: "TOOL_CALL_RESULT",
        messageId: crypto.randomUUID(),
        toolCallId: event.toolCallId,
        content: "found",
      };
  }
}

/**
 * @param {Model} model
 * @param {RequestInit} request
 */
async function* plainRun(model, { body, signal }) {
  const { threadId, runId, messages } = JSON.parse(String(body));
  const frame = (/** @type {object} */ event) => Buffer.from(`data: ${JSON.stringify(event)}\n\n`);
  yield frame({ type: "RUN_STARTED", threadId, runId });
  try {
    for await (const event of answer(model, messages, signal ?? undefined)) yield frame(event);
    yield frame({ type: "RUN_FINISHED", threadId, runId });
  } catch (error) {
    yield frame({ type: "RUN_ERROR", message: String(error) });
  }
}

/**
 * @param {import("../../../js/index.js").RecordContext & { input: any, messages: any[] }} run
 * @param {Model} model
 */
async function host(run, model) {
  if (run.input.state)
    await run.step("state", (step) => step.emit({ type: "STATE_SNAPSHOT", snapshot: run.input.state }));
  await run.step("model", async (step) => {
    for await (const event of answer(model, run.messages, step.signal)) {
      if (event.type === "TEXT_MESSAGE_CONTENT") step.text(event.delta);
      if (!event.type.startsWith("TEXT_")) step.emit(event);
    }
  });
}

/**
 * @param {HttpAgent} agent
 * @returns {import("./types.js").Tab}
 */
function tabOf(agent) {
  /**
   * @param {any[]} earlier
   * @param {any} message
   */
  function run(earlier, { id = crypto.randomUUID(), role = "user", ...message }) {
    agent.setMessages([...earlier, { id, role, ...message }]);
    return request();
  }
  function request() {
    agent.setState({ notes: [...(agent.state.notes ?? []), "of the user"] });
    return agent.runAgent({
      forwardedProps: settings,
      tools: [{ ...frontendTool, parameters: {} }],
      context: [{ description: "view", value: "cart" }],
    });
  }
  return {
    messages: () => agent.messages,
    setMessages: (messages) => agent.setMessages(messages),
    isBusy: () => agent.isRunning,
    send: (content) => run(agent.messages, { content }),
    regenerate: () => run(before(agent.messages, -1), userMessages(agent.messages).at(-1)),
    edit: (index, content, keepsId) =>
      run(before(agent.messages, index), { content, id: keepsId ? userMessages(agent.messages)[index].id : undefined }),
    addOutput(toolCallId) {
      const at = agent.messages.findIndex((message) => JSON.stringify(message).includes(`"${toolCallId}"`));
      agent.setMessages(
        agent.messages.toSpliced(at + 1, 0, { id: crypto.randomUUID(), role: "tool", toolCallId, content: seat }),
      );
    },
    sendOutputs: request,
    stop: () => agent.abortRun(),
    close: () => agent.detachActiveRun(),
  };
}

/** @type {(imports: any) => import("./types.js").Start} */
export const withAgUi =
  ({ runlog, ThreadAgent }) =>
  async ({ id: threadId, log, model, node, posted }) => {
    void log?.serve((run) => host(run, model), { prefix: threadId });
    /** @type {HttpAgent["fetch"]} */
    async function fetch(_, request) {
      posted.push(JSON.parse(String(request.body)));
      return new Response(streamOf(plainRun(model, request)), { headers: { "content-type": "text/event-stream" } });
    }
    /** @param {any[]} initialMessages */
    async function openOld(initialMessages) {
      const agent = log
        ? new ThreadAgent(runlog(node), threadId, { initialMessages })
        : new HttpAgent({ url: "", threadId, initialMessages, fetch });
      if (log) void agent.connectAgent();
      return tabOf(agent);
    }
    return { openOld, open: (saved) => openOld(log ? [] : saved) };
  };
