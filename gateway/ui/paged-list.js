// The rows that a list of runs or threads has loaded, the newest first. Each load reads all of them again, so the older
// pages that the user has added stay, and are as current as the first one.
import { get, withCursor } from "./api/request.js";

const pageSize = 100;
/** The most rows that the node gives for one request. */
const maxLimit = 1000;

/** @template Row */
export class PagedList {
  /** @type {Row[] | undefined} undefined until the first page has arrived */
  rows;
  /** Whether the node has older rows. */
  hasMore = false;
  #wantedRows = pageSize;
  /** How often the user has asked for older rows. Each time allows one more request, which limits the list's growth. */
  #addedPages = 0;
  /** The time of the oldest row that the user has added. New rows do not push the rows down to it out of the list. */
  #keepsSince = Infinity;
  #stopper = new AbortController();

  /**
   * @param {string} field of the response that has the rows
   * @param {(row: Row) => string} idOf
   * @param {(row: Row) => number} timeOf returns the time by which the node orders the rows
   */
  constructor(field, idOf, timeOf) {
    this.field = field;
    this.idOf = idOf;
    this.timeOf = timeOf;
  }

  /** @param {string} path of the list, with a query */
  async load(path) {
    const { signal } = this.#stopper;
    const [wantedRows, addedPages] = [this.#wantedRows, this.#addedPages];
    // With some spare rows, one request mostly reaches the oldest row again.
    const limit = addedPages === 0 ? pageSize : Math.max(wantedRows, this.rows?.length ?? 0) + pageSize / 5;
    /** @type {Map<string, Row>} a thread can move from one page to another during the load */
    const byId = new Map();
    /** @type {string | undefined} */
    let next = `${path}&limit=${Math.min(maxLimit, limit)}`;
    for (let requests = 0; next && requests <= addedPages; requests++) {
      const page = await get(next, signal).catch((e) => (signal.aborted ? undefined : Promise.reject(e)));
      if (signal.aborted) return;
      /** @type {Row[]} */
      const rows = page[this.field];
      for (const row of rows) byId.set(this.idOf(row), row);
      next = withCursor(next, page.nextCursor);
      if (byId.size >= wantedRows && !rows.every((row) => this.#keeps(row))) break;
    }
    this.rows = [...byId.values()].filter((row, i) => i < wantedRows || this.#keeps(row));
    this.hasMore = next !== undefined || this.rows.length < byId.size;
    const oldest = this.rows.at(-1);
    if (addedPages > 0 && oldest) this.#keepsSince = Math.min(this.#keepsSince, this.timeOf(oldest));
  }

  /** @param {Row} row */
  #keeps(row) {
    return this.timeOf(row) >= this.#keepsSince;
  }

  /** Makes the next loads include one more page. */
  includeOlder() {
    this.#wantedRows = (this.rows?.length ?? 0) + pageSize;
    this.#addedPages++;
  }

  /** Drops all rows after a change of the filters, also those that are on their way. */
  clear() {
    this.#stopper.abort();
    this.#stopper = new AbortController();
    this.rows = undefined;
    this.hasMore = false;
    this.#wantedRows = pageSize;
    this.#addedPages = 0;
    this.#keepsSince = Infinity;
  }
}
