import { stepRecord } from "../events.js";
import { serializeEvent } from "../lease/append-size-limits.js";
/** @import { AppendQueue, Finished, StepCall } from "../types.js" */

/**
 * Stores the outcome of a wait. It returns the record when all results that were stored earlier have reached the
 * scope's code. So that code gets the results in the order of the log, as it will on a new host.
 * @param {AppendQueue} appendQueue
 * @param {StepCall} stepCall
 * @param {Omit<Finished, "step">} outcome
 * @returns {Promise<Finished>}
 */
export async function storeWaitOutcome(appendQueue, { name, scope }, outcome) {
  const record = { step: name, ...outcome };
  await appendQueue.join(serializeEvent(stepRecord(record)));
  await scope.order.live();
  return record;
}
