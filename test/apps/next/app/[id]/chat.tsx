"use client";
import { useChat } from "@ai-sdk/react";
import {
  isToolUIPart,
  lastAssistantMessageIsCompleteWithApprovalResponses as sendAutomaticallyWhen,
  type UIMessage,
} from "ai";
import { useState } from "react";

export function Chat({ id, messages }: { id: string; messages: UIMessage[] }) {
  const [progress, setProgress] = useState("");
  const onData = ({ data }: { data: unknown }) => setProgress(String(data));
  const chat = useChat({ id, messages, onData, sendAutomaticallyWhen });
  const onStopClick = () => chat.stop();
  return (
    <main data-status={chat.status}>
      {chat.messages.map(({ id, parts }) => (
        <p key={id}>{parts.map((part) => part.type === "text" && part.text)}</p>
      ))}
      {chat.messages
        .at(-1)
        ?.parts.filter(isToolUIPart)
        .map(
          (part) =>
            part.state === "approval-requested" && (
              <button
                key={part.toolCallId}
                onClick={() => chat.addToolApprovalResponse({ id: part.approval.id, approved: true })}
              >
                Approve
              </button>
            ),
        )}
      <output>{progress}</output>
      <form action={(form) => void chat.sendMessage({ text: String(form.get("text")) })}>
        <input name="text" aria-label="Message" />
      </form>
      <button onClick={onStopClick}>Stop</button>
    </main>
  );
}
