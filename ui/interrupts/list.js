// The view that lists the interrupts of all threads. The URL's query has the filters of GET /v1/interrupts.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { copyCurl, curl } from "../copy-button.js";
import { isUpgraded, needsUpgrade } from "../api/permissions.js";
import { followChanges, throttled } from "../api/change-feed.js";
import { getExact } from "../api/request.js";
import { decidedList, isDecided } from "./resolved-list.js";
import { InterruptCards, keyOf } from "./cards.js";

/** @import { Frame, InterruptEntry } from "../types.d.ts" */

/**
 * The statuses of the API, with their words.
 * @type {{[status: string]: string}}
 */
const statuses = { pending: "open", expired: "expired", resolved: "resolved", cancelled: "cancelled" };

/** How many interrupts are loaded at first, and with each click. */
const pageSize = 50;

/**
 * New interrupts can push visible cards out of the first page. A reload then reads this many more interrupts to find
 * those cards. This also limits the growth of the list.
 */
const lookAhead = 500;

const pollMs = 5000;

/** @param {Frame} frame */
export async function open(frame) {
  if (!isUpgraded()) {
    frame.show(
      "Interrupts",
      () => html`<div class="bar"><h1>Interrupts</h1></div>
      <p class="note">${needsUpgrade("This list")} Until then, the <a
        href="/ui/runs?status=waiting">waiting runs</a> show their interrupts.</p>`,
    );
    return;
  }
  const { query } = frame;
  const status = () => query.get("status") || "pending";
  const path = () => {
    const filters = new URLSearchParams({ status: status() });
    const prefix = query.get("prefix");
    if (prefix) filters.set("prefix", prefix);
    return `/v1/interrupts?${filters}`;
  };
  /** @type {Awaited<ReturnType<typeof read>> | undefined} */
  let found;
  /** @type {string | undefined} the run of the user's last decision */
  let resumedRunId;
  let limit = pageSize;
  let requests = 0;
  const load = async () => {
    const request = ++requests;
    const result = await readAgain(path(), limit, found?.entries ?? []);
    if (request !== requests) return; // a newer request is on its way
    found = result;
    frame.draw();
  };
  const again = () => {
    load().catch(frame.fail);
  };
  /**
   * @param {string} name
   * @param {string} value
   */
  const filter = (name, value) => {
    if (value) query.set(name, value);
    else query.delete(name);
    history.replaceState(null, "", location.pathname + (query.size > 0 ? `?${query}` : ""));
    found = undefined;
    limit = pageSize;
    frame.draw();
    again();
  };
  const cards = new InterruptCards(frame, again, (runId) => {
    resumedRunId = runId;
  });

  const loadMore = () => {
    limit = (found?.entries.length ?? 0) + pageSize;
    again();
  };
  const list = () => {
    if (!found) return html`<p class="empty">Loading…</p>`;
    const openCards = cards.draw(found.entries.filter((entry) => !isDecided(entry)));
    return html`${openCards}${decidedList(found.entries.filter(isDecided))}
      ${found.entries.length > 0 ? nothing : html`<p class="empty">There is no ${statuses[status()]} interrupt.</p>`}
      ${found.more ? html`<button @click=${loadMore}>More interrupts</button>` : nothing}`;
  };

  frame.show("Interrupts", () => {
    const statusButtons = Object.entries(statuses).map(
      ([value, words]) => html`<button aria-pressed=${String(status() === value)}
        @click=${() => filter("status", value === "pending" ? "" : value)}>${words}</button>`,
    );
    const onPrefixInput = (/** @type {InputEvent} */ e) =>
      filter("prefix", /** @type {HTMLInputElement} */ (e.target).value);
    const sentNote = resumedRunId
      ? html`<p class="note sent" role="status" data-tone="good">Your decision was sent. <a
        href="/ui/runs/${encodeURIComponent(resumedRunId)}">See the run that has it</a>.</p>`
      : nothing;
    return html`<section class="inbox">
    <div class="bar"><h1>Interrupts</h1>
      <div class="choices" role="group" aria-label="Status">${statusButtons}</div>
      <input aria-label="Thread id begins with" placeholder="Thread id begins with…" .value=${query.get("prefix") ?? ""}
        @input=${onPrefixInput}>
      <span class="space"></span>${copyCurl(() => curl(path()))}</div>
    ${list()}
    ${sentNote}</section>`;
  });

  const reload = throttled(load, frame.fail);
  await followChanges(frame, ({ change }) => {
    if (/^(created|waiting|ended|deleted|purged)$/.test(change)) reload();
  });
  await load();
  setInterval(() => {
    if (document.hidden) return;
    if (found?.entries.some((entry) => entry.status === "pending" && entry.interrupt.expiresAt))
      reload(); // the change feed does not report that an interrupt has expired
    else frame.draw();
  }, pollMs);
}

/**
 * Reloads the list. Visible cards that still apply stay on top, and other interrupts follow. So no button moves when
 * a new interrupt arrives.
 * @param {string} path
 * @param {number} limit
 * @param {InterruptEntry[]} visible
 */
async function readAgain(path, limit, visible) {
  const cards = visible.filter((entry) => !isDecided(entry)).map(keyOf);
  const newest = await read(path, limit);
  const keys = new Set([...cards, ...newest.entries.map(keyOf)]);
  const all = newest.more && keys.size > newest.entries.length ? await read(path, limit + lookAhead) : newest;
  const byKey = new Map(all.entries.map((entry) => [keyOf(entry), entry]));
  const entries = [...keys].flatMap((key) => byKey.get(key) ?? []);
  return { entries, more: all.more || entries.length < byKey.size };
}

/**
 * Follows the cursors until there are enough interrupts. It returns all interrupts of a run or none, because they are
 * decided together.
 * @param {string} path
 * @param {number} limit
 */
async function read(path, limit) {
  /** @type {InterruptEntry[]} */
  const entries = [];
  let cursor = "";
  for (;;) {
    const cursorParameter = cursor && `&cursor=${encodeURIComponent(cursor)}`;
    const page = await getExact(`${path}&limit=${Math.min(limit, lookAhead)}${cursorParameter}`);
    entries.push(...page.interrupts);
    cursor = page.nextCursor;
    if (!cursor) return { entries, more: false };
    const whole = entries.filter((entry) => entry.runId !== entries.at(-1)?.runId);
    if (entries.length >= limit && whole.length > 0) return { entries: whole, more: true };
  }
}
