import { RunlogError, runlog } from "@runlog/client";
import { useChat } from "@tanstack/ai-react";
import { type FormEvent, useEffect, useState } from "react";
import { createRoot } from "react-dom/client";
import "./chat.css";
import { runlogConnection } from "./connection";

const threadId = new URLSearchParams(location.search).get("thread") ?? "demo";
const log = runlog(location.origin, { tenant: "react-chat", access: newTicket }); // the server passes /v1 to the nodes
const connection = runlogConnection(log);

/** newTicket gets access to this conversation. The client calls it again when the last ticket has expired. */
async function newTicket() {
  const answer = await fetch(`/ticket?thread=${encodeURIComponent(threadId)}`);
  if (answer.ok) return answer.text();
  throw new RunlogError("forbidden", await answer.text());
}

function Chat() {
  const { messages, interrupts, sendMessage, stop, isLoading, isHydrating, error } = useChat({ threadId, connection, persistence: true });
  const loaded = !isHydrating && !(error && messages.length === 0); // without the conversation, the outbox would repeat messages
  const free = loaded && !isLoading && interrupts.length === 0;
  const [waiting, say] = useOutbox(free, messages, sendMessage);

  function submit(event: FormEvent<HTMLFormElement>) {
    event.preventDefault();
    const text = String(new FormData(event.currentTarget).get("text"));
    event.currentTarget.reset();
    if (text) say(text);
  }

  return (
    <main>
      <ul>
        {messages.flatMap(({ id, role, parts }) => parts.map((part, i) => part.type === "text" && <li key={id + i} className={role}>{part.content}</li>))}
        {waiting.map(({ id, content }) => <li key={id} className="user waiting">{content}</li>)}
      </ul>
      {interrupts.map((question) => question.kind === "server-tool-approval" && (
        <p key={question.id}>
          {question.toolName} {JSON.stringify(question.originalArgs)}{" "}
          <button onClick={() => question.resolveInterrupt(true)}>Approve</button>
          <button onClick={() => question.resolveInterrupt(false)}>Refuse</button>
        </p>
      ))}
      {error && <p role="alert">{error.message}</p>}
      <form onSubmit={submit}>
        <input name="text" autoComplete="off" aria-label="Message" autoFocus />
        <button>Send</button>
        <button type="button" onClick={stop}>Stop</button>
      </form>
    </main>
  );
}

type Said = { id: string; content: string };

/** Messages wait here until the agent has answered the one before. They stay until their own answer, so they survive a reload. */
function useOutbox(free: boolean, messages: readonly { id: string }[], send: (message: Said) => Promise<void>) {
  const key = `outbox ${threadId}`;
  const [outbox, setOutbox] = useState<Said[]>(() => JSON.parse(sessionStorage.getItem(key) ?? "[]"));
  const waiting = outbox.filter((said) => !messages.some(({ id }) => id === said.id));
  const sent = outbox[0] !== waiting[0];
  useEffect(() => sessionStorage.setItem(key, JSON.stringify(outbox)), [key, outbox]);
  useEffect(() => {
    if (!free || outbox.length === 0) return;
    if (sent) setOutbox((before) => before.filter(({ id }) => id !== outbox[0].id));
    else void send(outbox[0]);
  }, [free, outbox, sent, send]);
  const say = (content: string) => {
    const said = { id: crypto.randomUUID(), content };
    setOutbox((before) => [...before, said]);
  };
  return [waiting, say] as const;
}

createRoot(document.getElementById("root")!).render(<Chat />);
