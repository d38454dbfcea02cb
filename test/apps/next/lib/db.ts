import type { UIMessage } from "ai";
import { query } from "./sql";

export { db } from "./sql";

export async function loadMessages(chat: string): Promise<UIMessage[]> {
  const rows = await query("SELECT json FROM messages WHERE chat = $1 ORDER BY created_at", chat);
  return rows.map(({ json }) => JSON.parse(String(json)));
}

/** A user message that is sent again replaces all messages after it. */
export async function saveQuestion(chat: string, message: UIMessage) {
  await deleteFrom(chat, message.id);
  await saveMessage(chat, message);
}

export async function saveMessage(chat: string, message: UIMessage, now = Date.now()) {
  await query(
    `INSERT INTO messages (chat, id, json, created_at) VALUES ($1, $2, $3, $4)
    ON CONFLICT (chat, id) DO UPDATE SET json = excluded.json`,
    chat,
    message.id,
    JSON.stringify(message),
    now,
  );
}

async function deleteFrom(chat: string, id: string) {
  await query(
    "DELETE FROM messages WHERE chat = $1 AND created_at >= (SELECT created_at FROM messages WHERE chat = $1 AND id = $2)",
    chat,
    id,
  );
}
