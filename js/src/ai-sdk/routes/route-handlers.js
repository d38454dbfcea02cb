// The handlers for an app that keeps its own chat routes: send a message, resume a reply, and stop it. Any process can
// serve any request. ai-sdk.d.ts describes the functions.
import { readThread } from "../../cluster/thread-and-branch-reads.js";
import { tail } from "../../cluster/tail.js";
import { hasCode } from "../../errors.js";
import { checkName, flagOf, optionError } from "../../options/value-checks.js";
import { checkOptions } from "../../options/option-checks.js";
import { ChatRequestQueue } from "../transport/chat-request-queue.js";
import { send } from "../requests/chat-request-to-run.js";
import { cancel } from "../requests/chat-runs.js";
import { createFilter } from "../replies/hidden-parts.js";
import { unlessDown } from "../requests/outage-timeout.js";
import { FrontendRequestError } from "./posted-ui-messages.js";
import { replyFor } from "../replies/reply-lookup.js";
import { requestOf } from "./route-body-to-request.js";
/** @import { Client } from "../../types.js" */

const headers = {
  "content-type": "text/event-stream",
  "cache-control": "no-cache",
  "x-vercel-ai-ui-message-stream": "v1",
  "x-accel-buffering": "no",
};
/** How often a silent stream gets a comment line, because proxies close a silent connection. */
const heartbeatMs = 10_000;

/**
 * @param {Client} log
 * @param {unknown} posted
 * @param {import("../../../ai-sdk.js").ChatResponseOptions} [options]
 */
export async function chatResponse(log, posted, options = {}) {
  const {
    answerId = crypto.randomUUID(),
    body,
    stopWith,
    trusted,
    fromTable,
    fromPage,
    onBusy = "interrupt",
    waitMs,
    signal,
    sendReasoning,
    sendSources,
    onError,
    redactToolErrors,
    ...askOptions
  } = checkOptions("chatResponse", options);
  checkName("answerId", answerId);
  const hide = createFilter({ sendReasoning, sendSources, onError, redactToolErrors });
  // `trusted` keeps posted system messages, and allows decisions that need `write`. The other two say what the earlier
  // posted messages are: rows of the app's database, or the list that the frontend shows.
  const flags = {
    trusted: flagOf("trusted", trusted),
    fromTable: flagOf("fromTable", fromTable),
    fromPage: flagOf("fromPage", fromPage),
  };
  try {
    const request = requestOf(log._nodes, posted, { answerId, body, onBusy, ...flags }, hide);
    const reply = await inChat(log, request.chatId, { waitMs, signal }, (thread, signal) =>
      send(log, { ...request, body, signal, routeOptions: { ...askOptions, onBusy } }, thread),
    );
    // The app's signal `stopWith` cancels the run, also if it has aborted while the message was being sent.
    const stop = () => reply.runId && log.cancel(reply.runId).catch(console.error);
    if (stopWith?.aborted) await stop();
    stopWith?.addEventListener("abort", stop);
    // The stream gets no abort signal, and the default options.
    return responseOf(
      await new ChatRequestQueue(log, request.chatId).stream(Promise.resolve(reply), undefined, {}),
      hide,
    );
  } catch (error) {
    if (error instanceof FrontendRequestError || hasCode(error, "too_large", "invalid_event"))
      return new Response(error.message, { status: error.status ?? 413 });
    if (hasCode(error, "interrupt_outdated", "interrupt_not_pending"))
      return new Response(error.message, { status: 409 });
    return unavailable(error, waitMs);
  }
}

/**
 * @param {Client} log
 * @param {string} id
 * @param {import("../../../ai-sdk.js").ResumeResponseOptions} [options]
 */
