import { useAgent, useAgentContext } from "@copilotkit/react-core/v2";
import { useEffect } from "react";
import { createRoot } from "react-dom/client";
import { App } from "./chat.jsx";

/** Gives the test the agent, and counts the requests that have ended. */
function Probe() {
  const { agent } = useAgent();
  useAgentContext({ description: "The open view", value: "checkout" });
  useEffect(() => {
    Object.assign(window, { agent, ended: 0 });
    return agent.subscribe({ onRunFinalized: () => void window.ended++ }).unsubscribe;
  }, [agent]);
}

const threadId = new URLSearchParams(location.search).get("thread");
createRoot(document.getElementById("root")).render(
  <App threadId={threadId}>
    <Probe />
  </App>,
);
