// A long chat loads its history in pages of some turns. This file tracks how far back the chat has loaded.
import { withPendingCalls } from "../../cluster/pending-call-reads.js";
import { readBranch } from "../../cluster/thread-and-branch-reads.js";
/** @import { Init, Nodes, Thread } from "../../types.js" */

/** The part of a thread that a chat shows: all of it, or all from some turn on. */
export class LoadedHistory {
  #nodes;
  /**
   * What `read` requests. It is `{ turns }`, the newest turns, before the first read. While older turns remain, it also
   * has `from`, the cursor of the oldest loaded turn. It is undefined if the chat shows the whole thread.
   * @type {import("../../cluster/thread-and-branch-reads.js").Page | undefined}
   */
  #page;

  /**
   * @param {Nodes} nodes
   * @param {number} [turns] of each page
   */
  constructor(nodes, turns) {
    this.#nodes = nodes;
    this.turns = turns;
    this.#page = turns === undefined ? undefined : { turns };
  }

  get hasOlder() {
    return this.#page?.from !== undefined;
  }

  /**
   * Reads the loaded part of the branch, like `readBranch`, and finds its calls that wait for the frontend.
   * @param {Thread} thread
   * @param {Init & { runId?: string, at?: number }} [options]
   */
  async read(thread, options) {
    const page = this.#page;
    let branch = await readBranch(this.#nodes, thread, { ...options, page });
    // Another tab can have regenerated a turn that is older than the loaded ones. The new branch then has none of the
    // loaded turns, so read its newest page instead.
    if (page?.from && branch.messages.length === 0)
      branch = await readBranch(this.#nodes, thread, { ...options, page: { turns: page.turns } });
    // Record the oldest loaded turn, unless another call has moved it meanwhile, or the caller has chosen the run.
    if (page === this.#page && options?.runId === undefined) this.#beginAt(branch.nextCursor);
    return withPendingCalls(this.#nodes, branch, { signal: options?.signal, patienceMs: options?.patienceMs });
  }

  /**
   * Loads the page before the oldest loaded turn, and returns it.
   * @param {Thread} thread
   * @param {Init} init
   */
  async extend(thread, init) {
    const older = await readBranch(this.#nodes, thread, {
      ...init,
      page: this.#page && { turns: this.#page.turns, before: this.#page.from },
    });
    const withPending = await withPendingCalls(this.#nodes, older, init);
    this.#beginAt(older.nextCursor);
    return withPending;
  }

  /** @param {string | undefined} from the cursor of the oldest loaded turn, or undefined if no older turn exists */
  #beginAt(from) {
    this.#page = this.#page && from ? { ...this.#page, from } : undefined;
  }
}
