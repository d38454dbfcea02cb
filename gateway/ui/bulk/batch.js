// Applies a bulk action to the runs of a filter: it lists the runs, waits for the confirmation, and sends a request for
// each. The dialog shows the public fields of a `Batch`.
import { get, isArchiveError, isTemporary, withCursor } from "../api/request.js";
import { statusesOf, whyRefused } from "./actions.js";

/** @import { Run } from "../types.d.ts" */
/** @import { Action, ListedRun } from "./actions.js" */
/** @import { Problem } from "../api/request.js" */

/** @typedef {{runId: string, why: string}} Refusal */

/** How many requests run at once. A browser has six connections to a node, and the list of runs needs two. */
const concurrency = 4;

const retryMs = 1000;

/**
 * One action for the runs that a filter selects now. Runs that come later do not change, because nobody has confirmed
 * them.
 */
export class Batch {
  /** @type {"counting" | "asking" | "working" | "over"} */
  phase = "counting";
  total = 0;
  /** The runs of the filter that the action leaves out, because the node would not change them. */
  leftOut = { unchanged: 0, refused: /** @type {Refusal[]} */ ([]) };
  /** How many runs were changed. */
  done = 0;
  /** How many runs needed no change, for example because they had ended before the cancel. */
  unchanged = 0;
  /** @type {Refusal[]} */
  refused = [];
  /** Whether the last request got no response. */
  stalled = false;
  /** The dialog sets this to stop the listing and the work. */
  stopped = false;
  /**
   * How many interrupts stay open in the runs of the filter, if that is known. A run ends when it raises an interrupt,
   * so cancelling the open runs does not close any interrupt of such a run.
   * @type {number | undefined}
   */
  openInterrupts = 0;
  /** Whether the user has chosen to cancel those interrupts, too. */
  withInterrupts = false;
  /** @type {ListedRun[]} */
  #runs = [];
  /**
   * The interrupted runs that have raised those interrupts.
   * @type {ListedRun[]}
   */
  #interruptedRuns = [];
  /** @type {ListedRun[][]} the runs to change, in groups. Each group is finished before the next one begins */
  #rounds = [];

  /**
   * @param {Action} action
   * @param {URLSearchParams} query
   * @param {() => void} changed
   */
  constructor(action, query, changed) {
    this.action = action;
    this.query = query;
    this.changed = changed;
  }

  /** Lists the runs of the filter. Then the batch waits for the user's confirmation. */
  async select() {
    for (const status of statusesOf(this.action, this.query)) {
      for await (const page of this.#pages(status)) {
        this.#runs.push(...page);
        this.total = this.#runs.length;
        this.changed();
      }
    }
    await this.#leaveOutUnchangeable();
    await this.#countInterrupts();
    this.phase = "asking";
    this.includeInterrupts(false);
  }

  /** Asks the node about each run, so that the user confirms only what will happen. */
  async #leaveOutUnchangeable() {
    const { check } = this.action;
    if (!check) return;
    const candidates = this.action.rounds(this.#runs, this.query).flat();
    /** @type {Set<string>} */
    const changeable = new Set();
    this.total = 0;
    await this.#forEach(candidates, this.leftOut.refused, async (runId) => {
      if (await check(runId)) this.total = changeable.add(runId).size;
      else this.leftOut.unchanged++;
    });
    this.#runs = candidates.filter((run) => changeable.has(run.runId));
  }

  /** @param {boolean} included */
  includeInterrupts(included) {
    this.withInterrupts = included;
    // The action chooses which of the listed runs need a request, so `total` can change.
    this.#rounds = this.action.rounds(included ? [...this.#interruptedRuns, ...this.#runs] : this.#runs, this.query);
    this.total = this.#rounds.flat().length;
    this.changed();
  }

  /**
   * @param {string} status
   * @returns {AsyncGenerator<ListedRun[]>}
   */
  async *#pages(status) {
    const query = new URLSearchParams({
      ...Object.fromEntries(this.query),
      status,
      limit: "1000",
      consistency: "linearizable",
    });
    /** @type {string | undefined} */
    let path = `/v1/runs?${query}`;
    while (path && !this.stopped) {
      /** @type {{runs: Run[], nextCursor?: string}} */
      const page = await get(path);
      yield page.runs.map(({ runId, startedAt, wait, callerRunId, deferOn, retryOf, pendingInterrupts }) => ({
        runId,
        startedAt,
        wait,
        callerRunId,
        deferOn,
        retryOf,
        pendingInterrupts,
      }));
      path = withCursor(path, page.nextCursor);
    }
  }

  /**
   * Counts open interrupts. Children of the selected runs do not count, because cancelling a caller closes theirs.
   * Deferred children (`deferOn`) do not count either: they clean up after their caller, so a bulk cancel spares them.
   */
  async #countInterrupts() {
    // The filter `wait` selects only open runs, and a run with an interrupt has ended.
    if (!this.action.leavesInterruptsOpen || this.query.has("wait")) return;
    const interruptedRuns = [];
    const selected = new Set(this.#runs.map((r) => r.runId));
    try {
      for await (const page of this.#pages("waiting"))
        interruptedRuns.push(
          ...page.filter((r) => r.pendingInterrupts && !r.deferOn && !selected.has(r.callerRunId ?? "")),
        );
      this.openInterrupts = this.stopped
        ? undefined
        : interruptedRuns.reduce((sum, r) => sum + (r.pendingInterrupts ?? 0), 0);
    } catch {
      this.openInterrupts = undefined; // the user can still cancel the open runs
    }
    this.#interruptedRuns = interruptedRuns;
  }

  async work() {
    if (this.phase !== "asking") return; // a double click
    this.phase = "working";
    this.changed();
    for (const round of this.#rounds)
      await this.#forEach(round, this.refused, async (runId) => {
        if (await this.action.send(runId, this.withInterrupts)) this.done++;
        else this.unchanged++;
      });
    await this.#countInterrupts();
    this.phase = "over";
    this.changed();
  }

  /**
   * @param {ListedRun[]} runs
   * @param {Refusal[]} refused gets the runs whose request the cluster refuses
   * @param {(runId: string) => Promise<void>} request
   */
  async #forEach(runs, refused, request) {
    // The workers share one iterator, so each run gets one request.
    const remaining = runs.values();
    const work = async () => {
      for (const { runId } of remaining) await this.#repeat(runId, refused, request);
    };
    await Promise.all(Array.from({ length: concurrency }, work));
  }

  /**
   * Repeats a request until the cluster has decided, or the user stops.
   * @param {string} runId
   * @param {Refusal[]} refused
   * @param {(runId: string) => Promise<void>} request
   */
  async #repeat(runId, refused, request) {
    while (!this.stopped) {
      try {
        await request(runId);
        this.stalled = false;
      } catch (e) {
        // The node has responded if the archive fails or the thread's queue is full. These count as refusals, so that
        // one such run does not hold up the batch.
        this.stalled = isTemporary(e) && !isArchiveError(e) && /** @type {Problem} */ (e).code !== "queue_full";
        if (!this.stalled) refused.push({ runId, why: whyRefused(/** @type {Problem} */ (e)) });
      }
      this.changed();
      if (!this.stalled) return;
      await new Promise((again) => setTimeout(again, retryMs));
    }
  }
}
