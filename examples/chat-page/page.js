// A chat page without a library. ?thread=NAME chooses the conversation.
const threadId = `chat-page:${new URLSearchParams(location.search).get("thread") ?? "demo"}`;
const thread = "/v1/threads/" + encodeURIComponent(threadId);
const [log, questions, problem, say, text, halt] = ["log", "questions", "problem", "say", "text", "halt"].map((id) => document.getElementById(id));

const pause = (ms) => new Promise((done) => setTimeout(done, ms));

let ticket; // the server gives the page access to this conversation

/** ask sends a request with the ticket, and gets a new ticket if the old one has expired. It shows why a request fails. */
async function ask(path, init) {
  let answer;
  for (let tickets = 0; ; tickets++) {
    if (!ticket) {
      answer = await fetch("/ticket?thread=" + encodeURIComponent(threadId));
      if (!answer.ok) break;
      ticket = await answer.text();
    }
    answer = await fetch(path, { ...init, headers: { ...init?.headers, Authorization: "Bearer " + ticket } });
    if (answer.status !== 401 || tickets > 0) break;
    ticket = undefined;
  }
  problem.textContent = answer.ok || answer.status === 409 ? "" : await reasonOf(answer.clone());
  return answer;
}

/** reasonOf reads the text of an error, or of a problem of a node. */
async function reasonOf(answer) {
  const reason = await answer.text();
  return answer.headers.get("Content-Type")?.includes("json") ? JSON.parse(reason).detail : reason;
}

const post = (path, body, headers) => ask(path, { method: "POST", body: JSON.stringify(body), headers });

let running; // the id of the run that answers

/** show returns the element of a message, and makes it if it is new. */
function show({ id, role = "assistant", content = "" }) {
  const known = document.getElementById("m-" + id);
  if (known) return known;
  const item = Object.assign(document.createElement("li"), { id: "m-" + id, className: role, textContent: content });
  return log.appendChild(item);
}

/** inquire shows a question of the agent. The answer is the input of the next run. */
function inquire({ id, message }) {
  const box = questions.appendChild(Object.assign(document.createElement("p"), { id: "q-" + id, textContent: message + " " }));
  for (const [label, approved] of [["Approve", true], ["Refuse", false]]) {
    const button = box.appendChild(Object.assign(document.createElement("button"), { textContent: label }));
    button.onclick = () => start(crypto.randomUUID(), { resume: [{ interruptId: id, status: "resolved", payload: { approved } }] });
  }
}

const events = {
  RUN_STARTED({ runId, input }) {
    running = runId;
    for (const message of input?.messages ?? []) show(message).classList.remove("waiting");
    for (const { interruptId } of input?.resume ?? []) document.getElementById("q-" + interruptId)?.remove();
  },
  TEXT_MESSAGE_START: ({ messageId }) => show({ id: messageId }),
  TEXT_MESSAGE_CONTENT: ({ messageId, delta }) => show({ id: messageId }).append(delta),
  TEXT_MESSAGE_END({ messageId, metadata }) {
    if (metadata?.["runlog.withdrawn"]) show({ id: messageId }).remove(); // the half answer of a host that has died
  },
  RUN_ERROR: ended,
  RUN_FINISHED({ outcome }) {
    for (const interrupt of outcome?.interrupts ?? []) inquire(interrupt);
    ended();
  },
};

function ended() {
  running = undefined;
  send();
}

/** follow shows the events after a cursor. The browser reconnects by itself, until the ticket has expired. */
function follow(cursor) {
  const source = new EventSource(`${thread}/events?after=${cursor}&ticket=${ticket}`);
  source.onmessage = ({ data, lastEventId }) => {
    cursor = lastEventId;
    const event = JSON.parse(data);
    events[event.type]?.(event);
  };
  source.onerror = async () => {
    if (source.readyState !== EventSource.CLOSED) return;
    await ask(`${thread}?messages=false`).catch(() => {}); // gets a new ticket if necessary
    setTimeout(follow, 1000, cursor);
  };
}

/** start creates a run. The same key never makes two runs, so the request can be repeated. */
const start = (key, input) => post("/v1/runs", { threadId, input, onBusy: "reject", takeoverMs: 60_000 }, { "Idempotency-Key": key });

// Messages wait here until the agent has answered the one before. They survive a reload.
const key = "outbox " + threadId;
const outbox = JSON.parse(sessionStorage.getItem(key) ?? "[]");
const save = () => sessionStorage.setItem(key, JSON.stringify(outbox));
let sending = false;

async function send() {
  if (sending) return;
  sending = true;
  while (outbox.length > 0 && !running) {
    const answer = await start(outbox[0].id, { messages: [outbox[0]] }).catch(() => null);
    if (answer?.ok) {
      outbox.shift();
      save();
    }
    await pause(answer?.ok ? 100 : 1000); // the run begins, or another tab was faster
  }
  sending = false;
}

// One request returns the messages, the open run, the questions, and where the events continue.
let answer;
while (!(answer = await ask(thread)).ok) await pause(1000);
const state = await answer.json();
for (const message of state.messages) if (message.content && message.role !== "tool") show(message);
for (const { status, interrupt } of state.interrupts) if (status === "pending") inquire(interrupt);
running = state.activeRun?.runId;
follow(state.cursor);
for (const message of outbox) show(message).classList.add("waiting");
send();

say.onsubmit = (event) => {
  event.preventDefault();
  if (!text.value) return;
  const message = { id: crypto.randomUUID(), role: "user", content: text.value };
  outbox.push(message);
  save();
  show(message).classList.add("waiting");
  say.reset();
  send();
};
say.querySelector("button").disabled = false; // before this, the browser would send the form itself and leave the conversation
halt.onclick = () => running && post(`/v1/runs/${encodeURIComponent(running)}/cancel`, {});
