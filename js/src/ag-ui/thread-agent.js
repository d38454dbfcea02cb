// Lets AG-UI's client, and the frontends that are built on it, talk to a thread of runlog directly. ThreadAgent
// replaces the HTTP request of an HttpAgent with `submit` and `connect`.
//
// A new run can have to wait for its turn in the thread's queue, for example while the agent replies to another tab.
import { HttpAgent } from "@ag-ui/client";
import { optionError } from "../options/value-checks.js";
import { pause } from "../platform/timers.js";
import { abortWith } from "../platform/abort-signals.js";
/** @import { AgentConfig, Message, RunAgentInput } from "@ag-ui/client" */
/** @import { PageClient } from "../../page.js" */

/** How often a queued run is read, in addition to the events of its thread. */
const queuePollMs = 3000;

/**
 * ag-ui.d.ts describes ThreadAgent. It has no `#private` fields, because AG-UI makes a clone without calling the
 * constructor.
 */
export class ThreadAgent extends HttpAgent {
  /**
   * The last run that this agent has loaded or followed. If `messages` lacks a turn up to that run, the user has
   * removed it.
   * @type {string | undefined}
   */
  shownRunId;
  /**
   * The run of the last runAgent().
   * @type {Promise<{ runId: string }> | undefined}
   */
  _asked;

  /**
   * @param {PageClient} log
   * @param {string} [threadId]
   * @param {AgentConfig} [config]
   */
  constructor(log, threadId, config) {
    if (typeof log?.submit !== "function")
      throw optionError("the first argument of ThreadAgent", "a client such as runlog(nodes)", log);
    if (threadId !== undefined && typeof threadId !== "string")
      throw optionError("the second argument of ThreadAgent", "the id of a thread", threadId);
    super({ ...config, threadId, url: "" });
    this.log = log;
    this.subscribe({
      onRunStartedEvent({ agent, event: { runId }, input }) {
        // Clones share this subscriber, so it uses `agent` and not `this`. For a thread without runs, the event has the
        // id of the input, which names no real run.
        if (runId !== input.runId) Object.assign(agent, { shownRunId: runId });
      },
    });
  }

  clone() {
    return Object.assign(super.clone(), { log: this.log, shownRunId: this.shownRunId });
  }

  /** @param {RunAgentInput} input */
  connect(input) {
    // HttpAgent replaces an aborted controller only in runAgent().
    if (this.abortController.signal.aborted) this.abortController = new AbortController();
    const { log } = this;
    const { signal } = this.abortController;
    return eventsOf(this, input, () => log.connect(input, { scope: "branch", signal }));
  }

  /** @param {RunAgentInput} input */
  run(input) {
    const { log, shownRunId } = this;
    const { signal } = this.abortController;
    const { threadId } = input;
    return eventsOf(this, input, async () => {
      signal.throwIfAborted();
      // This request does not get the signal, because `abortRun` needs the id of the run to cancel it.
      this._asked = log.submit(input, { key: input.runId, threadId, shownRunId });
      const { runId } = await this._asked;
      this.shownRunId = runId; // the frontend has its message, even if the user stops before the first event
      const { skipped, takenBy } = (await waitForTurn(log, threadId, runId, signal)) ?? {};
      // A skipped run has left the queue without starting. Either it was cancelled, or the running agent has taken its
      // message from the inbox (`takenBy`), and replies to it.
      if (skipped && !takenBy) return cancelledInQueue(log, input, runId, signal);
      return log.connect(input, { scope: "branch", signal });
    });
  }

  /**
   * Queues a user message without following its reply, also while the agent runs.
   * @param {Message} message
   * @param {Partial<RunAgentInput>} [input]
   */
  enqueue(message, input) {
    return this.log.ask(
      { ...input, messages: [message] },
      { key: message.id, threadId: this.threadId, onBusy: "enqueue" },
    );
  }

