// An edited message or a regenerated reply forks a thread into branches. This file loads one branch, and draws the
// links to the other versions at each fork.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { getExact, runPath } from "./api/request.js";

/** @import { Message, Run } from "./types.d.ts" */

/**
 * @typedef {{messages: Message[], messagesOmitted?: number, messageRunIds?: string[], runIds: string[], missingRunId?:
 *   string}} Branch
 */

/**
 * A queued or skipped run is on no branch.
 * @param {Run} run
 */
const hadTurn = ({ skipped, wait }) => !skipped && wait?.for !== "thread";

/**
 * Reads the newest messages up to a run.
 * @param {string | undefined} head
 * @param {number} maxMessages
 * @returns {Promise<Branch>}
 */
export const readBranch = async (head, maxMessages) =>
  head ? getExact(`${runPath(head)}/transcript?scope=branch&messages=${maxMessages}`) : { messages: [], runIds: [] };

/** @param {Message} m */
export const isSummary = (m) => m.activityType === "runlog.summary";

/**
 * Returns the id of the first message after a summary. Only the node knows which summary counts.
 * @param {Branch} branch
 * @returns {Promise<string | undefined>}
 */
export async function startOfView({ messages, runIds }) {
  if (!messages.some(isSummary)) return undefined;
  /** @type {Branch} */
  const short = await getExact(`${runPath(runIds[runIds.length - 1])}/transcript?scope=branch&summarized=true`);
  const summary = messages.findLast(
    (m) => isSummary(m) && short.messages.some(({ id, role }) => id === m.id && role === "user"),
  );
  return Object(summary?.content).before;
}

/**
 * Returns where the runs of a branch are among its shown messages. A run begins before one message, and ends before the
 * message `next`. "" is the end of the branch.
 * @param {Branch} branch
 * @returns {Map<string, {before: string, next: string}>}
 */
export function turnsOf({ messages, messagesOmitted, messageRunIds = [], runIds }) {
  const positions = new Map(runIds.map((id, i) => [id, i]));
  const positionOf = (/** @type {number} */ message) => positions.get(messageRunIds[message]) ?? -1;
  const firstFrom = (/** @type {number} */ position) =>
    messages.find((m, i) => m.role !== "tool" && positionOf(i) >= position)?.id ?? "";
  const visibleRuns = [...positions].filter(([, position]) => !messagesOmitted || position >= positionOf(0));
  return new Map(
    visibleRuns.map(([runId, position]) => [runId, { before: firstFrom(position), next: firstFrom(position + 1) }]),
  );
}

export class Versions {
  /**
   * The run that each run follows, the oldest first. It is "" at the beginning of a branch.
   * @type {Map<string, string>}
   */
  #follows = new Map();
  /**
   * The runs that follow each run.
   * @type {Map<string | undefined, string[]>}
   */
  #next = new Map();
  /**
   * The runs that have another version, by the message before which the web UI says so. "" is the end.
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
      const followed = parentRunId ?? previous;
      this.#follows.set(runId, this.#follows.has(followed) ? followed : "");
      this.#next.set(this.#follows.get(runId), [...this.#versionsOf(runId), runId]);
      previous = runId;
    }
    for (const [runId, { before }] of turnsOf(branch)) {
      if (this.#versionsOf(runId).length < 2) continue;
      this.#marks.set(before, [...(this.#marks.get(before) ?? []), runId]);
    }
  }

  /** @param {string} messageId */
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
    return this.#next.get(this.#follows.get(runId)) ?? [];
  }

  /**
   * Leads to the newest branch that has a run.
   * @param {string | undefined} runId
   * @param {string} text
   */
  #link(runId, text) {
    if (!runId) return nothing;
    const later = new Set([runId]);
    for (const [id, followed] of this.#follows) if (later.has(followed)) later.add(id);
    const head = [...later].at(-1) ?? runId;
    const isNewest = head === [...this.#follows.keys()].at(-1);
    return html`<a href=${isNewest ? location.pathname : `?${new URLSearchParams({ head })}`}>${text}</a>`;
  }
}

/**
 * Returns the oldest run first. A retry comes before the messages that were queued behind its failed run, and after the
 * ended runs that it has passed.
 * @param {Run[]} runs the newest first
 */
export function inTurnOrder(runs) {
  /** @type {Run[]} */
  const ordered = [];
  for (const run of runs.filter(hadTurn).reverse()) {
    const failed = run.retryOf ? ordered.findLastIndex((r) => r.runId === run.retryOf) : -1;
    const later = failed < 0 ? [] : ordered.splice(failed + 1);
    const passed = later.filter(({ endedAt = Infinity }) => endedAt <= run.startedAt);
    ordered.push(...passed, run, ...later.filter((r) => !passed.includes(r)));
  }
  return ordered;
}
