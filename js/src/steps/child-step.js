// The two steps that create a child run:
//
//   await run.call("research", input)    waits for the child's end, and stores its result
//   await run.defer("clean up", input)   stores only whether the child was created. It runs after this run has ended
//
// Each host creates the child with the same idempotency key. So after a takeover, the cluster returns the same child.
import { ChildCalls } from "./child-calls.js";
import { longNameChars } from "./write-ahead-start.js";
import { storeWaitOutcome } from "./wait-outcome.js";
import { endOf } from "./wait-polling.js";
/** @import { AppendQueue, HeldRun, Journal, StepCall, Tenant } from "../types.js" */
/** @import { WaitScheduler } from "./wait-scheduler.js" */
/** @import { Child } from "./child-calls.js" */
/** @import { ChildOptions } from "./wait-steps.js" */

export class ChildStep {
  #heldRun;
  #journal;
  #appendQueue;
  #waitScheduler;
  #tenant;
  #children;

  /**
   * @param {Object} dependencies
   * @param {HeldRun} dependencies.heldRun
   * @param {Journal} dependencies.journal
   * @param {AppendQueue} dependencies.appendQueue
   * @param {WaitScheduler} dependencies.waitScheduler
   * @param {Tenant} dependencies.tenant
   */
  constructor({ heldRun, journal, appendQueue, waitScheduler, tenant }) {
    this.#heldRun = heldRun;
    this.#journal = journal;
    this.#appendQueue = appendQueue;
    this.#waitScheduler = waitScheduler;
    this.#tenant = tenant;
    this.#children = new ChildCalls(heldRun);
  }

  /**
   * Creates the child, unless an earlier host has done so, and returns the stored record of the step.
   * @param {StepCall} stepCall
   * @param {ChildOptions} options
   * @param {Promise<string>} idempotencyKey
   * @param {Promise<unknown> | undefined} startRecordStored
   */
  async perform(stepCall, options, idempotencyKey, startRecordStored) {
    const creation = this.#create(stepCall, options, idempotencyKey, startRecordStored);
    // After a takeover, the child may have ended long ago, and must then win `Promise.race([call, sleep])`. So no other
    // wait may end until the response has come.
    const [created] = await this.#waitScheduler.pauseDuring(Promise.all([creation, startRecordStored]));
    if (options.defer) return storeWaitOutcome(this.#appendQueue, stepCall, outcomeOfDefer(created));

    // Even a child that has ended goes through `wait`, which sorts its end among the ends of the other waits.
    const knownEnd = created.ended ? endOf(created, this.#heldRun.clock) : undefined;
    const end = await this.#waitScheduler.wait(stepCall, { call: created.key }, knownEnd);
    const child = end.child ?? created;
    return storeWaitOutcome(this.#appendQueue, stepCall, outcomeOfCall(child, this.#tenant));
  }

  /**
   * @param {StepCall} stepCall
   * @param {ChildOptions} options
   * @param {Promise<string>} idempotencyKey
   * @param {Promise<unknown> | undefined} startRecordStored
   */
  #create(stepCall, options, idempotencyKey, startRecordStored) {
    const startRecordIfNeeded = this.#needsStartRecordFirst(stepCall, options) ? startRecordStored : undefined;
    return Promise.all([idempotencyKey, startRecordIfNeeded]).then(([key]) => {
      stepCall.scope.throwIfStopped();
      return this.#children.start(key, options);
    });
  }

  /**
   * Reports whether the step's start record must be stored before the child is created.
   * @param {StepCall} stepCall
   * @param {ChildOptions} options
   */
  #needsStartRecordFirst({ name }, { defer }) {
    if (!defer) return true; // the child of `call` begins to work at once
    // If a run that resumes an interrupt fails, another run can resume it. That run needs the record to find the
    // idempotency key, or it would create a second child.
    if (this.#journal.mayResume) return true;
    // The log may reject a record with so long a name.
    return name.length > longNameChars;
  }
}

/** @param {Child} child */
const outcomeOfDefer = ({ error, cause }) => (typeof error === "string" ? { error, cause } : { value: null });

/**
 * @param {Child} child that has ended
 * @param {Tenant} tenant
 */
function outcomeOfCall({ value = null, types, error, cause, code, runId }, tenant) {
  if (typeof error !== "string") return { value, types };
  return { error, cause, code, runId: tenant.inProgram(runId) };
}
