// The tool calls that a run shares with other runs, as after an approval or for a tool of the frontend. The run's own
// tool history does not know the other runs, so the node lists these calls as its `relatedCalls`.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { get, runPath } from "../api/request.js";
import { briefId } from "../text/format.js";

/** @import { Call } from "../types.d.ts" */

/**
 * Returns no calls if the credential may not read the thread.
 * @param {string} runId
 * @param {number} [offset] with it, later runs do not count
 * @returns {Promise<Call[]>}
 */
export async function relatedCalls(runId, offset) {
  const at = offset === undefined ? "" : `&at=${offset}`;
  return (await get(`${runPath(runId)}/tools?related=true&brief=true${at}`)).relatedCalls ?? [];
}

/**
 * Gives the calls of a run their outcomes in the thread. They keep their offsets, because those of a related call can
 * belong to another run.
 * @param {Call[]} own
 * @param {Call[]} related
 * @returns {Call[]}
 */
export function withRelatedOutcomes(own, related) {
  const inThread = new Map(related.map((call) => [call.ownCallId, call]));
  return own.map((call) => {
    const { outcome, resultRunId } = inThread.get(call.toolCallId) ?? call;
    return { ...call, outcome, newestResultRunId: resultRunId };
  });
}

/**
 * Returns the calls of earlier runs that a run has not streamed again.
 * @param {Call[]} related
 */
export const notStreamed = (related) => related.filter((call) => call.ownCallId === undefined);

/**
 * Returns an id as its producer has sent it. The suffix of a repeated id can differ between a run and its branch.
 * @param {string} id
 */
const sentId = (id) => id.replace(/(--r?\d+)+$/, "");

/**
 * Finds the call of an earlier run to which a result of this run belongs.
 * @param {Call[]} earlier
 * @param {string} callId as the run's own projections have it
 */
export const earlierCall = (earlier, callId) => earlier.findLast((call) => sentId(call.toolCallId) === sentId(callId));

/**
 * Links to the runs at the other end of the calls.
 * @param {string} ownRunId
 * @param {Call[]} related
 */
export function otherRunLinks(ownRunId, related) {
  const earlier = related.filter((call) => call.runId !== ownRunId);
  const later = related.filter((call) => call.resultRunId && call.resultRunId !== ownRunId);
  const calling = byRun(earlier, "runId").map(
    ([runId, calls]) => html`<p data-calling-run=${runId}>${toolNames(calls)} was called in ${runLink(runId)}</p>`,
  );
  const answering = byRun(later, "resultRunId").map(
    ([runId, calls]) => html`<p data-result-run=${runId}>${toolNames(calls)} has its result in ${runLink(runId)}</p>`,
  );
  return [...calling, ...answering];
}

/** @type {Partial<Record<Call["outcome"], string>>} */
const outcomesElsewhere = {
  succeeded: "The call has succeeded in another run",
  failed: "The call has failed in another run",
  denied: "The call was denied in another run",
  interrupted: "The call was interrupted in another run",
};

/**
 * Links to the newest result of a call, if another run than the shown one has it. The link says the outcome, because the
 * shown run can have an older result that says the opposite.
 * @param {Call | undefined} call
 * @param {string} ownRunId
 */
export function resultLink(call, ownRunId) {
  const runId = call?.newestResultRunId ?? call?.resultRunId;
  if (!call || !runId || runId === ownRunId) return nothing;
  const text = outcomesElsewhere[call.outcome] ?? "The newest result is in another run";
  return html`<a class="other-result" href=${toolsOf(runId)} title=${runId}>${text}</a>`;
}

/**
 * Groups calls by the run in one of their fields.
 * @param {Call[]} calls
 * @param {"runId" | "resultRunId"} field
 * @returns {Array<[string, Call[]]>}
 */
function byRun(calls, field) {
  const runIds = new Set(calls.map((call) => call[field] ?? ""));
  return [...runIds].map((runId) => [runId, calls.filter((call) => call[field] === runId)]);
}

/** @param {Call[]} calls */
const toolNames = (calls) => html`<b>${[...new Set(calls.map((call) => call.name))].join(", ")}</b>`;

/** @param {string} runId */
const toolsOf = (runId) => `/ui/runs/${encodeURIComponent(runId)}?tab=tools`;

/** @param {string} runId */
const runLink = (runId) => html`<a href=${toolsOf(runId)} title=${runId}>run ${briefId(runId)}</a>`;
