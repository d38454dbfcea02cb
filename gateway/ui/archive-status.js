// The state of the archive, as a section of the cluster view. A "pack" is an object in the archive with many ended
// runs. A "base" is a copy of the cluster's state, from which the backup continues.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { figure } from "./list-cells.js";
import { ago, bytes, count, duration, number, roundDuration } from "./text/format.js";

/** @import { Archive } from "./types.d.ts" */

/** The archive promises that the backup is at most this many ms behind. */
const maxLagMs = 5000;
/** It also promises that deleted runs leave it within this many ms, which is a day. */
const maxErasureMs = 86_400_000;

/** What a problem means for an operator. */
const problems = /** @type {{[code: string]: string}} */ ({
  archive_unavailable:
    "The bucket does not respond. Runs that only the archive has cannot be read, and the backup falls behind.",
  archive_damaged: "An object in the bucket is missing or changed. “runlog verify --archive” checks every object.",
  archive_conflict: "Another cluster writes to the same folder. This cluster has stopped writing and deleting there.",
  archive_mismatch: "The nodes do not see the same archive.",
});

/** @param {Archive} a */
export function archive(a) {
  const manual = html`<a href="/docs/howto/backup.md">How to use the archive</a>`;
  if (!a.url)
    return html`<section data-archive="none"><h2>There is no archive</h2><p
      class="dim">Ended runs stay on the nodes. ${manual}.</p></section>`;
  const state = a.enabled ? "on" : "off";
  const problemMark = a.problem ? html`, and <span class="bad">has a problem</span>` : nothing;
  const policy = a.enabled
    ? localCopyPolicy(a.keepLocalMs)
    : "Nothing is written or deleted there. Archived runs stay readable.";
  return html`<section data-archive=${state}>
    <h2>The archive is ${state}${problemMark}</h2>
    <p class="dim">It is at <code>${a.url}</code>. ${policy} ${manual}.</p>
    ${notes(a)}
    ${a.enabled || a.packs > 0 ? figures(a) : nothing}</section>`;
}

/**
 * What an operator should know or repair.
 * @param {Archive} a
 */
function notes(a) {
  const problemNote = a.problem
    ? html`<p class="note" data-tone="bad" role="alert"><code>${a.problem}</code>: ${problems[a.problem]}<span
      class="below">${a.problemDetail}</span></p>`
    : nothing;
  const inheritedNote =
    a.inheritedPacks > 0
      ? html`<p
        class="note">${count(a.inheritedPacks, "pack is", "packs are")} still in the folder of an earlier cluster. Do not delete that folder yet.</p>`
      : nothing;
  const erasureNote = a.oldestErasureAt
    ? html`<p
      class=${Date.now() - a.oldestErasureAt > maxErasureMs ? "note" : "dim"}>The bucket may still have runs that were deleted ${ago(a.oldestErasureAt)}.</p>`
    : nothing;
  return html`${problemNote}
    ${a.warnings?.map((warning) => html`<p class="note">${warning}</p>`)}
    ${inheritedNote}
    ${erasureNote}`;
}

/** @param {Archive} a */
function figures(a) {
  const lag = a.enabled
    ? html`<span class=${a.backupLagMs > maxLagMs ? "warn" : ""}>${duration(a.backupLagMs)}</span>`
    : "–";
  const damagedPacks = html`<span class="bad">${number(a.damagedPacks)}</span>`;
  return html`<dl class="figures">
      ${figure("Archived runs", number(a.archivedRuns))}
      ${figure("Runs that wait", number(a.waitingRuns))}
      ${figure("Packs", html`${number(a.packs)} <small>(${bytes(a.bytes)})</small>`)}
      ${a.damagedPacks > 0 ? figure("Damaged packs", damagedPacks) : nothing}
      ${figure("Backup is behind by", lag)}
      ${figure("Newest base", a.baseAt ? ago(a.baseAt) : "none yet")}</dl>`;
}

/** @param {number} ms */
function localCopyPolicy(ms) {
  if (ms < 0) return "Nodes keep their copies for ever.";
  if (ms === 0) return "Nodes drop their copy of a run as soon as it is archived.";
  return `Nodes keep their copy of an ended run for ${roundDuration(ms)}.`;
}
