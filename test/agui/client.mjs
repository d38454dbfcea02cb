// The published AG-UI client as a function. The input is events, and the output is the client's content after
// each of them.
import {
  CompatibilityBoundary,
  defaultApplyEvents,
  enforceEvents,
  HttpAgent,
  transformChunks,
  verifyEvents,
} from "@ag-ui/client";
import { from, Subject } from "rxjs";

process.env.SUPPRESS_TRANSFORMATION_WARNINGS = "true";
console.warn = () => {}; // the client warns about events that it ignores

const tick = () => new Promise((resolve) => setImmediate(resolve));

// start subscribes the client to a new stream; see prefixes and whole. seed is the client's content at the
// start.
function start({ verify = false, enforce = true, seed = { messages: [], state: {} } } = {}) {
  const agent = { ...structuredClone(seed), pendingInterrupts: [] };
  const input = { threadId: "t", runId: "r", state: agent.state, messages: [], tools: [], context: [] };
  const source = new Subject();
  // Every agent has this step.
  let stream = new CompatibilityBoundary().run(input, { run: () => source.asObservable() });
  if (enforce) stream = enforceEvents()(stream);
  stream = transformChunks()(stream);
  if (verify) stream = verifyEvents()(stream);
  const held = { messages: agent.messages, state: agent.state, error: null };
  const done = new Promise((resolve) => {
    defaultApplyEvents(input, stream, agent, []).subscribe({
      next: (m) => {
        if (m.messages !== undefined) held.messages = m.messages;
        if (m.state !== undefined) held.state = m.state;
      },
      error: (e) => {
        held.error = String(e?.message ?? e);
        resolve();
      },
      complete: resolve,
    });
  });
  return { source, held, done };
}

const show = ({ messages, state }) => JSON.stringify({ messages, state });

// prefixes sends one event at a time, as a network would. It returns {rows: [{messages, state} as JSON after
// each event], error}. If the client fails at an event, rows ends before that event.
export async function prefixes(events, options) {
  const { source, held } = start(options);
  const rows = [];
  for (const e of structuredClone(events)) {
    source.next(e);
    await tick();
    if (held.error !== null) break;
    rows.push(show(held));
  }
  return { rows, error: held.error };
}

// whole sends all events at once. It returns {row, error}, and row is the client's content at the end.
export async function whole(events, options) {
  const { source, held, done } = start(options);
  for (const e of structuredClone(events)) source.next(e);
  source.complete();
  await done;
  return { row: show(held), error: held.error };
}

const roles = ["developer", "system", "assistant", "user", "tool", "reasoning", "activity"];
const parts = ["text", "image", "audio", "video", "document"];
const sources = ["data", "url", "file"];

// known removes what the client ignores from messages: roles and parts that AG-UI does not know. runlog shows
// them.
export function known(messages) {
  return messages
    .filter((m) => roles.includes(m.role))
    .map((m) =>
      Array.isArray(m.content)
        ? {
            ...m,
            content: m.content.filter(
              (p) => parts.includes(p.type) && (p.source === undefined || sources.includes(p.source.type)),
            ),
          }
        : m,
    );
}

// Most clients of one run end with the same messages, so arranged keeps its results.
const arrangements = new Map();

// arranged returns the messages in the order of a snapshot, with each result directly after its call. A client
// that joins gets a snapshot. A client that was there from the start can still have a result at the position
// where it arrived.
export async function arranged(messages) {
  const key = JSON.stringify(messages);
  if (!arrangements.has(key))
    arrangements.set(
      key,
      (await whole([{ type: "MESSAGES_SNAPSHOT", messages }], { seed: { messages, state: {} } })).row,
    );
  return JSON.parse(arrangements.get(key)).messages;
}

// connect calls the client's own connectAgent and returns the agent. Every application must provide the
// transport itself. This one passes the given events.
export async function connect(events, initialMessages = []) {
  class Connecting extends HttpAgent {
    connect() {
      return from(structuredClone(events));
    }
  }
  const agent = new Connecting({ url: "http://unused", threadId: "t", initialMessages });
  await agent.connectAgent();
  return agent;
}
