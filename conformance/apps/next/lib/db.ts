import { DatabaseSync } from "node:sqlite";
import type { UIMessage } from "ai";

export const db = new DatabaseSync("chat.db");
db.exec("PRAGMA busy_timeout = 10000");

export async function loadMessages(chat: string): Promise<UIMessage[]> {
  return db.prepare("SELECT json FROM messages WHERE chat = ? ORDER BY created_at").all(chat).map(({ json }) => JSON.parse(String(json)));
}

export async function saveMessage(chat: string, message: UIMessage, createdAt = Date.now()) {
  db.prepare(`INSERT INTO messages (chat, id, json, created_at) VALUES (?, ?, ?, ?)
    ON CONFLICT DO UPDATE SET json = excluded.json`)
    .run(chat, message.id, JSON.stringify(message), createdAt);
}

/** A question that is sent again replaces all messages after it. */
export async function saveQuestion(chat: string, message: UIMessage) {
  db.prepare("DELETE FROM messages WHERE chat = :chat AND created_at >= (SELECT created_at FROM messages WHERE chat = :chat AND id = :id)").run({ chat, id: message.id });
  await saveMessage(chat, message);
}
