import { notFound } from "next/navigation";
import { ownsChat } from "@/lib/auth";
import { loadMessages } from "@/lib/db";
import { Chat } from "./chat";

export default async function Page({ params }: { params: Promise<{ id: string }> }) {
  const { id } = await params;
  if (!(await ownsChat(id))) notFound();
  return <Chat id={id} messages={await loadMessages(id)} />;
}
