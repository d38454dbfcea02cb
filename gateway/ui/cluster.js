// The cluster view: the nodes, readiness, archive and retention, as reported by the node that serves the web UI.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { archive } from "./archive-status.js";
import { copyCurl, curl } from "./copy-button.js";
import { get, Problem } from "./api/request.js";
import { clock, count, number, roundDuration } from "./text/format.js";

/** @import { Archive, Frame } from "./types.d.ts" */

/**
 * A node with `holdsLevel` runs with --hold-level, which keeps new features off after an upgrade to allow a downgrade.
 * @typedef {{id: string, http: string, role: string, voter: boolean, appliedIndex: number, lag: number, stateHash?:
 *   string, version?: string, holdsLevel?: boolean}} Node
 */
/** @typedef {{ready: boolean, checks: {name: string, ok: boolean, detail?: string}[]}} Readiness */
/** @typedef {{maxAgeMs: number | null, maxRuns: number | null}} Retention */

const pollMs = 2000;

/** A follower is behind if it has not applied this many committed entries. */
const lagWarningEntries = 1000;

/** @param {Frame} frame */
export async function open(frame) {
  /** @type {{clusterId: string, leader: string, nodes: Node[]}} */
  let cluster;
  /** @type {Readiness | null} */
  let readiness;
  /** @type {Retention | null} */
  let retention;
  /** @type {Archive | null} */
  let archiveStatus;
  const load = async () => {
    [cluster, readiness, retention, archiveStatus] = await Promise.all([
      get("/v1/cluster"),
      // A node that is not ready responds with 503.
      get("/readyz").catch((e) => (e instanceof Problem && e.body?.checks ? e.body : withoutPart(e))),
      get("/v1/cluster/retention").catch(withoutPart),
      get("/v1/cluster/archive").catch(withoutPart),
    ]);
  };
  await frame.untilLoaded(load);
  const follower = frame.follow(load, { everyMs: pollMs, isLoaded: true });
  frame.show(
    "Cluster",
    () => html`
    <div class="bar"><h1>Cluster</h1>
      ${cluster.leader ? nothing : html`<b class="bad">There is no leader. Writes wait.</b>`}
      <span class="space"></span>${copyCurl(() => curl("/v1/cluster"))}</div>
    <table aria-label="Nodes">
      <thead><tr><th scope="col">Node</th><th scope="col">Role</th><th scope="col" class="number">Behind</th><th
        scope="col" class="number wide">Applied entries</th><th scope="col" class="wide">State</th><th scope="col"
        class="wide">Version</th></tr></thead>
      <tbody>${cluster.nodes.map(node)}</tbody></table>
    ${readiness ? readinessSection(readiness, frame.isStale && !follower.isCurrent ? follower.loadedAt : undefined) : nothing}
    ${archiveStatus ? archive(archiveStatus) : nothing}
    ${retention ? html`<p class="dim">${retentionText(retention)} Cluster ${cluster.clusterId}.</p>` : nothing}`,
  );
}

/**
 * The view does without a part that the node refuses, as it does without a leader. A lost request fails the whole load.
 * @param {unknown} error
 */
const withoutPart = (error) => (error instanceof Problem ? null : Promise.reject(error));

/**
 * @param {Readiness} readiness
 * @param {number | undefined} lastSeenAt when the node has last responded, if it no longer does
 */
function readinessSection({ ready, checks }, lastSeenAt) {
  const items = checks.map((check) => {
    const failedMark = check.ok ? "" : html` <b class="bad">failed</b>`;
    return html`<li data-check=${check.name}
      data-ok=${String(check.ok)}><b>${check.name}</b>${check.detail}${failedMark}</li>`;
  });
  const state = ready ? "ready" : html`<span class="bad">not ready</span>`;
  const heading = lastSeenAt
    ? html`This node <span class="bad">does not respond</span>. It was ${state} at ${clock(lastSeenAt)}`
    : html`This node is ${state}`;
  return html`<h2>${heading}</h2>
    <ul class="checks">${items}</ul>`;
}

/** @param {string} role */
function roleLabel(role) {
  if (role === "unreachable") return html`<b class="bad">does not respond</b>`;
  return role === "leader" ? html`<b>leader</b>` : role;
}

/** @param {Node} n */
function node(n) {
  const isUnreachable = n.role === "unreachable";
  const lag = isUnreachable
    ? "–"
    : html`<span class=${n.lag > lagWarningEntries ? "warn" : ""}>${count(n.lag, "entry", "entries")}</span>`;
  return html`<tr data-node=${n.id} data-role=${n.role}>
    <td><a class="id" href="${location.protocol}//${n.http}/ui/cluster">${n.id}</a><span
      class="below">${n.http}</span></td>
    <td>${roleLabel(n.role)}${n.voter ? "" : ", no vote"}${n.holdsLevel ? ", holds the level" : ""}</td>
    <td class="number">${lag}</td>
    <td class="number wide">${isUnreachable ? "–" : number(n.appliedIndex)}</td>
    <td class="wide"><code class="dim">${n.stateHash ?? ""}</code></td>
    <td class="wide dim">${n.version ?? ""}</td></tr>`;
}

/** @param {Retention} r */
function retentionText({ maxAgeMs, maxRuns }) {
  if (maxAgeMs === null && maxRuns === null) return "Ended runs are kept for ever.";
  const age = maxAgeMs === null ? "" : ` for ${roundDuration(maxAgeMs)}`;
  const runs = maxRuns === null ? "" : `, at most ${number(maxRuns)} of them`;
  return `Ended runs are kept${age}${runs}.`;
}
