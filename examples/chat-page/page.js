// A chat page without a library. ?thread=NAME chooses the conversation.
const threadId = `chat-page:${new URLSearchParams(location.search).get("thread") ?? "demo"}`;
const thread = "/v1/threads/" + encodeURIComponent(threadId);
const [log, queue, questions, problem, say, text, halt] = [
  "log",
  "queue",
  "questions",
  "problem",
  "say",
  "text",
  "halt",
].map((id) => document.getElementById(id));

const pause = (ms) => new Promise((done) => setTimeout(done, ms));
const newId = () => crypto.getRandomValues(new Uint32Array(4)).join("-"); // randomUUID needs HTTPS

let ticket; // the server gives the page access to this conversation

/** Sends a request with the ticket, and gets a new ticket if the old one has expired. It shows why a request fails. */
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

/** Reads the text of an error, or of a problem of a node. */
async function reasonOf(answer) {
  const reason = await answer.text();
  return answer.headers.get("Content-Type")?.includes("json") ? JSON.parse(reason).detail : reason;
}

const post = (path, body, headers) => ask(path, { method: "POST", body: JSON.stringify(body), headers });

let running; // the id of the run that replies

/** Returns the element of a message, and makes it if it is new. */
function show({ id, role = "assistant", content = "" }) {
  const known = document.getElementById("m-" + id);
  if (known) return known;
  const item = Object.assign(document.createElement("li"), { id: "m-" + id, className: role, textContent: content });
  return log.appendChild(item);
}

/** Returns the element of an interrupt of the agent. The decision is the input of the next run. */
function question({ runId, interrupt: { id, message } }) {
  const box = Object.assign(document.createElement("p"), { id: `q-${runId}-${id}`, textContent: message + " " });
  const metadata = { "runlog.askedBy": runId }; // a later run can use the id for another request
  for (const [label, approved] of [
    ["Approve", true],
    ["Refuse", false],
  ]) {
    const button = box.appendChild(Object.assign(document.createElement("button"), { textContent: label }));
    button.onclick = () =>
      start(newId(), "reject", { resume: [{ interruptId: id, status: "resolved", payload: { approved }, metadata }] });
  }
  return box;
}

// Messages stay in the outbox until the cluster has them, so that a reload does not lose them.
const key = "outbox " + threadId;
const outbox = JSON.parse(sessionStorage.getItem(key) ?? "[]");
const save = () => sessionStorage.setItem(key, JSON.stringify(outbox));
let queued = []; // the messages that wait in the cluster, from all tabs
let open = []; // the interrupts that wait for a decision

/** Shows the messages that have not had their turn. */
function showQueue() {
  const waiting = new Map(
    [...queued, ...outbox]
      .map(({ id, content }) => [id, content])
      .filter(([id]) => !document.getElementById("m-" + id)),
  );
  queue.replaceChildren(
    ...[...waiting.values()].map((textContent) =>
      Object.assign(document.createElement("li"), { className: "user waiting", textContent }),
    ),
  );
}

/** Shows what waits in a thread: messages for the agent, and interrupts for the user. */
function showWaiting(state) {
  queued = state.queued.flatMap(({ messages }) => messages);
  showQueue();
  open = state.interrupts.filter(({ status }) => status === "pending");
  questions.replaceChildren(
    ...open.map((entry) => document.getElementById(`q-${entry.runId}-${entry.interruptId}`) ?? question(entry)),
  );
}

/** Returns the state of the thread. It tries until it succeeds. */
async function read(query) {
  for (; ; await pause(1000)) {
    const state = await ask(`${thread}?consistency=linearizable&${query}`)
      .then((answer) => answer.ok && answer.json())
      .catch(() => null);
    if (state) return state;
  }
}

let refreshed = Promise.resolve();
/** Reads one state after the other, so that an old one never replaces a new one. */
const refresh = () => (refreshed = refreshed.then(() => read("messages=false&limit=1")).then(showWaiting));

