import { useChat } from "@ai-sdk/react";
import type { PageClient } from "@runlog/client/page";
import type { QueuedMessage, chatTransport } from "@runlog/client/ai-sdk";
import { lastAssistantMessageIsCompleteWithApprovalResponses } from "ai";
import { type SubmitEvent, useEffect, useState } from "react";
import { Message } from "./message";

const suggestions = ["Find a hotel in Lisbon", "Book the Old Mill", "Plan a long trip"];

export function Chat({
  threadId,
  log,
  transport,
}: {
  threadId: string;
  log: PageClient;
  transport: ReturnType<typeof chatTransport>;
}) {
  const chat = useChat({
    id: threadId,
    transport,
    sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithApprovalResponses,
  });
  const [watchError, setWatchError] = useState<Error>();
  const [queue, setQueue] = useState<QueuedMessage[]>([]);
  // watch loads the conversation and its queue, and joins replies that another tab has begun.
  useEffect(
    () => transport.watch(chat, { onQueue: setQueue, onError: (error) => setWatchError(error as Error) }),
    [threadId],
  );

  const [draft, setDraft] = useState("");
  const [steer, setSteer] = useState(false); // the host reads it from the input of the run
  const send = (text: string) => chat.sendMessage({ text }, { body: { steer } });
  const busy = chat.status === "submitted" || chat.status === "streaming";
  const error = chat.error ?? watchError;

  function submit(event: SubmitEvent) {
    event.preventDefault();
    if (!draft.trim()) return;
    void send(draft); // during a reply, the message waits in the cluster
    setDraft("");
  }

  return (
    <>
      <header>
        <h1>
          Trip planner <small>useChat and runlog</small>
        </h1>
        <nav>
          <label title="The agent reads new messages before each model call">
            <input type="checkbox" checked={steer} onChange={(event) => setSteer(event.target.checked)} /> Steer
          </label>
          <a href="/">New chat</a>
          <a href={location.href} target="_blank">
            Second tab
          </a>
          <button className="danger" onClick={() => fetch("/host", { method: "DELETE" })}>
            Kill the host
          </button>
        </nav>
      </header>

      <main data-status={chat.status}>
        <div role="log" aria-busy={busy}>
          {chat.messages.length === 0 && (
            <section className="welcome">
              <h2>Where do you want to go?</h2>
              <p>
                Reload the page or kill the host while the agent works. The answer continues, and no finished tool runs
                again.
              </p>
              {suggestions.map((text) => (
                <button key={text} onClick={() => send(text)}>
                  {text}
                </button>
              ))}
            </section>
          )}
          {chat.messages.map((message) => {
            const runId = queue.find(({ messageId }) => messageId === message.id)?.runId;
            const remove = runId === undefined ? undefined : () => log.cancel(runId).catch(setWatchError);
            return (
              <Message key={message.id} message={message} approve={chat.addToolApprovalResponse} remove={remove} />
            );
          })}
          {busy && <p className="working" aria-label="The agent works" />}
          {error && <p role="alert">{error.message}</p>}
          {!busy && chat.messages.length > 0 && (
            <button className="quiet" onClick={() => chat.regenerate({ body: { steer } })}>
              Regenerate
            </button>
          )}
        </div>
      </main>

      <form onSubmit={submit}>
        <input
          aria-label="Message"
          placeholder="Ask about your trip"
          autoComplete="off"
          autoFocus
          value={draft}
          onChange={(event) => setDraft(event.target.value)}
        />
        {busy && (
          <button type="button" onClick={() => chat.stop()}>
            Stop
          </button>
        )}
        <button className="primary">Send</button>
      </form>
    </>
  );
}
