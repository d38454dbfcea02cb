// The decisions that a person can make on an interrupt, and their request. A decision is sent as a new run of the
// thread, in the `resume` field of its input. If several people decide, the first decision counts.
import { get, Problem, threadPath } from "../api/request.js";
import { isCut } from "../text/safe-html.js";
import { reviewedCalls } from "./langchain-review-parser.js";

/** @import { Interrupt, InterruptEntry } from "../types.d.ts" */

/**
 * A choice on a card. The payload is JSON text, so that large numbers keep their digits.
 * @typedef {{name: string, status: "resolved" | "cancelled", payload?: string}} Decision
 */

/** How long the new run waits for a host, in ms. Then the cluster ends it, and the interrupt is open again. */
const takeoverMs = 60_000;

/** @satisfies {{[name: string]: Decision}} */
export const decisions = {
  approve: { name: "Approve", status: "resolved", payload: '{"approved":true}' },
  deny: { name: "Deny", status: "resolved", payload: '{"approved":false}' },
  withdraw: { name: "Withdraw", status: "cancelled" },
};

/**
 * An interrupt of LangChain can list several tool calls, each with the decisions that it allows. One approval covers
 * all of them. This says why the card cannot offer that approval, or returns undefined.
 * @param {Interrupt} entry
 */
export function approvalObstacle(entry) {
  const calls = reviewedCalls(entry);
  const barred = calls.find((call) => !call.allowsApproval);
  if (barred) return `${barred.name} allows no approval.`;
  return calls.some((call) => isCut(call.arguments))
    ? "A call is too long to show, so it cannot be approved here."
    : undefined;
}

/**
 * Says why one denial cannot cover the calls of an interrupt, if that is so.
 * @param {Interrupt} entry
 */
export function denialObstacle(entry) {
  const barred = reviewedCalls(entry).find((call) => !call.allowsDenial);
  return barred && `${barred.name} allows no denial.`;
}

/**
 * The decision that the curl command and the form propose. They must not approve what the card cannot approve.
 * @param {Interrupt} entry
 */
export const proposedDecision = (entry) => (approvalObstacle(entry) ? decisions.deny : decisions.approve);

/**
 * The body of the request that resumes interrupts of one run.
 * @param {InterruptEntry} entry one of them
 * @param {[Interrupt, Decision][]} chosen
 */
export function requestOf({ threadId, runId }, chosen) {
  const resume = chosen.map(([{ interruptId: id, earlierDecisions = [] }, { status, payload }]) => {
    // A later run can use the same interrupt id, and the interrupt can reopen. The node then rejects the decision.
    const metadata = JSON.stringify({ "runlog.askedBy": runId, "runlog.seenDecisions": earlierDecisions.length });
    const payloadField = payload === undefined ? "" : `,"payload":${payload}`;
    return `{"interruptId":${JSON.stringify(id)},"status":"${status}"${payloadField},"metadata":${metadata}}`;
  });
  return `{"threadId":${JSON.stringify(threadId)},"takeoverMs":${takeoverMs},"input":{"resume":[${resume}]}}`;
}

/**
 * Returns a run's expired interrupts, which are cancelled in the request that decides on its other ones.
 * An entry with `askedAt` comes from GET /v1/interrupts, which lists only one status. In that case, `ofRun` can lack
 * the expired ones, so they are loaded from the thread.
 * @param {InterruptEntry} entry
 * @param {InterruptEntry[]} ofRun
 */
export async function expiredWith({ threadId, runId, askedAt }, ofRun) {
  /** @type {Interrupt[]} */
  const all = askedAt === undefined ? ofRun : (await get(`${threadPath(threadId)}?messages=false&limit=1`)).interrupts;
  return all.filter((item) => item.runId === runId && item.status === "expired");
}

/**
 * Says why the request with a decision has failed.
 * @param {unknown} error
 */
export function errorText(error) {
  if (!(error instanceof Problem)) return "The node does not respond at the moment. Your decision may have arrived.";
  if (error.body?.interruptStatus === "replaced") {
    return error.body.toolCallId
      ? "A later turn has replaced this call, so it cannot be approved."
      : "A later turn has replaced this interrupt. Read it again.";
  }
  if (error.body?.interruptStatus === "reopened")
    return "This interrupt was decided meanwhile, and has opened again. Your decision does not count. Read it again.";
  if (error.code === "interrupt_not_pending")
    return error.body?.interruptStatus === "expired"
      ? "This interrupt has expired."
      : "This interrupt was already decided.";
  return error.status === 403 ? "Your key or ticket may not decide on this interrupt." : error.message;
}
