// TanStack's ChatClient, as in tanstack-ai.md.
import { chat, chatParamsFromRequest, toServerSentEventsResponse, toolDefinition } from "@tanstack/ai";
import { ChatClient, fetchServerSentEvents } from "@tanstack/ai-client";
import { runlog } from "../../../js/page.js";
import { invoke } from "../../../js/tanstack.js";
import { runlogConnection } from "./copied.js";
import { before, userMessages } from "./lists.js";
/** @import { Model } from "./model.js" */

/** @type {(model: Model) => any} */
const optionsOf = (model) => ({
  debug: false,
  tools: [toolDefinition({ name: "look", description: "Looks", inputSchema: { type: "object" } }).server(() => "found")],
  adapter: {
    kind: "text", name: "scripted", model: "script", "~types": {},
    async *chatStream(/** @type {any} */ { messages, runId, threadId, request }) {
      const finishReason = model.behaviour === "calls a tool" ? "tool_calls" : "stop";
      yield { type: "RUN_STARTED", runId, threadId };
      yield* model.events(messages, request?.signal);
      yield { type: "RUN_FINISHED", runId, threadId, finishReason };
    },
  },
});

/** @param {Model} model */
const plainConnection = (model) => fetchServerSentEvents("http://127.0.0.1/", {
  async fetchClient(url, init) {
    const { messages, threadId, runId } = await chatParamsFromRequest(new Request(url, init)), abortController = new AbortController();
    init?.signal?.addEventListener("abort", () => abortController.abort());
    return toServerSentEventsResponse(/** @type {any} */ (chat({ ...optionsOf(model), messages, threadId, runId, abortController })), { abortController });
  },
});

/** @type {import("./types.js").Start} */
export async function withTanStack({ id: threadId, log, model, node }) {
  void log?.serve((run) => invoke(run, chat, optionsOf(model)), { prefix: threadId });
  return {
    async open(initialMessages) {
      const page = new ChatClient(log ? { threadId, connection: runlogConnection(runlog(node)), persistence: true } : { threadId, connection: plainConnection(model), initialMessages });
      page.attach();
      return {
        messages: () => page.getMessages(),
        setMessages: (messages) => page.setMessagesManually(messages),
        isBusy: () => page.getIsLoading() || page.getIsHydrating(),
        send: (text) => page.sendMessage(text),
        regenerate: () => page.reload(),
        edit(index, content, keepsId) {
          const { id } = userMessages(page.getMessages())[index];
          page.setMessagesManually(before(page.getMessages(), index));
          return page.sendMessage(keepsId ? { id, content } : content);
        },
        stop: () => page.stop(),
        close: () => page.dispose(),
      };
    },
  };
}
