// The runs that the list of runs has loaded. The first page is read again after each change, and the older pages that
// the user has added stay below it.
import { get, withCursor } from "./api/request.js";

/** @import { Run } from "./types.d.ts" */

export class RunListPages {
  /** @type {Run[] | undefined} undefined until the first page has arrived */
  runs;
  /** @type {string | undefined} */
  nextPagePath;
  #filterVersion = 0;

  /** @param {(runs: Run[]) => void} loaded is called with all runs after each page */
  constructor(loaded) {
    this.loaded = loaded;
  }

  /** @param {string} path */
  async loadNewest(path) {
    const page = await this.#read(path);
    if (!page) return;
    const firstPageIds = new Set(page.runs.map((run) => run.runId));
    const oldest = page.runs.at(-1)?.startedAt ?? Infinity;
    const isOlder = (/** @type {Run} */ run) => !firstPageIds.has(run.runId) && run.startedAt <= oldest;
    // If the first page is also the last, no older run matches any more.
    const older = page.next && this.runs ? this.runs.filter(isOlder) : [];
    // If older runs stay, the next page is still the one behind them.
    if (older.length === 0) this.nextPagePath = page.next;
    this.runs = [...page.runs, ...older];
    this.loaded(this.runs);
  }

  async loadOlder() {
    const page = await this.#read(this.nextPagePath ?? "");
    if (!page) return;
    const loadedIds = new Set(this.runs?.map((run) => run.runId));
    this.runs = [...(this.runs ?? []), ...page.runs.filter((run) => !loadedIds.has(run.runId))];
    this.nextPagePath = page.next;
    this.loaded(this.runs);
  }

  /** @param {string} runId */
  remove(runId) {
    this.runs = this.runs?.filter((run) => run.runId !== runId);
  }

  /** Drops all runs after a change of the filters, also those that are on their way. */
  clear() {
    this.#filterVersion++;
    this.runs = undefined;
    this.nextPagePath = undefined;
  }

  /**
   * Returns a page, or nothing if somebody has changed the filters meanwhile.
   * @param {string} path
   * @returns {Promise<{runs: Run[], next?: string} | undefined>}
   */
  async #read(path) {
    const versionAtStart = this.#filterVersion;
    const page = await get(path);
    if (versionAtStart !== this.#filterVersion) return undefined;
    return { runs: page.runs, next: withCursor(path, page.nextCursor) };
  }
}
