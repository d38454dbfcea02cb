// The view that lists the interrupts of all threads. The URL's query has the filters of GET /v1/interrupts.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { copyCurl, curl } from "../copy-button.js";
import { isUpgraded, needsUpgrade } from "../api/permissions.js";
import { followChanges, soon } from "../api/change-feed.js";
import { getExact } from "../api/request.js";
import { answered, isAnswered } from "./resolved.js";
import { Cards, keyOf } from "./cards.js";

/** @import { Frame, Question } from "../types.d.ts" */

/**
 * The statuses of the API, with their words.
 * @type {{[status: string]: string}}
 */
const statuses = { pending: "open", expired: "expired", resolved: "resolved", cancelled: "cancelled" };

/** How many interrupts are loaded at first, and with each click. */
const step = 50;

/**
 * New interrupts can push visible cards out of the first page. A reload then reads this many more interrupts to find
 * those cards. This also limits the growth of the list.
 */
const further = 500;

const pollMs = 5000;

/** @param {Frame} frame */
export async function open(frame) {
  if (!isUpgraded()) {
    frame.show(
      "Interrupts",
      () => html`<div class="bar"><h1>Interrupts</h1></div>
      <p class="note">${needsUpgrade("This list")} Until then, the <a href="/ui/runs?status=waiting">waiting runs</a> show their interrupts.</p>`,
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
  let next;
  let most = step;
  let requests = 0;
  const load = async () => {
    const request = ++requests;
    const answer = await readAgain(path(), most, found?.questions ?? []);
    if (request !== requests) return; // a newer request is on its way
    found = answer;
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
    most = step;
    frame.draw();
    again();
  };
  const cards = new Cards(frame, again, (runId) => {
    next = runId;
  });

  const loadMore = () => {
    most = (found?.questions.length ?? 0) + step;
    again();
  };
  const list = () => {
    if (!found) return html`<p class="empty">Loading…</p>`;
    const openCards = cards.draw(found.questions.filter((q) => !isAnswered(q)));
    return html`${openCards}${answered(found.questions.filter(isAnswered))}
      ${found.questions.length > 0 ? nothing : html`<p class="empty">There is no ${statuses[status()]} interrupt.</p>`}
      ${found.more ? html`<button @click=${loadMore}>More interrupts</button>` : nothing}`;
  };

  frame.show("Interrupts", () => {
    const statusButtons = Object.entries(statuses).map(
      ([value, words]) => html`<button aria-pressed=${String(status() === value)}
        @click=${() => filter("status", value === "pending" ? "" : value)}>${words}</button>`,
    );
    const onPrefixInput = (/** @type {InputEvent} */ e) =>
      filter("prefix", /** @type {HTMLInputElement} */ (e.target).value);
    const sentNote = next
      ? html`<p class="note sent" role="status" data-tone="good">Your decision was sent. <a href="/ui/runs/${encodeURIComponent(next)}">See the run that has it</a>.</p>`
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

  const reload = soon(load, frame.fail);
  await followChanges(frame, ({ change }) => {
    if (/^(created|waiting|ended|deleted|purged)$/.test(change)) reload();
  });
  await load();
  setInterval(() => {
    if (document.hidden) return;
    if (found?.questions.some((q) => q.status === "pending" && q.interrupt.expiresAt))
      reload(); // the change feed does not report that an interrupt has expired
    else frame.draw();
  }, pollMs);
}

/**
 * Reloads the list. Visible cards that still apply stay on top, and other interrupts follow. So no button moves when
 * a new interrupt arrives.
 * @param {string} path
 * @param {number} most
 * @param {Question[]} shown
 */
async function readAgain(path, most, shown) {
  const cards = shown.filter((q) => !isAnswered(q)).map(keyOf);
  const newest = await read(path, most);
  const keys = new Set([...cards, ...newest.questions.map(keyOf)]);
  const all = newest.more && keys.size > newest.questions.length ? await read(path, most + further) : newest;
  const byKey = new Map(all.questions.map((q) => [keyOf(q), q]));
  const questions = [...keys].flatMap((key) => byKey.get(key) ?? []);
  return { questions, more: all.more || questions.length < byKey.size };
}

/**
 * Follows the cursors until there are enough interrupts. It returns all interrupts of a run or none, because they are
 * decided together.
 * @param {string} path
 * @param {number} most
 */
async function read(path, most) {
  /** @type {Question[]} */
  const questions = [];
  let cursor = "";
  for (;;) {
    const cursorParameter = cursor && `&cursor=${encodeURIComponent(cursor)}`;
    const page = await getExact(`${path}&limit=${Math.min(most, further)}${cursorParameter}`);
    questions.push(...page.interrupts);
    cursor = page.nextCursor;
    if (!cursor) return { questions, more: false };
    const whole = questions.filter((q) => q.runId !== questions.at(-1)?.runId);
    if (questions.length >= most && whole.length > 0) return { questions: whole, more: true };
  }
}
