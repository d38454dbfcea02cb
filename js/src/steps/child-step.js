// The steps `call` and `defer`, which create a child run. `call` waits for the child's end, and stores its result. A
// deferred child runs after this run has ended, so `defer` only stores whether the child was created.
import { endingsLevel, jobsLevel } from "../cluster/levels.js";
import { ChildCalls } from "./child-calls.js";
import { longNameChars } from "./step-runner.js";
import { endOf } from "./wait-polling.js";
/** @import { Parts, Task } from "../types.js" */
/** @import { Child } from "./child-calls.js" */
/** @import { ChildOptions, StoreOutcome } from "./wait-steps.js" */

export class ChildStep {
  #parts;
  #store;
  #children;

  /**
   * @param {Parts} parts the objects that the steps of one run share
   * @param {StoreOutcome} store stores the outcome of a step, and returns that record
   */
  constructor(parts, store) {
    this.#parts = parts;
    this.#store = store;
    this.#children = new ChildCalls(parts.heldRun);
  }

  /**
   * Creates the child, unless an earlier host has done so, and returns the stored record of the step.
   * @param {Task} task
   * @param {ChildOptions} options
   * @param {Promise<string>} idempotencyKey
   * @param {Promise<unknown> | undefined} startRecordStored
   */
  async perform(task, options, idempotencyKey, startRecordStored) {
    const { heldRun, tenant, waits } = this.#parts;
    const creation = this.#create(task, options, idempotencyKey, startRecordStored);
    // After a takeover, the response may say that the child has ended long ago. The call must then win a race such as
    // `Promise.race([call, sleep])`. So `look` keeps all other waits from ending until the response has come.
    const [created] = await waits.look(Promise.all([creation, startRecordStored]));
    if (options.defer) return this.#store(task, outcomeOfDefer(created));

    const knownEnd = created.ended ? endOf(created, heldRun.clock) : undefined;
    // If the child has ended already, `wait` only orders that end among the ends of other waits, and `created` has the
    // outcome. Otherwise `wait` resolves when the child ends, with its final state as `child`.
    const { child = created } = await waits.wait(task, { call: created.key }, knownEnd);
    return this.#store(task, outcomeOfCall(child, tenant));
  }

  /**
   * @param {Task} task
   * @param {ChildOptions} options
   * @param {Promise<string>} idempotencyKey
   * @param {Promise<unknown> | undefined} startRecordStored
   */
  #create(task, options, idempotencyKey, startRecordStored) {
    const startRecordIfNeeded = this.#needsStartRecordFirst(task, options) && startRecordStored;
    return Promise.all([idempotencyKey, startRecordIfNeeded, this.#needLevel(options)]).then(([key]) => {
      task.scope.throwIfStopped();
      return this.#children.start(key, options);
    });
  }

  /**
   * Reports whether the step's start record must be stored before the child is created. For `call`, it always must. A
   * deferred child does nothing yet, and a new host computes the same idempotency key. So `defer` waits in two cases:
   *
   *   - This run may be resuming an interrupt. If it fails, another run can resume the same interrupt. That run needs
   *     the record to find the key, or it would create a second child.
   *   - The step's name is so long that the log may reject the record.
   * @param {Task} task
   * @param {ChildOptions} options
   */
  #needsStartRecordFirst({ name }, { defer }) {
    return !defer || this.#parts.journal.mayResume || name.length > longNameChars;
  }

  /**
   * Rejects if the cluster is too old for an option of a child. It waits out an outage without a limit (`Infinity`).
   * @param {ChildOptions} options
   */
  #needLevel({ defer, timeoutMs, metadata }) {
    const { heldRun, level } = this.#parts;
    if (metadata) return level.need(jobsLevel, "the metadata of a child", heldRun.signal, Infinity);
    if (!defer && timeoutMs === undefined) return undefined;
    return level.need(endingsLevel, defer ? "defer" : "timeoutMs of call", heldRun.signal, Infinity);
  }
}

/** @param {Child} child */
const outcomeOfDefer = ({ error, cause }) => (typeof error === "string" ? { error, cause } : { value: null });

/**
 * @param {Child} child that has ended
 * @param {Parts["tenant"]} tenant converts the child's id to the form that the program uses
 */
function outcomeOfCall({ value = null, error, cause, code, runId }, tenant) {
  if (typeof error !== "string") return { value };
  return { error, cause, code, runId: tenant.inProgram(runId) };
}
