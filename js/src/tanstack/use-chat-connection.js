// The connection with which TanStack AI's `useChat` talks to runlog directly, without a server of the app. It submits
// each message as a run, tails that run, and loads a thread after a reload. tanstack-page.d.ts describes the API.
import { convertMessagesToModelMessages, modelMessagesToUIMessages, uiMessagesToWire } from "@tanstack/ai/client";
import { withAskedBy } from "../conversation/interrupts-and-decisions.js";
import { hasCode } from "../errors.js";
import { optionError } from "../options/value-checks.js";
import { tailChunks, toChatMessages, withCutOffAsFailure } from "./to-tanstack-messages.js";
/** @import { RunlogConnection } from "../../tanstack-page.js" */
/** @import { Client, Json } from "../types.js" */

/**
 * @param {Client} log
 * @returns {RunlogConnection}
 */
export function runlogConnection(log) {
  if (typeof log?.submit !== "function")
    throw optionError("the argument of runlogConnection", "a client such as runlog(nodes)", log);
  const connection = new UseChatConnection(log);
  return {
    // TanStack AI calls some of them without `this`
    connect: (...request) => connection.connect(...request),
    joinRun: (runId, signal) => connection.joinRun(runId, signal),
    hydrate: (threadId) => connection.hydrate(threadId),
    cancelRun: (run) => connection.cancelRun(run),
  };
}

class UseChatConnection {
  #log;
  /**
   * The submitted runs, by the run id that TanStack AI has chosen. The cluster assigns another id, because a frontend's
   * credential may not choose ids.
   * @type {Map<string, Promise<{ runId: string }>>}
   */
  #submitted = new Map();
  /**
   * The ids of the messages that the cluster has rejected as too large. `useChat` keeps sending them, so they are left
   * out. Otherwise each later request would fail, too.
   * @type {Set<string>}
   */
  #tooLargeIds = new Set();
  /**
   * For each thread, the last run that the frontend has seen. `stream` is the abort signal of that run's open stream.
   * @type {Map<string, { runId?: string, stream?: AbortSignal }>}
   */
  #lastSeenRuns = new Map();

  /** @param {Client} log */
  constructor(log) {
    this.#log = log;
  }

  /** @type {RunlogConnection["connect"]} */
  async *connect(messages, data, signal, context) {
    const submitted = this.#submit(messages, data, context);
    this.#submitted.set(context.runId, submitted);
    const { runId } = await submitted;
    const lastSeen = { runId, stream: signal };
    this.#lastSeenRuns.set(context.threadId, lastSeen);
    try {
      // `useChat` knows the run only by the id that it has chosen, so the events get that id instead of the cluster's.
      for await (const event of tailChunks(this.#log, runId, { signal }))
        yield event.type.startsWith("RUN_") ? withRunIdReplaced(event, runId, context.runId) : event;
    } finally {
      lastSeen.stream = undefined;
    }
  }

  /** @type {RunlogConnection["joinRun"]} */
  async *joinRun(runId, signal) {
    yield { type: "CUSTOM", name: "joining", value: runId }; // TanStack AI gives up if the first event is slow
    yield* tailChunks(this.#log, runId, { signal });
  }

  /** @type {RunlogConnection["hydrate"]} */
  async hydrate(threadId) {
    this.#lastSeenRuns.delete(threadId);
    const { activeRun, runs } = await this.#log.thread(threadId);
    const { messages, interrupts } = await this.#log.history(threadId); // without replaced turns
    // `runs` has the newest first. A skipped run never had its turn, so the frontend has seen nothing of it.
    this.#lastSeenRuns.set(threadId, { runId: (activeRun ?? runs.find(({ skipped }) => !skipped))?.runId });
    const open = interrupts.filter(({ status }) => status === "pending");
    // TanStack AI resumes the interrupts of one run
    const pending = open.filter(({ runId }) => runId === open.at(-1)?.runId);
    return {
      messages: modelMessagesToUIMessages(
        convertMessagesToModelMessages(/** @type {any[]} */ (toChatMessages(messages.map(withCutOffAsFailure)))),
      ),
      activeRun,
      interrupts:
        pending.length > 0 ? { runId: pending[0].runId, pending: pending.map(({ interrupt }) => interrupt) } : null,
    };
  }

  /** @type {RunlogConnection["cancelRun"]} */
  async cancelRun({ runId }) {
    await this.#log.cancel(await this.#idOf(runId));
  }

  /**
   * Sends the fields that TanStack AI's own connections post. It leaves out `headers`, because the log would keep their
   * API keys.
   * @param {any[]} list
   * @param {object | undefined} data the `body` of this message
   * @param {Json} context
   */
  async #submit(list, data, { threadId, runId, parentRunId: parent, resume, clientTools = [], forwardedProps }) {
    const allMessages = uiMessagesToWire(list);
    const messages = allMessages.filter(({ id }, i) => i === allMessages.length - 1 || !this.#tooLargeIds.has(id));
    const parentRunId = parent && (await this.#idOf(parent));
    const input = {
      threadId,
      runId,
      parentRunId,
      messages,
      state: {},
      context: [],
      tools: clientTools,
      forwardedProps: { ...forwardedProps, ...data },
      resume: resume?.map((/** @type {Json} */ decision) => withAskedBy(decision, parentRunId)),
    };
    const lastSeen = this.#lastSeenRuns.get(threadId);
    // `shownRunId` names the run that the sender has seen last. It tells the turns that the user has removed from those
    // that other tabs have added. A chat view does not send while it streams. So during a stream, the sender is another
    // view of the thread, which may not have seen that run.
    const isStreaming = lastSeen?.stream?.aborted === false;
    const shownRunId = isStreaming ? undefined : lastSeen?.runId;
    try {
      return await this.#log.submit(input, { key: runId, threadId, parentRunId, shownRunId });
    } catch (error) {
      const last = messages.at(-1);
      if (hasCode(error, "too_large") && last?.role === "user") this.#tooLargeIds.add(last.id);
      throw error;
    }
  }

  /**
   * Returns the id that the cluster has given a run.
   * @param {string} runId
   */
  async #idOf(runId) {
    return (await this.#submitted.get(runId))?.runId ?? runId;
  }
}

/**
 * Gives a run another id in an event, also in its interrupts.
 * @param {Json} event
 * @param {string} from
 * @param {string} to
 */
function withRunIdReplaced(event, from, to) {
  return JSON.parse(JSON.stringify(event, (_name, value) => (value === from ? to : value)));
}
