// Reads what the thread view shows: the thread, the messages and tool calls of one branch, and the summaries of its
// runs. A branch is the chain of runs that leads to one run. A run's summary is its title with its counts of tool calls
// and tokens.
import { inTurnOrder, readBranch, VersionNotes } from "./thread-branch.js";
import { get, getExact, Problem, runPath, threadPath } from "./api/request.js";
import { withOutcomes } from "./interrupts/call-outcome-loader.js";
import { interruptEntries } from "./interrupts/entry.js";
import { ToolCallLoader } from "./interrupts/tool-call-loader.js";

/** @import { Call, InterruptEntry, Run, Thread } from "./types.d.ts" */
/** @import { Branch } from "./thread-branch.js" */

/** How many messages are loaded at first, and how many each click adds. */
const initialMessages = 60;
const messagesPerClick = 200;

/**
 * @typedef {object} LoadedThread
 * @property {Thread} thread
 * @property {Branch} branch
 * @property {Call[]} calls the tool history of the branch, as far as its loaded messages need it
 * @property {InterruptEntry[]} interrupts those that the view shows
 */

export class ThreadLoader {
  #maxMessages = initialMessages;
  // The thread is read again while a text streams. These two are then kept, because their keys stay the same.
  #history = { key: "", calls: /** @type {Call[]} */ ([]) };
  #outcomes = { key: "", interrupts: /** @type {InterruptEntry[]} */ ([]) };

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
    const thread = await this.#existingThread();
    thread.interrupts = await this.calls.addTo(thread);
    // Without a chosen head, the branch ends with the last run that had its turn. Queued and skipped runs had none.
    const lastRunId = this.head ?? (inTurnOrder(thread.runs).at(-1) ?? thread.activeRun)?.runId;
    const branch = await readBranch(lastRunId, this.#maxMessages);
    if (this.head && branch.threadId !== thread.threadId) throw notInThread(this.head);
    const [calls, interrupts] = await Promise.all([this.#callsOf(thread, branch), this.#interruptsOf(thread, branch)]);
    return { thread, branch, calls, interrupts };
  }

  /**
   * For the API, an unknown thread is an empty one.
   * @returns {Promise<Thread>}
   */
  async #existingThread() {
    // This node can lack a run that another one has just created.
    for (const consistency of ["local", "linearizable"]) {
      /** @type {Thread} */
      const thread = await getExact(`${this.path}?messages=false&consistency=${consistency}`);
      if (thread.runs.length > 0 || thread.activeRun || thread.queued?.length) return thread;
    }
    throw new Problem(404, { detail: "There is no thread with this id. It may have been deleted." });
  }

  /**
   * @param {Thread} thread
   * @param {Branch} branch
   */
  async #callsOf(thread, { messages, messageRunIds = [], runIds }) {
    const callingRuns = new Set(messageRunIds.filter((_, i) => messages[i].toolCalls?.length));
    const fromRun = runIds.find((id) => callingRuns.has(id));
    if (!fromRun) return [];
    const callsAndResults = messages.flatMap((m, i) =>
      m.role === "tool" ? [m.id, messageRunIds[i], m.metadata, m.error] : (m.toolCalls?.map(({ id }) => id) ?? []),
    );
    const key = JSON.stringify([turnKey(thread), fromRun, callsAndResults]);
    if (key === this.#history.key) return this.#history.calls;
    const query = new URLSearchParams({ scope: "branch", brief: "true", fromRun });
    const { toolCalls } = await get(`${runPath(runIds[runIds.length - 1])}/tools?${query}`);
    this.#history = { key, calls: toolCalls };
    return toolCalls;
  }

  /**
   * @param {Thread} thread
   * @param {Branch} branch
   */
  async #interruptsOf(thread, { messages }) {
    // An expired interrupt is shown only if it belongs to the newest run.
    const shown = thread.interrupts.filter(
      ({ status, runId }) => status !== "expired" || runId === thread.runs[0]?.runId,
    );
    const key = turnKey(thread);
    const current = key === this.#outcomes.key ? this.#outcomes.interrupts : [];
    const interrupts = await withOutcomes(interruptEntries(shown, thread.threadId, messages), current);
    this.#outcomes = { key, interrupts };
    return interrupts;
  }

  /** Makes the next reads include older messages. */
  includeOlderMessages() {
    this.#maxMessages += messagesPerClick;
  }
}

/** @param {string} runId */
const notInThread = (runId) => new Problem(404, { detail: `This thread has no run ${runId}.` });

/**
 * Returns the head of the newest branch that contains a run, or undefined if that is the thread's newest branch.
 * @param {string} threadId
 * @param {string} runId
 */
export async function headOfBranchWith(threadId, runId) {
  /** @type {{runs: Run[]}} */
  const { runs } = await get(`/v1/runs?${new URLSearchParams({ threadId, limit: "1000" })}`);
  const isListed = (/** @type {Run[]} */ list) => list.some((run) => run.runId === runId);
  if (isListed(runs) && !isListed(inTurnOrder(runs))) return undefined; // a queued or skipped run is on no branch
  return new VersionNotes({ messages: [], runIds: [] }, runs).headOf(runId);
}

/**
 * Returns a text that changes when a run of the thread begins, ends or is deleted.
 * @param {Thread} thread
 */
const turnKey = ({ activeRun, runs }) => [activeRun?.runId, runs.length, runs[0]?.runId, runs[0]?.status].join();

/**
 * Returns the summaries of a thread's newest runs.
 * @param {string} threadId
 */
export async function summariesOf(threadId) {
  /** @type {{runs: Run[], nextCursor?: string}} */
  const { runs, nextCursor } = await get(
    `/v1/runs?${new URLSearchParams({ threadId, summary: "true", limit: "1000" })}`,
  );
  // Several runs can share a call, so their counts do not add up.
  const { summary } = await get(`${threadPath(threadId)}?messages=false&limit=1&summary=true`);
  /** @type {number} */
  const toolCalls = summary?.toolCalls ?? 0;
  return { runs, byRun: new Map(runs.map((r) => [r.runId, r.summary])), toolCalls, complete: !nextCursor };
}
