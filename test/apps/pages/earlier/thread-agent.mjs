import { HttpAgent } from "@ag-ui/client";

/** A conversation in runlog, as an agent of the AG-UI client. */
export class ThreadAgent extends HttpAgent {
  /**
   * The last run that the frontend has got. A turn that it lacks after that was removed by the user.
   * @type {string | undefined}
   */
  shownRunId;
  /**
   * The run of the last runAgent().
   * @type {Promise<{ runId: string }> | undefined}
   */
  asked;

  /**
   * @param {import("@runlog/client/page").PageClient} log
   * @param {string} threadId
   */
  constructor(log, threadId) {
    super({
      threadId,
      url: "",
      fetch: (_url, { body, signal }) => log.connect(JSON.parse(String(body)), { scope: "branch", signal }),
    });
    this.log = log;
    this.subscribe({
      onRunStartedEvent: ({ event }) => void (this.shownRunId = event.runId),
    });
  }

  /**
   * connectAgent() loads the conversation, and follows the reply in progress.
   * @param {import("@ag-ui/client").RunAgentInput} input
   */
  connect(input) {
    return super.run(input);
  }

  /**
   * Sends a message without following its reply. It works while the agent runs. The same id never makes two runs.
   * @param {import("@ag-ui/client").Message} message
   */
  enqueue(message) {
    return this.log.ask({ messages: [message] }, { key: message.id, threadId: this.threadId, onBusy: "enqueue" });
  }

  /**
   * runAgent() creates a run with what the user has said or edited, waits for its turn, and follows the reply.
   * @param {import("@ag-ui/client").RunAgentInput} input
   */
  run(input) {
    const asked = this.log.submit(input, { key: input.runId, threadId: input.threadId, shownRunId: this.shownRunId });
    this.asked = asked;
    const answer = new HttpAgent({
      url: "",
      fetch: async (url, init) => {
        const { signal } = this.abortController;
        const { runId } = await asked;
        this.shownRunId = runId; // the frontend has its message, even if the user stops before the first event
        await this.turnOf(runId, signal);
        return this.fetch(url, { ...init, signal });
      },
    });
    return answer.run(input);
  }

  /** abortRun() also cancels the run of runAgent(). To leave it running, call detachActiveRun(). */
  abortRun() {
    this.asked?.then(({ runId }) => this.log.cancel(runId)).catch(console.error);
    super.abortRun();
  }

  /**
   * Resolves when a run is not in the queue.
   * @param {string} runId
   * @param {AbortSignal} signal
   */
  async turnOf(runId, signal) {
    const { cursor, queued } = await this.log.thread(this.threadId, { signal });
    if (!queued?.some((run) => run.runId === runId)) return;
    for await (const { event } of this.log.follow(this.threadId, { after: cursor, signal })) {
      if (!event.type.startsWith("RUN_") && event.name !== "runlog.queued") continue;
      if ((await this.log.run(runId, { signal }))?.wait?.for !== "thread") return;
    }
  }
}