export async function resumeResponse(log, id, options) {
  const { lacks, endedWithinMs = 60_000, waitMs, signal, ...hidden } = checkOptions("resumeResponse", options);
  const hide = createFilter(hidden);
  if (typeof (lacks ?? "") !== "string") throw optionError("lacks", "the id of a message", lacks);
  const respond = (/** @type {ReadableStream | null} */ chunks) => {
    // The requested reply has no stream. The usual 204 would clear the frontend's error.
    if (lacks && !chunks) return new Response("This reply is not available. Reload the chat.", { status: 404 });
    return responseOf(chunks, hide);
  };
  return inChat(log, id, { waitMs, signal }, (thread) => {
    const requests = new ChatRequestQueue(log, id);
    if (!lacks) return requests.resume(undefined, endedWithinMs);
    // The missing reply is streamed from its start.
    return requests.stream(replyFor(requests, thread, lacks), undefined, { replays: true });
  }).then(respond, (error) => unavailable(error, waitMs));
}

/**
 * @param {Client} log
 * @param {string} id
 * @param {import("../../../ai-sdk.js").WaitOptions} [options]
 */
export async function stopChat(log, id, options) {
  await inChat(log, id, checkOptions("stopChat", options), async ({ runs, queued }, signal) => {
    for (const { runId, ended } of [...queued, ...runs]) if (!ended) await cancel(log, runId, signal);
  });
}

/**
 * Reads the thread and does the work of a route, within the app's `waitMs`.
 * @template T
 * @param {Client} log
 * @param {string} id
 * @param {import("../../../ai-sdk.js").WaitOptions} waitOptions
 * @param {(thread: import("../../types.js").Thread, signal: AbortSignal) => Promise<T>} work
 */
function inChat(log, id, waitOptions, work) {
  checkName("the id of a chat", id ?? null);
  const threadId = log._tenant.inCluster(id);
  return unlessDown(log._nodes, threadId, waitOptions, async (signal) =>
    work(await afterHandover(log, threadId, signal), signal),
  );
}

/**
 * Returns 503 for an outage if the app has set `waitMs`, and otherwise throws. The response leaves out the text of the
 * error, because that can have the address of a node.
 * @param {unknown} error
 * @param {number | undefined} waitMs
 */
function unavailable(error, waitMs) {
  if (!waitMs || !hasCode(error, "unreachable")) throw error;
  return new Response("The chat is not available. Please try again.", { status: 503 });
}

/**
 * Reads a thread. If a user message is queued behind a cancelled run, it first waits for the end of that run. Until
 * then, the message is not in the conversation: a resume would miss it, and a cancel would lose it.
 * @param {Client} log
 * @param {string} threadId
 * @param {AbortSignal} signal
 */
async function afterHandover(log, threadId, signal) {
  for (;;) {
    const thread = await readThread(log._nodes, threadId, { signal });
    const [run] = thread.runs;
    if (!thread.queued.length || !run?.cancelRequested || run.ended) return thread;
    // Wait for the end of the cancelled run: a tail ends with its run.
    for await (const _ of tail(log._nodes, run.runId, { after: run.tail - 1, signal }));
  }
}

/**
 * Sends chunks as the SDK's own transport reads them.
 * @param {ReadableStream | null} chunks
 * @param {import("../replies/hidden-parts.js").Filter} hide
 */
function responseOf(chunks, hide) {
  if (!chunks) return new Response(null, { status: 204 });
  const shown = new TransformStream({ transform: (chunk, out) => hide(chunk).forEach((kept) => out.enqueue(kept)) });
  const reader = chunks.pipeThrough(shown).getReader();
  const encoder = new TextEncoder();
  return new Response(
    new ReadableStream({
      async pull(out) {
        const write = (/** @type {string} */ line) => out.enqueue(encoder.encode(`${line}\n\n`));
        // In server-sent events, a line that begins with ":" is a comment.
        const heartbeat = setInterval(write, heartbeatMs, ":");
        const { done, value } = await reader.read().finally(() => clearInterval(heartbeat));
        write(`data: ${done ? "[DONE]" : JSON.stringify(value)}`);
        if (done) out.close();
      },
      cancel: () => reader.cancel(),
    }),
    { headers },
  );
}
