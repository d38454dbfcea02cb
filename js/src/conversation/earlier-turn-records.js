// Fetches the step records of the earlier turns of a conversation. Each turn is a run of the same branch. Its records
// have what the messages do not show, such as the errors of model calls.
import { branchRuns } from "../cluster/agent-conversation-reads.js";
import { runPath } from "../cluster/api-paths.js";
import { mayNotReadStepsWarning } from "../cluster/prompt-reads.js";
import { hasCode } from "../errors.js";
import { Cache } from "../platform/cache.js";
import { perObject } from "../platform/per-object-cache.js";
import { warnOnce } from "../warnings.js";
/** @import { HeldRun, Json, Nodes } from "../types.js" */

/**
 * Caches what a client has computed from ended runs, as JSON, because each later turn needs it again.
 * @type {(nodes: object) => Cache<string>}
 */
const cacheOf = perObject(() => new Cache());
/** The estimated size of an entry of that cache, without its text. */
const entryChars = 200;

/** Reads the earlier runs for the host of one run. */
export class EarlierTurnRecords {
  #nodes;
  #heldRun;

  /**
   * @param {Nodes} nodes
   * @param {HeldRun} heldRun
   */
  constructor(nodes, heldRun) {
    this.#nodes = nodes;
    this.#heldRun = heldRun;
  }

  /**
   * Returns the earlier runs, the oldest first.
   * @returns {Promise<string[]>}
   */
  async runIds() {
    // `branchRuns` caches the ids. With `at=0&messages=0`, the node returns them without any messages.
    const runIds =
      branchRuns.get(this.#heldRun) ??
      (await this.read(this.#heldRun.runId, "/transcript?scope=branch&at=0&messages=0")).runIds ??
      [];
    branchRuns.set(this.#heldRun, runIds);
    return runIds.filter((/** @type {string} */ runId) => runId !== this.#heldRun.runId);
  }

  /**
   * Yields the contents of a run's step records.
   * @param {string} runId
   * @returns {AsyncGenerator<Json>}
   */
  async *of(runId) {
    let from = 0;
    for (;;) {
      const { records, next, tail } = await this.read(runId, `/records?from=${from}`);
      // Each entry has an AG-UI event, whose own field `event` is the content of the step record.
      for (const { event } of records ?? []) yield event.event ?? {};
      const hasMore = next < tail; // an empty response has neither
      if (!hasMore) return;
      from = next;
    }
  }

  /**
   * Calls a function that computes something about an ended run, unless its result is cached. It returns a copy.
   * @template T
   * @param {string} key
   * @param {() => Promise<T>} find
   * @returns {Promise<T>}
   */
  async once(key, find) {
    const cache = cacheOf(this.#nodes);
    const text = cache.get(key) ?? JSON.stringify((await find()) ?? null);
    cache.set(key, text, text.length + entryChars);
    return JSON.parse(text);
  }

  /**
   * Reads a route of a run. It returns `{}` if this host may not read it, or if the run is gone.
   * @param {string} runId
   * @param {string} path with a query
   */
  read(runId, path) {
    return this.#nodes
      .json(runPath(runId, `${path}&consistency=linearizable`), { signal: this.#heldRun.signal, patienceMs: Infinity })
      .catch((error) => {
        if (hasCode(error, "forbidden")) warnOnce(mayNotReadStepsWarning);
        return hasCode(error, "forbidden", "run_not_found", "run_deleted") ? {} : Promise.reject(error);
      });
  }
}

/**
 * Returns the run whose step has written a message. The id of such a message contains `RUN-EPOCH-NUMBER`. The id of a
 * run can have hyphens, too, so this tries each possible start and end.
 * @param {string} id
 * @param {Set<unknown>} runIds
 */
export function writerOf(id, runIds) {
  // A run's id can begin at the start or after a hyphen, and ends before two numbers. For example, `x-job-7-1-2` can be
  // message 2 in epoch 1 of the run `x-job-7`, `job-7` or `7`.
  const hyphens = [...id.matchAll(/-/g)].map(({ index }) => index);
  const starts = [0, ...hyphens.map((index) => index + 1)];
  const ends = [...id.matchAll(/(?=-\d+-\d+)/g)].map(({ index }) => index).reverse();
  for (const start of starts) {
    for (const end of ends) {
      const candidate = id.slice(start, end);
      if (runIds.has(candidate)) return candidate;
    }
  }
  return undefined;
}
