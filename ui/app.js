// The entry point of the web UI. It draws the frame around every view (navigation, connection state and errors), and
// loads the view that the URL's path names.
import { render, html, nothing } from "./libraries/lit-html/lit-html.js";
import { listenForSlash, searchBox } from "./search/search-box.js";
import { authorization, signIn, signOut } from "./api/credential.js";
import { watchCredential } from "./api/credential-watch.js";
import { loadPermissions } from "./api/permissions.js";
import { isArchiveError, isTemporary, Problem } from "./api/request.js";

/** @import { Drawn, Frame } from "./types.d.ts" */

const [, section = "", id = ""] = location.pathname.match(/\/ui\/?([^/]*)\/?([^/]*)/) ?? [];
const root = /** @type {HTMLElement} */ (document.getElementById("app"));
const icon = new URL("./icon.svg", import.meta.url).pathname;

const noticeMs = 6000;

/**
 * What the page shows. `view` draws the main content, and `drawn` is called after each drawing. `live` says whether the
 * view's live data is connected. An `error` replaces the view, and a `notice` is shown beside it for a few seconds.
 * `rejected` says why the cluster no longer accepts the credential. It replaces all of these for good.
 * @type {{view?: () => Drawn, drawn?: () => void, live?: boolean, error?: unknown, notice?: string, rejected?: Problem}}
 */
const state = {};

/** @type {Frame} what each view gets in order to draw itself, and to report errors */
const frame = {
  id: decode(id),
  query: new URLSearchParams(location.search),
  show(title, view, drawn) {
    if (state.rejected) return;
    document.title = `${title} · runlog`;
    Object.assign(state, { view, drawn, error: undefined });
    frame.draw();
  },
  draw() {
    // A long text that grows is expensive to format. So wait until `earliestDrawAt`, which `drawNow` sets.
    drawTimer ??= setTimeout(() => requestAnimationFrame(drawNow), Math.max(0, earliestDrawAt - performance.now()));
  },
  live(connected) {
    if (state.live === connected) return;
    state.live = connected;
    frame.draw();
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
      frame.notice(isArchiveError(error) ? error.message : "The node does not respond at the moment. Try it again.");
      return;
    }
    state.error = error;
    state.drawn = undefined;
    frame.live(undefined);
    frame.draw();
  },
};
/** @type {ReturnType<typeof setTimeout> | undefined} */
let drawTimer;
let earliestDrawAt = 0;

function drawNow() {
  drawTimer = undefined;
  const start = performance.now();
  const focused = /** @type {HTMLElement | null} */ (document.activeElement);
  render(shell(), root);
  // An element loses the focus when its list moves it.
  if (focused !== document.activeElement) focused?.focus({ preventScroll: true });
  state.drawn?.();
  // Pause twice as long as this drawing took, so that drawing takes at most about a third of the time.
  earliestDrawAt = start + 3 * (performance.now() - start);
}

function connectionText() {
  if (state.live === undefined || state.rejected) return "";
  return state.live ? "live" : "reconnecting…";
}

function mainContent() {
  if (state.rejected) return signIn(state.rejected);
  if (state.error) return failure(state.error);
  return state.view ? state.view() : html`<h1 class="empty">Loading…</h1>`;
}

const shell = () => html`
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
    <span class="connection" role="status" data-live=${String(state.live ?? "")}>${connectionText()}</span>
    ${authorization().authorization ? signOut() : nothing}
  </header>
  <main id="main" tabindex="-1">${mainContent()}</main>
  ${state.notice ? html`<p class="notice" role="alert">${state.notice}</p>` : nothing}`;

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
  const retryButton = isTemporary(problem)
    ? html`<button class="primary" @click=${() => location.reload()}>Try again</button> `
    : nothing;
  const title = isTemporary(problem) ? "The archive does not respond" : "The archive is damaged";
  return html`<section class="problem" role="alert">
  <h1>${title}</h1><p>${problem.message}</p>
  <p>${retryButton}<a href="/ui/cluster">The state of the archive</a></p></section>`;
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
watchCredential(root, (problem) => {
  Object.assign(state, { rejected: problem, drawn: undefined, notice: undefined });
  document.title = "Sign in · runlog";
  drawNow();
});
frame.draw();
// The cluster view uses no permissions, so it does not wait for them.
if (Object.hasOwn(views, section))
  Promise.all([views[section](), section === "cluster" || loadPermissions()])
    .then(([view]) => view.open(frame))
    .catch(frame.fail);
else frame.fail(new Problem(404, { detail: `There is no page at ${location.pathname}.` }));
