// Loads the statistics of one query. A node counts for about a second, the newest runs first, so there can be many pages.
import { get, Problem } from "../api/request.js";
import { addPage } from "./page-sum.js";

/** @import { Frame, Stats } from "../types.d.ts" */

export class StatsLoader {
  /** @type {Stats | undefined} the sum of the pages so far */
  #sum;
  #stopper = new AbortController();
  /** @type {string | undefined} why the node does not accept the grouping */
  rejection;

  /**
   * @param {Frame} frame
   * @param {URLSearchParams} query must have `since`, because the default period would move with each page
   */
  constructor(frame, query) {
    this.frame = frame;
    this.query = query;
    this.#load();
  }

  /** The statistics, as soon as all pages have arrived. */
  get stats() {
    return this.#sum?.complete ? this.#sum : undefined;
  }

  /** The time back to which the runs are counted, after the first page. */
  get reached() {
    return this.#sum?.since;
  }

  async #load() {
    const { signal } = this.#stopper;
    try {
      while (!this.stats && !this.rejection) {
        this.frame.draw();
        await this.frame.untilLoaded(() => this.#addNextPage(), signal);
      }
    } catch (e) {
      if (!signal.aborted) this.frame.fail(e);
    }
  }

  async #addNextPage() {
    try {
      const page = await this.#nextPage();
      this.#sum = this.#sum ? addPage(this.#sum, page, this.query.get("by")) : page;
    } catch (e) {
      if (!rejects(e, "by")) throw e;
      this.rejection = e.message;
    }
  }

  stop() {
    this.#stopper.abort();
  }

  /** @returns {Promise<Stats>} */
  async #nextPage() {
    const query = new URLSearchParams(this.query);
    if (this.#sum) query.set("until", String(this.#sum.since));
    /** @type {Stats} */
    let page;
    try {
      page = await get(`/v1/stats?${query}`, this.#stopper.signal);
    } catch (e) {
      if (!rejects(e, "timeZone") || !query.has("timeZone")) throw e;
      // The browser's list of time zones can be newer than that of the node, whose default is UTC.
      this.query.delete("timeZone");
      this.#sum = undefined;
      return this.#nextPage();
    }
    // As an error, it is shown, and the next request follows only after a pause.
    if (!page.complete && page.since >= Number(query.get("until")))
      throw new Problem(503, { detail: "The node had no time to count any further run." });
    return page;
  }
}

/**
 * @param {unknown} error
 * @param {string} parameter
 * @returns {error is Problem & {status: 400}}
 */
const rejects = (error, parameter) => error instanceof Problem && error.body?.name === parameter;
