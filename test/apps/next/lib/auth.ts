import { cookies } from "next/headers";
import { db } from "./db";

export async function ownsChat(id: string) {
  const session = (await cookies()).get("session")?.value ?? "";
  return db.prepare("SELECT 1 FROM chats WHERE id = ? AND owner = ?").get(id, session) !== undefined;
}
