// The AI SDK's own Chat without React, and what tests read from it.
import assert from "node:assert/strict";
import { AbstractChat } from "ai";
import { until } from "../../js/tests/stage.js";
/** @import { scripted } from "./scripted-model.js" */

/** @extends {AbstractChat<any>} */
export class Chat extends AbstractChat {
  /** @param {import("ai").ChatInit<any>} init */
  constructor({ messages = [], ...init }) {
    /** @type {import("ai").ChatState<any>} */
    const state = {
      status: "ready",
      error: undefined,
      messages,
      snapshot: (thing) => structuredClone(thing),
      pushMessage: (message) => void (state.messages = [...state.messages, structuredClone(message)]),
      popMessage: () => void (state.messages = state.messages.slice(0, -1)),
      replaceMessage: (i, message) => void (state.messages = state.messages.with(i, structuredClone(message))),
    };
    super({ ...init, state });
  }
}

export function gate() {
  let open = () => {};
  const opened = new Promise((resolve) => (open = () => resolve(undefined)));
  return Object.assign(() => opened, { open });
}

export const plain = (/** @type {unknown} */ value) => JSON.parse(JSON.stringify(value));
/**
 * What a frontend shows: the first word of each text, and the state of each call.
 * @param {{ messages: any[] }} chat
 */
export const shown = ({ messages }) =>
  messages
    .map(({ parts }) =>
      parts
        .flatMap((/** @type {any} */ { toolCallId, state, text }) => (toolCallId ? state : (text?.split(" ")[0] ?? [])))
        .join(),
    )
    .join("|");
/**
 * @param {Chat} chat
 * @param {string} wanted
 * @param {string} [status]
 */
export const shows = (chat, wanted, status = "ready") =>
  until(`${wanted} is shown`, () => shown(chat) === wanted && chat.status === status).catch(() =>
    assert.deepEqual([shown(chat), chat.status, chat.error], [wanted, status]),
  );
export const lastCall = (/** @type {Chat} */ chat) =>
  chat.lastMessage.parts.findLast((/** @type {any} */ { toolCallId }) => toolCallId);
/** @param {ReturnType<typeof scripted>} model */
export const heard = (model) =>
  model.doStreamCalls
    .at(-1)
    ?.prompt.map(({ content }) => /** @type {any} */ (content)[0].text?.split(" ")[0])
    .join();
