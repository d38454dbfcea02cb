import { RunlogError, runlog } from "@runlog/client/page";
import { runlogConnection } from "@runlog/client/tanstack-page";
import { type UIMessage, useChat } from "@tanstack/ai-react";
import { type FormEvent, useEffect, useRef, useState } from "react";
import { createRoot } from "react-dom/client";
import "./chat.css";
import { type Said, useQueue } from "./queue";

const threadId = new URLSearchParams(location.search).get("thread") ?? "demo";
const log = runlog(location.origin, { tenant: "react-chat", access: newTicket }); // the server passes /v1 to the nodes
const connection = runlogConnection(log);

/** Gets access to this conversation. The client calls it again when the last ticket has expired. */
async function newTicket() {
  const answer = await fetch(`/ticket?thread=${encodeURIComponent(threadId)}`);
  if (answer.ok) return answer.text();
  throw new RunlogError("forbidden", await answer.text());
}

type Messages = ReadonlyArray<Pick<UIMessage, "id" | "role" | "parts">>;

function Chat() {
  const { turn, queued, say, error } = useQueue(log, threadId);
  // useChat joins a reply when it loads the conversation. So it starts again for each turn, with the messages so far.
  const [loaded, setLoaded] = useState({ key: 0, messages: [] as Messages });

  function submit(event: FormEvent<HTMLFormElement>) {
    event.preventDefault();
    const text = String(new FormData(event.currentTarget).get("text"));
    event.currentTarget.reset();
    if (text) say(text);
  }

  async function stop() {
    const { activeRun } = await log.thread(threadId);
    if (activeRun) await log.cancel(activeRun.runId);
  }

  return (
    <main>
      {turn && (
        <Conversation
          key={loaded.key}
          before={loaded.messages}
          turn={turn}
          queued={queued}
          reload={(messages) => setLoaded({ key: loaded.key + 1, messages })}
        />
      )}
      {error && <p role="alert">{error.message}</p>}
      <form onSubmit={submit}>
        <input name="text" autoComplete="off" aria-label="Message" autoFocus />
        <button>Send</button>
        <button type="button" onClick={stop}>
          Stop
        </button>
      </form>
    </main>
  );
}

function Conversation({
  before,
  turn,
  queued,
  reload,
}: {
  before: Messages;
  turn: Said[];
  queued: Said[];
  reload(messages: Messages): void;
}) {
  const chat = useChat({ threadId, connection, persistence: true });
  const messages = chat.messages.length > 0 ? chat.messages : before;
  const loadedTurn = useRef(turn);
  const isBehind = turn !== loadedTurn.current && !chat.isLoading && !chat.isHydrating;
  useEffect(() => {
    if (isBehind) reload(messages);
  });

  const shown = new Set(messages.map(({ id }) => id));
  const waiting = [...turn, ...queued].filter(({ id }) => !shown.has(id) && shown.add(id));
  return (
    <>
      <ul>
        {messages.flatMap(({ id, role, parts }) =>
          parts.map(
            (part, i) =>
              part.type === "text" && (
                <li key={id + i} className={role}>
                  {part.content}
                </li>
              ),
          ),
        )}
        {waiting.map(({ id, content }) => (
          <li key={id} className="user waiting">
            {content}
          </li>
        ))}
      </ul>
      {chat.interrupts.map(
        (question) =>
          question.kind === "server-tool-approval" && (
            <p key={question.id}>
              {question.toolName} {JSON.stringify(question.originalArgs)}{" "}
              <button onClick={() => question.resolveInterrupt(true)}>Approve</button>
              <button onClick={() => question.resolveInterrupt(false)}>Refuse</button>
            </p>
          ),
      )}
      {chat.error && <p role="alert">{chat.error.message}</p>}
    </>
  );
}

createRoot(document.getElementById("root")!).render(<Chat />);
