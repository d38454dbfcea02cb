// A run can end with an interrupt, such as a request to approve a tool call. A later run brings a person's decision in
// the `resume` of its input. This file has the options of an interrupt: `needs` says who may decide, and `expects` in
// which form. It also says for which run a decision counts. verdicts.js says whether it approves a call.
import { RunlogError } from "../errors.js";
import { isObject } from "../json.js";
import { optionError } from "../options/value-checks.js";
import { openCallIds } from "./tool-call-ids.js";
import { verdictOf } from "./verdicts.js";

/**
 * @typedef {import("../../index.js").History["interrupts"][number]} InterruptEntry an interrupt with its run, status
 *   and decision
 */

const needsKey = "runlog.needs";
const expectsKey = "runlog.expects";
const askedByKey = "runlog.askedBy";

/**
 * Checks an option that says who may decide on an interrupt.
 * @param {string} option
 * @param {unknown} needs
 * @returns {"write" | undefined}
 */
export function needsOf(option, needs) {
  if ((needs ?? "write") !== "write") throw optionError(option, '"write"', needs);
  return needs === "write" ? needs : undefined;
}

/**
 * Returns an interrupt on which only a credential with this permission may decide.
 * @template {{ id: string, metadata?: object }} T
 * @param {T} interrupt
 * @param {"write" | undefined} needs
 * @returns {T}
 */
export const withNeeds = (interrupt, needs) =>
  needs ? { ...interrupt, metadata: { ...interrupt.metadata, [needsKey]: needs } } : interrupt;

/** @param {any} interrupt */
export const isRestricted = (interrupt) => interrupt?.metadata?.[needsKey] !== undefined;

/**
 * Returns an interrupt with the option `expects`.
 * @template {{ id: string, metadata?: object }} T
 * @param {T} interrupt
 * @param {unknown} expects
 * @returns {T}
 */
export function withExpects(interrupt, expects) {
  if ((expects ?? "approval") !== "approval") throw optionError("expects", '"approval"', expects);
  return expects ? { ...interrupt, metadata: { ...interrupt.metadata, [expectsKey]: expects } } : interrupt;
}

/** @param {any} interrupt */
export const expectsApproval = (interrupt) => interrupt?.metadata?.[expectsKey] === "approval";

/**
 * Returns a decision that counts only for the interrupt of one run, even if a later run uses its id again.
 * @template {Record<string, any>} T
 * @param {T} decision or an interrupt, from which a frontend takes the run for its decision
 * @param {string | undefined} runId
 * @returns {T}
 */
export const withAskedBy = (decision, runId) =>
  runId ? { ...decision, metadata: { ...decision.metadata, [askedByKey]: runId } } : decision;

/**
 * Returns the run that `withAskedBy` has named.
 * @param {Record<string, any>} decision
 * @returns {string | undefined}
 */
export const askingRunOf = ({ metadata }) => metadata?.[askedByKey];

/**
 * Returns the decisions in an input. A run with `grammar: "lenient"` is not validated, so `resume` can be anything.
 * @param {any} input
 * @returns {Array<Record<string, any>>}
 */
export const decisionsIn = (input) => (Array.isArray(input?.resume) ? input.resume.filter(isObject) : []);

/**
 * Returns the verdict of the decision that an interrupt has. Without a decision, it is "unclear".
 * @param {Pick<InterruptEntry, "status" | "response">} entry
 */
export const verdictOn = ({ status, response }) => verdictOf({ status, payload: response });

/**
 * Reports whether this very run has brought an approval for an interrupt. The cluster has checked who sent it. An
 * approval in another run does not count, or a frontend could use it again on a new branch.
 * @param {InterruptEntry} entry
 * @param {string} runId
 */
export const isApprovedBy = (entry, runId) => entry.byRunId === runId && verdictOn(entry) === "approved";

/**
 * Returns the error for the approval of a call that can no longer run, for example because its turn was replaced.
 * @param {string} interruptId
 */
export const outdatedApprovalError = (interruptId) =>
  new RunlogError(
    "interrupt_outdated",
    [
      "The approved call cannot run, because the conversation has gone on without it.",
      `Cancel the interrupt ${interruptId}.`,
      "If its run is an independent job, approve it again with that run as parentRunId.",
    ].join(" "),
  );

/**
 * Reports whether a decision denies or cancels an interrupt outside this branch. That happens if the user has edited
 * or regenerated the turn that raised the interrupt.
 * @param {InterruptEntry[]} interrupts of the branch
 * @param {Record<string, any>} decision
 */
export const closesOtherBranch = (interrupts, decision) =>
  verdictOf(decision) === "denied" && !interrupts.some((entry) => entry.interruptId === decision.interruptId);

/**
 * Reports whether a run only denies or cancels interrupts of older or replaced turns, while the newest call still
 * waits. Example: turns 1 and 2 each wait for an approval, and the run cancels only that of turn 1. The agent then has
 * nothing to do.
 * @param {import("../../index.js").History} history
 * @param {string} runId
 * @param {Array<Record<string, any>>} resume
 */
export function onlyClosesOlder({ messages, interrupts }, runId, resume) {
  // `interrupts` has only those of this branch.
  const newest = interrupts.at(-1);
  const resumedByRun = interrupts.filter(({ byRunId }) => byRunId === runId);
  const closesOlder = (/** @type {InterruptEntry} */ entry) =>
    entry.runId !== newest?.runId && verdictOn(entry) === "denied";
  const lastTurn = messages.slice(messages.findLastIndex(({ role }) => role === "user") + 1);
  const closesOnlyOtherBranches = () =>
    resume.length > 0 && resume.every((decision) => closesOtherBranch(interrupts, decision));
  // The run has decided nothing on this branch. It qualifies only if it closes interrupts of other branches.
  if (resumedByRun.length === 0 && !closesOnlyOtherBranches()) return false;
  // All its decisions close older interrupts, and the call of the newest interrupt still has no result.
  return resumedByRun.every(closesOlder) && openCallIds(lastTurn).some((id) => id === newest?.interrupt.toolCallId);
}
