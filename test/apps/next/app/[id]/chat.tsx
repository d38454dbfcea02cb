"use client";
import { useChat } from "@ai-sdk/react";
import type { UIMessage } from "ai";
import { useState } from "react";

export function Chat({ id, messages }: { id: string; messages: UIMessage[] }) {
  const [progress, setProgress] = useState("");
  const onData = ({ data }: { data: unknown }) => setProgress(String(data));
  const chat = useChat({ id, messages, onData });
  const onStopClick = () => chat.stop();
  return (
    <main data-status={chat.status}>
      {chat.messages.map(({ id, parts }) => (
        <p key={id}>{parts.map((part) => part.type === "text" && part.text)}</p>
      ))}
      <output>{progress}</output>
      <form action={(form) => void chat.sendMessage({ text: String(form.get("text")) })}>
        <input name="text" aria-label="Message" />
      </form>
      <button onClick={onStopClick}>Stop</button>
    </main>
  );
}
