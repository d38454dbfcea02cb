// Reads what the thread view shows: the thread, the messages of one branch, and the summaries of its runs. A branch is
// the chain of runs that leads to one run. A run's summary is its title with its counts of tool calls and tokens.
import { inTurnOrder, readBranch } from "./thread-branch.js";
import { get, getExact, threadPath } from "./api/request.js";
import { ToolCallLoader } from "./interrupts/tool-call-loader.js";

/** @import { Run, Stats, Thread } from "./types.d.ts" */

/** How many messages are loaded at first, and how many each click adds. */
const initialMessages = 60;
const messagesPerClick = 200;

/** @typedef {{thread: Thread, branch: import("./thread-branch.js").Branch}} LoadedThread */

export class ThreadLoader {
  #maxMessages = initialMessages;

  /**
   * @param {string} threadId
   * @param {string | null} head the run at which the branch ends; null: the newest one
   */
  constructor(threadId, head) {
    this.path = threadPath(threadId);
    this.head = head;
    this.calls = new ToolCallLoader(threadId);
  }

  /** @returns {Promise<LoadedThread>} */
  async read() {
    /** @type {Thread} */
    const thread = await getExact(`${this.path}?messages=false`);
    thread.interrupts = await this.calls.addTo(thread);
    // Without a chosen head, the branch ends with the last run that had its turn. Queued and skipped runs had none.
    const lastRunId = this.head ?? (inTurnOrder(thread.runs).at(-1) ?? thread.activeRun)?.runId;
    return { thread, branch: await readBranch(lastRunId, this.#maxMessages) };
  }

  /** Makes the next reads include older messages. */
  includeOlderMessages() {
    this.#maxMessages += messagesPerClick;
  }
}

/**
 * Returns the summaries of a thread's newest runs.
 * @param {string} threadId
 */
export async function summariesOf(threadId) {
  /** @type {{runs: Run[], nextCursor?: string}} */
  const { runs, nextCursor } = await get(
    `/v1/runs?${new URLSearchParams({ threadId, summary: "true", limit: "1000" })}`,
  );
  const toolCalls = await toolCallsOf(threadId, runs);
  return { runs, byRun: new Map(runs.map((r) => [r.runId, r.summary])), toolCalls, complete: !nextCursor };
}

/**
 * Counts the tool calls of a thread. Two runs can have streamed one call, which only the statistics know.
 * @param {string} threadId
 * @param {Run[]} runs
 */
async function toolCallsOf(threadId, runs) {
  const counts = runs.map((run) => run.summary?.toolCalls ?? 0).filter((calls) => calls > 0);
  /** @type {Stats | undefined} */
  const stats =
    counts.length > 1 ? await get(`/v1/stats?${new URLSearchParams({ threadId })}`).catch(() => undefined) : undefined;
  const exact = stats?.complete && !stats.archivedRuns ? stats.tools.map((tool) => tool.calls) : counts;
  return exact.reduce((sum, calls) => sum + calls, 0);
}
