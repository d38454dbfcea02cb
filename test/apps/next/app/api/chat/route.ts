import { ownsChat } from "@/lib/auth";
import { loadMessages, saveMessage, saveQuestion } from "@/lib/db";
import {
  convertToModelMessages,
  createUIMessageStream,
  createUIMessageStreamResponse,
  stepCountIs,
  streamText,
} from "ai";
import { model } from "@/lib/model";
import { toolsFor } from "@/lib/tools";

export async function POST(request: Request) {
  const { id, messages: posted } = await request.json();
  if (!(await ownsChat(id))) return new Response(null, { status: 403 });
  const message = posted.at(-1);
  if (message.role === "user") await saveQuestion(id, message);
  const messages = await loadMessages(id);
  const stream = createUIMessageStream({
    async execute({ writer }) {
      const prompt = await convertToModelMessages(messages);
      writer.merge(
        streamText({ model, prompt, tools: toolsFor(writer), stopWhen: stepCountIs(5) }).toUIMessageStream(),
      );
    },
    onFinish: ({ responseMessage }) => saveMessage(id, responseMessage),
  });
  return createUIMessageStreamResponse({ stream });
}
