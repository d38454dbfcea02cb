// Lets AG-UI's client, and the frontends that are built on it, talk to a thread of runlog directly. ThreadAgent
// replaces the HTTP request of an HttpAgent with two calls of runlog's client: `submit` creates a run from the posted
// messages, and `connect` streams the thread's events.
import { HttpAgent } from "@ag-ui/client";
import { askInChat } from "../client/ask.js";
import { askingRunOf, withAskedBy } from "../conversation/interrupts-and-decisions.js";
import { optionError } from "../options/value-checks.js";
import { waitForTurn } from "./wait-for-turn.js";
/** @import { AgentConfig, Message, RunAgentInput } from "@ag-ui/client" */
/** @import { PageClient } from "../../page.js" */

/**
 * ag-ui.d.ts describes ThreadAgent. It has no `#private` fields, because AG-UI makes a clone without calling the
 * constructor.
 */
export class ThreadAgent extends HttpAgent {
  /**
   * The last run that this agent has loaded or followed. With it, `submit` tells a turn that the user has removed from
   * `messages` from a newer one that this agent has never got.
   * @type {string | undefined}
   */
  shownRunId;
  /**
   * The run of the last runAgent().
   * @type {Promise<{ runId: string }> | undefined}
   */
  _asked;
  /**
   * For each of `pendingInterrupts`, the run that has raised it, by the interrupt's id. `shownRunId` does not tell
   * that: a later run can use the id again after this agent has stopped following it.
   * @type {Map<string, string>}
   */
  _askingRuns = new Map();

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
        // For a thread without runs, `connect` makes up an event with the id of the input.
        const isRealRun = runId !== input.runId;
        // Clones share this subscriber, so it uses `agent` and not `this`.
        if (isRealRun) Object.assign(agent, { shownRunId: runId });
      },
      onRunFinishedEvent({ agent, event: { runId, outcome } }) {
        const interrupts = outcome?.type === "interrupt" ? outcome.interrupts : [];
        const askingRuns = new Map(interrupts.map((interrupt) => [interrupt.id, askingRunOf(interrupt) ?? runId]));
        Object.assign(agent, { _askingRuns: askingRuns });
      },
    });
  }

  clone() {
    const { log, shownRunId, _askingRuns } = this;
    return Object.assign(super.clone(), { log, shownRunId, _askingRuns });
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
    const resume = input.resume?.map((decision) =>
      decision.status === "resolved" && !askingRunOf(decision)
        ? withAskedBy(decision, this._askingRuns.get(decision.interruptId))
        : decision,
    );
    return eventsOf(this, input, async () => {
      signal.throwIfAborted();
      // This request does not get the signal, because `abortRun` needs the id of the run to cancel it.
      this._asked = log.submit({ ...input, resume }, { key: input.runId, threadId, shownRunId });
      const { runId } = await this._asked;
      this.shownRunId = runId; // the frontend has its message, even if the user stops before the first event
      // Behind another run, this one is queued. Connect only when it has left the thread's queue.
      const run = await waitForTurn(log, threadId, runId, signal);
      if (wasCancelledInQueue(run)) return cancelledResponse(log, input, runId, signal);
      return log.connect(input, { scope: "branch", signal });
    });
  }

  /**
   * Queues a user message without following its reply, also while the agent runs.
   * @param {Message} message
   * @param {Partial<RunAgentInput>} [input]
   */
  enqueue(message, input) {
    return askInChat(
      /** @type {import("../types.js").Client} */ (this.log),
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
  // In React Native, an HttpAgent refuses a `fetch` that may follow redirects. `respond` returns only runlog's events.
  return new HttpAgent({ url: "", fetch: respond, fetchHonorsManualRedirect: true, maxEnforcedEntries }).run(input);
}

/**
 * A `skipped` run has left the thread's queue without starting. It was cancelled, unless a running agent has taken its
 * message and replies to it.
 * @param {Awaited<ReturnType<PageClient["run"]>> | undefined} run
 */
const wasCancelledInQueue = (run) => run?.skipped && !run.takenBy;

/**
 * Returns the events for a run that was cancelled while it was in the queue. The thread's reply in progress belongs to
 * another tab, so this client does not follow it. The snapshot removes the run's user messages from the client, because
 * its next request would otherwise send them again.
 * @param {PageClient} log
 * @param {RunAgentInput} input
 * @param {string} runId
 * @param {AbortSignal} signal
 */
async function cancelledResponse(log, { threadId, messages }, runId, signal) {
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
 * `cancelledResponse` does.
 * @param {ThreadAgent} agent
 * @param {string} runId
 */
async function cancel(agent, runId) {
  await agent.log.cancel(runId);
  if (!wasCancelledInQueue(await agent.log.run(runId))) return;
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
