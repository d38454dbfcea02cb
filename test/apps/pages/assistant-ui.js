// assistant-ui's runtime in React, as in ai-sdk.md. The actions are those that its buttons call.
import { createRequire } from "node:module";
import { mock } from "node:test";
import { Chat, useChat } from "@ai-sdk/react";
import { AssistantChatTransport, useAISDKRuntime } from "@assistant-ui/react-ai-sdk";
import { createElement, useEffect } from "react";
import { until } from "../../../js/tests/stage.js";
import { outputActionsOf, startRoutes, withParts } from "./ai-sdk.js";
import { userMessages } from "./lists.js";

const { create } = createRequire(import.meta.url)("react-test-renderer");

/** @type {import("./types.js").Start} */
export async function withAssistantUi(stage) {
  const routes = await startRoutes(stage, "fromPage");
  return {
    close: routes.close,
    open: async (saved) => open(stage.id, await routes.load(saved), routes),
    openOld: (messages) => open(stage.id, withParts(messages), routes),
  };
}

/**
 * Presses Stop. assistant-ui takes a message without a reply out of its own list at once, and out of the chat in a
 * timer. If React renders the chat in between, the message returns as an older version. So this runs the timer at once.
 * @param {{ cancelRun(): void }} thread
 */
function cancelAtOnce(thread) {
  const timers = mock.method(globalThis, "setTimeout", () => {}).mock;
  thread.cancelRun();
  const { calls } = timers;
  timers.restore();
  for (const call of calls) /** @type {() => void} */ (call.arguments[0])();
}

/** @type {(id: string, messages: any[], routes: import("./ai-sdk.js").Routes) => Promise<import("./types.js").Tab>} */
async function open(id, messages, { fetch, stop }) {
  /** @type {PromiseWithResolvers<ReturnType<typeof useAISDKRuntime>>} */
  const mounted = Promise.withResolvers();
  const chat = new Chat({ id, messages, transport: new AssistantChatTransport({ fetch }) });
  /**
   * As of the last render.
   * @type {import("@ai-sdk/react").UseChatHelpers<import("ai").UIMessage>}
   */
  let rendered;
  function Page() {
    const current = useChat({ chat });
    const runtime = useAISDKRuntime(current, { cancelPendingToolCallsOnSend: false });
    useEffect(() => {
      rendered = current;
      mounted.resolve(runtime);
    });
    return null;
  }
  const root = create(createElement(Page));
  const { thread } = await mounted.promise;
  let isResuming = true; // `resume: true` makes the same call, but does not tell its end
  void chat.resumeStream().finally(() => (isResuming = false));
  const shown = () => thread.getState().messages;
  const isRendered = () => rendered.messages === chat.messages && rendered.status === chat.status;
  return {
    messages: () => chat.messages,
    setMessages: (list) => rendered.setMessages(list),
    isBusy: () => isResuming || !isRendered() || thread.getState().isRunning,
    send(text) {
      thread.composer.setText(text);
      thread.composer.send();
    },
    regenerate: () => thread.startRun({ parentId: userMessages(shown()).at(-1).id }),
    edit(index, text) {
      const { composer } = thread.getMessageById(userMessages(shown())[index].id);
      composer.beginEdit();
      composer.setText(text);
      composer.send();
    },
    ...outputActionsOf(chat),
    chooseVersion(pick) {
      const versions = shown()
        .map(({ id }) => thread.getMessageById(id))
        .filter((message) => message.getState().branchNumber > 1);
      pick(versions)?.switchToBranch({ position: "previous" });
    },
    async stop() {
      await until("the start of the reply", () => chat.lastMessage?.role === "assistant" && isRendered());
      cancelAtOnce(thread);
      await stop?.();
    },
    close: () => (root.unmount(), chat.stop()),
  };
}
