// A chat page with the AG-UI client. ?thread=NAME chooses the conversation.
import type { Message, RunAgentParameters } from "@ag-ui/client";
import { RunlogError, runlog } from "@runlog/client";
import { ThreadAgent } from "./thread-agent";

const threadId = new URLSearchParams(location.search).get("thread") ?? "demo";
const log = runlog(location.origin, { tenant: "ag-ui-chat", access: newTicket }); // the server passes /v1 to the nodes
const agent = new ThreadAgent(log, threadId);

/** newTicket gets access to this conversation. The client calls it again when the last ticket has expired. */
async function newTicket() {
  const answer = await fetch(`/ticket?thread=${encodeURIComponent(threadId)}`);
  if (answer.ok) return answer.text();
  throw new RunlogError("forbidden", await answer.text());
}

/** refused shows why the page may not continue. Other errors pass. */
function refused(error: unknown) {
  const is = error instanceof RunlogError && ["forbidden", "unauthenticated"].includes(error.code);
  if (is) $("#problem").textContent = error.message;
  return is;
}

const $ = <E extends HTMLElement>(selector: string) => document.querySelector<E>(selector)!;

// Messages stay in the outbox until the cluster has them, so that a reload does not lose them.
const key = `outbox ${threadId}`;
const outbox: Message[] = JSON.parse(sessionStorage.getItem(key) ?? "[]");
let queued: Message[] = []; // the messages that wait in the cluster, from all tabs
let running: string | undefined; // the run that answers

function render() {
  const said = new Set(agent.messages.map(({ id }) => id));
  const waiting = [...queued, ...outbox].filter(({ id }) => !said.has(id) && said.add(id));
  const items = [...agent.messages, ...waiting].filter(({ role, content }) => (role === "user" || role === "assistant") && content);
  $("ul").replaceChildren(...items.map((message) => {
    const className = waiting.includes(message) ? "user waiting" : message.role;
    return Object.assign(document.createElement("li"), { className, textContent: String(message.content) });
  }));
  $("#state").textContent = agent.state.ordered ? `Ordered: ${agent.state.ordered}` : "";
  $("#questions").replaceChildren(...(agent.isRunning ? [] : agent.pendingInterrupts).flatMap(({ id, message }) => {
    const answer = (approved: boolean) => Object.assign(document.createElement("button"), {
      textContent: approved ? "Approve" : "Refuse",
      onclick: () => {
        decision = { resume: [{ interruptId: id, status: "resolved", payload: { approved } }] };
        void work();
      },
    });
    return [`${message} `, answer(true), answer(false)];
  }));
}

let missed = false; // a run has begun while the agent was busy
let decision: RunAgentParameters | undefined; // what the user has answered to a question, until the agent is free

/** work starts a run, or follows the one that is in progress. */
async function work(run = decision) {
  if (agent.isRunning) return;
  missed = false;
  decision = undefined;
  try {
    await (run ? agent.runAgent(run) : agent.connectAgent());
  } catch (error) {
    if (refused(error)) return;
    console.warn(error); // the connection broke, or another tab was faster
    await new Promise((done) => setTimeout(done, 1000));
    missed = true;
  }
  if (running) missed = true; // the connection ended before the answer, because the ticket has expired
  render();
  if (missed || decision) return work();
}

let sending = false;
let hasQuestion = false;

/** send gives the messages of the outbox to the cluster, in their order. An open question of the agent comes first. */
async function send() {
  if (sending) return;
  sending = true;
  while (outbox.length > 0 && !hasQuestion) {
    try {
      await agent.enqueue(outbox[0]);
      outbox.shift();
      sessionStorage.setItem(key, JSON.stringify(outbox));
      $("#problem").textContent = "";
    } catch (error) {
      $("#problem").textContent = (error as Error).message; // for example, the queue is full
      await new Promise((done) => setTimeout(done, 1000));
    }
  }
  sending = false;
}

agent.subscribe({
  onMessagesChanged: render,
  onStateChanged: render,
  onRunStartedEvent: ({ event }) => void (running = event.runId),
  onRunFinishedEvent: () => void (running = undefined),
  onRunErrorEvent: () => void (running = undefined),
});

/** loadQueue shows the queue and sends the outbox. It returns where the events of the thread continue. */
async function loadQueue() {
  const thread = await log.thread(threadId);
  queued = (thread.queued ?? []).flatMap(({ messages }) => messages as Message[]);
  hasQuestion = thread.interrupts.some(({ status }) => status === "pending");
  render();
  void send();
  return thread.cursor;
}

/** watch notices each run that gets its turn, and each change of the queue. */
async function watch() {
  const after = await loadQueue();
  void work();
  for await (const { event } of log.follow(threadId, { after })) {
    if (event.type === "RUN_STARTED") {
      missed = true;
      void work();
    }
    if (event.type.startsWith("RUN_") || event.name === "runlog.queued") await loadQueue();
  }
}
watch().catch(refused);

$<HTMLFormElement>("form").onsubmit = (event) => {
  event.preventDefault();
  const field = $<HTMLInputElement>("input");
  if (!field.value) return;
  outbox.push({ id: crypto.randomUUID(), role: "user", content: field.value });
  sessionStorage.setItem(key, JSON.stringify(outbox));
  field.value = "";
  render();
  void send();
};
$("#stop").onclick = () => running && log.cancel(running);
