// TanStack's ChatClient, as in tanstack-ai.md.
import { chat, chatParamsFromRequest, mergeAgentTools, toServerSentEventsResponse, toolDefinition } from "@tanstack/ai";
import { ChatClient, fetchServerSentEvents } from "@tanstack/ai-client";
import { invoke } from "../../../js/tanstack.js";
import { before, userMessages } from "./lists.js";
import { frontendTool, seat, settings } from "./model.js";
/** @import { Model } from "./model.js" */

/** @type {(model: Model, declared?: any[]) => any} */
const optionsOf = (model, declared = []) => ({
  debug: false,
  tools: mergeAgentTools(
    [toolDefinition({ name: "look", description: "Looks", inputSchema: { type: "object" } }).server(() => "found")],
    declared,
  ),
  adapter: {
    kind: "text",
    name: "scripted",
    model: "script",
    "~types": {},
    async *chatStream(/** @type {any} */ { messages, runId, threadId, request }) {
      const finishReason = model.behaviour.startsWith("calls") ? "tool_calls" : "stop";
      yield { type: "RUN_STARTED", runId, threadId };
      yield* model.events(messages, request?.signal);
      yield { type: "RUN_FINISHED", runId, threadId, finishReason };
    },
  },
});

/** @param {import("./types.js").Stage} stage */
const plainConnection = ({ model, posted }) =>
  fetchServerSentEvents("http://127.0.0.1/", {
    async fetchClient(url, init) {
      posted.push(JSON.parse(String(init?.body)));
      const { messages, threadId, runId, parentRunId, resume, tools } = await chatParamsFromRequest(
        new Request(url, init),
      );
      const abortController = new AbortController();
      init?.signal?.addEventListener("abort", () => abortController.abort());
      return toServerSentEventsResponse(
        /** @type {any} */ (
          chat({ ...optionsOf(model, tools), messages, threadId, runId, parentRunId, resume, abortController })
        ),
        { abortController },
      );
    },
  });

/** @type {(page: ChatClient<any>) => import("./types.js").Tab} */
const tabOf = (page) => ({
  messages: () => page.getMessages(),
  setMessages: (messages) => page.setMessagesManually(messages),
  isBusy: () => page.getIsLoading() || page.getIsHydrating(),
  send: (text) => page.sendMessage(text, { body: { draft: text } }),
  regenerate: () => page.reload(),
  edit(index, content, keepsId) {
    const { id } = userMessages(page.getMessages())[index];
    page.setMessagesManually(before(page.getMessages(), index));
    return page.sendMessage(keepsId ? { id, content } : content);
  },
  stop: () => page.stop(),
  close: () => page.dispose(),
});

/** @type {(imports: any) => import("./types.js").Start} */
export const withTanStack =
  ({ runlog, runlogConnection }) =>
  async (stage) => {
    const { id: threadId, log, model, node } = stage;
    void log?.serve((run) => invoke(run, chat, optionsOf(model, run.input.tools)), { prefix: threadId });
    /** @param {any[]} initialMessages */
    async function open(initialMessages) {
      const options = {
        threadId,
        initialMessages,
        forwardedProps: settings,
        tools: [toolDefinition(frontendTool).client(() => seat)],
      };
      const page = new ChatClient(
        log
          ? { ...options, connection: runlogConnection(runlog(node)), persistence: true }
          : { ...options, connection: plainConnection(stage) },
      );
      page.attach();
      return tabOf(page);
    }
    return {
      open: (saved) => open(log ? [] : saved),
      openOld: (messages) =>
        open(messages.map(({ id, role, content }) => ({ id, role, parts: [{ type: "text", content }] }))),
    };
  };
