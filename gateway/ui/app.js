// The entry point of the web UI. It draws the frame around every view (navigation, the data's age and errors), and
// loads the view that the URL's path names.
import { render, html, nothing } from "./libraries/lit-html/lit-html.js";
import { listenForSlash, searchBox } from "./search/search-box.js";
import { authorization, signIn, signOut } from "./api/credential.js";
import { guardRestoredPage } from "./api/credential-watch.js";
import { Freshness } from "./api/freshness.js";
import { loadPermissions } from "./api/permissions.js";
import { isArchiveError, isTemporary, NoResponse, Problem } from "./api/request.js";
import { ageMark, ageText, staleWarning } from "./age-mark.js";

/** @import { Drawn, Frame } from "./types.d.ts" */
/** @import { Age } from "./api/freshness.js" */

const [, section = "", id = ""] = location.pathname.match(/\/ui\/?([^/]*)\/?([^/]*)/) ?? [];
const root = /** @type {HTMLElement} */ (document.getElementById("app"));
const icon = new URL("./icon.svg", import.meta.url).pathname;

const noticeMs = 6000;

/**
 * What the page shows. `view` draws the main content, and `drawn` is called after each drawing. An `error` replaces the
 * view, and a `notice` is shown beside it for a few seconds. `rejected` says why the cluster does not accept the
 * credential. It replaces all of these for good.
 * @type {{view?: () => Drawn, drawn?: () => void, error?: unknown, notice?: string, rejected?: Problem}}
 */
const state = {};

const freshness = new Freshness(() => {
  const { failure } = freshness;
  if (isRejection(failure)) frame.fail(failure);
  else frame.draw();
});

/**
 * @param {unknown} error
 * @returns {error is Problem}
 */
const isRejection = (error) => error instanceof Problem && error.status === 401;

/** @type {Frame} what each view gets in order to draw itself, and to report errors */
const frame = {
  id: decode(id),
  query: new URLSearchParams(location.search),
  show(title, view, drawn) {
    if (state.rejected) return;
    document.title = `${title} · runlog`;
    Object.assign(state, { view, drawn });
    freshness.snapshotAt ??= Date.now();
    frame.draw();
  },
  draw() {
    // A long text that grows is expensive to format. So wait until `earliestDrawAt`, which `drawNow` sets.
    drawTimer ??= setTimeout(() => requestAnimationFrame(drawNow), Math.max(0, earliestDrawAt - performance.now()));
  },
  follow: (load, options) => freshness.follow(load, options),
  untilLoaded: (load, signal) => freshness.untilLoaded(load, signal),
  startsSnapshot() {
    freshness.snapshotAt = Date.now();
  },
  get isStale() {
    return freshness.age.state === "stale";
  },
  notice(text) {
    state.notice = text;
    frame.draw();
    setTimeout(() => {
      if (state.notice !== text) return;
      state.notice = undefined;
      frame.draw();
    }, noticeMs);
  },
  fail(error) {
    console.info(error);
    // A view that is shown already survives a temporary error.
    if (state.view && isTemporary(error)) {
      if (!frame.isStale) frame.notice(noticeOf(error));
      return;
    }
    freshness.stop();
    state.error = error;
    if (!isRejection(error)) return frame.draw();
    Object.assign(state, { rejected: error, notice: undefined });
    document.title = "Sign in · runlog";
    drawNow(); // a hidden tab gets no animation frame
  },
};

/** @param {unknown} error a temporary one */
function noticeOf(error) {
  const explainsItself = isArchiveError(error) || error instanceof NoResponse;
  return explainsItself ? error.message : "The node does not respond at the moment. Try it again.";
}

/** @type {ReturnType<typeof setTimeout> | undefined} */
let drawTimer;
let earliestDrawAt = 0;
let drawnAge = "";

function drawNow() {
  drawTimer = undefined;
  const start = performance.now();
  const focused = /** @type {HTMLElement | null} */ (document.activeElement);
  const { age } = freshness;
  const error = shownError(age);
  drawnAge = ageText(age);
  render(shell(age, error), root);
  // An element loses the focus when its list moves it.
  if (focused !== document.activeElement) focused?.focus({ preventScroll: true });
  if (!error) state.drawn?.();
  // Pause twice as long as this drawing took, so that drawing takes at most about a third of the time.
  earliestDrawAt = start + 3 * (performance.now() - start);
}

