// An edited message or a regenerated reply forks a thread into branches. This file loads one branch, and draws the
// links to the other versions at each fork. It also finds where a summary of the branch's older messages ends.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { getExact, runPath } from "./api/request.js";

/** @import { Message, Run } from "./types.d.ts" */

/**
 * A branch is the chain of runs that leads to one run, its head.
 * @typedef {object} Branch
 * @property {Message[]} messages the newest ones
 * @property {number} [messagesOmitted] how many older messages there are
 * @property {string[]} [messageRunIds] the run that has brought each message
 * @property {{runId: string, messages: number}[]} [removals] how many messages of earlier runs a run has removed
 * @property {string[]} runIds the oldest first
 * @property {string} [threadId] that of its head
 * @property {string[]} [afterDeleted] its runs that directly follow deleted runs
 * @property {string} [missingRunId] a run that the branch follows, but that the thread does not have
 */

/**
 * A queued or skipped run is on no branch.
 * @param {Run} run
 */
const hadTurn = ({ skipped, wait }) => !skipped && wait?.for !== "thread";

/**
 * Reads the newest messages of a branch.
 * @param {string | undefined} head the id of its last run
 * @param {number} maxMessages
 * @returns {Promise<Branch>}
 */
export const readBranch = async (head, maxMessages) =>
  head ? getExact(`${runPath(head)}/transcript?scope=branch&messages=${maxMessages}`) : { messages: [], runIds: [] };

/** @param {Message} m */
export const isSummary = (m) => m.activityType === "runlog.summary";

/**
 * In a long chat, the model gets a summary instead of the older messages. This returns the id of the first message that
 * the model still sees, which the summary has in its field `before`.
 *
 * A branch can have several summaries, and only the node knows which one counts. So this reads the transcript as the
 * model gets it. There, that summary has become a user message with the same id.
 * @param {Branch} branch
 * @returns {Promise<string | undefined>}
 */
export async function firstMessageAfterSummary({ messages, runIds }) {
  if (!messages.some(isSummary)) return undefined;
  /** @type {Branch} */
  const summarized = await getExact(`${runPath(runIds[runIds.length - 1])}/transcript?scope=branch&summarized=true`);
  const summary = messages.findLast(
    (m) => isSummary(m) && summarized.messages.some(({ id, role }) => id === m.id && role === "user"),
  );
  return Object(summary?.content).before;
}

/**
 * Returns where the runs of a branch are among its shown messages. `before` is the id of a run's first message, and
 * `next` is that of the first message of the later runs. A run without a message has `next` in both. "" is the end of
 * the branch. Results of tools do not count, because they are shown inside their calls.
 * @param {Branch} branch
 * @returns {Map<string, {before: string, next: string}>}
 */
export function turnsOf({ messages, messagesOmitted, messageRunIds = [], runIds }) {
  const positions = new Map(runIds.map((id, i) => [id, i]));
  const runPositionOf = (/** @type {number} */ message) => positions.get(messageRunIds[message]) ?? -1;
  // The id of the first message of the run at a position, or of a later run.
  const firstFrom = (/** @type {number} */ position) =>
    messages.find((m, i) => m.role !== "tool" && runPositionOf(i) >= position)?.id ?? "";
  // Runs that lie wholly in the omitted messages are left out.
  const visibleRuns = [...positions].filter(([, position]) => !messagesOmitted || position >= runPositionOf(0));
  return new Map(
    visibleRuns.map(([runId, position]) => [runId, { before: firstFrom(position), next: firstFrom(position + 1) }]),
  );
}

/** Draws the notes "Version 2 of 3" with their links. Runs that follow the same run are versions of each other. */
export class VersionNotes {
  /**
   * The run that each run follows, the oldest first. It is "" at the beginning of a branch.
   * @type {Map<string, string>}
   */
  #follows = new Map();
  /**
   * The runs that follow each run, the oldest first. So each list has the versions of one turn.
   * @type {Map<string | undefined, string[]>}
   */
  #followers = new Map();
  /**
   * The runs that have another version, by the id of the message above which their note stands. "" is the end.
   * @type {Map<string, string[]>}
   */
  #marks = new Map();

  /**
   * @param {Branch} branch
   * @param {Run[]} runs of the thread, the newest first
   */
  constructor(branch, runs) {
    let previous = "";
    for (const { runId, parentRunId } of inTurnOrder(runs)) {
      // A run without a parent follows the run before it. A run whose parent is not listed begins a branch.
      const followed = parentRunId ?? previous;
      this.#follows.set(runId, this.#follows.has(followed) ? followed : "");
      this.#followers.set(this.#follows.get(runId), [...this.#versionsOf(runId), runId]);
      previous = runId;
    }
    for (const [runId, { before }] of turnsOf(branch)) {
      if (this.#versionsOf(runId).length < 2) continue;
      this.#marks.set(before, [...(this.#marks.get(before) ?? []), runId]);
    }
  }

  /**
   * Returns the notes that stand above a message.
   * @param {string} messageId "" is the end of the branch
   */
  above(messageId) {
    return this.#marks.get(messageId)?.map((runId) => {
      const versions = this.#versionsOf(runId);
      const at = versions.indexOf(runId);
      return html`<p class="turning" role="note" data-version-of=${runId}>Version ${at + 1} of ${versions.length}
        ${this.#link(versions[at - 1], "Older version")}${this.#link(versions[at + 1], "Newer version")}</p>`;
    });
  }

  /** @param {string} runId */
  #versionsOf(runId) {
    return this.#followers.get(this.#follows.get(runId)) ?? [];
  }

  /**
   * Returns the head of the newest branch that contains a run, which is the newest run that descends from it. For the
   * thread's newest branch, it returns undefined.
   * @param {string} runId
   */
  headOf(runId) {
    const descendants = new Set([runId]);
    for (const [id, followed] of this.#follows) if (descendants.has(followed)) descendants.add(id);
    const head = [...descendants].at(-1) ?? runId;
    return head === [...this.#follows.keys()].at(-1) ? undefined : head;
  }

  /**
   * Links to the newest branch that contains a run.
   * @param {string | undefined} runId
   * @param {string} text
   */
  #link(runId, text) {
    if (!runId) return nothing;
    const head = this.headOf(runId);
    return html`<a href=${head ? `?${new URLSearchParams({ head })}` : location.pathname}>${text}</a>`;
  }
}

/**
 * Returns the runs that had a turn, in the order of their turns. That is the order of their creation, except for a
 * retry, which goes before the runs that were queued behind its failed run. Runs that had ended before the retry was
 * created stay before it: the retry has "passed" them.
 *
 * For example, A fails, B is created and ends, C is queued, and then A is retried. The order is A, B, the retry, C.
 * @param {Run[]} runs the newest first
 */
export function inTurnOrder(runs) {
  /** @type {Run[]} */
  const ordered = [];
  for (const run of runs.filter(hadTurn).reverse()) {
    const failedIndex = run.retryOf ? ordered.findLastIndex((r) => r.runId === run.retryOf) : -1;
    const later = failedIndex < 0 ? [] : ordered.splice(failedIndex + 1);
    const passed = later.filter(({ endedAt = Infinity }) => endedAt <= run.startedAt);
    ordered.push(...passed, run, ...later.filter((r) => !passed.includes(r)));
  }
  return ordered;
}
