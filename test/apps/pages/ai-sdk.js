// The AI SDK's Chat, with the routes of ai-sdk.md and your-app.md, or with `chatTransport`.
import assert from "node:assert/strict";
import { join } from "node:path";
import { Chat } from "@ai-sdk/react";
import { DefaultChatTransport, convertToModelMessages, stepCountIs, streamText } from "ai";
import { chatTransport, invoke, toUIMessages } from "../../../js/ai-sdk.js";
import { runlog } from "../../../js/page.js";
import { Gate } from "../life/gate.js";
import { Server } from "../life/server.js";
import { before, userMessages } from "./lists.js";
import { frontendTool, seat, settings } from "./model.js";
/** @import { OldMessage, Stage, Start, Tab } from "./types.js" */

/**
 * @typedef {Object} Routes
 * @property {typeof fetch} fetch
 * @property {(saved: any[]) => Promise<any[]>} load
 * @property {() => Promise<unknown>} [stop]
 * @property {() => unknown} [close]
 */

const settingsOf = (/** @type {Stage} */ { model }) => ({
  ...model.forAiSdk(),
  stopWhen: stepCountIs(5),
  onError() {},
});

/**
 * Gives the model the posted list, as the starters of the libraries do.
 * @type {(stage: Stage) => Routes}
 */
const plainRoutes = (stage) => ({
  load: async (saved) => saved,
  async fetch(_, { body, signal } = {}) {
    if (!body) return new Response(null, { status: 204 });
    const posted = JSON.parse(String(body));
    stage.posted.push(posted);
    const messages = await convertToModelMessages(posted.messages, { ignoreIncompleteToolCalls: true });
    return streamText({ ...settingsOf(stage), messages, abortSignal: signal ?? undefined }).toUIMessageStreamResponse({
      originalMessages: posted.messages,
      generateMessageId: () => crypto.randomUUID(),
    });
  },
});

/** @type {(stage: Stage, option: "fromTable" | "fromPage") => Promise<Routes>} */
export async function startRoutes(stage, option) {
  const { id, log, node, db, dir } = stage;
  if (!log) return plainRoutes(stage);
  const { model: strictModel, tools } = stage.model.forAiSdk();
  const server = new Server({
    id,
    node,
    db,
    app: join(dir, option),
    assistant: { strictModel, tools },
    saves: new Gate(),
  });
  await server.start();
  return {
    fetch: (_, init) => server.fetch(init),
    load: async () => (option === "fromTable" ? server.rows() : toUIMessages(await log.history(id))),
    stop: () => server.fetch({ method: "DELETE" }),
    close: () => server.signal("SIGTERM"),
  };
}

/** @type {(messages: OldMessage[]) => any[]} */
export const withParts = (messages) =>
  messages.map(({ id, role, content }) => ({ id, role, parts: [{ type: "text", text: content }] }));

/** @type {(chat: Chat<any>) => Pick<Tab, "addOutput" | "sendOutputs">} */
export const outputActionsOf = (chat) => ({
  addOutput(toolCallId) {
    const call = chat.messages.flatMap(({ parts }) => parts).find((part) => part.toolCallId === toolCallId);
    assert.equal(call.state, "input-available", `the form of ${toolCallId} is usable`);
    return chat.addToolOutput({ tool: frontendTool.name, toolCallId, output: seat });
  },
  sendOutputs: () => chat.sendMessage(undefined, { body: settings }),
});

/** @type {(chat: Chat<any>) => Tab} */
const tabOf = (chat) => ({
  messages: () => chat.messages,
  setMessages: (messages) => void (chat.messages = messages),
  isBusy: () => chat.status === "submitted" || chat.status === "streaming",
  send: (text) => chat.sendMessage({ text }, { body: settings }),
  regenerate: () => chat.regenerate({ body: settings }),
  ...outputActionsOf(chat),
  edit(index, text, keepsId) {
    if (keepsId) return chat.sendMessage({ text, messageId: userMessages(chat.messages)[index].id });
    chat.messages = before(chat.messages, index);
    return chat.sendMessage({ text });
  },
  stop: () => chat.stop(),
  close: () => chat.stop(),
});

/** @type {(option: "fromTable" | "fromPage") => Start} */
export const withRoutes = (option) => async (stage) => {
  const { fetch, load, stop, close } = await startRoutes(stage, option);
  /** @param {any[]} messages */
  function open(messages) {
    const chat = new Chat({ id: stage.id, messages, transport: new DefaultChatTransport({ fetch }) });
    const tab = tabOf(chat);
    let isResuming = true;
    void chat.resumeStream().finally(() => (isResuming = false));
    return { ...tab, isBusy: () => isResuming || tab.isBusy(), stop: stop ?? tab.stop };
  }
  return {
    close,
    open: async (saved) => open(await load(saved)),
    async openOld(messages) {
      const rows = withParts(messages);
      for (const [i, row] of rows.entries())
        await stage.db.query(
          "INSERT INTO messages (chat, id, json, created_at) VALUES ($1, $2, $3, $4)",
          stage.id,
          row.id,
          JSON.stringify(row),
          2 * i,
        );
      return open(rows);
    },
  };
};

/** @type {Start} */
export async function withTransport(stage) {
  const { id, log, node } = stage;
  if (!log) return withRoutes("fromPage")(stage);
  void log.serve((run) => invoke(run, streamText, settingsOf(stage)), { prefix: id });
  /** @param {OldMessage[]} messages */
  async function openOld(messages) {
    const transport = chatTransport(runlog(node));
    const chat = new Chat({ id, transport, messages: withParts(messages) });
    const loaded = Promise.withResolvers();
    const unwatch = transport.watch(chat, { onQueue: loaded.resolve });
    await loaded.promise;
    return { ...tabOf(chat), close: () => (unwatch(), chat.stop()) };
  }
  return { openOld, open: () => openOld([]) };
}
