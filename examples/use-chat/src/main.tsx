import { RunlogError, runlog } from "@runlog/client/page";
import { chatTransport } from "@runlog/client/ai-sdk";
import { StrictMode } from "react";
import { createRoot } from "react-dom/client";
import { Chat } from "./chat";
import "./chat.css";

// The address names the conversation. So a reload and a second tab show the same one.
const threadId =
  // randomUUID needs HTTPS
  new URLSearchParams(location.search).get("thread") || crypto.getRandomValues(new Uint32Array(4)).join("-");
history.replaceState(null, "", `?${new URLSearchParams({ thread: threadId })}`);

/** Gets access to this conversation. The client calls it again when the last ticket has expired. */
async function newTicket() {
  const answer = await fetch(`/ticket?${new URLSearchParams({ thread: threadId })}`);
  if (answer.ok) return answer.text();
  throw new RunlogError("forbidden", await answer.text());
}

const log = runlog(location.origin, { tenant: "use-chat", access: newTicket }); // the server passes /v1 to a node
const transport = chatTransport(log);

createRoot(document.getElementById("root")!).render(
  <StrictMode>
    <Chat threadId={threadId} log={log} transport={transport} />
  </StrictMode>,
);
