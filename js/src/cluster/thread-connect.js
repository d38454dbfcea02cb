// Implements `connect`: the stream of server-sent events with which an AG-UI client joins a conversation. The option
// `scope` selects `connectThread` or `connectBranch`. The caller has already added the tenant's prefix to all ids.
import { withAskedBy } from "../conversation/interrupts-and-decisions.js";
import { conversationCacheOf } from "./conversation-cache.js";
import { checkEventStream } from "./proxy-responses.js";
import { readBranch, readThread } from "./thread-and-branch-reads.js";
import { runPath, threadPath } from "./api-paths.js";
/** @import { Init, Json, Nodes } from "../types.js" */

/**
 * @typedef {(nodes: Nodes, input: { threadId: string, messages?: Json[] }, signal?: AbortSignal) => Promise<Response>}
 *   Connect
 */

/**
 * Joins all runs of a thread.
 * @type {Connect}
 */
export function connectThread(nodes, input, signal) {
  // A node reads only the ids of the messages.
  const messages = Array.isArray(input.messages)
    ? input.messages.map((message) => ({ id: message?.id }))
    : input.messages;
  const path = threadPath(input.threadId, "/connect?consistency=linearizable");
  return openEventStream(nodes, input.threadId, path, {
    method: "POST",
    body: JSON.stringify({ ...input, messages }),
    signal,
  });
}

/**
 * Joins the newest branch, through the events route of its last run. That route knows neither the client's messages nor
 * the interrupts of other runs, so this function corrects its events.
 * @type {Connect}
 */
export async function connectBranch(nodes, input, signal) {
  const thread = await readThread(nodes, input.threadId, { signal });
  const run = thread.activeRun ?? thread.runs[0];
  // Without a run that has events, there is no events route to join.
  if (!run?.tail) return connectThread(nodes, input, signal);
  const { threadId } = input;
  const { runId, ended } = run;
  // After an ended run, the client must get all open interrupts of the branch. The newest page of the branch has them.
  const { interrupts } =
    ended && thread.interrupts.length > 0
      ? await readBranch(nodes, thread, { signal, page: { turns: 1 } })
      : { interrupts: [] };
  const pending = interrupts
    .filter(({ status }) => status === "pending")
    // They all arrive in the RUN_FINISHED of the last run, so those of earlier runs name their own.
    .map((entry) => (entry.runId === runId ? entry.interrupt : withAskedBy(entry.interrupt, entry.runId)));
  let clientMessages = input.messages ?? [];

  /**
   * Returns the events that the client gets instead of one event of the route.
   * @param {Json} event
   */
  function correct(event) {
    if (event.type === "MESSAGES_SNAPSHOT") {
      const reset = resetSnapshotFor(clientMessages, event.messages);
      // Only the first snapshot can need a reset. After it, the client has the messages of the branch.
      clientMessages = [];
      return [...reset, event];
    }
    return ended ? withPendingInterrupts(event, { threadId, runId }, pending) : [event];
  }

  const path = runPath(runId, "/events?join=snapshot&scope=branch&consistency=linearizable");
  const response = await openEventStream(nodes, threadId, path, { signal });
  return new Response(response.body?.pipeThrough(replaceEvents(correct)), response);
}

/**
 * Opens a stream of server-sent events. The node sends a short mark instead of each attachment, and the client's cache
 * puts the attachment back. Each chunk of the result has whole lines.
 * @param {Nodes} nodes
 * @param {string} threadId
 * @param {string} path with a query
 * @param {Init} init
 * @returns {Promise<Response>}
 */
function openEventStream(nodes, threadId, path, init) {
  const cache = conversationCacheOf(nodes);
  // `web` requests a standard Response, whose body can be piped.
  return nodes.send(
    path + cache.query,
    { ...init, headers: { Accept: "text/event-stream" }, web: true, isTail: true },
    async (response, attempt) => {
      await checkEventStream(response);
      attempt.keep(); // the connection stays open after `send` has returned
      const web = /** @type {Response} */ (response);
      return web.body
        ? new Response(web.body.pipeThrough(cache.attachmentsTransform(threadId, init.signal)), web)
        : web;
    },
  );
}

/**
 * Returns a snapshot that makes a client drop its messages. It returns none if they are the first messages of the
 * branch. The real snapshot is not enough: the client merges it into its own order, and keeps its reasoning and
 * activities if the snapshot has none.
 * @param {Json[]} clientMessages the messages of the client. It does not send its activities
 * @param {Json[]} messages of the branch
 */
function resetSnapshotFor(clientMessages, messages) {
  const nonActivities = messages.filter(({ role }) => role !== "activity");
  if (messages.length === 0 || clientMessages.every(({ id }, i) => id === nonActivities[i]?.id)) return [];
  // If the branch has activities, this metadata makes the client drop its own activities, too.
  const metadata =
    nonActivities.length < messages.length ? { "@ag-ui/client": { authoritativeActivityTypes: null } } : undefined;
  // The snapshot has one placeholder with the role "reasoning", so that the client drops its own reasoning. The real
  // snapshot then replaces the placeholder, which has the id of its first message.
  return [{ type: "MESSAGES_SNAPSHOT", messages: [{ id: messages[0].id, role: "reasoning", content: "" }], metadata }];
}

/**
 * Returns the events that a client gets instead of an event of an ended run. The client reads open interrupts only from
 * the last RUN_FINISHED, so that event gets them. The client rejects it while a message or a tool call is unfinished,
 * as after a failure. So all events before it are dropped, except RUN_STARTED and the snapshots.
 * @param {Json} event
 * @param {{ threadId: string, runId: string }} ids
 * @param {unknown[]} interrupts
 */
function withPendingInterrupts(event, ids, interrupts) {
  const finished = { type: "RUN_FINISHED", ...ids };
  // If the run's interrupts are no longer open, the client must not see them.
  if (interrupts.length === 0) return [event.outcome?.type === "interrupt" ? finished : event];
  if (event.type === "RUN_FINISHED" || event.type === "RUN_ERROR")
    return [{ ...finished, outcome: { type: "interrupt", interrupts } }];
  return event.type === "RUN_STARTED" || event.type.endsWith("_SNAPSHOT") ? [event] : [];
}

/**
 * Returns a stream that replaces each server-sent event with a list of events. An event that stays keeps its bytes.
 * @param {(event: Json) => Json[]} replace
 * @returns {TransformStream<Uint8Array, Uint8Array>}
 */
function replaceEvents(replace) {
  const decoder = new TextDecoder();
  const encoder = new TextEncoder();
  /** @param {string} line */
  function replaceLine(line) {
    if (!line.startsWith("data:")) return line;
    const event = JSON.parse(line.slice("data:".length));
    return replace(event)
      .map((next) => (next === event ? line : `data: ${JSON.stringify(next)}`))
      .join("\n\n");
  }
  return new TransformStream({
    transform(bytes, out) {
      const lines = decoder.decode(bytes).split("\n");
      out.enqueue(encoder.encode(lines.map(replaceLine).join("\n")));
    },
  });
}
