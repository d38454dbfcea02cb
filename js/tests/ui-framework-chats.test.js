import assert from "node:assert/strict";
import { it } from "node:test";
import { watchedChat } from "../src/ai-sdk/transport/ui-framework-chats.js";

it("a chat with refs gets nothing of its earlier thread after its id has changed", () => {
  let resumes = 0;
  const chat = { id: { value: "first" }, messages: { value: ["a"] }, resumeStream: () => resumes++ };
  const watched = watchedChat(chat);
  for (const [id, added] of [
    ["first", "b"],
    ["second", "c"],
  ]) {
    chat.id.value = id;
    watched.setMessages((shown) => [...shown, added]);
    watched.resumeStream();
  }
  assert.deepEqual([watched.id, chat.messages.value, resumes], ["first", ["a", "b"], 1]);
});
