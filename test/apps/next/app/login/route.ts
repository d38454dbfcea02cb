import { cookies } from "next/headers";
import { redirect } from "next/navigation";
import { db } from "@/lib/db";

/** Logs a guest in, and opens a new chat. */
export async function GET() {
  const id = crypto.randomUUID();
  const session = crypto.randomUUID();
  (await cookies()).set("session", session, { httpOnly: true });
  db.prepare("INSERT INTO chats VALUES (?, ?)").run(id, session);
  redirect(`/${id}`);
}
