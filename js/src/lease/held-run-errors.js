// A held run is a run whose lease this process has. This file classifies the errors that its requests can get, and
// creates the errors that stop its work.
import { CallInDoubt } from "../cluster/proxy-rejected-writes.js";
import { RunlogError, hasCode } from "../errors.js";

/**
 * Reports whether an event was rejected because of its content. The run itself can continue. A `CallInDoubt` does not
 * count: a proxy has rejected the request for a child run, but an earlier attempt may still create that child.
 * @param {unknown} error
 * @returns {error is RunlogError}
 */
export const isRefusedEvent = (error) =>
  !(error instanceof CallInDoubt) &&
  hasCode(error, "invalid_event", "too_large", "interrupt_not_pending", "interrupt_outdated");

/** The cluster has not created all deferred children of an append, and so has stored none of its events. */
export class ChildrenRefused extends RunlogError {
  /** @param {import("../steps/child-calls.js").Child[]} children the state of each. A refused one has an `error` */
  constructor(children) {
    super("invalid_event", "a deferred child was not created");
    this.children = children;
  }
}

/** @param {string} runId */
export const cancelledError = (runId) =>
  new RunlogError("cancelled", `somebody requested the end of run ${runId}, or it has timed out`);

/** @param {unknown} cause the reason of the caller's signal */
export const givenUpError = (cause) => new RunlogError("released", "the caller gave the run up", { cause });

/**
 * Returns the error of a run that several serverless invocations in a row have cut off.
 * @param {string} what
 * @param {number} times
 */
export const tooManyCutOffsError = (what, times) =>
  new RunlogError(
    "too_many_takeovers",
    `${what} was cut off ${times} times in a row. It takes longer than one invocation of the handler.`,
  );
