// The search view, which lists the messages that contain some words. The URL's query is that of GET /v1/search.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { copyCurl, curl } from "../copy-button.js";
import { LatestRequest } from "../api/latest-request.js";
import { get } from "../api/request.js";
import { marked, wordsOf } from "../text/search-highlight.js";
import { stripControls } from "../text/safe-html.js";
import { count, number } from "../text/format.js";
import { threadAtRun } from "../thread-link.js";
import { Filters, ofEvents } from "./filters.js";
import { linksTo } from "./id-lookup.js";

/** @import { Frame, Hit } from "../types.d.ts" */

/** How many hits are loaded at first, and with each click. */
const pageSize = 20;

/** One search. The node ends each request after about a second, so a search can need many requests. */
class Search {
  /** @type {Hit[]} */
  hits = [];
  scannedRuns = 0;
  /** How many runs were left out, because their events could not be read from the archive. */
  archivedRuns = 0;
  /** Whether runs remain. */
  more = true;
  /** @type {AbortController | undefined} present while the search runs */
  running;
  #cursor = "";

  /**
   * @param {Frame} frame
   * @param {URLSearchParams} query
   */
  constructor(frame, query) {
    this.frame = frame;
    this.query = query;
  }

  /** Follows the cursors until there are further hits, no run remains, or somebody stops the search. */
  async continue() {
    const wanted = this.hits.length + pageSize;
    this.running = new AbortController();
    const { signal } = this.running;
    try {
      while (this.more && this.hits.length < wanted) {
        this.frame.draw();
        const query = new URLSearchParams([
          ...this.query,
          ["limit", String(wanted - this.hits.length)],
          ...(this.#cursor ? [["cursor", this.#cursor]] : []),
        ]);
        const page = await this.frame.untilLoaded(() => get(`/v1/search?${query}`, signal), signal);
        this.hits.push(...page.hits);
        this.scannedRuns += page.scannedRuns;
        this.archivedRuns += page.archivedRuns ?? 0;
        this.#cursor = page.cursor ?? "";
        this.more = this.#cursor !== "";
      }
    } catch (e) {
      if (!signal.aborted) this.frame.fail(e);
    } finally {
      this.running = undefined;
      this.frame.draw();
    }
  }
}

/** @param {Frame} frame */
export function open(frame) {
  const q = frame.query.get("q") ?? "";
  const words = wordsOf(q);
  if (words.length === 0) {
    frame.show(
      "Search",
      () =>
        html`<div class="bar"><h1>Search</h1></div><p
          class="empty">Enter words, or the id of a run or a thread, in the box above. ${rules}</p>`,
    );
    return;
  }
  /** @type {Search} */
  let search;
  const begin = () => {
    search?.running?.abort();
    frame.startsSnapshot();
    search = new Search(frame, new URLSearchParams([["q", q], ...filters.forRequest()]));
    search.continue();
  };
  // Without a chosen period, the API searches all runs.
  const filters = new Filters(frame.query, { chipLabels: ofEvents, defaultPeriod: "all" }, begin);
  // The text can also be the id of a run or a thread. `want(q)` looks it up, and returns the links once it has them.
  const byId = new LatestRequest(frame, linksTo);
  begin();
  frame.show(`${q} · Search`, () => {
    const curlButton = copyCurl(() => curl(`/v1/search?${search.query}`));
    const archiveNote =
      search.archivedRuns > 0
        ? html`<p
          class="note">${count(search.archivedRuns, "run was", "runs were")} not searched, because the archive does not give the events.
      <a href="/ui/cluster">The state of the archive</a>.</p>`
        : nothing;
    const stopOrContinue = () => (search.running ? search.running.abort() : search.continue());
    const moreButton = search.more
      ? html`<button @click=${stopOrContinue}>${search.running ? "Stop" : "Search older runs"}</button>`
      : nothing;
    return html`<section class="found" data-searching=${String(Boolean(search.running))}>
    <div class="bar"><h1>Search</h1>${filters.periods()}${filters.toggle(frame.draw)}<span
      class="space"></span>${curlButton}</div>
    ${filters.others()}${byId.want(q)}
    <p class="dim" role="status">${progress(search)}</p>
    ${archiveNote}
    ${byRun(search.hits).map((hits) => hitsOfRun(hits, q, words))}
    ${search.hits.length > 0 || search.more ? nothing : html`<p class="empty">No message was found. ${rules}</p>`}
    ${moreButton}</section>`;
  });
}

const rules =
  "A message must contain all words. Words in double quotes must stand together. Letter case does not matter.";

/** @param {Search} search */
function progress({ hits, scannedRuns, more, running }) {
  if (running && scannedRuns === 0) return "Searching…";
  const found = count(hits.length, "message");
  if (running) return `Searching… ${found} in ${count(scannedRuns, "run")} so far.`;
  return more
    ? `${found} in the newest ${scannedRuns === 1 ? "run" : `${number(scannedRuns)} runs`}.`
    : `${found} in ${count(scannedRuns, "run")}.`;
}

/**
 * Joins the hits of each run. They follow each other.
 * @param {Hit[]} hits
 */
function byRun(hits) {
  /** @type {Hit[][]} */
  const runs = [];
  for (const hit of hits) {
    const last = runs.at(-1);
    if (last?.[0].runId === hit.runId) last.push(hit);
    else runs.push([hit]);
  }
  return runs;
}

/**
 * Draws the hits of one run.
 * @param {Hit[]} hits of one run
 * @param {string} q
 * @param {string[]} words
 */
function hitsOfRun(hits, q, words) {
  const { runId, threadId } = hits[0];
  const path = `/ui/runs/${encodeURIComponent(runId)}`;
  const threadLink =
    threadId === runId
      ? nothing
      : html`<a class="thread" href=${threadAtRun(hits[0])}
        aria-label="Thread ${threadId}">${threadId}</a>`;
  const hitLinks = hits.map(
    (hit) => html`<a class="hit" data-message-id=${hit.messageId} data-role=${hit.role}
      href="${path}?${new URLSearchParams({ message: hit.messageId, q })}">
      <span class="who">${hit.role}</span> <span class="snippet"
        dir="auto">${marked(stripControls(hit.snippet), words)}</span></a>`,
  );
  return html`<article class="hits" data-run-id=${runId}>
    <header><a class="id" href=${path}>${runId}</a>${threadLink}</header>
    ${hitLinks}</article>`;
}
