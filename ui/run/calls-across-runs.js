// The tool calls whose result is in another run than the call, as after an approval or for a tool of the frontend. The
// run's own tool history does not know the other run, so this file reads the histories of its branch and its thread.
import { html } from "../libraries/lit-html/lit-html.js";
import { get, lacksThread, runPath, threadPath } from "../api/request.js";
import { briefId } from "../text/format.js";

/** @import { Call, Run } from "../types.d.ts" */

/**
 * @typedef {object} CallsAcrossRuns
 * @property {Call[]} earlier the calls of earlier runs that have got their result in this run
 * @property {Call[]} later the calls of this run that have got their result in a later run
 */

/** @type {CallsAcrossRuns} */
export const noCalls = { earlier: [], later: [] };

/**
 * @param {Run} run
 * @param {boolean} leavesCallsOpen whether the run has ended with a call that has no result
 * @returns {Promise<CallsAcrossRuns>}
 */
export async function callsAcrossRuns({ runId, threadId }, leavesCallsOpen) {
  try {
    const [ofBranch, ofThread] = await Promise.all([
      threadId === runId ? [] : callsOf(runId, "branch"), // a run with the id of its thread is the first one
      leavesCallsOpen ? callsOfThread(threadId) : [],
    ]);
    return {
      earlier: ofBranch.filter((call) => call.resultRunId === runId),
      later: ofThread.filter((call) => call.runId === runId && call.resultRunId),
    };
  } catch (e) {
    if (lacksThread(e)) return noCalls;
    throw e;
  }
}

/**
 * @param {string} runId
 * @param {"branch" | "thread"} scope
 * @returns {Promise<Call[]>}
 */
const callsOf = async (runId, scope) => (await get(`${runPath(runId)}/tools?scope=${scope}&brief=true`)).toolCalls;

/** @param {string} threadId */
async function callsOfThread(threadId) {
  const { runs } = await get(`${threadPath(threadId)}?messages=false&limit=1`);
  return runs.length > 0 ? callsOf(runs[0].runId, "thread") : [];
}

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
 * Returns the calls of a run after the earlier ones that it has not streamed again.
 * @param {Call[]} own
 * @param {Call[]} earlier
 */
export function withEarlierCalls(own, earlier) {
  const isOwn = (/** @type {Call} */ call) =>
    own.some((c) => c.resultOffset === call.resultOffset && sentId(c.toolCallId) === sentId(call.toolCallId));
  return [...earlier.filter((call) => !isOwn(call)), ...own];
}

/**
 * Links to the runs at the other end of the calls.
 * @param {CallsAcrossRuns} calls
 */
export function otherRunLinks({ earlier, later }) {
  const calling = byRun(earlier, "runId").map(
    ([runId, calls]) => html`<p data-calling-run=${runId}>${toolNames(calls)} was called in ${runLink(runId)}</p>`,
  );
  const answering = byRun(later, "resultRunId").map(
    ([runId, calls]) => html`<p data-result-run=${runId}>${toolNames(calls)} has its result in ${runLink(runId)}</p>`,
  );
  return [...calling, ...answering];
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
const runLink = (runId) =>
  html`<a href="/ui/runs/${encodeURIComponent(runId)}?tab=tools" title=${runId}>run ${briefId(runId)}</a>`;
