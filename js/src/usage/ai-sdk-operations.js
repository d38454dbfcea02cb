// An *operation* is one call of the AI SDK, such as `streamText` with all its model calls and tools. Outside steps, its
// parts hide some of what is billed: the calls inside its tools, an attempt that the SDK has repeated, and the tier of
// a request. The hook (ai-sdk-hook.js) notes these here, and `agentEvents` takes them when the operation has ended.
import { sharedByCopies } from "../platform/process-state.js";
import { AsyncLocalStorage, turnOff } from "../runtime/async-context.js";
import { CallMeter } from "./call-meter.js";
/** @import { CallState, Report } from "./call-meter.js" */

/** Nobody takes an operation that `agentEvents` does not record. Beyond this number, the oldest one is forgotten. */
const maxOperations = 5000;

/** @type {Map<string, Operation>} */
const operations = sharedByCopies("aiSdkOperations", new Map());

/**
 * `storage` has the id of the outermost operation whose tool is running. The context of steps cannot have it, because
 * that is turned off while agents only return events.
 */
const tools = sharedByCopies("aiSdkTools", { running: 0, storage: AsyncLocalStorage && new AsyncLocalStorage() });

export class Operation {
  /**
   * The newest state of each call that the parts do not show.
   * @type {CallState[]}
   */
  hiddenCalls = [];
  /**
   * For each call that they show, the `service_tier` of its request.
   * @type {unknown[]}
   */
  tiers = [];

  /**
   * Begins a hidden call.
   * @param {Report} report
   */
  begin(report) {
    const index = this.hiddenCalls.length;
    return new CallMeter(report, (state) => (this.hiddenCalls[index] = state));
  }
}

/** @param {string} id the SDK's `callId` */
export function operationOf(id) {
  const operation = operations.get(id) ?? new Operation();
  operations.set(id, operation);
  if (operations.size > maxOperations) operations.delete(/** @type {string} */ (operations.keys().next().value));
  return operation;
}

/** @param {string} id */
export function takeOperation(id) {
  const operation = operations.get(id);
  operations.delete(id);
  return operation;
}

/** Returns the operation in whose tool the calling code runs, if any. */
export function operationOfTool() {
  const id = tools.storage?.getStore();
  return id === undefined ? undefined : operationOf(id);
}

/**
 * Executes a tool of an operation.
 * @param {string} id
 * @param {() => PromiseLike<unknown>} execute
 */
export async function inToolOf(id, execute) {
  if (!tools.storage) return execute();
  tools.running++;
  try {
    return await tools.storage.run(id, execute);
  } finally {
    if (--tools.running === 0) turnOff(tools.storage);
  }
}
