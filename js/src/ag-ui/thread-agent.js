// Lets AG-UI's client, and the frontends that are built on it, talk to a thread of runlog directly. ThreadAgent
// replaces the HTTP request of an HttpAgent with `submit` and `connect`.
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
  /** @type {string | undefined} */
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
        // Clones share this subscriber, so it uses `agent` and not `this`. An empty thread only repeats the id of the
        // input.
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
   * @param {Message} message
   * @param {Partial<RunAgentInput>} [input]
   */
  enqueue(message, input) {
    return this.log.ask(
      { ...input, messages: [message] },
      { key: message.id, threadId: this.threadId, onBusy: "enqueue" },
    );
  }

  abortRun() {
    this._asked
      ?.then(
        ({ runId }) => cancel(this, runId),
        () => {},
      )
      .catch(console.error); // runAgent() reports a failed submit
    super.abortRun();
  }
}

/**
 * Lets AG-UI check an input, and parse the response to it.
 * @param {HttpAgent} agent
 * @param {RunAgentInput} input
 * @param {() => Promise<Response>} respond
 */
function eventsOf({ maxEnforcedEntries }, input, respond) {
  return new HttpAgent({ url: "", fetch: respond, maxEnforcedEntries }).run(input);
}

/**
 * Resolves with a run when it is not in the queue of its thread.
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
  const forget = abortWith(signal, over);
  const read = () => log.run(runId, { signal: over.signal });

  // Reads the run again whenever a run of the thread is queued, starts or ends. A queued run waits for "thread".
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
    forget();
    over.abort();
  }
}

/**
 * Returns the events of a run that has had no turn. The reply in progress belongs to another tab, so the client
 * does not join it. The client loses the user messages of the run, because its next request would send them again.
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
 * Cancels a run of an agent. If the run has had no turn, the agent loses its user messages, as in `cancelledInQueue`.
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