const events = {
  RUN_STARTED({ runId, input, metadata }) {
    running = runId;
    for (const id of metadata?.["runlog.retry"]?.messages ?? []) show({ id }).remove(); // a retry replaces them
    for (const message of input?.messages ?? []) show(message);
    showQueue();
    refresh();
  },
  CUSTOM({ name, value }) {
    if (name === "runlog.taken") for (const message of value.messages) show(message); // the agent has read its inbox
    if (name === "runlog.taken" || name === "runlog.queued") refresh();
  },
  TEXT_MESSAGE_START: ({ messageId, role }) => show({ id: messageId, role }),
  TEXT_MESSAGE_CONTENT: ({ messageId, delta }) => show({ id: messageId }).append(delta),
  TEXT_MESSAGE_END({ messageId, metadata }) {
    if (metadata?.["runlog.withdrawn"]) show({ id: messageId }).remove(); // the half reply of a host that has died
  },
  RUN_ERROR: ended,
  RUN_FINISHED: ended,
};

function ended() {
  running = undefined;
  refresh();
}

/**
 * Shows the events after a cursor. The browser reconnects by itself, until the ticket has expired. A hidden tab has no
 * stream, because all tabs share six connections with HTTP/1.1.
 */
function follow(cursor) {
  if (document.hidden) {
    document.onvisibilitychange = () => follow(cursor);
    return;
  }
  const source = new EventSource(`${thread}/events?after=${cursor}&ticket=${ticket}`);
  document.onvisibilitychange = () => {
    source.close();
    follow(cursor);
  };
  source.onmessage = ({ data, lastEventId }) => {
    cursor = lastEventId;
    const event = JSON.parse(data);
    events[event.type]?.(event);
  };
  source.onerror = async () => {
    if (source.readyState !== EventSource.CLOSED) return;
    document.onvisibilitychange = null;
    await ask(`${thread}?messages=false`).catch(() => {}); // gets a new ticket if necessary
    setTimeout(follow, 1000, cursor);
  };
}

/** Creates a run. The same key never makes two runs, so the request can be repeated. */
const start = (key, onBusy, input) =>
  post("/v1/runs", { threadId, input, onBusy, takeoverMs: 60_000 }, { "Idempotency-Key": key });

/** Returns the input for a message. It cancels the user's open requests, and leaves those that staff decide. */
function inputWith(message) {
  const resume = open
    .filter(({ interrupt }) => !interrupt.metadata?.["runlog.needs"])
    .map(({ interruptId, runId }) => ({ interruptId, status: "cancelled", metadata: { "runlog.askedBy": runId } }));
  return { messages: [message], resume: resume.length > 0 ? resume : undefined };
}

let sending = false;

/** Gives the messages of the outbox to the cluster, in their order. During a reply, they join the queue. */
async function send() {
  if (sending) return;
  sending = true;
  while (outbox.length > 0) {
    const answer = await start(outbox[0].id, "enqueue", inputWith(outbox[0])).catch(() => null);
    if (!answer?.ok) {
      if (answer?.status === 409) await refresh(); // another tab has closed one of the requests
      await pause(1000);
      continue;
    }
    outbox.shift();
    save();
    await refresh(); // the next message must not cancel the same requests
  }
  sending = false;
}

// One request returns the messages, the open run, the queue, the interrupts, and where the events continue.
const state = await read("limit=1");
for (const message of state.messages) if (message.content && message.role !== "tool") show(message);
showWaiting(state);
running = state.activeRun?.runId;
follow(state.cursor);
send();

say.onsubmit = (event) => {
  event.preventDefault();
  if (!text.value) return;
  outbox.push({ id: newId(), role: "user", content: text.value });
  save();
  showQueue();
  say.reset();
  send();
};
// Before this, the browser would send the form itself and leave the conversation.
say.querySelector("button").disabled = false;
halt.onclick = () => running && post(`/v1/runs/${encodeURIComponent(running)}/cancel`, {});
