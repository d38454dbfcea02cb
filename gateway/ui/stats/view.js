// The view "Statistics": the runs over time, why they fail, who costs most, and their tools and tokens. The query has
// the filters of GET /v1/stats, and its `by`.
//
// A request has only one grouping, so the view sends two for the same period. One has the intervals and the causes,
// which so agree with the totals. The other one has the groups that the user has chosen.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { copyCurl, curl } from "../copy-button.js";
import { nodeTime } from "../api/request.js";
import { Filters, ofEvents } from "../search/filters.js";
import { count, dateAndTime } from "../text/format.js";
import { CauseTable } from "./cause-table.js";
import { groupingChoice, groupingIn } from "./grouping.js";
import { GroupTable } from "./group-table.js";
import { IntervalCharts } from "./interval-charts.js";
import { StatsLoader } from "./loader.js";
import { runCount } from "./subtotal.js";
import { tokenTable } from "./token-table.js";
import { ToolTable } from "./tool-table.js";
import { totals } from "./totals.js";

/** @import { Drawn, Frame, Stats } from "../types.d.ts" */

const day = 86_400_000;

/** The charts of a longer period have a bar for each day. */
const maxHourlyMs = 3 * day;

/** @param {Frame} frame */
export function open(frame) {
  const view = new StatsView(frame);
  frame.show("Statistics", () => view.draw());
}

class StatsView {
  /** @type {IntervalCharts | undefined} those of `overview`, from their first drawing on */
  #charts;

  /** @param {Frame} frame */
  constructor(frame) {
    this.frame = frame;
    this.filters = new Filters(frame.query, { chipLabels: ofEvents, defaultPeriod: "24h" }, () => this.#reload());
    this.causeTable = new CauseTable(frame, this.filters);
    this.groupTable = new GroupTable(frame);
    this.toolTable = new ToolTable(frame, this.filters);
    this.selection = selectionOf(this.filters);
    this.overview = this.#loadOverview();
    this.grouped = this.#loadGroups();
  }

  #loadOverview() {
    const periodMs = Number(this.selection.get("until")) - Number(this.selection.get("since"));
    const { timeZone = "UTC" } = Intl.DateTimeFormat().resolvedOptions();
    return this.#load({ interval: periodMs > maxHourlyMs ? "day" : "hour", timeZone, by: "cause" });
  }

  #loadGroups() {
    return this.#load({ by: groupingIn(this.frame.query) });
  }

  /** @param {{[name: string]: string}} parameters */
  #load(parameters) {
    return new StatsLoader(this.frame, new URLSearchParams([...this.selection, ...Object.entries(parameters)]));
  }

  #reload() {
    this.frame.startsSnapshot();
    this.overview.stop();
    this.grouped.stop();
    this.#charts = undefined;
    this.selection = selectionOf(this.filters);
    this.overview = this.#loadOverview();
    this.grouped = this.#loadGroups();
  }

  /** @param {string} by */
  #chooseGrouping(by) {
    this.filters.setInAddress({ by });
    this.grouped.stop();
    this.grouped = this.#loadGroups();
  }

  draw() {
    const { filters, frame } = this;
    return html`<section class="stats">
      <div class="bar"><h1>Statistics</h1>${filters.periods()}${filters.toggle(frame.draw)}<span
        class="space"></span>${copyCurl(() => curl(this.#path))}</div>
      ${filters.others()}
      ${this.#whenCounted(this.overview, (stats) => html`${archiveNote(stats)}${this.#content(stats)}`)}</section>`;
  }

  /** One request for the intervals and the chosen groups. */
  get #path() {
    const query = new URLSearchParams(this.overview.query);
    query.set("by", groupingIn(this.frame.query));
    return `/v1/stats?${query}`;
  }

  /** @param {Stats} stats */
  #content(stats) {
    if (runCount(stats) === 0) return html`<p class="empty">There is no run to count.</p>`;
    const by = groupingIn(this.frame.query);
    const { intervals = [], groups: causes = [] } = stats;
    const groupTable = (/** @type {Stats} */ { groups = [] }) => this.groupTable.draw(groups, by);
    this.#charts ??= new IntervalCharts(this.frame, this.filters, intervals, this.overview.query);
    return html`${totals(stats)}
      ${this.#charts.draw()}
      ${this.causeTable.draw(causes, this.selection)}
      <div class="caption"><h2>Who ${stats.cost ? "costs" : "uses"} most</h2>
        ${groupingChoice(by, (chosen) => this.#chooseGrouping(chosen))}</div>
      ${this.#whenCounted(this.grouped, groupTable)}
      ${this.toolTable.draw(stats.tools)}${tokenTable(stats)}`;
  }

  /**
   * Draws statistics when they are whole. Until then, it says how far the node has come.
   * @param {StatsLoader} loader
   * @param {(stats: Stats) => Drawn} draw
   */
  #whenCounted({ stats, rejection, reached }, draw) {
    if (stats) return draw(stats);
    if (rejection) return html`<p class="note" role="alert">The runs cannot be grouped this way: ${rejection}</p>`;
    const progress = reached === undefined ? "" : ` The node is back at ${dateAndTime(reached)}.`;
    return html`<p class="empty" role="status">Counting…${progress}</p>`;
  }
}

/**
 * The parameters that select the runs. The period is fixed, so that all requests and pages cover the same runs.
 * @param {Filters} filters
 */
function selectionOf(filters) {
  const query = filters.forRequest();
  const now = nodeTime() + 1; // `until` is exclusive
  // A time that is no number stays as it is, so that the node names the mistake.
  if (Number(query.get("until") ?? Infinity) > now) query.set("until", String(now));
  if (!query.has("since")) query.set("since", String(Math.max(0, Number(query.get("until")) - day) || 0));
  return query;
}

/** @param {Stats} stats */
function archiveNote({ archivedRuns }) {
  if (!archivedRuns) return nothing;
  return html`<p
    class="note">${count(archivedRuns, "run is", "runs are")} not counted, because the archive does not give the events.
    <a href="/ui/cluster">The state of the archive</a>.</p>`;
}