  /** Cancels the run of the last runAgent() in the cluster, and stops reading its events. */
  abortRun() {
    this._asked
      ?.then(
        ({ runId }) => cancel(this, runId),
        () => {}, // runAgent() reports a failed submit
      )
      .catch(console.error);
    super.abortRun();
  }
}

/**
 * Returns the events of the response from `respond`. A temporary HttpAgent gets `respond` as its `fetch`, so that
 * AG-UI's own code checks the input and parses the response.
 * @param {HttpAgent} agent
 * @param {RunAgentInput} input
 * @param {() => Promise<Response>} respond
 */
function eventsOf({ maxEnforcedEntries }, input, respond) {
  return new HttpAgent({ url: "", fetch: respond, maxEnforcedEntries }).run(input);
}

/**
 * Waits until a run is no longer in the queue of its thread, and returns that run.
 * @param {PageClient} log
 * @param {string} threadId
 * @param {string} runId
 * @param {AbortSignal} signal
 */
async function waitForTurn(log, threadId, runId, signal) {
  const { cursor, queued, runs } = await log.thread(threadId, { signal });
  const isOwn = (/** @type {{ runId: string }} */ run) => run.runId === runId;
  if (!queued?.some(isOwn)) return runs.find(isOwn);
  const over = new AbortController();
  const stopFollowingSignal = abortWith(signal, over);
  const read = () => log.run(runId, { signal: over.signal });

  // Reads the run again whenever a run of the thread is queued, starts or ends. While the run is in the queue, its
  // `wait.for` is "thread".
  async function watch() {
    for await (const { event } of log.follow(threadId, { after: cursor, signal: over.signal })) {
      if (!event.type.startsWith("RUN_") && event.name !== "runlog.queued") continue;
      const run = await read();
      if (run?.wait?.for !== "thread") return run;
    }
  }

  // A stream does not report a queue that has become empty before the stream began, or while it reconnected.
  async function poll() {
    for (;;) {
      await pause(queuePollMs, over.signal);
      const run = await read();
      if (run?.wait?.for !== "thread") return run;
    }
  }

  try {
    return await Promise.race([watch(), poll()]);
  } finally {
    stopFollowingSignal();
    over.abort();
  }
}

/**
 * Returns the events for a run that was cancelled while it was in the queue. The thread's reply in progress belongs to
 * another tab, so this client does not follow it. The snapshot removes the run's user messages from the client, because
 * its next request would otherwise send them again.
 * @param {PageClient} log
 * @param {RunAgentInput} input
 * @param {string} runId
 * @param {AbortSignal} signal
 */
async function cancelledInQueue(log, { threadId, messages }, runId, signal) {
  const sent = await userMessageIds(log, runId, signal);
  const events = [
    { type: "RUN_STARTED", threadId, runId },
    { type: "MESSAGES_SNAPSHOT", messages: messages.filter(({ id }) => !sent.has(id)) },
    { type: "RUN_FINISHED", threadId, runId, outcome: { type: "cancelled" } },
  ];
  return new Response(events.map((event) => `data: ${JSON.stringify(event)}\n\n`).join(""), {
    headers: { "Content-Type": "text/event-stream" },
  });
}

/**
 * Cancels a run of an agent. If it was still in the queue, this removes its user messages from the agent, as
 * `cancelledInQueue` does.
 * @param {ThreadAgent} agent
 * @param {string} runId
 */
async function cancel(agent, runId) {
  await agent.log.cancel(runId);
  const { skipped, takenBy } = (await agent.log.run(runId)) ?? {};
  if (!skipped || takenBy) return;
  const sent = await userMessageIds(agent.log, runId);
  agent.setMessages(agent.messages.filter(({ id }) => !sent.has(id)));
}

/**
 * Returns the ids of the user messages in the input of a run.
 * @param {PageClient} log
 * @param {string} runId
 * @param {AbortSignal} [signal]
 */
async function userMessageIds(log, runId, signal) {
  const ids = new Set();
  for await (const { event } of log.tail(runId, { live: false, signal })) {
    for (const { id, role } of event.input?.messages ?? []) if (role === "user") ids.add(id);
  }
  return ids;
}