/**
 * The error that replaces the view, if there is one.
 * @param {Age} age
 */
function shownError(age) {
  const waitsForArchive = !state.view && isArchiveError(age.error);
  return state.rejected ?? state.error ?? freshness.failure ?? (waitsForArchive ? age.error : undefined);
}

/** @param {unknown} error */
function mainContent(error) {
  if (error) return failure(error);
  return state.view ? state.view() : html`<h1 class="empty">Loading…</h1>`;
}

/**
 * @param {Age} age
 * @param {unknown} error
 */
const shell = (age, error) => html`
  <a class="skip" href="#main">Skip to content</a>
  <header class="top">
    <a class="brand" href="/ui/"><img src=${icon} alt="" width="20" height="20">runlog</a>
    <nav aria-label="Pages">
      ${link("/ui/", "Runs", section === "" || section === "runs")}
      ${link("/ui/threads", "Threads", section === "threads")}
      ${link("/ui/interrupts", "Interrupts", section === "interrupts")}
      ${link("/ui/agents", "Agents", section === "agents")}
      ${link("/ui/stats", "Statistics", section === "stats")}
      ${link("/ui/cluster", "Cluster", section === "cluster")}
      ${link("/docs", "Manual", false)}
    </nav>
    ${searchBox(section === "search" ? frame.query : new URLSearchParams())}
    ${error ? nothing : ageMark(age)}
    ${authorization().authorization ? signOut() : nothing}
  </header>
  <main id="main" tabindex="-1" data-age=${age.state}>${mainContent(error)}</main>
  <div class="overlays">${state.notice ? html`<p class="notice" role="alert">${state.notice}</p>` : nothing}
    ${error ? nothing : staleWarning(age)}</div>`;

/**
 * @param {string} href
 * @param {string} name
 * @param {boolean} current
 */
const link = (href, name, current) => html`<a href=${href} aria-current=${current ? "page" : nothing}>${name}</a>`;

/** @param {unknown} error */
function failure(error) {
  const status = error instanceof Problem ? error.status : 0;
  if (status === 401) return signIn(/** @type {Problem} */ (error));
  if (isArchiveError(error)) return archiveFailure(error);
  const title =
    { 403: "Not allowed", 404: "Not found", 410: "Deleted", 416: "Not found" }[status] ?? "That did not work";
  const needs = status === 403 ? /** @type {Problem} */ (error).body?.needs : undefined;
  const message = error instanceof Error ? error.message : String(error);
  return html`<section class="problem" role="alert"><h1>${title}</h1><p>${message}</p>
    ${needs ? html`<p>It needs this permission: <code>${JSON.stringify(needs)}</code></p>` : nothing}
    <p><a href="/ui/">All runs</a></p></section>`;
}

/** @param {Problem} problem */
const archiveFailure = (problem) => {
  const title = isTemporary(problem) ? "The archive does not respond" : "The archive is damaged";
  return html`<section class="problem" role="alert">
  <h1>${title}</h1><p>${problem.message}${isTemporary(problem) ? " The page also does that by itself." : ""}</p>
  <p><a href="/ui/cluster">The state of the archive</a></p></section>`;
};

/** @param {string} part */
function decode(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

/** @type {{[section: string]: () => Promise<{open: (frame: Frame) => unknown}>}} */
const views = {
  "": () => import("./run-list.js"),
  runs: () => (id ? import("./run/view-controller.js") : import("./run-list.js")),
  threads: () => (id ? import("./thread.js") : import("./thread-list.js")),
  interrupts: () => import("./interrupts/list.js"),
  agents: () => import("./agents.js"),
  search: () => import("./search/results.js"),
  stats: () => import("./stats/view.js"),
  cluster: () => import("./cluster.js"),
};

listenForSlash();
guardRestoredPage(root);
frame.draw();
// Data grows old without any event.
setInterval(() => {
  if (!document.hidden && ageText(freshness.age) !== drawnAge) frame.draw();
}, 500);
document.addEventListener("visibilitychange", frame.draw);
// The cluster view uses no permissions, so it does not wait for them.
if (Object.hasOwn(views, section))
  Promise.all([views[section](), section === "cluster" || frame.untilLoaded(loadPermissions)])
    .then(([view]) => view.open(frame))
    .catch(frame.fail);
else frame.fail(new Problem(404, { detail: `There is no page at ${location.pathname}.` }));
